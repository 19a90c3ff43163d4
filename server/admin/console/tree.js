// The LSM tree of one replica, what it costs, and its flushes and compactions while the page watches.
import { askJson } from "./api.js";
import { startJob } from "./asker.js";
import { $, holding, make, nodeLabel, pathOn, state } from "./page.js";
import { keyed, redraw } from "./redraw.js";
import { count, sizeText, timeOfDay } from "./text.js";

const CHANGES_KEPT = 12,
  RUNS_DRAWN = 40;
const watched = { range: null, node: null, tree: null, costs: null };

function showCosts(costs) {
  const tile = (name, factor, unit, detail) =>
    holding(
      "div",
      "cost",
      make("h2", "", name),
      holding("p", "figure", make("b", "", factor ? factor.toFixed(2) : "–"), make("span", "", unit)),
      make("p", "count", detail),
    );
  redraw(
    $("costs"),
    tile(
      "Write amplification",
      costs.write,
      "×",
      `${sizeText(costs.flushed_bytes + costs.compacted_out_bytes)} written for ${sizeText(costs.user_bytes)} of rows`,
    ),
    tile(
      "Read amplification",
      costs.read,
      "runs per read",
      `${count(costs.runs_probed, "run")} searched by ${count(costs.reads, "read")}`,
    ),
    tile(
      "Space amplification",
      costs.space,
      "×",
      `${sizeText(costs.total_bytes)} on disk for ${sizeText(costs.live_bytes)} that live`,
    ),
  );
}

// The width is the square root of the size, so that small runs show beside large ones.
function block(className, size, largest, text, title) {
  const element = make("span", "run " + className, text);
  element.style.flexBasis = (40 * Math.sqrt(size / largest)).toFixed(1) + "%";
  element.title = title;
  return element;
}

function showLevels(tree) {
  const largest = Math.max(1, tree.memtable_bytes, ...tree.runs.map((run) => run.bytes));
  const level = (name, detail, blocks) =>
    holding(
      "div",
      "level",
      holding("span", "", make("b", "", name), make("small", "", detail)),
      holding("div", "runs", ...blocks),
    );
  const isNew = (run) =>
    watched.tree && !watched.tree.runs.some((known) => known.run === run.run && known.bytes === run.bytes);
  const runBlock = (run) =>
    block(
      isNew(run) ? "new" : "",
      run.bytes,
      largest,
      sizeText(run.bytes),
      `Run ${run.run}: ${count(run.files, "file")}, ${count(run.entries, "row")}, ${count(run.tombstones, "deletion")}`,
    );
  const memory = block(
    "memory",
    tree.memtable_bytes,
    largest,
    sizeText(tree.memtable_bytes),
    "Writes that are not in tables yet",
  );
  redraw(
    $("levels"),
    level("Memtable", "in memory", [memory]),
    ...tree.levels.map((one) => {
      const runs = tree.runs.filter((run) => run.level === one.level),
        blocks = runs.slice(0, RUNS_DRAWN).map((run) => keyed(run.run, runBlock(run)));
      if (runs.length > RUNS_DRAWN) blocks.push(make("span", "count", `and ${runs.length - RUNS_DRAWN} more`));
      return level("Level " + one.level, `${count(runs.length, "run")}, ${count(one.files, "file")}`, blocks);
    }),
  );
  $("levels").classList.toggle("compacting", tree.compacting);
}

function nextText({ next, compacting, full_compaction_at, health }) {
  if (health.condition !== "ok") return `The tree is ${health.condition.replace("_", " ")}: ${health.reason}`;
  if (full_compaction_at) return "A requested full compaction is running.";
  if (!next) return compacting ? "Compacting." : "The strategy has nothing to compact.";
  return `${compacting ? "Compacting" : "Next"}: ${next.kind} ${count(next.files, "file")} of ${sizeText(next.bytes)} into level ${next.output_level} (${next.reason}).`;
}

// The counters tell what has happened between two looks, however short it was.
function noteChanges(tree, costs) {
  const more = (name) => costs[name] - watched.costs[name];
  const runs = `; ${count(tree.runs.length, "run")} now`;
  for (const [kind, size, text] of [
    ["flush", more("flushed_bytes"), `${sizeText(more("flushed_bytes"))} written from the memtable`],
    [
      "compaction",
      more("compacted_in_bytes"),
      `${sizeText(more("compacted_in_bytes"))} merged into ${sizeText(more("compacted_out_bytes"))}`,
    ],
    ["drop", more("dropped_bytes"), `${sizeText(more("dropped_bytes"))} of obsolete rows dropped without reading`],
  ]) {
    if (size <= 0) continue;
    const tag = holding("span", "", make("span", "tag " + (kind === "flush" ? "" : "good"), kind));
    $("changes").prepend(
      holding("li", "", make("span", "count", timeOfDay(Date.now())), tag, make("span", "", text + runs)),
    );
  }
  while ($("changes").childElementCount > CHANGES_KEPT) $("changes").lastChild.remove();
}

// Each replica has a tree of its own. That of this node is shown if there is one, and otherwise another node's.
function nodeToAsk(holders) {
  const able = state.nodes.filter((node) => holders.includes(node.id) && node.state === "reachable");
  return (able.find((node) => node.self) ?? able.find((node) => node.id === watched.node) ?? able[0])?.id ?? null;
}

export function forgetTree() {
  Object.assign(watched, { range: null, node: null, tree: null, costs: null });
  for (const id of ["costs", "levels", "changes", "tree-next", "n-tree"]) $(id).replaceChildren();
  $("tree-card").hidden = true;
}

// `holders`: the nodes with a replica.
export async function showTree(range, holders) {
  const node = nodeToAsk(holders);
  if (node !== watched.node) forgetTree();
  Object.assign(watched, { range, node });
  $("tree-card").hidden = false;
  $("tree-tools").hidden = $("tree").hidden = node === null;
  if (node === null) return $("tree-next").replaceChildren("No node with a replica of this range answers.");
  const [[tree], { together }] = await Promise.all(
    ["levels", "amplification"].map((what) => askJson(pathOn(node, `/v1/storage/${what}?range=${range}`))),
  );
  if (watched.range !== range) return;
  $("n-tree").textContent = `of the replica on ${nodeLabel(node)}: ${tree.strategy}, ${count(tree.runs.length, "run")}`;
  $("tree-next").textContent = nextText(tree);
  showCosts(together);
  showLevels(tree);
  if (watched.costs) noteChanges(tree, together);
  Object.assign(watched, { tree, costs: together });
}

for (const what of ["flush", "compact"]) {
  $("tree-" + what).addEventListener("click", () => {
    startJob(askJson(pathOn(watched.node, `/v1/storage/${what}?range=${watched.range}`), "POST"));
  });
}
