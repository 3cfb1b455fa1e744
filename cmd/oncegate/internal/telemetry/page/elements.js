// This module puts texts into the page. They may be a user's, so none is ever taken for HTML.

export const get = id => document.getElementById(id);
export const number = n => n.toLocaleString('en');
export const plural = (n, one, many) => `${number(n)} ${n === 1 ? one : many}`;

// put changes a text only if it differs. So a selection stays, and screen readers say nothing twice.
// Characters that can't be seen, or that would turn the text around, are shown as escapes.
export function put(element, text) {
  const safe = String(text).replace(/[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, c => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
  if (element.textContent !== safe) element.textContent = safe;
}

// short cuts the middle out of a long name. A client id may have 32,767 bytes.
export function short(name) {
  const letters = [...name];
  return letters.length > 100 ? `${letters.slice(0, 70).join('')}…${letters.slice(-25).join('')}` : name;
}

// list fills a container with one copy of a template for each item.
export function list(container, template, items, fill) {
  while (container.children.length > items.length) container.lastElementChild.remove();
  while (container.children.length < items.length) container.append(get(template).content.cloneNode(true));
  items.forEach((item, i) => fill(container.children[i], item));
}

// sentence leaves the first word as it is if it is a name, such as that of a variable.
export const sentence = text => text.replace(/^[a-z](?=[a-z']*[ ,:])/, first => first.toUpperCase()).replace(/[^?]$/, '$&.');

// moment writes a time in UTC, as the commands and the log do.
export const moment = time => new Date(time).toISOString().replace('T', ' ').replace(/\.\d+Z$/, ' UTC');

// fillCommand gives each word an element, so that no line ends between the two hyphens of a flag.
export function fillCommand(item, command) {
  const [code, button] = item.children;
  list(code, 'word', command.split(/(?<= )/), put);
  button.onclick = async () => {
    try {
      await navigator.clipboard.writeText(code.textContent);
      put(button, 'Copied');
    } catch { // without HTTPS, only a page from this machine has a clipboard
      getSelection().selectAllChildren(code);
      put(button, document.execCommand('copy') ? 'Copied' : 'Press Ctrl+C');
    }
  };
  button.onblur = () => put(button, 'Copy');
}

// ask fails if Oncegate is silent. A machine that hangs closes nothing.
export const ask = address => fetch(address, {signal: AbortSignal.timeout(10000)});
