// The card of findings, which are those of `starling status`, and their summary for the header.

import { byId, count, html } from "./dom.js";
import { on } from "./stream.js";

const TONES = { critical: "bad", error: "bad", warning: "warn", info: "busy" };
const CODES_MAX = 3;

/** Returns a tone and a text for the most severe findings, which come first, or null if all is well. */
export function headline(findings) {
  const severity = findings[0]?.severity ?? "info";
  if (severity === "info") return null;
  const worst = findings.filter(each => each.severity === severity);
  const codes = [...new Set(worst.map(each => each.code))].slice(0, CODES_MAX).join(", ");
  return [TONES[severity], `${severity === "critical" ? "An operator is needed" : count(worst.length, severity)}: ${codes}`];
}

// The loss comes first, so that nobody can see a destructive command without it.
const remedy = ({ action, command, may_lose, follows }, index) =>
  html(
    "p",
    {},
    html("strong", {}, follows ? "Then: " : index ? "Or: " : "Do: "),
    action,
    ".",
    may_lose && html("strong", { class: "bad loss" }, `This loses ${may_lose}.`),
    command && html("code", {}, command),
  );

function item({ code, severity, nodes, text, remedies }) {
  const title = [html("strong", { class: TONES[severity] }, severity), " ", html("code", {}, code), `: ${text}`];
  return html(
    "details",
    { "data-key": [code, ...nodes].join(), open: severity === "critical" ? "" : null },
    html("summary", {}, ...title),
    html("div", {}, ...remedies.map(remedy)),
  );
}

// A sentence can change every second, and an open remedy or a selected command must survive that.
on("findings", findings => {
  byId("findings").hidden = !findings?.length;
  const list = byId("finding-list");
  const unused = new Set(list.children);
  const items = (findings ?? []).map(item).map(fresh => {
    const old = [...unused].find(each => each.dataset.key === fresh.dataset.key);
    if (!unused.delete(old)) return fresh;
    for (const [index, part] of [...fresh.children].entries()) {
      if (!old.children[index].isEqualNode(part)) old.children[index].replaceWith(part);
    }
    return old;
  });
  for (const each of unused) each.remove();
  for (const [index, each] of items.entries()) {
    if (list.children[index] !== each) list.insertBefore(each, list.children[index] ?? null);
  }
});
