// Replays in slow motion how rumors spread: a line for each hop, and a halo on each node reached.

import { byId, html, put, svg, timeOf } from "./dom.js";
import { curveBetween } from "./layout.js";
import { currentLayout } from "./ring.js";
import { on } from "./stream.js";

const STEP_MS = 450;
const READ_MS = 1500;
const WAITING_MAX = 3;
const layer = byId("rumor-paths");
const now = byId("now");
/** The keys of the rumors already received, or null before the first update. */
let known = null;
let waiting = [];
let playing = 0;
let names = new Map();
/** The SVG elements of the rumor that is being replayed. */
let drawn = [];

/** Maps each node to its number of hops from the rumor's origin. */
function steps(rumor) {
  const sender = new Map(rumor.tellings.map(([receiver, from]) => [receiver, from]));
  const away = id => {
    let step = 0;
    for (let at = id; sender.get(at) && step <= sender.size; at = sender.get(at)) step++;
    return step;
  };
  return new Map(rumor.tellings.map(([receiver]) => [receiver, away(receiver)]));
}

const reach = ({ tellings, alive }) => `${tellings.length} of ${alive} nodes in ${tellings.at(-1)[2]} ms`;

/** Aligns the rumor's elements with the nodes, which may move during a replay. */
function position() {
  for (const { halo, line, receiver, sender } of drawn) {
    const to = currentLayout.positions.get(receiver);
    const isThere = to && (!line || currentLayout.positions.has(sender));
    halo.style.display = isThere ? "" : "none";
    if (!isThere) continue;
    halo.style.transform = `translate(${to.at[0]}px, ${to.at[1]}px)`;
    put(halo, "r", to.radius + 5);
    if (line) put(line, "d", curveBetween(currentLayout, sender, receiver));
  }
}

function play(rumor) {
  clearTimeout(playing);
  const away = steps(rumor);
  const last = Math.max(...away.values());
  drawn = rumor.tellings.map(([receiver, sender]) => {
    const halo = svg("circle", { class: "halo" });
    const line = sender ? svg("path", { class: "hop", pathLength: 1 }) : null;
    halo.style.animationDelay = `${away.get(receiver) * STEP_MS}ms`;
    if (line) line.style.animationDelay = `${(away.get(receiver) - 1) * STEP_MS}ms`;
    return { halo, line, receiver, sender };
  });
  position();
  layer.replaceChildren(...drawn.flatMap(({ halo, line }) => (line ? [line, halo] : [halo])));
  layer.dataset.kind = rumor.kind;
  const first = names.get(rumor.tellings[0][0]) ?? "an unknown node";
  now.replaceChildren(
    html("q", {}, rumor.text),
    html("small", {}, `started at ${first} and reached ${reach(rumor)}`),
  );
  playing = setTimeout(next, last * STEP_MS + READ_MS);
}

function next() {
  playing = 0;
  drawn = [];
  layer.replaceChildren();
  now.replaceChildren();
  if (waiting.length) play(waiting.shift());
}

on("cluster", cluster => {
  names = new Map(cluster.nodes.map(node => [node.id, node.mention]));
  position();
});

on("rumors", rumors => {
  const fresh = known ? rumors.filter(rumor => !known.has(rumor.key)) : [];
  known = new Set(rumors.map(rumor => rumor.key));
  byId("rumors").replaceChildren(
    ...rumors.toReversed().map(rumor => {
      const again = () => {
        waiting = [];
        play(rumor);
      };
      const button = html(
        "button",
        { onclick: again },
        timeOf(rumor.time),
        html("q", {}, rumor.text),
        html("small", {}, reach(rumor)),
      );
      return html("li", { "data-kind": rumor.kind, class: rumor.is_outdated ? "outdated" : null }, button);
    }),
  );
  waiting = [...waiting, ...fresh].slice(-WAITING_MAX);
  if (!playing && waiting.length) play(waiting.shift());
});
