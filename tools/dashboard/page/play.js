// The panel that --play adds: guided scenes, manual faults, and the counters of the background writers.

import { byId, html } from "./dom.js";
import { now, on, urlOf } from "./stream.js";

const panel = byId("play");
const refusal = html("p", { class: "bad", role: "alert" });
const guide = html("div", { class: "guide" });
const doing = html("p", { class: "doing", "aria-live": "polite" });
const faults = html("ul", { class: "faults" });
const load = html("dl", { class: "load" });
const refused = html("p", { class: "warn" });
const about = html(
  "small",
  {},
  "Clients write to every primary continuously. A write is late when it takes more than a second.",
);
const tools = html("div", { class: "tools" });

let plays = { actions: [], scenes: [] };
let state = null;
let cluster = { nodes: [] };
let selected = null;

/** Sends an action to the server. The button is disabled meanwhile, so a double click acts only once. */
async function act(button, name, values = {}) {
  refusal.textContent = "";
  button.disabled = true;
  const response = await fetch(urlOf("play"), {
    method: "POST",
    body: JSON.stringify({ name, arguments: values }),
  }).catch(() => null);
  if (!response?.ok) refusal.textContent = response ? await response.text() : "The dashboard does not respond";
  // Only buttons in forms are enabled again. The others are replaced when the new state arrives.
  button.disabled = Boolean(response?.ok && !button.form);
}

/** Renders text from the course, turning `backticks` into <code> elements. */
const withCode = text => text.split("`").map((part, index) => (index % 2 ? html("code", {}, part) : part));

function paragraph(text) {
  return text.startsWith("## ") ? html("h3", {}, text.slice(3)) : html("p", {}, ...withCode(text));
}

function field(argument) {
  if (argument.kind === "number") {
    const input = html("input", {
      name: argument.name,
      value: argument.default,
      inputmode: "numeric",
      size: 4,
    });
    return [html("label", {}, input, ` ${argument.title}`)];
  }
  const box = node => html("input", { type: "checkbox", name: argument.name, value: node.address });
  return [`${argument.title}:`, ...cluster.nodes.map(node => html("label", {}, box(node), node.name))];
}

/** Returns an action's form: a button, and a field for each argument that is not in `known`. */
function control(action, known = {}) {
  const missing = action.arguments.filter(argument => !(argument.name in known));
  const send = event => {
    event.preventDefault();
    const values = new FormData(event.target);
    act(event.target.querySelector("button"), action.name, {
      ...known,
      ...Object.fromEntries(missing.map(({ name }) => [name, values.getAll(name).join(",")])),
    });
  };
  const fields = missing.flatMap(field);
  const form = html(
    "form",
    { title: action.hint, onsubmit: send },
    html("button", {}, action.title),
    ...fields,
  );
  if (fields.length > 3) form.className = "many";
  return form;
}

const isOfNode = action => ["node", "primary"].includes(action.arguments[0]?.kind);

const isOfAutopilot = action => action.name.endsWith("-autopilot");

function showTools() {
  const general = plays.actions.filter(action => !isOfNode(action) && !isOfAutopilot(action));
  tools.replaceChildren(...general.map(action => control(action)));
}

/** Puts the button that applies, Pause or Resume, on the autopilot's card. */
function showAutopilotAction() {
  const name = now("autopilot")?.is_paused ? "resume-autopilot" : "pause-autopilot";
  const container = byId("autopilot-actions");
  const action = plays.actions.find(each => each.name === name);
  if (!action || container.dataset.action === name) return;
  container.dataset.action = name;
  container.replaceChildren(control(action));
}

let offered = "";
function showActions() {
  const container = byId("actions");
  const names = (selected && state?.offers[selected.address]) ?? [];
  const key = `${selected?.address} ${selected?.primary} ${names}`;
  if (!container || (key === offered && container.childElementCount)) return;
  offered = key;
  const possible = plays.actions.filter(
    action => names.includes(action.name) && !(selected.primary && action.arguments[0].kind === "primary"),
  );
  container.replaceChildren(
    ...possible.map(action => control(action, { [action.arguments[0].name]: selected.address })),
  );
}

