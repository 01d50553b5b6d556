// Colours the ring by keys, memory or load instead of by owner.

import { byId, bytes, count, html, put, short, svg } from "./dom.js";
import { SLOTS } from "./layout.js";
import { arcs, currentLayout, heatLayer } from "./ring.js";
import { on, publish, urlOf } from "./stream.js";

const REFRESH_MS = 3000;
const HOT_MEANS = 4;
const FORMATS = {
  keys: value => (value < 1000 ? count(value, "key") : `${short(value)} keys`),
  memory: bytes,
  load: usec => `${usec && usec < 1000 ? (usec / 10_000).toPrecision(1) : (usec / 10_000).toFixed(1)}% of a core`,
};
const legend = byId("heat");
let metric = "owner";
let heat = null;
let timer = 0;

function draw() {
  const { outer, inner } = currentLayout.ring;
  const segments = heat?.segments ?? [];
  const known = segments.filter(value => value !== null);
  const mean = known.reduce((sum, value) => sum + value, 0) / (known.length || 1);
  // The scale reaches well above the mean, so that evenly spread data does not look hot.
  const most = Math.max(Math.ceil(HOT_MEANS * mean), ...known);
  const size = SLOTS / segments.length;
  // A thin rim of the owners' colours stays visible.
  const [radius, width] = [(outer + inner) / 2 - 4, outer - inner - 7];
  put(heatLayer, "stroke-width", width);
  heatLayer.replaceChildren(
    ...(metric === "owner" ? [] : [svg("circle", { r: radius })]),
    ...segments.flatMap((value, index) => {
      if (value === null) return [];
      const [first, last] = [index * size, (index + 1) * size - 1];
      const title = svg("title", {}, `slots ${first}-${last}: ${FORMATS[metric](value)}`);
      const segment = svg("path", { d: arcs(radius, [[first, last]]) }, title);
      segment.style.setProperty("--share", `${most && Math.round((100 * value) / most)}%`);
      return [segment];
    }),
  );
  return { most, size };
}

function show() {
  const { most, size } = draw();
  legend.hidden = metric === "owner";
  byId("by-owner").hidden = metric !== "owner";
  if (!heat) return legend.replaceChildren(html("small", {}, "Measuring ..."));
  const lines = heat.remarks.slice(0, 2).map(remark => html("small", {}, remark));
  if (heat.top) {
    const choose = () => publish("selection", { slot: heat.top.slot });
    lines.unshift(
      html("span", {}, "0", html("i", { class: "scale" }), `${FORMATS[metric](most)} per ${size} slots`),
      html(
        "span",
        {},
        "Highest: ",
        html("button", { onclick: choose }, `slot ${heat.top.slot}`),
        `, ${FORMATS[metric](heat.top.value)}`,
      ),
    );
  } else if (!lines.length) lines.push(html("span", {}, metric === "load" ? "No requests." : "No keys."));
  legend.replaceChildren(...lines);
}

async function refresh() {
  const requested = metric;
  const response = document.hidden ? null : await fetch(urlOf("heat", { by: requested })).catch(() => null);
  const found = response?.ok ? await response.json().catch(() => null) : null;
  if (requested !== metric) return;
  clearTimeout(timer);
  timer = setTimeout(refresh, REFRESH_MS);
  if (!found) return;
  heat = found;
  show();
}

byId("colour-by").addEventListener("change", event => {
  metric = event.target.value;
  heat = null;
  clearTimeout(timer);
  show();
  if (metric !== "owner") refresh();
});
on("cluster", draw);
