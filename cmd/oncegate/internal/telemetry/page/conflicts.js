// This module lists the open conflicts. Oncegate reads them from Kafka, so it is asked only while somebody can see the answer.

import {ask, get, list, moment, number, put, sentence, short} from './elements.js';
import {addressOf} from './lookup.js';

let open = 0; // by the last state
let isAsking = false;

export const countOf = n => n > 10000 ? 'more than 10,000' : number(n);

function fillConflict(row, c) {
  const [id, topic, parts, time, place] = row.children, [link, none] = id.children;
  link.hidden = !c.id;
  put(link, short(c.id ?? ''));
  link.setAttribute('href', addressOf(c.topic, c.id ?? ''));
  put(none, c.id ? '' : 'not shown');
  put(topic, c.topic);
  put(parts, c.differs_in === null ? 'not compared' : c.differs_in.join(', ') || 'nothing, under this rule');
  put(time, c.time ? moment(c.time) : 'unknown');
  put(place, `${c.partition}/${c.offset} in ${c.dead_letter}`);
}

function showList({open, current, conflicts}) {
  get('waiting').hidden = open === 0;
  put(get('waiting-title'), `Open conflicts: ${countOf(open)}`);
  put(get('waiting-detail'), [
    'Each was skipped, since it has the id of an earlier message, but other content. It stays here until you put it back or dismiss it.',
    conflicts.length < open && `These are the newest ${conflicts.length}.`,
    !current && 'The count is not current, so more or fewer may be open.',
    ...new Set(conflicts.filter(c => c.why_no_id).map(c => sentence(c.why_no_id))),
  ].filter(Boolean).join(' '));
  list(get('waiting-rows'), 'conflict', conflicts, fillConflict);
}

// followConflicts is called with each state.
export async function followConflicts(state) {
  open = state.rules.reduce((sum, r) => sum + (r.dead_letters?.open_conflicts ?? 0), 0);
  if (open === 0) get('waiting').hidden = true;
  if (open === 0 || isAsking || document.hidden) return;
  isAsking = true;
  try {
    const answer = await (await ask('api/conflicts')).json();
    if (open > 0) showList(answer);
  } catch {
    put(get('waiting-detail'), 'Oncegate does not answer, so this list may be out of date.');
  }
  isAsking = false;
}
