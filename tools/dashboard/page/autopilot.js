// The card of a self-managing cluster: what the autopilot is doing, and the shape that it keeps.

import { byId, html } from "./dom.js";
import { on } from "./stream.js";

on("autopilot", autopilot => {
  byId("autopilot").hidden = !autopilot;
  byId("spare-legend").hidden = !autopilot;
  if (!autopilot) return;
  const state = byId("autopilot-state");
  [state.className, state.textContent] = [autopilot.tone, autopilot.state];
  byId("activity").textContent = autopilot.activity;
  byId("facts").replaceChildren(
    ...autopilot.facts.flatMap(([label, text]) => [html("dt", {}, label), html("dd", {}, text)]),
  );
});
