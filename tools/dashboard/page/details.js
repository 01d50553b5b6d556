// The details panel in the centre of the ring, which shows the selected node or slot.

import { colour } from "./colours.js";
import { byId, bytes, count, html, short } from "./dom.js";
import { indexFacts } from "./indexes.js";
import { showKeys, verdict } from "./keys.js";
import { slotsIn } from "./layout.js";
import { now, on, publish, urlOf } from "./stream.js";

const REFRESH_MS = 2000;
const panel = byId("details");
let selection = null;
let cluster = { nodes: [] };
let timer = 0;

const close = () => publish("selection", null);
const closeButton = () => html("button", { class: "close", "aria-label": "Close", onclick: close }, "×");
const metric = (title, value) => html("div", {}, html("dt", {}, title), html("dd", {}, value));
const nodeOf = address => cluster.nodes.find(node => node.address === address);

function roleOf(node, primary) {
  if (cluster.is_standalone) return metric("role", "standalone");
  if (primary) return metric("replica of", primary.mention);
  if (node.is_spare) return metric("role", node.is_drained ? "drained" : "spare");
  return metric("slots", slotsIn(node.slots).toLocaleString("en"));
}

function showNode(figures) {
  const node = cluster.nodes.find(each => each.id === selection.node);
  if (!node) return close();
  const found = figures[node.id] ?? {};
  const primary = cluster.nodes.find(each => each.id === node.primary);
  const values = [
    metric("state", node.state || "not polled yet"),
    roleOf(node, primary),
    metric("keys", short(found.keys)),
    metric("memory", bytes(found.memory_bytes ?? null)),
    metric("requests/s", short(found.requests)),
  ];
  if (primary) values.push(metric("replication lag", bytes(found.lag_bytes ?? null)));
  if (node.zone) values.push(metric("zone", node.zone));
  if (found.indexes) values.push(...indexFacts([found.indexes]).map(fact => metric(...fact)));
  byId("figures").replaceChildren(...values);
  const ranges = cluster.is_standalone ? [] : node.slots;
  const text = ranges.map(([first, last]) => (first === last ? first : `${first}-${last}`)).join(", ");
  if (byId("ranges").textContent !== text) byId("ranges").textContent = text;
}

function openNode(node) {
  panel.replaceChildren(
    closeButton(),
    html("h2", {}, html("span", { class: "dot", "data-colour": node.id }), node.title),
    html("dl", { id: "figures" }),
    html("p", { id: "ranges", "aria-label": "Slot ranges" }),
    html("div", { id: "actions" }),
  );
  panel.querySelector(".dot").style.background = colour(node.id);
}

function around(found) {
  const most = Math.max(1, ...found.around.map(([, keys]) => keys ?? 0));
  return found.around.map(([slot, keys]) => {
    const title = `slot ${slot}: ${keys === null ? "owned by another node" : count(keys, "key")}`;
    const bar = html("i");
    bar.style.height = `${Math.ceil((100 * (keys ?? 0)) / most)}%`;
    bar.style.background = colour(nodeOf(found.owner)?.id);
    const choose = () => publish("selection", { slot });
    return html(
      "button",
      { title, "aria-label": title, "aria-pressed": slot === found.slot, onclick: choose },
      bar,
    );
  });
}

function showSlot(found) {
  const lately =
    found.used_lately === null
      ? "unknown"
      : `${found.used_lately}${found.keys > found.asked ? ` of ${found.asked}` : ""}`;
  panel.replaceChildren(
    closeButton(),
    html(
      "h2",
      {},
      `Slot ${found.slot}`,
      html("small", {}, ` served by ${nodeOf(found.owner)?.mention ?? found.owner}`),
    ),
    html(
      "dl",
      {},
      metric("keys", short(found.keys)),
      metric("memory", `${found.bytes && found.keys > found.asked ? "about " : ""}${found.bytes === null ? "unknown" : bytes(found.bytes)}`),
      metric("used in the last 10 s", lately),
    ),
    found.key ? verdict(found.key) : "",
    html("div", { class: "around", "aria-label": "Keys in neighbouring slots" }, ...around(found)),
  );
}

async function inspect(text) {
  const response = await fetch(urlOf("slot", { of: text }));
  if (!response.ok) throw new Error(await response.text());
  return response.json();
}

async function fetchSlot() {
  const requested = selection;
  try {
    const found = await inspect(requested.find ?? requested.slot);
    // A number opens that slot, but may also be the name of a key.
    if (requested.find && !found.key) {
      const name = `"${requested.find}"`;
      found.key = await inspect(name).then(
        other => other.key,
        error => ({ name, error: error.message }),
      );
    }
    if (requested !== selection) return;
    if (requested.slot === undefined) return publish("selection", { ...requested, slot: found.slot });
    showSlot(found);
    showKeys(found);
  } catch (error) {
    if (requested !== selection) return;
    panel.replaceChildren(closeButton(), html("p", {}, error.message));
    showKeys(null);
  }
}

on("selection", value => {
  selection = value;
  clearInterval(timer);
  panel.hidden = !selection;
  if (selection?.slot === undefined) showKeys(null);
  byId("about").hidden = Boolean(selection);
  const node = cluster.nodes.find(each => each.id === selection?.node);
  if (node) openNode(node);
  else if (selection) {
    timer = setInterval(() => document.hidden || fetchSlot(), REFRESH_MS);
    fetchSlot();
  }
  publish("selected-node", node ?? null);
  if (node) showNode(now("figures") ?? {});
});

on("cluster", value => {
  cluster = value;
  if (selection?.node) publish("selected-node", cluster.nodes.find(node => node.id === selection.node) ?? null);
});
on("figures", figures => selection?.node && showNode(figures));

byId("find").addEventListener("submit", event => {
  event.preventDefault();
  const text = event.target.elements.what.value;
  if (text) publish("selection", { find: text });
});
document.addEventListener("keydown", event => event.key === "Escape" && close());
