// This module is the search for an id. Its question is the end of the page's address, which browsers send to no server.

import {ask, fillCommand, get, list, moment, put, short} from './elements.js';

const silence = 'Oncegate does not answer.';
let lookups = 0; // only the answer to the last one is shown

export const addressOf = (topic, id) => `#${new URLSearchParams({topic, id})}`;

// revealLookup scrolls to the answer, if there is a question.
export function revealLookup() {
  if (!get('lookup-about').hidden) get('lookup').scrollIntoView({block: 'nearest'});
}

// offerLookup suggests the topics that the rules name, and those that have producers with ids.
export function offerLookup(state) {
  get('lookup').hidden = state.rules.length === 0 && get('lookup-about').hidden;
  const named = state.rules.flatMap(r => r.rule.split(' ')[0].split(',')).filter(name => !/[*!]/.test(name));
  const topics = [...new Set([...named, ...state.writers.rows.filter(w => w.identity).map(w => w.topic)])];
  list(get('lookup-topics'), 'choice', topics, put);
  get('lookup-topic').defaultValue = topics.length === 1 ? topics[0] : '';
}

function sentenceFor(a) {
  const offset = a.offset === undefined ? '' : `, at offset ${a.offset}`;
  const until = a.known_until ? ` The id is known until ${moment(a.known_until)}.` : '';
  return {
    stored: `Stored: partition ${a.partition} has a message with this id${offset}.${until}`,
    new: 'Not known: the rule has not seen this id within its window. An older message, or one that is marked as a new delivery, is found only by the command.',
    pending: 'Pending: a write with this id has begun, and its outcome is not known yet.',
    'no-id': `That counts as no id: ${a.reason}.`,
    'no-rule': `Oncegate keeps no ids here: ${a.reason}.`,
  }[a.result];
}

// askAbout returns a sentence about an id. mayWait is false if it is no use to ask for its conflicts.
async function askAbout(query) {
  const response = await ask(`api/id?${query}`);
  if (response.status === 403) return {text: 'The lookup answers only on Oncegate’s own machine. To use it from here, set LOOKUP=all.'};
  if (response.status === 404) return {text: 'The lookup is switched off: LOOKUP=off.'};
  const answer = await response.json();
  if (!response.ok) return {text: `Oncegate can’t tell whether it is stored: ${answer.error}.`, mayWait: response.status === 503};
  return {text: sentenceFor(answer), mayWait: answer.result !== 'no-rule'};
}

function showWaits(tone, text) {
  get('lookup-waits').className = tone;
  put(get('lookup-waits'), text);
}

// followWaits asks again and again, so that no all-clear stays on the page after a new conflict.
async function followWaits(query, own) {
  while (own === lookups) {
    const answer = document.hidden ? null : await ask(`api/waiting?${query}`).then(r => r.json()).catch(() => ({error: 'it does not answer'}));
    if (own !== lookups) return;
    if (!answer) showWaits('', 'Looking for its conflicts…');
    else if (answer.waits) showWaits('may_be_lost', 'Another message with this id waits for a decision. It was skipped as a conflict.');
    else if (answer.waits === false) showWaits('', 'No other message with this id waits for a decision.');
    else showWaits('not_protected', `Oncegate can’t tell whether another message with this id waits: ${answer.error}.`);
    await new Promise(done => { setTimeout(done, answer ? 5000 : 500); });
  }
}

// lookUp answers the question in the page's address.
async function lookUp() {
  const own = ++lookups, asked = new URLSearchParams(location.hash.slice(1)), story = get('lookup-story');
  const topic = asked.get('topic'), id = asked.get('id'), about = get('lookup-about');
  story.hidden = true;
  about.hidden = !topic || !id;
  showWaits('', '');
  put(get('lookup-answer'), about.hidden ? '' : 'Looking…');
  if (about.hidden) return;
  get('lookup-topic').value = topic;
  get('lookup-id').value = id;
  put(about.children[0], `The id “${short(id)}” in ${topic}`);
  about.children[1].href = location.pathname + addressOf(topic, id);
  revealLookup();
  const query = new URLSearchParams({topic, id});
  const [answer, find] = await Promise.all([
    askAbout(query).catch(() => ({text: silence, mayWait: false})),
    ask(`api/find?${query}`).then(response => response.json()).catch(() => ({})),
  ]);
  if (own !== lookups) return;
  put(get('lookup-answer'), answer.text);
  story.hidden = !find.command;
  list(story.children[1], 'command', story.hidden ? [] : [find.command], fillCommand);
  if (answer.mayWait) showWaits('', 'Looking for its conflicts…');
  revealLookup();
  if (answer.mayWait) await followWaits(query, own);
}

get('lookup-form').onsubmit = event => {
  event.preventDefault();
  history.replaceState(null, '', addressOf(get('lookup-topic').value.trim(), get('lookup-id').value.trim()));
  lookUp();
};
window.onhashchange = lookUp;
// A link to the question that is shown changes no address.
get('waiting-rows').onclick = event => { if (event.target.hash === location.hash) lookUp(); };
lookUp();
