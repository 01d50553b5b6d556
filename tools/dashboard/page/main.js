// The page's entry point. It draws the header, with the cluster state and totals, and the event list.

import "./autopilot.js";
import "./charts.js";
import "./details.js";
import "./gossip.js";
import "./heat.js";
import "./indexes.js";
import "./migrations.js";
import "./ring.js";
import "./safety.js";
import "./tables.js";
import { byId, bytes, count, html, noun, short, timeOf } from "./dom.js";
import { headline } from "./findings.js";
import { now, on } from "./stream.js";

const state = byId("state");
let cluster = null;
let isConnected = true;

/** Returns the tone and text of the header. */
function summary() {
  if (!isConnected) return ["bad", "No connection to the dashboard: if it was restarted, open its new URL"];
  if (!cluster?.nodes.some(node => node.state)) return ["warn", "Waiting for the nodes to respond"];
  if (cluster.state === "silent") return ["bad", "No node answers"];
  if (!now("findings")) return ["warn", "Waiting for the nodes to respond"];
  const fine = ["good", `The ${cluster.is_standalone ? "standalone node" : "cluster"} is ok`];
  return headline(now("findings")) ?? (now("moves")?.length ? ["busy", "Slots are moving"] : fine);
}

function showState() {
  [state.className, state.textContent] = summary();
}

on("findings", showState);
on("moves", showState);
on("connected", value => {
  isConnected = value;
  showState();
});
on("cluster", value => {
  cluster = value;
  showState();
  document.body.classList.toggle("standalone", Boolean(cluster.is_standalone));
  if (cluster.tells) return;
  for (const placeholder of document.querySelectorAll(".none")) {
    placeholder.textContent = "Only Starling nodes report this; redis-server does not.";
  }
});

on("figures", figures => {
  const primaries = cluster.nodes.filter(node => node.slots.length).map(node => figures[node.id] ?? {});
  // The sum is null if no node reports the metric, so that it is not shown as 0.
  const sum = name =>
    primaries.reduce((total, each) => ((each[name] ?? null) === null ? total : total + each[name]), null);
  const totals = {
    [noun(cluster.nodes.length, "node")]: cluster.nodes.length,
    [noun(sum("keys"), "key")]: short(sum("keys")),
    "requests/s": short(sum("requests")),
    memory: bytes(sum("memory_bytes")),
  };
  byId("totals").replaceChildren(
    ...Object.entries(totals).map(([name, value]) =>
      html("div", {}, html("dd", {}, `${value}`), html("dt", {}, name)),
    ),
  );
});

const TONES = {
  pfail: "warn",
  "link-lost": "warn",
  refused: "warn",
  fail: "bad",
  writable: "good",
  "cluster-fail": "bad",
  "election-lost": "warn",
  "views-differ": "warn",
  "fail-cleared": "good",
  "pfail-cleared": "good",
  "migration-failed": "warn",
  promoted: "good",
  "cluster-ok": "good",
  "views-agree": "good",
  founded: "good",
  stable: "good",
  waiting: "warn",
  "step-failed": "warn",
  "other-cluster": "bad",
};

on("events", events => {
  byId("events").replaceChildren(
    ...events.toReversed().map(event =>
      html(
        "li",
        { class: TONES[event.event] ?? null, title: `seen by ${count(event.seen, "node")}` },
        timeOf(event.time),
        html("span", {}, event.text),
      ),
    ),
  );
});
