// Draws the slot migrations in progress, and lists their progress in the centre of the ring.

import { colour } from "./colours.js";
import { byId, bytes, count, html, put, svg } from "./dom.js";
import { curveBetween, slotsIn } from "./layout.js";
import { arcs, currentLayout, migrationLayer, reconcile } from "./ring.js";
import { now, on } from "./stream.js";

const LISTED_MAX = 3;

function duration(seconds) {
  if (seconds < 90) return `${Math.max(1, Math.round(seconds))} s`;
  return seconds < 5400 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`;
}

function describe(move) {
  const name = id => now("cluster").nodes.find(node => node.id === id).mention;
  const route = `${name(move.from)} → ${name(move.to)}: `;
  if (!move.atomic) {
    // Only the tool knows how many slots a key-by-key reshard will move.
    const left = move.open.length ? `, ${slotsIn(move.open)} migrating with ${count(move.keys, "key")}` : "";
    return html("li", {}, `${route}${count(move.moved, "slot")} moved${left}`);
  }
  const { sent_bytes: sent, total_bytes: total, left_s: left } = move.atomic;
  const slots = count(slotsIn(move.open), "slot");
  if (!total) return html("li", {}, `${route}moving ${slots}`);
  const bar = html("progress", { max: total, value: sent });
  bar.style.accentColor = colour(move.to);
  const rest = left === null ? "" : `, ${duration(left)} left`;
  return html("li", {}, `${route}${slots}, ${bytes(sent)} of ${bytes(total)}${rest}`, bar);
}

function draw() {
  const { ring, positions } = currentLayout;
  const known = (now("moves") ?? []).filter(({ from, to }) => positions.has(from) && positions.has(to));
  put(migrationLayer, "stroke-width", ring.outer - ring.inner);
  migrationLayer.replaceChildren(
    ...known.map(({ to, open }) =>
      svg("path", { class: "leaving", d: arcs((ring.outer + ring.inner) / 2, open), stroke: colour(to) }),
    ),
  );
  const routes = [...new Map(known.map(move => [`${move.from} ${move.to}`, move]))];
  const lines = routes.map(([key, { to }]) => ({
    key,
    make: () => svg("path", { class: "migration", stroke: colour(to) }),
  }));
  reconcile(byId("migrations"), lines).forEach((element, index) => {
    const { from, to } = routes[index][1];
    put(element, "d", curveBetween(currentLayout, from, to));
  });
  const items = known.slice(0, LISTED_MAX).map(describe);
  if (known.length > LISTED_MAX) items.push(html("li", {}, `and ${known.length - LISTED_MAX} more`));
  byId("moves").replaceChildren(...items);
}

on("moves", draw);
on("cluster", draw);
