// DOM and formatting helpers. Text is never parsed as HTML, because keys and host names are untrusted.

const SVG = "http://www.w3.org/2000/svg";

function filled(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (name.startsWith("on")) element.addEventListener(name.slice(2), value);
    else if (value !== null) element.setAttribute(name, value);
  }
  element.append(...children);
  return element;
}

export const html = (name, attributes = {}, ...children) =>
  filled(document.createElement(name), attributes, children);

export const svg = (name, attributes = {}, ...children) =>
  filled(document.createElementNS(SVG, name), attributes, children);

/** Sets an attribute only if its value changes, to avoid a needless repaint. */
export function put(element, name, value) {
  if (element.getAttribute(name) !== `${value}`) element.setAttribute(name, value);
}

export const byId = id => document.getElementById(id);

const UNITS = ["", "k", "M", "G", "T"];

/** Formats a number with at most three digits: 999, 1.2k, 15k. */
export function short(number, step = 1000) {
  if (number === null || number === undefined) return "–";
  let unit = 0;
  for (; number >= 999.5 && unit < UNITS.length - 1; unit++) number /= step;
  return (unit && number < 9.95 ? number.toFixed(1) : Math.round(number)) + UNITS[unit];
}

const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DAY = new Intl.DateTimeFormat("en-GB", { dateStyle: "full" });

/** Returns an element that shows a Unix time in milliseconds as the local time of day. */
export const timeOf = ms =>
  html("time", { title: DAY.format(ms) }, `${CLOCK.format(ms)}.${String(ms % 1000).padStart(3, "0")}`);

export const bytes = number => (number === null ? "–" : `${short(number, 1024)}B`);

export const noun = (number, what) => (number === 1 ? what : `${what}s`);

export const count = (number, what) => `${number.toLocaleString("en")} ${noun(number, what)}`;
