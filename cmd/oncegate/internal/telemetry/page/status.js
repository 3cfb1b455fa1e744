import {countOf, followConflicts} from './conflicts.js';
import {ask, fillCommand, get, list, moment, number, plural, put, sentence, short} from './elements.js';
import {offerLookup, revealLookup} from './lookup.js';

// Search and order are kept in the page's address, so that they survive a reload.
const view = new URLSearchParams(location.search);

let heard = 0; // when Oncegate answered last
let shown; // the state that the page shows
const opened = new Set(); // the producers whose partitions are shown

const promises = {once: 'Library’s retries stored once', retry_once: 'Equal retries stored once', kafka: 'Kafka’s own', none: 'Not protected'};
const hasIDs = p => p.promise === 'once' && !p.why.includes('producer id');
// The levels of notices and verdicts, the worst first.
const levels = {writes_fail: 'Writes fail', may_be_lost: 'Messages may be lost', not_protected: 'Not protected', protected: 'Protected', info: ''};
const rank = n => Object.keys(levels).indexOf(n.level);
// What these identities compare is easily misread.
const identities = {
  key: 'key compares the record key together with the whole value, so a repeat with another value is stored.',
  content: 'content compares the record key and the whole value, so a repeat with another value is stored.',
};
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

const keyOf = w => JSON.stringify([w.client_id, w.host, w.topic]);

// rowsOf returns a row for each producer and topic, and after an opened one a row for each of its partitions.
function rowsOf(writers) {
  return writers.flatMap(w => [w, ...(opened.has(keyOf(w)) ? w.partitions.map(p => ({...p, identity: w.identity})) : [])]);
}

function promiseOf(p) {
  if (p.errors?.failing) return ['none', levels.writes_fail, ''];
  const byContent = Object.hasOwn(identities, p.identity);
  const name = !hasIDs(p) ? promises[p.promise] : byContent ? 'Equal messages stored once' : 'Each id stored once';
  if (p.notice_level === 'may_be_lost') return ['lost', levels.may_be_lost, 'see the notices above'];
  if (p.notice_level === 'info') return [p.promise, name, 'its topic has conflicts, but none is known to be its own'];
  if (p.notice) return ['weaker', name, 'with an exception: see the notices above'];
  return [p.promise, name, !hasIDs(p) ? p.why : byContent ? 'compared by record key and value' : 'its messages have ids'];
}

function fillOpener(button, w) {
  const key = keyOf(w), isOpen = opened.has(key), count = w.partition_count;
  put(button, isOpen && count > w.partitions.length ? `${w.partitions.length} of ${number(count)} partitions` : plural(count, 'partition', 'partitions'));
  button.setAttribute('aria-expanded', isOpen);
  button.onclick = () => {
    if (!opened.delete(key)) opened.add(key);
    showProducers(shown);
  };
}

function fillProducer(now) {
  return (row, p) => {
    const [client, topic, batches, last, promise] = row.children, opener = topic.querySelector('button');
    const isPartition = !p.partitions, isFollowed = isPartition || p.partition_count > 0;
    row.className = isPartition ? 'partition' : p.connected ? '' : 'gone';
    put(client.children[0], isPartition ? '' : short(p.client_id) || 'unknown client');
    put(client.children[1], isPartition ? '' : !p.connected ? 'disconnected' : p.host === 'loopback' ? 'this machine' : p.host);
    put(topic.children[0], isPartition ? `partition ${p.partition}` : isFollowed ? p.topic || 'unknown topic' : 'any topic');
    opener.hidden = !p.partition_count;
    if (!opener.hidden) fillOpener(opener, p);
    const waiting = Math.min(5, p.waiting), flying = Math.min(5 - waiting, p.in_flight), stored = Math.min(5 - waiting - flying, p.stored);
    const kinds = [...Array(stored).fill('stored'), ...Array(flying).fill('flying'), ...Array(waiting).fill('waiting')];
    [...batches.children[0].children].forEach((cell, i) => { cell.className = kinds[i] || ''; });
    batches.children[0].hidden = !isFollowed;
    put(batches.children[1], isFollowed ? `${p.stored} stored, ${p.in_flight} in flight, ${p.waiting} waiting` : 'not followed');
    put(last, p.last ? ago(now, p.last) : '');
    const [kind, name, why] = promiseOf(p), e = p.errors;
    put(promise.children[0], name);
    promise.children[0].className = `promise ${kind}`;
    put(promise.children[1], isPartition ? '' : why);
    put(promise.children[2], e ? `${plural(e.batches, 'error', 'errors')}: ${e.code}, ${ago(now, e.last)}` : '');
    promise.title = p.notice;
  };
}

