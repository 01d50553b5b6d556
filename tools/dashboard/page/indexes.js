// The card of search indexes. It adds up the primaries only, because a replica indexes the same documents.

import { byId, bytes, html, short } from "./dom.js";
import { now, on } from "./stream.js";

/** Returns the labels and values that describe the indexes of one or more nodes. */
export function indexFacts(nodes) {
  const all = name => nodes.map(each => each[name]);
  const sum = name => all(name).reduce((total, each) => total + each);
  const facts = [
    ["indexes", short(Math.max(...all("count")))],
    ["documents", short(sum("documents"))],
    ["index memory", bytes(sum("memory_bytes"))],
  ];
  if (sum("building")) facts.push(["built", `${Math.min(...all("build_percent"))}%`]);
  return facts;
}

on("figures", figures => {
  const primaries = now("cluster").nodes.filter(node => node.slots.length);
  const found = primaries.map(node => figures[node.id]?.indexes).filter(Boolean);
  byId("search").hidden = !found.length;
  if (!found.length) return;
  const share = found.length < primaries.length ? `${found.length} of ` : "";
  byId("search-scope").textContent = primaries.length > 1 ? `on ${share}${primaries.length} primaries` : "";
  byId("search-facts").replaceChildren(
    ...indexFacts(found).map(([name, value]) => html("div", {}, html("dt", {}, name), html("dd", {}, value))),
  );
});
