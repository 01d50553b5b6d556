// The card that says whether acknowledged writes are safe, and how far the archive is behind.

import { byId, html } from "./dom.js";
import { on } from "./stream.js";

on("safety", facts => {
  byId("safety").hidden = !facts.length;
  byId("safety-facts").replaceChildren(
    ...facts.flatMap(({ label, text, tone }) => [html("dt", {}, label), html("dd", { class: tone }, text)]),
  );
});
