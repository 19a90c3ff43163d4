// The figures in which experiments show their results.
import { colour, holding, make } from "/console/page.js";
import { plain } from "/console/text.js";

export const SLOTS = 16384;

export const percent = (share) => (100 * share).toFixed(2) + "%";
export const wholePercent = (share) => Math.round(100 * share) + "\u00a0%";

// `facts` has a text for each name.
export const factList = (facts) =>
  holding("dl", "", ...Object.entries(facts).flatMap(([name, text]) => [make("dt", "", name), make("dd", "", text)]));

// A panel is one of several cases that stand side by side.
export function panel(id, name, note, ...parts) {
  return Object.assign(holding("div", "panel", holding("h3", "", name, make("small", "", note)), ...parts), { id });
}

// A cell is a text, {code, note} or {strong}.
export function table(heads, rows) {
  const cell = (content, i) => {
    const element = make("td", "", typeof content === "string" ? content : undefined);
    element.dataset.name = heads[i];
    if (content.code)
      element.append(make("code", "", content.code), make("small", "", content.note ? "reads " + content.note : "…"));
    if (content.strong !== undefined) element.append(make("b", "", content.strong || "…"));
    return element;
  };
  return holding(
    "table",
    "ways",
    holding("thead", "", holding("tr", "", ...heads.map((head) => make("th", "", head)))),
    holding("tbody", "", ...rows.map((row) => holding("tr", "", ...row.map(cell)))),
  );
}

export const notes = (lines) =>
  holding(
    "ul",
    "planner",
    ...lines.map(([head, text]) => holding("li", "", make("b", "", head), make("span", "", text))),
  );

export const DOTS_MEANING = "A column is a node. A full dot is a leader, and a ring is a follower.";

// Returns the cell that shows which role a node has in a range.
export function copyDot(range, node) {
  const role = range.replicas.find((replica) => replica.node === node)?.role;
  return holding("span", "", role ? make("i", `copy-dot ${role} ${colour(node)}`) : "");
}

// Each range has a row with its slots, and a dot for each node that has a copy of it.
export function rangeMap(ranges, nodes) {
  const row = (range) => {
    const bar = make("i");
    Object.assign(bar.style, {
      left: percent(range.slots[0] / SLOTS),
      width: percent((range.slots[1] - range.slots[0] + 1) / SLOTS),
    });
    const cells = [
      make("b", "", "range " + range.id),
      holding("div", "slot-bar", bar),
      make("small", "", plain.format(range.commands_per_s) + "/s"),
    ];
    return holding("li", "", ...cells, ...nodes.map((node) => copyDot(range, node)));
  };
  const head = holding(
    "li",
    "heads",
    make("b", "", ""),
    make("div", "", "slots"),
    make("small", "", "load"),
    ...nodes.map((node) => make("span", "", node)),
  );
  const map = holding(
    "ul",
    "range-map",
    head,
    ...ranges.toSorted((one, other) => one.slots[0] - other.slots[0]).map(row),
  );
  return holding("div", "", map, make("p", "aside", DOTS_MEANING));
}

// Each row is [name, all ranges, the ranges that were used].
export function touchedRanges(rows) {
  const row = ([name, all, used]) =>
    holding(
      "li",
      "",
      make("b", "", name),
      holding("div", "", ...all.map((range) => make("i", used.includes(range) ? "used" : "", range))),
      make("small", "", `${used.length} of ${all.length}`),
    );
  return holding("ul", "touched", ...rows.map(row));
}
