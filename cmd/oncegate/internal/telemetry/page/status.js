'use strict';

const get = id => document.getElementById(id);
const number = n => n.toLocaleString('en');
const plural = (n, one, many) => `${number(n)} ${n === 1 ? one : many}`;

// Search and order are kept in the page's address, so that they survive a reload.
const view = new URLSearchParams(location.search);

let heard = 0; // when Oncegate answered last

const promises = {once: 'Library’s retries stored once', retry_once: 'Equal retries stored once', kafka: 'Kafka’s own', none: 'Not protected'};
const hasIDs = p => p.promise === 'once' && !p.why.includes('producer id');
const reasons = {
  answered: 'An idempotent client sent a batch again. Kafka alone would have stored it once, too.',
  left_out: 'The client sent messages again, and Oncegate recognised them.',
  sent_again: 'Kafka’s answer was lost. Oncegate sent the batch again, and Kafka stored it once.',
};

function ago(now, then) {
  const s = Math.max(0, Math.round((now - new Date(then)) / 1000));
  return s < 3 ? 'now' : `${span(s)} ago`;
}

function span(seconds) {
  if (seconds < 60) return `${Math.floor(seconds)} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  return seconds < 86400 ? `${Math.floor(seconds / 3600)} h` : `${Math.floor(seconds / 86400)} days`;
}

function latency(seconds) {
  const millis = seconds * 1000;
  if (millis < 1) return `${Math.max(1, Math.round(millis * 1000))} µs`;
  if (millis < 1000) return `${millis.toFixed(millis < 10 ? 1 : 0)} ms`;
  return `${seconds.toFixed(1)} s`;
}

// put changes a text only if it differs. So a selection stays, and screen readers say nothing twice.
// Characters that can't be seen, or that would turn the text around, are shown as escapes.
function put(element, text) {
  const shown = String(text).replace(/[\p{Cc}\p{Bidi_Control}\p{Zl}\p{Zp}]/gu, c => `\\u${c.charCodeAt(0).toString(16).padStart(4, '0')}`);
  if (element.textContent !== shown) element.textContent = shown;
}

// short cuts the middle out of a long name. A client id may have 32,767 bytes.
function short(name) {
  const letters = [...name];
  return letters.length > 100 ? `${letters.slice(0, 70).join('')}…${letters.slice(-25).join('')}` : name;
}

// list fills a container with one copy of a template for each item.
function list(container, template, items, fill) {
  while (container.children.length > items.length) container.lastElementChild.remove();
  while (container.children.length < items.length) container.append(get(template).content.cloneNode(true));
  items.forEach((item, i) => fill(container.children[i], item));
}

function fillProducer(now) {
  return (row, p) => {
    const [client, topic, batches, last, promise] = row.children;
    row.className = p.connected ? '' : 'gone';
    put(client.children[0], short(p.client_id) || 'unknown client');
    put(client.children[1], !p.connected ? 'disconnected' : p.host === 'loopback' ? 'this machine' : p.host);
    put(topic.children[0], p.partition < 0 ? 'any topic' : p.topic || 'unknown topic');
    put(topic.children[1], p.partition < 0 ? '' : `partition ${p.partition}`);
    const waiting = Math.min(5, p.waiting), flying = Math.min(5 - waiting, p.in_flight), stored = Math.min(5 - waiting - flying, p.stored);
    const kinds = [...Array(stored).fill('stored'), ...Array(flying).fill('flying'), ...Array(waiting).fill('waiting')];
    [...batches.children[0].children].forEach((cell, i) => { cell.className = kinds[i] || ''; });
    batches.children[0].hidden = p.partition < 0;
    put(batches.children[1], p.partition < 0 ? 'not followed' : `${p.stored} stored, ${p.in_flight} in flight, ${p.waiting} waiting`);
    put(last, p.last ? ago(now, p.last) : '');
    put(promise.children[0], hasIDs(p) ? 'Each id stored once' : promises[p.promise]);
    promise.children[0].className = `promise ${p.notice ? 'weaker' : p.promise}`;
    put(promise.children[1], p.notice ? 'with an exception: see the notices above' : hasIDs(p) ? 'its messages have ids' : p.why);
    promise.title = p.notice;
  };
}

function fillDuplicate(now) {
  return (item, d) => {
    const [client, place, time] = item.children[0].children;
    put(client, short(d.client_id) || 'unknown client');
    put(place, d.topic ? `${d.topic}/${d.partition}` : '');
    put(time, ago(now, d.at));
    put(item.children[1], reasons[d.how]);
  };
}

// length is like span, but has two units, so that a window that is a little short does not look whole.
function length(seconds) {
  const units = [[86400, 'd'], [3600, 'h'], [60, 'min'], [1, 's']];
  const first = units.findIndex(([size]) => seconds >= size);
  if (first < 0) return '0 s';
  return units.slice(first, first + 2)
    .map(([size, name], i) => [Math.floor((i ? seconds % units[first][0] : seconds) / size), name])
    .filter(([n]) => n > 0).map(([n, name]) => `${n} ${name}`).join(' ');
}

function fillFigure(item, [name, n, isOdd]) {
  put(item.children[0], name);
  put(item.children[1], number(n));
  item.className = isOdd && n > 0 ? 'odd' : '';
}

function fillRule(item, r) {
  const [title, figures, keys, doubt] = item.children;
  const observes = r.mode === 'observe', options = ['conflict', 'missing'].filter(name => r[name] === 'reject');
  put(title.children[0], r.rule);
  put(title.children[1], [r.mode, ...options.map(name => `${name}=reject`)].join(' '));
  title.children[1].className = `mode ${r.mode}`;
  list(figures, 'figure', [
    ['Stored', r.stored],
    (!observes || r.left_out > 0) && ['Skipped', r.left_out],
    (observes || r.repeated > 0) && [observes ? 'Would be skipped' : 'Repeats while observed', r.repeated],
    ['Conflicts', r.conflicts, true],
    ['Without id', r.no_id, true],
    (options.length > 0 || r.rejected > 0) && ['Rejected', r.rejected, true],
  ].filter(Boolean), fillFigure);
  put(keys, `Real window: ${length(r.window_seconds)} of ${length(r.configured_window_seconds)}. `
    + (r.keys === null ? 'Its ids are in the shared store.' : `${plural(r.keys, 'id', 'ids')} in memory.`)
    + (r.keys_dropped ? ` ${plural(r.keys_dropped, 'id', 'ids')} forgotten early: raise IDEMPOTENCY_BYTES.` : ''));
  put(doubt, [
    r.lacks && `Most messages have no id: ${r.lacks}.`,
    r.many_conflict && 'Many messages conflict: they are repeats with a change, or the rule is wrong.',
  ].filter(Boolean).join(' '));
}

function fillRepeat(now) {
  return (item, r) => {
    const [head, what, rule] = item.children, [client, topic, time] = head.children;
    put(client, short(r.client_id) || 'unknown client');
    put(topic, r.topic);
    put(time, ago(now, r.at));
    const place = `partition ${r.original.partition}, offset ${r.original.offset < 0 ? 'unknown' : r.original.offset}`;
    put(what, `${r.conflict ? 'Conflicts with' : 'Repeats'} ${place}.${r.observed ? ' Stored: only observed.' : ''}`);
    what.className = r.conflict ? 'odd' : '';
    put(rule, `Rule: ${r.rule}`);
  };
}

const sentence = text => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`;

function fillNotice(now) {
  return (item, n) => {
    const [what, whom, remedy] = item.children;
    const few = n.for.slice(0, 5).map(s => [short(s.client_id), short(s.topic), s.detail].filter(Boolean).join(' · ')).join(', ');
    const others = n.more ? ' and many more' : n.for.length > 5 ? ` and ${n.for.length - 5} more` : '';
    put(what, sentence(n.what));
    put(whom, `${few ? `${few}${others}. ` : ''}First seen ${ago(now, n.since)}.`);
    put(remedy, `What to do: ${n.remedy}.`);
  };
}

function fillBroker(row, b) {
  const [name, state] = row.children;
  put(name.children[0], `Broker ${b.id}`);
  put(name.children[1], b.address);
  put(state.children[0], b.trouble ? 'In trouble' : b.connections ? 'Connected' : 'No client');
  state.children[0].className = `state ${b.trouble ? 'bad' : b.connections ? 'good' : ''}`;
  put(state.children[1], b.trouble || (b.connections ? plural(b.connections, 'connection', 'connections') : ''));
}

// plot draws the values over the whole width, and adds a description in words.
function plot(svg, values, name, text) {
  const width = Math.max(values.length, 12), most = Math.max(...values.filter(v => v !== null), 0);
  const y = v => 40 - 38 * v / (most || 1), from = width - values.length;
  let path = '';
  values.forEach((v, i) => {
    const x = from + i;
    if (svg.classList.contains('bars')) {
      if (v) path += `M${x + .12} 40V${y(v)}H${x + .88}V40Z`;
    } else if (v !== null) {
      path += `${i && values[i - 1] !== null ? 'L' : 'M'}${x + .5} ${y(v)}${values[i + 1] == null ? 'h.01' : ''}`;
    }
  });
  svg.setAttribute('viewBox', `0 0 ${width} 40`);
  svg.firstElementChild.setAttribute('d', path);
  svg.setAttribute('aria-label', `${name} in the last minutes; the most in 5 seconds: ${text(most)}`);
}

// harmless describes the messages that were sent twice, but don't count as stopped duplicates.
function harmless(m) {
  const parts = [
    m.idempotent && `${number(m.idempotent)} sent again (Kafka would have stopped these, too)`,
    m.unsure && `${number(m.unsure)} that might not have become duplicates`,
    m.conflicts && `${number(m.conflicts)} skipped with a known id but other content`,
  ].filter(Boolean);
  return parts.length ? `Not counted: ${parts.join(', ')}` : '';
}

function show(state) {
  heard = Date.now();
  const now = new Date(state.now), t = state.totals, h = state.history;
  document.body.classList.remove('stale');
  put(get('health'), state.not_ready ? 'Not ready' : 'Ready');
  get('health').className = state.not_ready ? 'bad' : 'good';
  get('trouble').hidden = !state.not_ready;
  put(get('trouble'), state.not_ready ? `Clients have to wait: ${state.not_ready}` : '');
  put(get('about'), `${state.version}, started ${ago(now, state.started)}`);

  put(get('stopped'), number(t.duplicates_stopped));
  put(get('stopped-detail'), 'messages that Kafka alone would have stored twice');
  put(get('harmless'), harmless(t.messages));
  put(get('protected'), number(t.records_protected));
  put(get('protected-detail'), t.batches_unprotected ? `${plural(t.batches_unprotected, 'batch', 'batches')} not protected` : 'as each producer’s promise says');
  put(get('not-stopped'), t.messages.not_stopped ? `${plural(t.messages.not_stopped, 'message', 'messages')} probably stored twice` : '');
  put(get('latency'), t.latency ? latency(t.latency.median) : '–');
  put(get('latency-detail'), t.latency ? `99 % of requests: up to ${latency(t.latency.p99)}` : 'no request yet');
  plot(get('stopped-plot'), h.duplicates_stopped, 'Duplicates stopped', number);
  plot(get('protected-plot'), h.records_protected, 'Messages protected', number);
  plot(get('latency-plot'), h.latency, 'Latency added', latency);
  const minutes = Math.round(Math.max(12, h.latency.length) * h.step_seconds / 60);
  put(get('span'), `Plots: the last ${minutes === 1 ? 'minute' : `${minutes} minutes`}`);

  list(get('notices'), 'weakness', state.notices, fillNotice(now));
  get('weak').hidden = state.notices.length === 0;
  get('warned').hidden = state.notices.length === 0;
  put(get('warned'), `${plural(state.notices.length, 'notice', 'notices')} on protection`);

  list(get('rules'), 'rule', state.rules, fillRule);
  list(get('left'), 'repeat', state.left_out, fillRepeat(now));
  get('by-rule').hidden = state.rules.length === 0;
  get('left').hidden = state.left_out.length === 0;
  get('no-left').hidden = state.left_out.length > 0;

  list(get('producers'), 'producer', state.producers, fillProducer(now));
  const searched = view.get('q');
  put(get('count'), searched ? `${number(state.matching)} of ${number(state.known)}` : `${number(state.known)}${state.partial ? ' and more' : ''}`);
  get('no-producers').hidden = state.matching > 0;
  put(get('no-producers'), searched ? `No producer matches “${searched}”.` : `No producer yet. Point one at ${state.bootstrap}, and it shows up here.`);
  get('more').hidden = state.producers.length >= Math.min(state.matching, 500);

  list(get('last'), 'duplicate', state.stopped.slice(0, 5), fillDuplicate(now));
  get('no-last').hidden = state.stopped.length > 0;
  const k = state.keys;
  get('keys').hidden = !k;
  if (k) put(get('keys-detail'), k.rebuilding ? 'Being read from their topics. Until then, producers of these topics have to wait.'
    : k.store_down ? 'The shared store can’t be used. The log says why.'
    : `${plural(k.left_out, 'message', 'messages')} skipped. Oncegate knows ${plural(k.stored, 'id', 'ids')} from the last ${span(k.window_seconds)}.`
      + (k.repeated ? ` With enforce, ${plural(k.repeated, 'more message', 'more messages')} would have been skipped.` : ''));
  list(get('brokers'), 'broker', state.brokers, fillBroker);
  get('no-brokers').hidden = state.brokers.length > 0;
}

let source, again;

// lost shows that the connection is lost. The old values stay on the page, dimmed.
function lost() {
  if (document.body.classList.contains('stale')) return;
  document.body.classList.add('stale');
  put(get('health'), 'No connection');
  get('health').className = 'bad';
  get('trouble').hidden = false;
  put(get('trouble'), heard ? `Oncegate does not answer. This page shows how it was at ${new Date(heard).toLocaleTimeString('en-GB')}, and tries again.` : 'Oncegate does not answer. This page tries again.');
}

function listen() {
  clearTimeout(again);
  if (source) source.close();
  source = new EventSource(`api/events?${view}`);
  source.onmessage = event => show(JSON.parse(event.data));
  source.onerror = () => {
    if (source.readyState !== EventSource.CLOSED) return lost(); // it tries again by itself
    // There are too many open pages for another stream.
    fetch(`api/state?${view}`).then(r => r.ok ? r.json() : Promise.reject()).then(show, lost);
    again = setTimeout(listen, 5000);
  };
}

function change(name, value) {
  if (value) view.set(name, value); else view.delete(name);
  history.replaceState(null, '', view.size ? `?${view}` : location.pathname);
  listen();
}

function markSort() {
  const [, descending, by] = /^(-?)(.*)$/.exec(view.get('sort') || 'promise');
  for (const button of document.querySelectorAll('[data-sort]')) {
    const head = button.parentElement;
    if (button.dataset.sort === by) head.setAttribute('aria-sort', descending ? 'descending' : 'ascending'); else head.removeAttribute('aria-sort');
  }
}

for (const button of document.querySelectorAll('[data-sort]')) {
  button.onclick = () => {
    const by = button.dataset.sort, now = view.get('sort') || 'promise';
    const first = by === 'last' || by === 'window' ? `-${by}` : by; // the newest and the busiest first
    change('sort', now === first ? (first[0] === '-' ? by : `-${by}`) : first);
    markSort();
  };
}
let typing;
get('search').value = view.get('q') || '';
get('search').oninput = () => {
  clearTimeout(typing);
  typing = setTimeout(() => change('q', get('search').value.trim()), 200);
};
get('more').onclick = () => change('limit', String((Number(view.get('limit')) || 50) + 100));

setInterval(() => { if (heard && Date.now() - heard > 10000) lost(); }, 1000); // a machine that hangs closes nothing
markSort();
listen();
