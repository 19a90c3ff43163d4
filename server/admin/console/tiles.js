// The figures of this node, with their last two minutes.
import { buckets, quantile, total } from "./metrics.js";
import { $, make } from "./page.js";
import { bytes, count, scale, seconds, short } from "./text.js";

const HISTORY = 60,
  WINDOW = 5;
const samples = [],
  past = {};

// 1, 2 or 5 times a power of ten, not below n.
function round(n) {
  const power = 10 ** Math.floor(Math.log10(n));
  return power * [1, 2, 5, 10].find((step) => step * power >= n * 0.9999);
}

// `text` writes the value at the top of the chart; its foot is 0.
function spark(id, values, text) {
  const svg = $(id),
    wide = 100,
    high = 38;
  svg.setAttribute("viewBox", `0 0 ${wide} ${high}`);
  svg.setAttribute("preserveAspectRatio", "none");
  const known = values.filter((v) => v !== null);
  const span = Math.max(values.length, HISTORY / 4); // a young page does not squeeze its few points into a corner
  const most = Math.max(0, ...known),
    top = most > 0 ? round(most) : 1;
  svg.nextElementSibling.textContent = most > 0 ? text(top) : "";
  const step = wide / (span - 1),
    first = span - values.length;
  const points = [];
  values.forEach((v, i) => {
    if (v !== null) points.push([(first + i) * step, high - 1 - (high - 2) * (v / top)]);
  });
  const line = points.map(([x, y], i) => (i ? "L" : "M") + x.toFixed(2) + " " + y.toFixed(2)).join("");
  const paths = [
    [
      "area",
      points.length > 1
        ? `${line}L${points[points.length - 1][0].toFixed(2)} ${high}L${points[0][0].toFixed(2)} ${high}Z`
        : "",
    ],
    ["", line],
  ];
  while (svg.childElementCount < 2) svg.appendChild(document.createElementNS("http://www.w3.org/2000/svg", "path"));
  paths.forEach(([name, d], i) => {
    svg.children[i].setAttribute("class", name);
    svg.children[i].setAttribute("d", d);
  });
}

function push(name, value) {
  const list = past[name] || (past[name] = []);
  list.push(value);
  if (list.length > HISTORY) list.shift();
  return list;
}

// Rates across a gap would be wrong.
export function forgetFigures() {
  samples.length = 0;
}

export function showFigures(now) {
  samples.push(now);
  if (samples.length > WINDOW + 1) samples.shift();
  const last = samples[samples.length - 2],
    back = samples[Math.max(0, samples.length - 1 - WINDOW)];
  const metrics = now.metrics;
  const rate = (name, labels, from) =>
    from && now.at > from.at
      ? Math.max(0, total(metrics, name, labels) - total(from.metrics, name, labels)) / ((now.at - from.at) / 1000)
      : null;
  const ops = rate("cairn_resp_calls_total", {}, last);
  $("t-ops").textContent = ops === null ? "–" : short(ops);
  $("t-ops-sub").textContent =
    `${count(total(metrics, "cairn_resp_connections"), "client")}, ${short(rate("cairn_resp_forwarded_total", {}, last) || 0)}/s forwarded`;
  spark("s-ops", push("ops", ops), (n) => short(n) + "/s");
  for (const [access, id] of [
    ["read", "t-read"],
    ["write", "t-write"],
  ]) {
    const name = "cairn_resp_command_duration_seconds",
      since = back === now ? null : back;
    const quantileSince = (q, from) =>
      from ? quantile(buckets(metrics, name, { access }), buckets(from.metrics, name, { access }), q) : null;
    const p99 = quantileSince(0.99, since),
      p50 = quantileSince(0.5, since);
    const [figure, unit] = p99 === null ? ["–", ""] : seconds(p99);
    $(id).textContent = figure;
    $("u-" + access).textContent = unit;
    $(id + "-sub").textContent = p50 === null ? "none in the last 10 s" : "half within " + seconds(p50).join(" ");
    spark("s-" + access, push(access, quantileSince(0.99, last)), scale);
  }
  const syncs = rate("cairn_log_syncs_total", {}, last),
    acked = rate("cairn_log_writes_acked_total", {}, last);
  $("t-sync").textContent = syncs === null ? "–" : short(syncs);
  const sync99 =
    back === now
      ? null
      : quantile(
          buckets(metrics, "cairn_log_sync_duration_seconds"),
          buckets(back.metrics, "cairn_log_sync_duration_seconds"),
          0.99,
        );
  $("t-sync-sub").textContent =
    `${short(acked || 0)} writes/s` + (sync99 === null ? "" : ", p99 " + seconds(sync99).join(" "));
  spark("s-sync", push("sync", syncs), (n) => short(n) + "/s");
  const all = rate("cairn_loop_seconds_total", { loop: "range" }, last),
    idle = rate("cairn_loop_seconds_total", { loop: "range", phase: "idle" }, last);
  const busy = all ? 100 * (1 - idle / all) : null;
  $("t-busy").textContent = busy === null ? "–" : busy.toFixed(busy < 10 ? 1 : 0);
  const turn =
    back === now
      ? null
      : quantile(
          buckets(metrics, "cairn_loop_turn_duration_seconds", { loop: "range" }),
          buckets(back.metrics, "cairn_loop_turn_duration_seconds", { loop: "range" }),
          0.99,
        );
  $("t-busy-sub").textContent = turn === null ? "\u00a0" : "p99 of a turn " + seconds(turn).join(" ");
  spark("s-busy", push("busy", busy), (n) => n + " %");
  showDisk(metrics);
  showMemory(metrics);
}

