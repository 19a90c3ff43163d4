// The inside of one node: what takes its memory and its disk, and its slow commands.
import { ask, askJson, reason } from "./api.js";
import { parseMetrics, total } from "./metrics.js";
import { $, colour, holding, make, nodeLabel, offerNodes, pathOn, state } from "./page.js";
import { redraw } from "./redraw.js";
import { fillTable } from "./tables.js";
import { bytes, clock, count, seconds, sentence, sizeText } from "./text.js";

// A bar of parts, and a line for each: [name, bytes, help, warning]. The bar stands for `whole` bytes at least.
function showParts(id, parts, whole = 1) {
  const all = Math.max(
      whole,
      parts.reduce((sum, part) => sum + part[1], 0),
    ),
    bar = make("li", "stack");
  const lines = parts.map(([name, size, help, warning], i) => {
    const look = `n${i % 8}${i < 8 ? "" : " pale"}`,
      piece = make("i", look),
      line = holding("li", "", make("i", "swatch " + look), make("span", "", name));
    piece.style.width = ((100 * size) / all).toFixed(2) + "%";
    bar.append(piece);
    line.append(...(warning ? [make("span", "tag warn", warning)] : []), make("b", "", sizeText(size)));
    line.title = help;
    return line;
  });
  redraw($(id), bar, ...lines);
}

function showDisk(metrics) {
  const kind = (name) => total(metrics, "cairn_disk_bytes", { kind: name }),
    live = total(metrics, "cairn_log_live_bytes");
  const size = total(metrics, "cairn_disk_budget_bytes"),
    free = total(metrics, "cairn_disk_room_bytes");
  [$("t-disk").textContent, $("u-disk").textContent] = bytes(total(metrics, "cairn_disk_bytes"));
  const full = size ? 1 - free / size : 0;
  $("t-disk-sub").textContent = `${bytes(free).join(" ")} left for writes, the disk is ${Math.round(full * 100)}% full`;
  $("t-disk-sub").className = "sub" + (full > 0.95 ? " bad" : full > 0.85 ? " warn" : "");
  showParts("p-disk", [
    ["Tables", kind("sstables") + kind("unfinished_sstables"), "The data"],
    ["Held", kind("held"), "Manifests, snapshots, and files that wait to be deleted"],
    ["Log", kind("log"), "Of it " + bytes(live).join(" ") + " are still needed"],
    ["Reserve", kind("reserve"), "Kept back for when the disk is full"],
  ]);
}

const MEMORY_HELP = new Map([
  ["memtables", "Writes that are not in tables yet"],
  ["block_cache", "Blocks of tables that were read"],
  ["key_caches", "Rows that are read often, and the uses of keys for eviction"],
  ["table_indexes", "Indexes and filters of all tables"],
  ["compactions", "Buffers of flushes, compactions and scans"],
  ["log_entries", "Kept for followers that are behind"],
  ["commands", "Commands that wait, and writes that no majority has yet"],
  ["queries", "Hits of queries that are under way"],
  ["scripts", "The memory of Lua"],
  ["transactions", "Rows of transactions across ranges"],
  ["backups", "Chunks of a backup or a restore"],
  ["connections", "Buffers of clients"],
  ["allocator_free", "Kept by the allocator for reuse"],
  ["other", "Code, stacks, and everything not counted separately"],
]);

// The node names the consumers of its memory, so a new one shows without a change here.
function memoryParts(metrics) {
  const nameOf = ({ labels }) => labels.subsystem,
    sumOf = (rows, name) => rows.reduce((sum, row) => sum + (nameOf(row) === name ? row.value : 0), 0);
  const used = metrics.get("cairn_memory_bytes") ?? [],
    refused = metrics.get("cairn_memory_refusals_total") ?? [];
  return [...new Set([...used, ...refused].map(nameOf))].filter(Boolean).map((name) => {
    const refusals = sumOf(refused, name);
    const warning = refusals > 0 && count(refusals, "refusal");
    return [sentence(name.replaceAll("_", " ")), sumOf(used, name), MEMORY_HELP.get(name) ?? "", warning];
  });
}

function showMemory(metrics) {
  const budget = total(metrics, "cairn_memory_budget_bytes"),
    resident = total(metrics, "cairn_process_resident_memory_bytes");
  [$("t-memory").textContent, $("u-memory").textContent] = bytes(resident);
  $("t-memory-sub").textContent =
    "resident" + (budget > 0 ? `, ${Math.round((100 * resident) / budget)} % of a budget of ${sizeText(budget)}` : "");
  $("t-memory-sub").className = "sub" + (budget > 0 && resident > budget ? " bad" : "");
  showParts("p-memory", memoryParts(metrics), budget || 1);
}

// Returns the node that the user has chosen. At first that is the one that serves the page.
function chosenNode() {
  const id = Number(offerNodes($("inside-node"), state.nodes.find((node) => node.self)?.id));
  $("whose").textContent = "Details of " + nodeLabel(id);
  $("own-colour").className = "swatch " + colour(id);
  return id;
}

// The figures of one node must never stand below the name of another.
function forgetResources() {
  for (const id of ["t-memory", "t-disk"]) $(id).textContent = "–";
  for (const id of ["u-memory", "u-disk", "t-memory-sub", "t-disk-sub", "p-memory", "p-disk", "n-slow"])
    redraw($(id));
  $("slow").hidden = true;
}

export function resourcesFailed(error) {
  if (error.problem) forgetResources();
  $("t-memory-sub").textContent = reason(error);
}

export async function showResources() {
  const node = chosenNode(),
    metrics = parseMetrics(await (await ask(pathOn(node, "/metrics"))).text());
  if (node !== chosenNode()) return;
  showDisk(metrics);
  showMemory(metrics);
}

export async function showSlow() {
  if (document.body.dataset.role === "viewer") return;
  const node = chosenNode(),
    commands = await askJson(pathOn(node, "/v1/node/slow-commands?limit=10"));
  if (node !== chosenNode()) return;
  $("slow").hidden = commands.length === 0;
  $("n-slow").textContent = (commands.length ? "the newest" : "none") + " from clients of " + nodeLabel(node);
  fillTable(
    "slow",
    commands.map((command) => {
      const row = make("tr"),
        text = command.arguments.join(" "),
        what = make("td", "command", text);
      what.title = text;
      row.append(
        make("td", "", clock(command.at)),
        make("td", "num", seconds(command.duration_us / 1e6).join(" ")),
        what,
        make("td", "", command.client_name || command.client),
      );
      return row;
    }),
  );
}

$("inside-node").addEventListener("change", () => {
  forgetResources();
  chosenNode();
  state.stale = true;
});
