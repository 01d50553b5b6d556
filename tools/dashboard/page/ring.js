// Draws the ring of slots and the nodes around it.

import { colour } from "./colours.js";
import { byId, put, svg } from "./dom.js";
import { isDown, isHealthy, isServing } from "./health.js";
import { angleOf, layout, point, SLOTS, slotAt } from "./layout.js";
import { now, on, publish } from "./stream.js";

const drawing = byId("nodes");
const bands = svg("g", { class: "bands" });
const alarm = svg("path", { class: "alarm" });
export const heatLayer = svg("g", { class: "heat" });
export const migrationLayer = svg("g", { class: "open" });
const links = svg("path", { class: "links" });
const nodes = svg("g");
const needle = svg("path", { class: "needle" });
drawing.append(bands, heatLayer, alarm, migrationLayer, needle, links, nodes);

/** The current positions of the ring and the nodes. */
export let currentLayout = layout([]);

function arc(radius, first, last) {
  // Leave a hairline gap between adjacent ranges.
  const gap = Math.min(0.003, (last + 1 - first) * 0.00002);
  const [from, to] = [angleOf(first) + gap, angleOf(last + 1) - gap];
  const half = (from + to) / 2;
  const [start, between, end] = [from, half, to].map(angle =>
    point(radius, angle).map(each => each.toFixed(2)),
  );
  return `M${start}A${radius} ${radius} 0 0 1 ${between}A${radius} ${radius} 0 0 1 ${end}`;
}

export const arcs = (radius, ranges) => ranges.map(([first, last]) => arc(radius, first, last)).join("");

function unserved(cluster) {
  const owned = cluster.nodes.flatMap(node => node.slots).sort((one, other) => one[0] - other[0]);
  const found = [];
  let next = 0;
  for (const [first, last] of [...owned, [SLOTS, SLOTS]]) {
    if (first > next) found.push([next, first - 1]);
    next = last + 1;
  }
  return found;
}

/** Updates a group's children by key. Reusing elements keeps a click working across a redraw. */
export function reconcile(group, made) {
  const before = new Map([...group.children].map(element => [element.dataset.key, element]));
  const drawn = made.map(({ key, make }) => {
    const element = before.get(key) ?? make();
    element.dataset.key = key;
    return element;
  });
  for (const element of before.values()) if (!drawn.includes(element)) element.remove();
  drawn.forEach((element, index) => {
    const there = group.children[index] ?? null;
    if (there !== element) group.insertBefore(element, there);
  });
  return drawn;
}

function drawBands(cluster) {
  const { outer, inner } = currentLayout.ring;
  const owners = cluster.nodes.filter(node => node.slots.length);
  const drawn = reconcile(bands, [
    { key: "", make: () => svg("path", { class: "unassigned" }) },
    ...owners.map(node => ({
      key: node.id,
      make: () => svg("path", { class: "band", stroke: colour(node.id) }),
    })),
  ]);
  put(bands, "stroke-width", outer - inner);
  put(drawn[0], "d", arcs((outer + inner) / 2, unserved(cluster)));
  const dead = [];
  owners.forEach((node, index) => {
    const element = drawn[index + 1];
    const isServed = isServing(node);
    put(element, "d", arcs((outer + inner) / 2, node.slots));
    element.classList.toggle("dead", !isServed);
    element.dataset.owner = node.address;
    if (!isServed) dead.push(...node.slots);
  });
  put(alarm, "d", arcs(outer + 5, dead));
}

/** Returns the word below a node's name: its problem, or else its part in a self-managing cluster. */
function captionOf(node) {
  if (node.state && node.state !== "ok") return node.state;
  if (node.is_drained) return node.is_spare ? "drained" : "draining";
  return node.is_spare ? "spare" : "";
}

function makeNode(node, radius, role) {
  const size = Math.min(radius * 0.6, (radius * 2.4) / node.name.length);
  const caption = captionOf(node);
  const choose = () => publish("selection", { node: node.id });
  const label = [`${node.title}: ${role}`, node.is_coordinator && "coordinator", node.state, node.zone]
    .filter(Boolean)
    .join(", ");
  const element = svg(
    "g",
    {
      class: `node ${role}${isDown(node) ? " dead" : isHealthy(node) ? "" : " degraded"}`,
      "data-node": node.address,
      "data-state": node.state,
      role: "button",
      tabindex: 0,
      "aria-label": label,
      onclick: choose,
      onkeydown: event => event.key === "Enter" && choose(),
    },
    svg("title", {}, label),
    svg("circle", { r: (radius - 2.5).toFixed(1), fill: colour(node.id), stroke: colour(node.id) }),
    svg("text", { "font-size": size.toFixed(1), y: size * (caption ? 0.05 : 0.36) }, node.name),
  );
  const state = { class: "state", "font-size": size * Math.min(0.75, 4.2 / caption.length), y: size * 0.9 };
  if (caption) element.append(svg("text", state, caption));
  if (node.is_coordinator) element.append(svg("text", { class: "star", "font-size": size * 0.8, y: -size * 0.7 }, "★"));
  return element;
}

function drawNodes(cluster) {
  const drawn = reconcile(
    nodes,
    cluster.nodes.map(node => {
      const { radius } = currentLayout.positions.get(node.id);
      const role = node.primary ? "replica" : node.is_spare ? "spare" : "primary";
      return {
        key: [node.id, node.name, role, node.state, captionOf(node), node.is_coordinator, node.zone, radius].join(),
        make: () => makeNode(node, radius, role),
      };
    }),
  );
  cluster.nodes.forEach((node, index) => {
    const [x, y] = currentLayout.positions.get(node.id).at;
    drawn[index].style.transform = `translate(${x.toFixed(1)}px, ${y.toFixed(1)}px)`;
  });
}

on("cluster", cluster => {
  cluster.nodes.forEach(node => colour(node.id));
  currentLayout = layout(cluster.nodes, drawing.clientWidth || undefined);
  drawBands(cluster);
  drawNodes(cluster);
  const lines = currentLayout.links.map(pair => pair.map(id => currentLayout.positions.get(id).at).join("L"));
  put(links, "d", lines.map(line => `M${line}`).join(""));
  document.documentElement.style.setProperty("--inner", currentLayout.ring.inner / 500);
});

new ResizeObserver(() => now("cluster") && publish("cluster", now("cluster"))).observe(drawing);

on("selection", selection => {
  const { outer, inner } = currentLayout.ring;
  const ends = [inner - 14, outer + 4].map(radius => point(radius, angleOf((selection?.slot ?? 0) + 0.5)));
  needle.setAttribute("d", selection?.slot === undefined ? "" : `M${ends[0]}L${ends[1]}`);
});

drawing.addEventListener("click", event => {
  const { left, top, width } = drawing.getBoundingClientRect();
  const [x, y] = [event.clientX - left, event.clientY - top].map(each => (each / width) * 1000 - 500);
  const radius = Math.hypot(x, y);
  const isOnRing = currentLayout.ring.inner - 4 < radius && radius < currentLayout.ring.outer + 4;
  if (isOnRing && !now("cluster")?.is_standalone) publish("selection", { slot: slotAt(x, y) });
});