// A bar of parts, and a line for each: [name, bytes, help].
function showParts(id, parts) {
  const all = parts.reduce((sum, part) => sum + part[1], 0) || 1,
    bar = make("li", "stack");
  const lines = parts.map(([name, size, help], i) => {
    const piece = make("i", "n" + i),
      line = make("li");
    piece.style.width = ((100 * size) / all).toFixed(2) + "%";
    bar.append(piece);
    line.append(make("i", "swatch n" + i), make("span", "", name), make("b", "", bytes(size).join(" ")));
    line.title = help;
    return line;
  });
  $(id).replaceChildren(bar, ...lines);
}

function showDisk(metrics) {
  const kind = (name) => total(metrics, "cairn_disk_bytes", { kind: name }),
    live = total(metrics, "cairn_log_live_bytes");
  const size = total(metrics, "cairn_disk_size_bytes"),
    free = total(metrics, "cairn_disk_free_bytes");
  [$("t-disk").textContent, $("u-disk").textContent] = bytes(total(metrics, "cairn_disk_bytes"));
  const full = size ? 1 - free / size : 0;
  $("t-disk-sub").textContent = `${bytes(free).join(" ")} free, the disk is ${Math.round(full * 100)}% full`;
  $("t-disk-sub").className = "sub" + (full > 0.95 ? " bad" : full > 0.85 ? " warn" : "");
  showParts("p-disk", [
    ["Tables", kind("sstables") + kind("unfinished_sstables"), "The data"],
    ["Log", kind("log"), "Of it " + bytes(live).join(" ") + " are still needed"],
    ["Reserve", kind("reserve"), "Kept back for when the disk is full"],
  ]);
}

function showMemory(metrics) {
  const part = (name) => total(metrics, "cairn_memory_bytes", { subsystem: name });
  [$("t-memory").textContent, $("u-memory").textContent] = bytes(total(metrics, "cairn_process_resident_memory_bytes"));
  $("t-memory-sub").textContent = "resident";
  showParts("p-memory", [
    ["Memtables", part("memtables"), "Writes that are not in tables yet"],
    ["Block cache", part("block_cache"), "Blocks of tables that were read"],
    ["Log entries", part("log_entries"), "Kept for followers that are behind"],
    ["Connections", part("connections"), "Buffers of clients"],
    ["Free", part("allocator_free"), "Kept by the allocator for reuse"],
    ["Other", part("other"), "Code, stacks, indexes and filters of tables"],
  ]);
}
