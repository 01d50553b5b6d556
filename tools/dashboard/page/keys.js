// The card with the keys of the selected slot, and the answer to a search. The server escapes the names.

import { byId, count, html } from "./dom.js";

/** Returns an element that says whether the key of a search exists. */
export function verdict({ name, slot, types = [], whole = [], error }) {
  const listed = (place, found) =>
    found.length ? [[place, ...found.map(([database, type]) => `database ${database} (${type})`)].join(", ")] : [];
  const places = [...listed(`in slot ${slot}`, types), ...listed("on the home shard", whole)].join(", and ");
  const [tone, text] = error
    ? ["warn", `Cannot tell whether this key exists: ${error}`]
    : places
      ? ["good", `This key exists ${places}`]
      : ["warn", "This key does not exist"];
  return html("p", { id: "verdict" }, html("strong", { class: tone }, text), html("code", {}, name));
}

const item = ([name, database]) =>
  html("li", {}, html("code", {}, name), ...(database ? [" ", html("small", {}, `db ${database}`)] : []));

let shownSlot = null;

/** Lists the keys of a slot, or hides the card for null. Unchanged names stay, so that they can be copied. */
export function showKeys(found) {
  const card = byId("keys");
  const isNew = card.hidden || found?.slot !== shownSlot;
  card.hidden = !found?.some.length;
  shownSlot = found?.slot;
  if (card.hidden) return;
  const share = found.keys > found.some.length ? `${found.some.length} of ` : "";
  byId("keys-title").replaceChildren(`Slot ${found.slot} `, html("small", {}, share + count(found.keys, "key")));
  const list = html("ol", { id: "key-list" }, ...found.some.map(item));
  if (!list.isEqualNode(byId("key-list"))) byId("key-list").replaceWith(list);
  if (isNew) byId("keys-title").scrollIntoView({ block: "nearest" });
}