function showScenes() {
  const begin = scene =>
    html("button", { onclick: event => act(event.target, "scene", { name: scene.name }) }, scene.title);
  const choice = `select a node to inject a fault${plays.scenes.length ? ", or start a guided scene" : ""}`;
  guide.replaceChildren(
    html("h2", {}, "Play ", html("small", {}, choice)),
    html("div", { class: "scenes" }, ...plays.scenes.map(begin)),
    doing,
  );
}

function showScene(playing) {
  const { title, captions } = plays.scenes.find(scene => scene.name === playing.name);
  const next = html(
    "button",
    { class: "next", onclick: event => act(event.target, "next") },
    playing.is_busy ? "Wait ..." : "Next",
  );
  next.disabled = playing.is_busy;
  guide.replaceChildren(
    html("h2", {}, title, html("small", {}, ` ${playing.step + 1} of ${captions.length}`)),
    html("p", { class: "caption", "aria-live": "polite" }, ...withCode(captions[playing.step])),
    html(
      "p",
      {},
      ...(playing.is_over ? [] : [next]),
      html("button", { onclick: event => act(event.target, "stop") }, playing.is_over ? "Other scenes" : "End the scene"),
    ),
    doing,
    html("div", { class: "output" }, ...playing.text.map(paragraph)),
  );
}

const figure = (value, title, isBad = false) =>
  html(
    "div",
    { class: isBad ? "bad" : null },
    html("dd", {}, value.toLocaleString("en")),
    html("dt", {}, title),
  );

/** Never shows a plain number for writes that have not been read back since the last fault or recovery. */
function lostFigure(lost, checked) {
  if (checked !== null) return figure(lost, `lost of ${checked.toLocaleString("en")} checked`, lost > 0);
  if (lost) return figure(`${lost.toLocaleString("en")} or more`, "lost, not checked yet", true);
  const unknown = figure("not checked yet", "lost");
  unknown.className = "unknown";
  return unknown;
}

function showLoad({ writes, checked, lost, late, longest_wait_ms: wait, refusal }) {
  refused.textContent = refusal && `A client can't write now: ${refusal}`;
  load.replaceChildren(
    figure(writes, "writes acknowledged"),
    lostFigure(lost, checked),
    figure(late, "late"),
    figure(`${(wait / 1000).toFixed(1)} s`, "longest wait"),
  );
}

let faulty = "";
function showFaults({ faults: lines, scene }) {
  const key = JSON.stringify([lines, scene !== null]);
  if (key === faulty) return;
  faulty = key;
  const heal = html("button", { onclick: event => act(event.target, "heal") }, "Heal");
  faults.replaceChildren(
    ...lines.map(line => html("li", {}, line)),
    ...(lines.length && !scene ? [html("li", {}, heal)] : []),
  );
}

let shown = "";
on("plays", value => {
  if (JSON.stringify(value) === JSON.stringify(plays)) return;
  plays = value;
  panel.hidden = false;
  panel.replaceChildren(
    guide,
    refusal,
    load,
    about,
    refused,
    faults,
    html("details", {}, html("summary", {}, "Manual faults"), tools),
  );
  shown = "";
  showTools();
  showAutopilotAction();
});

on("autopilot", showAutopilotAction);

on("play", value => {
  state = value;
  const scene = JSON.stringify(state.scene);
  if (scene !== shown) {
    shown = scene;
    if (state.scene) showScene(state.scene);
    else showScenes();
  }
  doing.textContent = state.doing && `Now: ${state.doing} ...`;
  showLoad(state.load);
  showFaults(state);
  showActions();
});

on("cluster", value => {
  const names = nodes => nodes.map(node => node.address).join();
  const isSame = names(value.nodes) === names(cluster.nodes);
  cluster = value;
  if (!isSame) showTools();
});

on("selected-node", node => {
  selected = node;
  showActions();
});
