// The live picture: a stream of events from the server, folded into sections of rows.

import { now, setClock } from './words.js';

const QUIET_MS = 12_000; // the server sends something every 5 s
const SILENT_BUS_MS = 15_000; // agents publish every second or so
const AGAIN_MS = 3_000;

export const CPU = 'cpu_limit'; // its name among the rooms

export const sections = {
  about: {}, attention: {}, nodes: {}, stacks: {}, workloads: {}, timelines: {}, events: {}, components: {},
  requested: {}, episodes: {}, history: {}, cpu: {},
};

let lastMs = 0;
let receivedMs = 0;
let listener = () => {};

export const rows = (section) => Object.values(sections[section]);
export const about = () => sections.about.page ?? { form: 'nothing' };
/** The kinds of limit that take room, such as CPU. Each gets a bar, a column and a chart. */
export const rooms = () => (about().rooms ?? []).map((room) => ({ ...room, title: room.noun[0].toUpperCase() + room.noun.slice(1) }));

/** Connect, and call `changed(names of sections)` after each change. */
export function connect(changed) {
  listener = changed;
  open();
}

function open() {
  const source = new EventSource('/api/events');
  source.addEventListener('picture', (event) => {
    const body = JSON.parse(event.data);
    for (const name of Object.keys(sections)) sections[name] = body.put[name] ?? {};
    noteFrame(body);
    listener(Object.keys(sections));
  });
  source.addEventListener('change', (event) => {
    const body = JSON.parse(event.data);
    const names = new Set([...Object.keys(body.put), ...Object.keys(body.gone)]);
    for (const [name, keys] of Object.entries(body.gone)) for (const key of keys) delete sections[name]?.[key];
    for (const [name, put] of Object.entries(body.put)) Object.assign((sections[name] ??= {}), put);
    noteFrame(body);
    listener([...names]);
  });
  source.addEventListener('error', () => {
    if (source.readyState === EventSource.CLOSED) setTimeout(open, AGAIN_MS); // refused: it ends, perhaps
    lastMs = 0;
  });
}

function noteFrame(body) {
  setClock(body.now);
  lastMs = Date.now();
  receivedMs = body.received;
}

/** How live the picture is: a level and words. */
export function liveness() {
  if (!lastMs) return ['bad', 'not connected, trying again'];
  const quietMs = Date.now() - lastMs;
  if (quietMs > QUIET_MS) return ['bad', `no sign of life for ${Math.floor(quietMs / 1000)} s`];
  const lostMs = about().lost;
  if (lostMs) return ['bad', `no connection to the broker for ${Math.max(0, Math.round((now() - lostMs) / 1000))} s`];
  const silentMs = now() - receivedMs;
  const someone = rows('nodes').some((node) => node.level === 'good');
  if (someone && silentMs > SILENT_BUS_MS) {
    return ['warn', `no message from the broker for ${Math.floor(silentMs / 1000)} s`];
  }
  return ['good', 'live'];
}
