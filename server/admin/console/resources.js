// The inside of the node that serves the page: what takes its memory and its disk, and its slow commands.
import { ask, askJson } from "./api.js";
import { parseMetrics, total } from "./metrics.js";
import { consoleLink } from "./nodes.js";
import { $, colour, fillTable, holding, make, state } from "./page.js";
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
  $(id).replaceChildren(bar, ...lines);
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
  ["other", "Code, stacks, and all that is not counted by itself"],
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

function showWhose() {
  const self = state.nodes.find((node) => node.self);
  const links = state.nodes.flatMap((node) => {
    const link = node.state === "reachable" && consoleLink(node);
    return link ? [" ", Object.assign(link, { hash: "nodes", textContent: "node " + node.id })] : [];
  });
  $("whose").textContent = `Inside node ${self?.id ?? ""}`;
  $("own-colour").className = "swatch " + colour(self?.id);
  $("other-insides").replaceChildren(...(links.length ? ["the others show theirs:", ...links] : []));
}

export async function showResources() {
  const metrics = parseMetrics(await (await ask("/metrics")).text());
  showWhose();
  showDisk(metrics);
  showMemory(metrics);
}

export async function showSlow() {
  if (document.body.dataset.role === "viewer") return;
  const commands = await askJson("/v1/node/slow-commands?limit=10");
  $("slow").hidden = commands.length === 0;
  const self = state.nodes.find((n) => n.self);
  $("n-slow").textContent =
    (commands.length ? "the newest" : "none") + " from clients of node " + (self ? self.id : "");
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
