// The tables of nodes and databases. They replace the ring while no database is spread, and one node has all slots.

import { byId, bytes, count, html, short } from "./dom.js";
import { isDown, isHealthy } from "./health.js";
import { now, on, publish } from "./stream.js";

const HEADINGS = ["node", "role", "state", "client ports", "in sync", "lag", "memory", "requests/s"];

const cell = (content, tone = null) => html("td", { class: tone }, ...[content].flat());
const headings = names => html("tr", {}, ...names.map(name => html("th", { scope: "col" }, name)));

/** Replaces only the cells that have changed, so that a click, the focus and selected text survive an update. */
function fill(table, rows) {
  if (table.children.length !== rows.length) return table.replaceChildren(...rows);
  const old = table.querySelectorAll("td");
  for (const [index, fresh] of rows.flatMap(row => [...row.querySelectorAll("td")]).entries()) {
    if (!old[index].isEqualNode(fresh)) old[index].replaceWith(fresh);
  }
}

function roleOf(node) {
  if (node.slots.length) return "primary";
  if (node.primary) return "replica";
  if (isDown(node)) return "–";
  return node.is_drained ? "drained" : "spare";
}

function nodeRow(node, { ports = [], in_sync = null, maxmemory = 0 } = {}, figures = {}) {
  const select = () => publish("selection", { node: node.id });
  const memory = figures.memory_bytes ?? null;
  return html(
    "tr",
    {},
    cell(html("button", { "data-id": node.id, onclick: select }, node.title)),
    cell(roleOf(node)),
    cell(node.state, isDown(node) ? "bad" : isHealthy(node) ? "good" : "warn"),
    cell(ports.map(([label, port]) => html("div", {}, `${port} `, html("small", {}, label)))),
    in_sync === null ? cell("–") : in_sync ? cell("yes") : cell("no", "warn"),
    cell(bytes(figures.lag_bytes ?? null)),
    cell(bytes(memory) + (maxmemory && memory !== null ? ` of ${bytes(maxmemory)}` : "")),
    cell(short(figures.requests)),
  );
}

function acknowledgement({ databases, write_acks, waits_for_replicas }) {
  if (!databases) return "";
  if (write_acks) return `writes need ${count(write_acks, "in-sync replica")}`;
  return waits_for_replicas ? "writes wait for all in-sync replicas" : "replication is asynchronous";
}

function draw() {
  const tables = now("tables");
  document.body.classList.toggle("unsharded", Boolean(tables));
  if (!tables) return;
  const nodes = now("cluster").nodes.map(node => nodeRow(node, tables.nodes[node.id], now("figures")?.[node.id]));
  fill(byId("members"), [headings(HEADINGS), ...nodes]);
  byId("write-acks").textContent = acknowledgement(tables);
  const used = (tables.databases ?? []).map(row => html("tr", {}, ...row.map(each => cell(each.toLocaleString("en")))));
  fill(byId("databases"), used.length ? [headings(["database", "keys", "with a TTL"]), ...used] : []);
  byId("no-databases").textContent = used.length ? "" : tables.databases ? "all are empty" : "unknown";
}

for (const part of ["cluster", "figures", "tables"]) on(part, draw);
