// The figure of the compaction strategies: the sorted runs of each after every flush, and what it has cost.
import { drawn, holding, make } from "/console/page.js";
import { sizeText } from "/console/text.js";
import { factList, panel, percent } from "./figures.js";

const HISTORY_HEIGHT = 100;

const sum = (numbers) => numbers.reduce((all, one) => all + one, 0);
const bytesOf = (state) => sum(state.runs.map((run) => run.bytes));

// A state is {runs, flushed, rewritten} after one flush. The first state has every key once, and later flushes only
// overwrite keys. Reads and space are means over all states.
export function costsOf(states) {
  const [first, last] = [states[0], states.at(-1)];
  return {
    writes: 1 + (last.rewritten - first.rewritten) / Math.max(last.flushed - first.flushed, 1),
    reads: sum(states.map((state) => state.runs.length)) / states.length,
    space: sum(states.map(bytesOf)) / states.length / bytesOf(first),
  };
}

// Each flush has a column, in which the runs lie on each other with the oldest below. A merge makes several runs one.
function history(states, flushes, mostBytes) {
  const shades = ["", ""];
  states.forEach((state, x) => {
    let y = HISTORY_HEIGHT;
    state.runs.toReversed().forEach((run, age) => {
      const height = (HISTORY_HEIGHT * run.bytes) / mostBytes;
      shades[age % 2] += `M${x} ${y.toFixed(2)}h1v${-height.toFixed(2)}h-1z`;
      y -= height;
    });
  });
  const svg = drawn("svg", {
    class: "history",
    viewBox: `0 0 ${flushes + 1} ${HISTORY_HEIGHT}`,
    preserveAspectRatio: "none",
    role: "img",
    "aria-label": "The sorted runs after each flush",
  });
  svg.append(...shades.map((d, i) => drawn("path", { class: i ? "light" : "dark", d })));
  return svg;
}

function runBar(run, largest, withLevel) {
  const bar = make("i");
  bar.style.width = percent(run.bytes / largest);
  const item = holding("li", "", bar, withLevel ? make("small", "", "L" + run.level) : "");
  item.title = `${sizeText(run.bytes)} in ${run.files} tables`;
  return item;
}

function panelsAt(trees, flush, flushes) {
  const all = trees.flatMap((tree) => tree.states);
  const mostBytes = Math.max(...all.map(bytesOf)),
    largest = Math.max(...all.flatMap((state) => state.runs.map((run) => run.bytes)));
  return trees.map(({ name, meaning, states }) => {
    const past = states.slice(0, flush + 1),
      { reads, writes, space } = costsOf(past);
    return panel(
      "tree-" + name,
      name,
      meaning,
      history(past, flushes, mostBytes),
      holding("ul", "run-bars", ...past.at(-1).runs.map((run) => runBar(run, largest, name === "lcs"))),
      factList({ Reads: reads.toFixed(1) + " runs", Writes: writes.toFixed(1) + " ×", Space: space.toFixed(2) + " ×" }),
    );
  });
}

// A tree is {name, meaning, states}. The figure shows the newest state, and its slider leads to the earlier ones.
export function sortedRuns(trees, flushes) {
  const newest = trees[0].states.length - 1,
    panels = make("div", "panels four"),
    place = make("span");
  const slider = Object.assign(make("input"), { type: "range", id: "flush", min: 0, max: flushes, value: newest });
  slider.disabled = newest < flushes;
  const show = () => {
    panels.replaceChildren(...panelsAt(trees, slider.valueAsNumber, flushes));
    place.textContent = "After flush " + slider.value;
  };
  slider.addEventListener("input", show);
  show();
  const legend =
    "The chart is the disk over time, and each stripe in it a sorted run. The bars are the runs now, the newest on top. " +
    "The figures are means over all flushes so far. " +
    "Reads: the runs that a lookup may search. Writes: how often each byte was written. Space: bytes on disk for each " +
    "live byte. Lower is better in all three. Sizes are a thousandth of the usual ones.";
  return holding("div", "", panels, holding("label", "slider", place, slider), make("p", "aside", legend));
}
