// The figures in which experiments show their results.
import { colour, holding, make } from "/console/page.js";
import { count, plain, sizeText } from "/console/text.js";

const SLOTS = 16384;

const percent = (share) => (100 * share).toFixed(2) + "%";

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

// Each range has a row with its slots, and a dot for each node that has a copy of it.
export function rangeMap(ranges, nodes) {
  const dot = (range, node) => {
    const role = range.replicas.find((replica) => replica.node === node)?.role;
    return holding("span", "", role ? make("i", `copy-dot ${role} ${colour(node)}`) : "");
  };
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
    return holding("li", "", ...cells, ...nodes.map((node) => dot(range, node)));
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
  return holding(
    "div",
    "",
    map,
    make("p", "aside", "A column is a node. A full dot is a leader, and a ring is a follower."),
  );
}

export function sortedRuns(trees) {
  const largest = Math.max(...trees.flatMap((tree) => tree.runs.map((run) => run.bytes)));
  const bar = (run) => {
    const element = make("li");
    element.style.width = percent(run.bytes / largest);
    element.title = `${sizeText(run.bytes)} at level ${run.level}`;
    return element;
  };
  const column = ({ name, meaning, runs, times }) => {
    const facts = {
      Reads: count(runs.length, "run"),
      Writes: times.toFixed(1) + " ×",
      Space: sizeText(runs.reduce((sum, run) => sum + run.bytes, 0)),
    };
    const figures = Object.entries(facts).flatMap(([word, value]) => [make("dt", "", word), make("dd", "", value)]);
    const element = holding(
      "div",
      "tree",
      holding("h3", "", name, make("small", "", meaning)),
      holding("ul", "", ...runs.map(bar)),
      holding("dl", "", ...figures),
    );
    element.id = "tree-" + name;
    return element;
  };
  return holding("div", "trees", ...trees.map(column));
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