// whyNoRows says why producers may lack their rows, or returns ''. Each gets its row only when its first write is judged.
function whyNoRows(state) {
  if (state.keys?.rebuilding) return 'Writes are held up while earlier ids are read. Their producers show up after that.';
  return state.writers.unanswered > 0 ? 'Writes are waiting. Their producers show up when they go on.' : '';
}

function showProducers(state) {
  const w = state.writers, searched = view.get('q');
  list(get('producers'), 'producer', rowsOf(w.rows), fillProducer(new Date(state.now)));
  put(get('count'), searched ? `${number(w.matching_clients)} of ${number(w.clients)}` : `${number(w.clients)}${state.partial ? ' and more' : ''}`);
  get('no-producers').hidden = w.matching > 0;
  put(get('no-producers'), searched ? `No producer matches “${searched}”.`
    : whyNoRows(state) || `No producer yet. Point one at ${state.bootstrap}, and it shows up here.`);
  get('more').hidden = w.rows.length >= Math.min(w.matching, 500);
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

// fillProgress shows how far a rule's earlier ids are read. progress is null if none are being read.
function fillProgress(label, progress) {
  label.hidden = !progress;
  if (!progress) return;
  const [text, bar] = label.children;
  put(text, `Reading earlier ids: ${Math.floor(100 * progress.read / progress.total)} % of ${plural(progress.total, 'message', 'messages')}.`
    + (progress.writes_wait ? ' Writes wait.' : ''));
  bar.max = progress.total;
  bar.value = progress.read;
}

// sampledOf returns sentences about the sample of a rule's repeats. Its size is left out, since it would read as one more
// count of the skipped messages.
function sampledOf({compared, differing, differ_in: parts, unread}) {
  const who = differing < compared ? 'some repeats differ from their originals' : 'each repeat differs from its original';
  return [
    differing > 0 && `In a sample, ${who} in ${parts.join(', ')}.`,
    differing === 0 && compared > 0 && 'In a sample, repeats equal their originals, apart from times, traces and random ids.',
    unread > 0 && `${plural(unread, 'original', 'originals')} could not be read.`,
  ];
}

// fillRule takes inDoubt, which is true if a notice doubts that the rule's conflicts are repeats.
function fillRule(item, [r, inDoubt]) {
  const [title, figures, among, keys, doubt, letters, filling] = item.children;
  const observes = r.mode === 'observe', options = ['conflict', 'missing'].filter(name => r[name] === 'reject');
  const dead = r.dead_letters, commands = dead?.restore ?? [];
  const keepsAll = dead && !dead.topic.startsWith('oncegate-conflicts.'); // Oncegate's own topics get only conflicts
  put(title.children[0], r.rule);
  put(title.children[1], [r.mode, ...['compare', 'ignore'].filter(name => r[name]).map(name => `${name}=${r[name]}`), ...options.map(name => `${name}=reject`), ...(keepsAll ? [`dead-letter=${dead.topic}`] : [])].join(' '));
  title.children[1].className = `mode ${r.mode}`;
  list(figures, 'figure', [
    ['Messages', r.stored + r.left_out + r.repeated + r.no_id + r.rejected],
    ['New id, stored', r.stored],
    (!observes || r.left_out > 0) && ['Known id, skipped', r.left_out],
    (observes || r.repeated > 0) && [observes ? 'Known id, would be skipped' : 'Known id, stored while observed', r.repeated],
    ['No id, stored', r.no_id, true],
    (options.length > 0 || r.rejected > 0) && ['Rejected', r.rejected, true],
  ].filter(Boolean), fillFigure);
  put(among, [
    r.conflicts > 0 && `${plural(r.conflicts, 'conflict', 'conflicts')} among them: a known id, but ${r.compare ? 'a difference in the compared parts' : 'other content'}.`,
    ...sampledOf(r.sampled_repeats),
    dead?.written > 0 && `${keepsAll ? 'Skipped messages' : 'Conflicts'} are kept in ${dead.topic}.`,
    Number.isInteger(dead?.open_conflicts) && `Open conflicts: ${countOf(dead.open_conflicts)}.`,
  ].filter(Boolean).join(' '));
  among.className = inDoubt && r.conflicts > 0 ? 'among odd' : 'among';
  put(keys, `Its window is ${length(r.configured_window_seconds)}, and it knows all ids of the last ${length(r.window_seconds)}. `
    + (r.keys === null ? 'Its ids are in the shared store.' : `${plural(r.keys, 'id', 'ids')} in memory.`)
    + (r.keys_dropped ? ` ${plural(r.keys_dropped, 'id', 'ids')} forgotten early: raise IDEMPOTENCY_BYTES.` : '')
    + r.rule.split(' ')[1].split('+').filter(part => Object.hasOwn(identities, part)).map(part => ` ${identities[part]}`).join(''));
  put(doubt, [
    r.lacks && `Most messages have no id: ${r.lacks}.`,
    r.many_conflict && inDoubt && (r.compare ? 'Many messages conflict in the parts that the rule compares.'
      : 'Many messages conflict: they are repeats with a change, or the rule is wrong.'),
  ].filter(Boolean).join(' '));
  fillProgress(filling, r.filling);
  letters.hidden = commands.length === 0;
  put(letters.children[0], commands.some(c => !c.includes(' --by '))
    ? 'This command changes nothing. It shows what the topic lacks, and the next commands.'
    : 'This counts the missing messages that the earlier rule has skipped. If none was sent again with another id, run it without --dry-run to put them back.');
  list(letters.children[1], 'command', commands, fillCommand);
}

// repeatsOf returns the last repeats or the last conflicts, the newest first. Those that follow each other and are alike are counted.
function repeatsOf(state, areConflicts) {
  const byID = (areConflicts ? state.last_conflicts : state.left_out).map(r => ({
    ...r,
    text: `${r.conflict ? 'Known id, but other content' : 'Known id'}. ${r.observed ? 'Stored: only observed' : 'Skipped'}.`,
    place: `partition ${r.original.partition}, offset ${r.original.offset < 0 ? 'unknown' : r.original.offset}`,
  }));
  // A batch with a known id is in both lists.
  const retries = state.stopped.filter(d => d.how !== 'left_out' || !byID.some(r => r.topic === d.topic && !r.observed));
  const all = [...byID, ...retries.map(d => ({...d, text: reasons[d.how], conflict: false}))]
    .filter(r => r.conflict === areConflicts).sort((a, b) => new Date(b.at) - new Date(a.at));
  const counted = [];
  for (const r of all) {
    const last = counted.at(-1);
    if (last && ['client_id', 'topic', 'text'].every(name => last[name] === r[name])) last.others++; else counted.push({...r, others: 0});
  }
  return counted.slice(0, 5);
}

function fillRepeat(now) {
  return (item, r) => {
    const [head, what] = item.children, [client, topic, time] = head.children;
    put(client, short(r.client_id) || 'unknown client');
    put(topic, r.topic);
    put(time, ago(now, r.at));
    time.title = moment(r.at);
    put(what, [r.text, r.place && `The first copy: ${r.place}.`, r.others && `At least ${r.others} more before it.`].filter(Boolean).join(' '));
  };
}

// subjectsOf names the first clients and topics of a notice. It omits a topic that is also named with a client.
function subjectsOf(n) {
  const all = n.for.filter(s => s.client_id || !n.for.some(other => other.client_id && other.topic === s.topic && other.detail === s.detail));
  const few = all.slice(0, 5).map(s => [short(s.client_id), short(s.topic), s.detail].filter(Boolean).join(' · ')).join(', ');
  const others = n.more ? ' and many more' : all.length > 5 ? ` and ${all.length - 5} more` : '';
  return few ? `${few}${others}. ` : '';
}

// commandsIn returns the whole commands that a text quotes. One that names no pod or broker is only a hint, and would not run.
function commandsIn(text) {
  const quoted = [...text.matchAll(/(?<=^|\s)(['`])(.+?)\1(?!\w)/g)].map(found => found[2]);
  return [...new Set(quoted.filter(words => /^kubectl | --(brokers|bootstrap-server) /.test(words)))];
}

function fillNotice(now, verdict) {
  return (item, n) => {
    const [head, whom, remedy, commands] = item.children;
    item.className = n.level;
    put(head.children[0], n.level === verdict ? '' : levels[n.level]);
    put(head.children[1], sentence(n.what));
    const first = ago(now, n.since), last = ago(now, n.last);
    put(whom, `${subjectsOf(n)}First seen ${first}${last === first || last === 'now' ? '' : `, last seen ${last}`}.`);
    put(remedy.children[1], `${n.remedy}.`);
    list(commands, 'command', commandsIn(n.remedy), fillCommand);
  };
}

// showHead puts a verdict into the head and the title.
function showHead(level, words) {
  put(get('health'), words);
  get('health').className = level;
  document.title = `${words} · Oncegate`;
}

// showLackOfRule says what "Protected" means while no rule is enforced.
function showLackOfRule(state) {
  get('no-rule').hidden = state.rules.some(r => r.mode === 'enforce');
  put(get('get-rule'), state.rules.length > 0 ? 'A rule with observe only counts such repeats. To skip them, change observe to enforce.'
    : 'To store it once, give each message an id, and name that in a rule, such as IDEMPOTENCY_KEYS="payments json:payment_id enforce" (docs/ids.md).'
      + (state.suggest ? ' This command only reads, and suggests a rule:' : ''));
  list(get('suggest'), 'command', state.suggest ? [state.suggest] : [], fillCommand);
}

function showVerdict(state) {
  const now = new Date(state.now), level = state.verdict.level, past = state.past_notices;
  const isIdle = level === 'protected' && state.known === 0;
  const words = !isIdle ? levels[level] : whyNoRows(state) ? 'Writes wait' : 'No producer yet';
  showHead(isIdle ? 'idle' : level, words);
  get('verdict').hidden = false;
  get('verdict').className = isIdle ? 'idle' : level;
  put(get('verdict-title'), words);
  put(get('verdict-detail'), isIdle ? whyNoRows(state) || `Oncegate is ready. Set a producer’s bootstrap server to ${state.bootstrap}.`
    : level !== 'protected' ? ''
    : past.some(n => n.level === 'may_be_lost') ? 'Oncegate sees nothing wrong now. But messages may have been lost earlier: see the past notices.'
    : 'Oncegate sees nothing wrong. Each producer’s row says what it is promised.');
  showLackOfRule(state);
  const ranked = state.notices.toSorted((a, b) => rank(a) - rank(b)), infos = ranked.filter(n => n.level === 'info');
  list(get('notices'), 'notice', ranked.filter(n => n.level !== 'info'), fillNotice(now, level));
  list(get('infos'), 'notice', infos, fillNotice(now));
  get('remarks').hidden = infos.length === 0;
  list(get('past-notices'), 'notice', past.toSorted((a, b) => rank(a) - rank(b)), fillNotice(now));
  get('past').hidden = past.length === 0;
  put(get('past-title'), plural(past.length, 'past notice', 'past notices'));
}

function fillBroker(row, b) {
  const [name, state] = row.children;
  put(name.children[0], `Broker ${b.id}`);
  put(name.children[1], b.address);
  put(state.children[0], b.trouble ? 'In trouble' : b.connections ? 'Connected' : 'No client');
  state.children[0].className = `state ${b.trouble ? 'bad' : b.connections ? 'good' : ''}`;
  put(state.children[1], b.trouble || (b.connections ? plural(b.connections, 'connection', 'connections') : ''));
}

// plot draws a bar for each value over the whole width, and adds a description in words. A line would fall apart between writes.
function plot(svg, values, name, text) {
  const width = Math.max(values.length, 12), most = Math.max(...values.filter(v => v !== null), 0);
  const y = v => 40 - 38 * v / (most || 1), from = width - values.length;
  let path = '';
  values.forEach((v, i) => {
    const x = from + i;
    if (v) path += `M${x + .12} 40V${y(v)}H${x + .88}V40Z`;
  });
  svg.setAttribute('viewBox', `0 0 ${width} 40`);
  svg.firstElementChild.setAttribute('d', path);
  svg.setAttribute('aria-label', `${name} in the last minutes; the most in 5 seconds: ${text(most)}`);
}

// kindsOfStopped says what the stopped duplicates were. It gives no numbers: the rules' own counts are close to them, but
// include conflicts.
function kindsOfStopped(m) {
  const kinds = [
    m.id > m.id_retry && 'repeats skipped by a rule',
    m.id_retry + m.retry + m.sent_again > 0 && 'retries after a lost answer or an error',
  ].filter(Boolean);
  return kinds.length ? `: ${kinds.join(', and ')}` : '';
}

// protectedDetail explains the number of new messages, also where it is 0 beside thousands of repeats.
function protectedDetail(t) {
  if (t.batches_unprotected) return `sent to Kafka with protection; ${plural(t.batches_unprotected, 'batch', 'batches')} went without`;
  const hasRepeats = t.duplicates_stopped + t.messages.conflicts + t.messages.idempotent > 0;
  return t.records_protected === 0 && hasRepeats ? 'none yet: each message so far was skipped' : 'sent to Kafka with protection';
}

// harmless explains why the retries of idempotent producers don't count as stopped duplicates.
function harmless(m) {
  return m.idempotent ? `Not counted: ${number(m.idempotent)} sent again (Kafka would have stopped these, too)` : '';
}

function show(state) {
  const isFirst = !shown;
  heard = Date.now();
  shown = state;
  const now = new Date(state.now), t = state.totals, h = state.history;
  document.body.classList.remove('stale');
  get('trouble').hidden = true;
  showVerdict(state);
  put(get('about'), `${state.version}, started ${ago(now, state.started)}`);

  const mayLack = t.duplicates_stopped > 0 && state.notices.some(n => n.level === 'may_be_lost');
  get('stopped').classList.toggle('doubted', mayLack);
  put(get('stopped'), number(t.duplicates_stopped));
  put(get('stopped-detail'), mayLack ? 'skipped as repeats, but some may be missing'
    : `messages that Kafka alone would have stored twice${kindsOfStopped(t.messages)}`);
  put(get('harmless'), harmless(t.messages));
  put(get('protected'), number(t.records_protected));
  put(get('protected-detail'), protectedDetail(t));
  put(get('not-stopped'), t.messages.not_stopped ? `${plural(t.messages.not_stopped, 'message', 'messages')} probably stored twice` : '');
  put(get('latency'), t.latency ? latency(t.latency.median) : '–');
  put(get('latency-detail'), t.latency ? `to a typical write. 1 in 100 gets over ${latency(t.latency.p99).replace(' ', '\u00a0')}` : 'no write was timed yet');
  plot(get('stopped-plot'), h.duplicates_stopped, 'Duplicates stopped', number);
  plot(get('protected-plot'), h.records_protected, 'New messages', number);
  plot(get('latency-plot'), h.latency, 'Latency added', latency);
  const minutes = Math.round(Math.max(12, h.latency.length) * h.step_seconds / 60);
  put(get('span'), `Plots: the last ${minutes === 1 ? 'minute' : `${minutes} minutes`}`);

  const doubts = r => state.notices.some(n => n.level !== 'info' && n.what.includes(`rule ${r.rule} `));
  list(get('rules'), 'rule', state.rules.map(r => [r, r.conflict === 'reject' || doubts(r)]), fillRule);
  get('by-rule').hidden = state.rules.length === 0;
  offerLookup(state);
  followConflicts(state).then(() => { if (isFirst) revealLookup(); }); // the list pushes a shared lookup down
  showProducers(state);
  const repeats = repeatsOf(state, false), conflicts = repeatsOf(state, true);
  list(get('last-conflicts'), 'repeat', conflicts, fillRepeat(now));
  get('conflicts').hidden = conflicts.length === 0;
  list(get('last'), 'repeat', repeats, fillRepeat(now));
  get('no-last').hidden = repeats.length > 0;
  list(get('brokers'), 'broker', state.brokers, fillBroker);
  get('no-brokers').hidden = state.brokers.length > 0;
}

// lost shows that the connection is lost. The old values stay on the page, dimmed.
function lost() {
  if (document.body.classList.contains('stale')) return;
  document.body.classList.add('stale');
  showHead('writes_fail', 'No connection');
  get('verdict').hidden = true;
  get('trouble').hidden = false;
  put(get('trouble'), heard ? `Oncegate does not answer. This page shows how it was at ${moment(heard)}, and tries again.` : 'Oncegate does not answer. This page tries again.');
}

let polls = 0; // only the last one goes on
let again;

// poll asks for the state every two seconds. An event stream would keep a connection, and a browser has only six for all its tabs.
async function poll() {
  clearTimeout(again);
  const own = ++polls;
  const state = await ask(`api/state?${view}`).then(r => r.ok ? r.json() : null).catch(() => null);
  if (own !== polls) return;
  again = setTimeout(poll, 2000);
  if (state) show(state); else lost();
}

function change(name, value) {
  if (value) view.set(name, value); else view.delete(name);
  history.replaceState(null, '', (view.size ? `?${view}` : location.pathname) + location.hash);
  poll();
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

document.onvisibilitychange = () => { if (!document.hidden) poll(); }; // a browser slows the timers of a hidden tab
markSort();
poll();
