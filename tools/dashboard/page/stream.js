// A small publish/subscribe hub for the page's modules, fed by the server's event stream.

const token = new URLSearchParams(location.search).get("token");

/** Returns the URL for a request to the server, with the token that it requires. */
export const urlOf = (path, query = {}) => `${path}?${new URLSearchParams({ ...query, token })}`;

const listeners = new Map();
const latest = new Map();

/** Calls `listener` with each new value of a part, and immediately with the current value if there is one. */
export function on(name, listener) {
  if (!listeners.has(name)) listeners.set(name, []);
  listeners.get(name).push(listener);
  if (latest.has(name)) listener(latest.get(name));
}

export function publish(name, value) {
  latest.set(name, value);
  for (const listener of listeners.get(name) ?? []) listener(value);
}

/** Returns the current value of a part. */
export const now = name => latest.get(name);

const PARTS = "cluster findings safety autopilot figures tables curves moves events rumors plays play".split(" ");
let source = null;

/** Keeps the event stream open only while the page is visible, so a hidden tab uses no connection. */
function connect() {
  source?.close();
  source = null;
  if (document.hidden) return;
  source = new EventSource(urlOf("stream"));
  for (const name of PARTS) source.addEventListener(name, event => enqueue(name, event.data));
  source.onopen = () => publish("connected", true);
  source.onerror = () => publish("connected", false);
}

// Several parts arrive together. Draw one per animation frame, because drawing all would overrun a frame.
const waiting = new Map();

function enqueue(name, text) {
  if (!waiting.size) requestAnimationFrame(publishNext);
  waiting.set(name, text);
}

function publishNext() {
  const [[name, text]] = waiting;
  waiting.delete(name);
  if (waiting.size) requestAnimationFrame(publishNext);
  publish(name, JSON.parse(text));
}

document.addEventListener("visibilitychange", connect);
connect();
