// Nodes as strips: their agents, and how much is allocated, reserved and free.

import { byId, h, keyed, set, setText } from './dom.js';
import { rooms, rows } from './live.js';
import { middle, natural } from './words.js';

export function drawNodes() {
  keyed(byId('node-list'), rows('nodes').sort((a, b) => natural(a.node, b.node)), (row) => row.node, make, update);
}

function make(row) {
  const parts = { agent: h('span', { class: 'agent' }), bars: rooms().map(bar) };
  const name = h('strong', { title: row.node }, middle(row.node, 16));
  return { ...parts, element: h('li', { class: 'card' }, h('span', { class: 'name' }, name, parts.agent), ...parts.bars.map((one) => one.element)) };
}

function bar(room) {
  const made = { text: h('span'), taken: h('span', { class: 'part allocated' }), kept: h('span', { class: 'part reserved' }) };
  const track = h('span', { class: 'bar', role: 'img' }, made.taken, made.kept);
  return { ...made, track, room, element: h('span', { class: 'capacity' }, made.text, track) };
}

function update(made, row) {
  set(made.element, 'data-level', row.level);
  set(made.element, 'title', [row.node, `agent ${row.agent}`, row.runtime].filter(Boolean).join(', '));
  setText(made.agent, row.agent === 'ready' ? (row.simulated ? 'simulated' : '') : row.agent);
  for (const { room, text, taken, kept, track } of made.bars) {
    const part = row.rooms[room.name];
    setText(text, part?.text ?? '–');
    taken.style.width = `${100 * Math.min(1, part?.share ?? 0)}%`;
    kept.style.width = `${100 * (part?.reserved ?? 0)}%`;
    set(track, 'aria-label', `${room.title} of ${row.node}: ${part?.text ?? 'unknown'} free`);
  }
}
