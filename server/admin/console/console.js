"use strict";
// The console asks the node that served it, every two seconds, and keeps nothing but the last two minutes in memory.

const PERIOD_MS = 2000, HISTORY = 60, WINDOW = 5, RANGES_EVERY = 2, RANGES_MAX = 5000, ROWS = 50, DECISIONS = 8;
const $ = (id) => document.getElementById(id);
const state = {
  token: null, samples: [], history: {}, ranges: [], nodes: [], keyspaces: [], order: new Map(), sort: ["id", 1], rows: ROWS,
  found: null, turn: 0, asked: 0, decided: 0, failures: 0, running: false,
};

class Unauthorized extends Error {}

// ---- asking ----

async function ask(path, method = "GET") {
  const headers = state.token ? { Authorization: "Bearer " + state.token } : {};
  const reply = await fetch(path, { method, headers, cache: "no-store", credentials: "omit" });
  if (reply.status === 401) throw new Unauthorized();
  if (!reply.ok) {
    const problem = await reply.json().catch(() => ({}));
    throw new Error(problem.detail || "the node answers " + reply.status);
  }
  return reply;
}
const askJson = async (path) => (await ask(path)).json();

async function askRanges() {
  const all = [];
  for (let path = "/v1/ranges?limit=500"; path && all.length < RANGES_MAX;) {
    const reply = await ask(path);
    all.push(...await reply.json());
    const next = /<([^>]+)>; rel="next"/.exec(reply.headers.get("Link") || "");
    path = next ? next[1] : null;
  }
  return all;
}

// Prometheus text -> Map from name to [{labels, value}].
function parseMetrics(text) {
  const found = new Map();
  for (const line of text.split("\n")) {
    const match = /^([a-z_]+)(?:\{(.*)\})? (\S+)$/.exec(line);
    if (!match) continue;
    const labels = {};
    for (const [, name, value] of (match[2] || "").matchAll(/([a-z_]+)="([^"]*)"/g)) labels[name] = value;
    if (!found.has(match[1])) found.set(match[1], []);
    found.get(match[1]).push({ labels, value: Number(match[3]) });
  }
  return found;
}

function total(metrics, name, wanted = {}) {
  let sum = 0;
  for (const { labels, value } of metrics.get(name) || []) {
    if (Object.entries(wanted).every(([k, v]) => labels[k] === v)) sum += value;
  }
  return sum;
}

// Upper bound -> count, of all series of a histogram that carry the labels.
function buckets(metrics, name, wanted = {}) {
  const sums = new Map();
  for (const { labels, value } of metrics.get(name + "_bucket") || []) {
    if (!Object.entries(wanted).every(([k, v]) => labels[k] === v)) continue;
    const bound = labels.le === "+Inf" ? Infinity : Number(labels.le);
    sums.set(bound, (sums.get(bound) || 0) + value);
  }
  return sums;
}

function quantile(now, before, q) {
  const bounds = [...now.keys()].sort((a, b) => a - b);
  const counts = bounds.map((b) => now.get(b) - (before.get(b) || 0));
  const all = counts[counts.length - 1] || 0;
  if (all <= 0) return null;
  const wanted = q * all;
  for (let i = 0; i < bounds.length; ++i) {
    if (counts[i] < wanted) continue;
    const low = i ? bounds[i - 1] : 0, below = i ? counts[i - 1] : 0;
    if (bounds[i] === Infinity) return low;
    return low + (bounds[i] - low) * (wanted - below) / Math.max(counts[i] - below, 1);
  }
  return null;
}

// ---- writing down ----

const plain = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
function short(n) {
  if (n < 10000) return n < 10 && n % 1 ? n.toFixed(1) : plain.format(n);
  if (n < 1e6) return (n / 1e3).toFixed(n < 1e5 ? 1 : 0) + "k";
  return (n / 1e6).toFixed(n < 1e7 ? 2 : 1) + "M";
}
function bytes(n) {
  const units = ["B", "KiB", "MiB", "GiB", "TiB"];
  let i = 0;
  while (n >= 1024 && i < units.length - 1) { n /= 1024; ++i; }
  return [n >= 100 || i === 0 ? n.toFixed(0) : n.toFixed(1), units[i]];
}
// A number that is round in its unit.
function scale(s) {
  const [size, unit] = s < 0.9999e-3 ? [s * 1e6, "µs"] : s < 0.9999 ? [s * 1e3, "ms"] : [s, "s"];
  return +size.toPrecision(3) + " " + unit;
}
function seconds(s) {
  if (s < 1e-3) return [(s * 1e6).toFixed(0), "µs"];
  if (s < 1) return [(s * 1e3).toFixed(s < 0.01 ? 2 : s < 0.1 ? 1 : 0), "ms"];
  return [s.toFixed(1), "s"];
}
function age(s) {
  if (s < 120) return Math.floor(s) + " s";
  if (s < 7200) return Math.floor(s / 60) + " min";
  if (s < 172800) return Math.floor(s / 3600) + " h";
  return Math.floor(s / 86400) + " days";
}
const count = (n, one, many) => plain.format(n) + " " + (n === 1 ? one : many || one + "s");
const sentence = (text) => text[0].toUpperCase() + text.slice(1);

function make(tag, className, text) {
  const element = document.createElement(tag);
  if (className) element.className = className;
  if (text !== undefined) element.textContent = text;
  return element;
}
const colour = (node) => (state.order.has(node) ? "n" + state.order.get(node) % 8 : "none");

// 1, 2 or 5 times a power of ten, not below n.
function round(n) {
  const power = 10 ** Math.floor(Math.log10(n));
  return power * [1, 2, 5, 10].find((step) => step * power >= n * 0.9999);
}

// `text` writes the value at the top of the chart; its foot is 0.
function spark(id, values, text) {
  const svg = $(id), wide = 100, high = 38;
  svg.setAttribute("viewBox", `0 0 ${wide} ${high}`);
  svg.setAttribute("preserveAspectRatio", "none");
  const known = values.filter((v) => v !== null);
  const span = Math.max(values.length, HISTORY / 4);  // a young page does not squeeze its few points into a corner
  const most = Math.max(0, ...known), top = most > 0 ? round(most) : 1;
  svg.nextElementSibling.textContent = most > 0 ? text(top) : "";
  const step = wide / (span - 1), first = span - values.length;
  const points = [];
  values.forEach((v, i) => { if (v !== null) points.push([(first + i) * step, high - 1 - (high - 2) * (v / top)]); });
  const line = points.map(([x, y], i) => (i ? "L" : "M") + x.toFixed(2) + " " + y.toFixed(2)).join("");
  const paths = [["area", points.length > 1 ? `${line}L${points[points.length - 1][0].toFixed(2)} ${high}L${points[0][0].toFixed(2)} ${high}Z` : ""], ["", line]];
  while (svg.childElementCount < 2) svg.appendChild(document.createElementNS("http://www.w3.org/2000/svg", "path"));
  paths.forEach(([name, d], i) => {
    svg.children[i].setAttribute("class", name);
    svg.children[i].setAttribute("d", d);
  });
}

function push(name, value) {
  const list = state.history[name] || (state.history[name] = []);
  list.push(value);
  if (list.length > HISTORY) list.shift();
  return list;
}

// ---- parts of the page ----

function showHealth(cluster) {
  $("health").className = "health " + cluster.status;
  const nodes = cluster.nodes, copies = cluster.copies;
  const text = { ok: "All is well", degraded: "Needs a look", failing: "Outage: some keys take no writes" };
  $("verdict").textContent = cluster.status === "failing" && copies.leaderless ?
    `Outage: ${copies.leaderless} of ${count(copies.ranges, "range")} without a leader` : text[cluster.status];
  const spare = cluster.status === "failing" ? "" : cluster.can_lose_one_more_node ? "One more node may fail and everything still serves." :
    nodes.total < 3 ? "There is no spare node: a failure would stop some ranges." : "No further node may fail.";
  $("verdict-more").textContent = `${nodes.reachable} of ${count(nodes.total, "node")} reachable, ` +
    `${count(cluster.ranges.total, "range")}, ${cluster.keyspaces[0].replication_factor} replicas each. ${spare}`;
  $("messages").replaceChildren(...cluster.messages.map((m) => {
    const item = make("li", m.severity);
    item.append(make("b", "", sentence(m.text)), make("span", "", m.hint));
    return item;
  }));
  $("whoami").textContent = `node ${cluster.node} of cluster ${cluster.id.slice(0, 8)}`;
  const self = state.nodes.find((n) => n.self);
  $("whose").textContent = `Node ${cluster.node}${self ? ", " + self.client_addr : ""}: this node alone`;
  $("own-colour").className = "swatch " + colour(cluster.node);
  $("version").textContent = "Cairn " + cluster.version;
  document.title = (cluster.status === "ok" ? "" : "● ") + "Cairn · node " + cluster.node;
}

function showFigures(now) {
  const samples = state.samples;
  const last = samples[samples.length - 2], back = samples[Math.max(0, samples.length - 1 - WINDOW)];
  const metrics = now.metrics;
  const rate = (name, labels, from) => (from && now.at > from.at ?
    Math.max(0, total(metrics, name, labels) - total(from.metrics, name, labels)) / ((now.at - from.at) / 1000) : null);
  const ops = rate("cairn_resp_calls_total", {}, last);
  $("t-ops").textContent = ops === null ? "–" : short(ops);
  $("t-ops-sub").textContent = `${count(total(metrics, "cairn_resp_connections"), "client")}, ${short(rate("cairn_resp_forwarded_total", {}, last) || 0)}/s forwarded`;
  spark("s-ops", push("ops", ops), (n) => short(n) + "/s");
  for (const [access, id] of [["read", "t-read"], ["write", "t-write"]]) {
    const name = "cairn_resp_command_duration_seconds", since = back === now ? null : back;
    const ask = (q, from) => (from ? quantile(buckets(metrics, name, { access }), buckets(from.metrics, name, { access }), q) : null);
    const p99 = ask(0.99, since), p50 = ask(0.5, since);
    const [figure, unit] = p99 === null ? ["–", ""] : seconds(p99);
    $(id).textContent = figure;
    $("u-" + access).textContent = unit;
    $(id + "-sub").textContent = p50 === null ? "none in the last 10 s" : "half within " + seconds(p50).join(" ");
    spark("s-" + access, push(access, ask(0.99, last)), scale);
  }
  const syncs = rate("cairn_log_syncs_total", {}, last), acked = rate("cairn_log_writes_acked_total", {}, last);
  $("t-sync").textContent = syncs === null ? "–" : short(syncs);
  const sync99 = back === now ? null : quantile(buckets(metrics, "cairn_log_sync_duration_seconds"), buckets(back.metrics, "cairn_log_sync_duration_seconds"), 0.99);
  $("t-sync-sub").textContent = `${short(acked || 0)} writes/s` + (sync99 === null ? "" : ", p99 " + seconds(sync99).join(" "));
  spark("s-sync", push("sync", syncs), (n) => short(n) + "/s");
  const all = rate("cairn_loop_seconds_total", { loop: "range" }, last), idle = rate("cairn_loop_seconds_total", { loop: "range", phase: "idle" }, last);
  const busy = all ? 100 * (1 - idle / all) : null;
  $("t-busy").textContent = busy === null ? "–" : busy.toFixed(busy < 10 ? 1 : 0);
  const turn = back === now ? null : quantile(buckets(metrics, "cairn_loop_turn_duration_seconds", { loop: "range" }), buckets(back.metrics, "cairn_loop_turn_duration_seconds", { loop: "range" }), 0.99);
  $("t-busy-sub").textContent = turn === null ? "\u00a0" : "p99 of a turn " + seconds(turn).join(" ");
  spark("s-busy", push("busy", busy), (n) => n + " %");
  showDisk(metrics);
  showMemory(metrics);
}

// A bar of parts, and a line for each: [name, bytes, help].
function showParts(id, parts) {
  const all = parts.reduce((sum, part) => sum + part[1], 0) || 1, bar = make("li", "stack");
  const lines = parts.map(([name, size, help], i) => {
    const piece = make("i", "n" + i), line = make("li");
    piece.style.width = (100 * size / all).toFixed(2) + "%";
    bar.append(piece);
    line.append(make("i", "swatch n" + i), make("span", "", name), make("b", "", bytes(size).join(" ")));
    line.title = help;
    return line;
  });
  $(id).replaceChildren(bar, ...lines);
}

function showDisk(metrics) {
  const kind = (name) => total(metrics, "cairn_disk_bytes", { kind: name }), live = total(metrics, "cairn_log_live_bytes");
  const size = total(metrics, "cairn_disk_size_bytes"), free = total(metrics, "cairn_disk_free_bytes");
  [$("t-disk").textContent, $("u-disk").textContent] = bytes(total(metrics, "cairn_disk_bytes"));
  const full = size ? 1 - free / size : 0;
  $("t-disk-sub").textContent = `${bytes(free).join(" ")} free, the disk is ${Math.round(full * 100)}% full`;
  $("t-disk-sub").className = "sub" + (full > 0.95 ? " bad" : full > 0.85 ? " warn" : "");
  showParts("p-disk", [
    ["Tables", kind("sstables") + kind("unfinished_sstables"), "The data"],
    ["Log", kind("log"), "Of it " + bytes(live).join(" ") + " are still needed"],
    ["Reserve", kind("reserve"), "Kept back for when the disk is full"]]);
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
    ["Other", part("other"), "Code, stacks, indexes and filters of tables"]]);
}

function clock(second) {
  const ago = Date.now() / 1000 - second;
  return new Date(second * 1000).toLocaleString([], ago < 43200 ? { timeStyle: "medium" } : { dateStyle: "medium", timeStyle: "short" }) +
    ` (${age(Math.max(0, ago))} ago)`;
}

function factLines({ facts, state }) {
  if (!facts) return [];
  if (state !== "reachable") return [["Version", facts.version]];
  return [["Load", short(facts.commands_per_s) + " commands/s"], ["Memory", bytes(facts.memory_bytes).join(" ")],
          ["Disk", `${bytes(facts.disk_bytes).join(" ")}, ${bytes(facts.disk_free_bytes).join(" ")} free`],
          ["Version", `${facts.version}, up ${age(facts.uptime_s)}`]];
}

function showNodes(nodes, led) {
  const all = nodes.reduce((sum, n) => sum + n.bytes_held, 0), share = (node) => (all ? node.bytes_held / all : 0);
  $("n-nodes").textContent = count(nodes.length, "member");
  $("nodes").replaceChildren(...nodes.map((node) => {
    const card = make("div", "node" + (node.state === "reachable" ? "" : " down"));
    const name = make("div", "name");
    name.append(make("i", "swatch " + colour(node.id)), make("span", "", "Node " + node.id));
    if (node.self) name.append(make("em", "", "this one"));
    if (node.membership !== "up") name.append(make("span", "tag " + node.membership, node.membership));
    if (node.disk_full) name.append(make("span", "tag damaged", "disk full"));
    name.append(make("span", "tag " + node.state, node.state === "reachable" ? "up" : "down"));
    const list = make("dl");
    const facts = [["Clients", node.client_addr]];
    if (node.state !== "reachable") facts.push(["Down since", node.down_since ? clock(node.down_since) : "before this node started"]);
    facts.push(["Leads", `${led.get(node.id) || 0} of its ${count(node.ranges_held, "range")}`]);
    facts.push(["Share", `${bytes(node.bytes_held).join(" ")}, ${Math.round(100 * share(node))} % of all copies`], ...factLines(node));
    if (node.zone) facts.push(["Zone", node.zone]);
    facts.push(["Starts", node.incarnation || "not heard of"]);
    for (const [term, value] of facts) list.append(make("dt", "", term), make("dd", "", value));
    list.append(make("dt", "", "Admin"));
    const there = make("dd");
    if (node.self) {
      there.textContent = node.admin_addr;
    } else {
      const link = make("a", "", node.admin_addr);
      link.href = "http://" + node.admin_addr + "/";
      link.rel = "noreferrer";
      there.append(link);
    }
    list.append(there);
    const meter = make("div", "meter"), bar = make("i");
    bar.style.width = (100 * share(node)).toFixed(1) + "%";
    meter.append(bar);
    card.append(name, list, meter, nodeButtons(node));
    return card;
  }));
}

function waitsFor(k) {
  const disks = k.write_quorum ? count(k.write_quorum, "disk") : "a majority of the disks";
  if (k.consensus === "sites") return disks + " of its site";
  if (k.sloppy_quorum) return disks + ", also of stand-ins";
  return {
    all: "all disks", "own-disk": "the leader’s disk", memory: "the leader’s memory",
    "semi-sync": "the leader’s disk, and the memory of " + count(k.durability_followers || 1, "follower"),
  }[k.durability] || disks;
}

function offerKeyspaces(choice, names) {
  const chosen = choice.value;
  choice.hidden = names.length < 2;
  if (names.join() === [...choice.options].map((o) => o.value).join()) return;
  choice.replaceChildren(...names.map((name) => make("option", "", name)));
  choice.value = names.includes(chosen) ? chosen : "default";
}

function showKeyspaces(keyspaces) {
  $("keyspaces").tBodies[0].replaceChildren(...keyspaces.map((k) => {
    const row = make("tr");
    row.append(make("td", "", k.name), make("td", "num", k.number ?? "–"), make("td", "", k.consensus), make("td", "num", k.replication_factor),
               make("td", "", waitsFor(k)), make("td", "", k.sharding), make("td", "num", k.ranges));
    return row;
  }));
  const choice = $("keyspace"), names = keyspaces.map((k) => k.name);
  offerKeyspaces(choice, names);
  offerKeyspaces($("series-keyspace"), names);
  const ordered = keyspaces.some((k) => k.name === choice.value && k.sharding === "range");
  $("n-slots").textContent = "who leads which " + (ordered ? "keys" : "of the 16384 hash slots");
}

// The ranges of the chosen keyspace, in their order. Ordered ones are drawn equally wide.
function drawnRanges(ranges) {
  const own = ranges.filter((r) => r.keyspace === $("keyspace").value);
  if (!own.some((r) => r.keys)) return own.sort((a, b) => a.slots[0] - b.slots[0]);
  const width = Math.floor(16384 / own.length);
  own.sort((a, b) => (unescape(a.keys[0]) < unescape(b.keys[0]) ? -1 : 1));
  return own.map((r, i) => ({ ...r, slots: [i * width, (i + 1) * width - 1] }));
}

const keysText = (range) => `"${range.keys[0]}" – ` + (range.keys[1] === null ? "end" : `"${range.keys[1]}"`);
const pieceText = (p) => (p.range.keys ? "keys " + keysText(p.range) : `slots ${p.from}–${p.to}`);

function boundsText(range) {
  if (range.id === 0) return "system";
  return (range.keyspace === "default" ? "" : range.keyspace + " ") + (range.keys ? keysText(range) : range.slots.join(" – "));
}

function showSlots(ranges, led) {
  const users = drawnRanges(ranges);
  const pieces = [];
  for (const range of users) {
    const leader = range.leader ? range.leader.node : null, last = pieces[pieces.length - 1];
    // With many ranges, neighbours of one leader are drawn as one.
    if (users.length > 256 && last && last.leader === leader) { last.to = range.slots[1]; continue; }
    pieces.push({ leader, from: range.slots[0], to: range.slots[1], range });
  }
  $("slots").replaceChildren(...pieces.map((p) => {
    const bar = make("i", p.leader === null ? "none" : colour(p.leader));
    bar.style.flexGrow = String(p.to - p.from + 1);
    bar.title = pieceText(p) + ": " + (p.leader === null ? "no leader" : "node " + p.leader);
    return bar;
  }));
  const rows = state.nodes.map((n) => ["swatch " + colour(n.id), `node ${n.id} leads ${count(led.get(n.id) || 0, "range")}`]);
  const without = ranges.filter((r) => !r.leader).length;
  if (without) rows.push(["swatch none", count(without, "range") + " without a leader"]);
  $("legend").replaceChildren(...rows.map(([swatch, text]) => {
    const item = make("li");
    item.append(make("i", swatch), document.createTextNode(text));
    return item;
  }));
}

function showHeat(ranges) {
  const users = drawnRanges(ranges);
  const pieces = [];
  for (const range of users) {
    // With many ranges, neighbours are drawn as one.
    const last = pieces[pieces.length - 1];
    if (last && users.length > 256 && range.slots[1] - last.from < 64) {
      last.to = range.slots[1];
      last.load += range.commands_per_s;
    } else {
      pieces.push({ from: range.slots[0], to: range.slots[1], load: range.commands_per_s, range });
    }
  }
  const density = (p) => p.load / (p.to - p.from + 1), most = Math.max(0, ...pieces.map(density));
  const scale = Math.max(most, 4 * pieces.reduce((sum, p) => sum + p.load, 0) / 16384);  // an even load stays pale
  $("heat").replaceChildren(...pieces.map((p) => {
    const bar = make("i");
    bar.style.flexGrow = String(p.to - p.from + 1);
    bar.style.opacity = (0.04 + (most ? 0.96 * density(p) / scale : 0)).toFixed(2);
    bar.title = `${pieceText(p)}: ${short(p.load)} commands/s`;
    return bar;
  }));
  const hottest = pieces.find((p) => most && density(p) === most);
  $("heat-sub").textContent = hottest ? `Load. The hottest are the ${pieceText(hottest)}, with ${short(hottest.load)} commands/s.` : "No load.";
}

function showJobs(jobs) {
  $("jobs-card").hidden = jobs.length === 0;
  $("n-jobs").textContent = count(jobs.length, "job");
  $("jobs").replaceChildren(...jobs.map((job) => {
    const line = make("div", "job " + job.state), { done, total, unit } = job.progress;
    const meter = make("div", "meter"), bar = make("i");
    bar.style.width = (total ? 100 * done / total : 0).toFixed(1) + "%";
    meter.append(bar);
    const amount = unit === "bytes" ? bytes(done).join(" ") + " of " + bytes(total).join(" ") : `${done} of ${count(total, "range")}`;
    line.append(make("span", "", sentence([job.text, ...job.blocked_by].join("; "))), meter, make("span", "count", amount));
    return line;
  }));
}

function showDecisions(decisions) {
  $("decisions-card").hidden = decisions.length === 0;
  $("decisions").replaceChildren(...decisions.slice(0, DECISIONS).map((d) => {
    const item = make("li");
    item.append(make("span", "count", age(Math.max(0, (Date.now() - d.at_ms) / 1000)) + " ago"), make("span", "count", d.by), make("span", "", sentence(d.text)));
    return item;
  }));
}

// ---- requests of the operator ----

function openAsker(name, choices) {
  $("asker-name").textContent = name;
  $("asker-choices").replaceChildren(...choices);
  $("asker-yes").disabled = true;
  $("asker").showModal();
}

function tell(text, wrong) {
  $("asker-text").textContent = text;
  $("asker-text").className = wrong ? "wrong" : "";
}

// Says first what would happen. `choices`: parameter -> ids of nodes.
function propose(name, path, choices = {}) {
  const selects = Object.entries(choices).map(([parameter, ids]) => {
    const select = make("select");
    select.name = parameter;
    select.append(...ids.map((id) => new Option("node " + id, id)));
    select.addEventListener("change", () => send(true));
    return select;
  });
  async function send(dry) {
    const query = new URLSearchParams([...selects.map((s) => [s.name, s.value]), ["dry_run", dry]]), turn = ++state.asked;
    $("asker-yes").disabled = true;
    tell("Asking…");
    try {
      const { effect } = await (await ask(path + "?" + query, "POST")).json();
      if (turn !== state.asked) return;
      tell(sentence(effect) + ".");
      $("asker-yes").disabled = !dry;
      if (dry) return;
      state.turn = 0;
      $("asker").close();
    } catch (error) {
      if (turn === state.asked) tell(sentence(error.message || "the token is no longer accepted") + ".", true);
    }
  }
  $("asker-form").onsubmit = (event) => { event.preventDefault(); send(false); };
  $("asker-yes").hidden = false;
  openAsker(name, selects.map((select) => {
    const label = make("label", "", select.name + " ");
    label.append(select);
    return label;
  }));
  selects.every((s) => s.value) ? send(true) : tell("There is no other node for it.", true);
}

// `actions`: [word, path, choices].
function buttons(what, actions) {
  const row = make("div", "acts");
  row.append(...actions.map(([word, path, choices]) => {
    const button = make("button", "act", word);
    button.setAttribute("aria-label", `${word} ${what}`);
    button.addEventListener("click", () => propose(`${word} ${what}`, path, choices));
    return button;
  }));
  return row;
}

function nodeButtons({ id, membership }) {
  const path = `/v1/nodes/${id}/`, first = membership === "up" ? ["Drain", path + "drain"] : ["Resume", path + "resume"];
  return buttons("node " + id, membership === "lost" ? [] : membership === "leaving" ? [first] : [first, ["Decommission", path + "decommission"]]);
}

function rangeButtons(range) {
  const path = `/v1/ranges/${range.id}/`, holders = range.replicas.map((r) => r.node);
  const others = state.nodes.map((n) => n.id).filter((id) => !holders.includes(id));
  const keepsBounds = state.keyspaces.some((k) => k.name === range.keyspace && k.consensus !== "raft");
  return buttons("range " + range.id, range.id !== 0 ? [
    ...keepsBounds ? [] : [["Split", path + "split"], ["Merge", path + "merge"]], ["Move", path + "move", { from: holders, to: others }],
    ["Transfer", path + "transfer", { to: holders.filter((id) => !range.leader || id !== range.leader.node) }]] : []);
}

function explainJoin() {
  const member = state.nodes.find((n) => n.self);
  ++state.asked;
  $("asker-yes").hidden = true;
  tell(`Start cairnd on the new machine, with an empty data directory and this cluster's peer.secret:\n\ncairnd start --config cairn.yaml --join ${member.peer_addr}\n\nIt then takes its share of copies and leaderships by itself.`);
  openAsker("Add a node", []);
}

function showSlow(commands) {
  $("slow").hidden = commands.length === 0;
  const self = state.nodes.find((n) => n.self);
  $("n-slow").textContent = (commands.length ? "the newest" : "none") + " from clients of node " + (self ? self.id : "");
  $("slow").tBodies[0].replaceChildren(...commands.map((command) => {
    const row = make("tr"), text = command.arguments.join(" "), what = make("td", "command", text);
    what.title = text;
    row.append(make("td", "", clock(command.at)), make("td", "num", seconds(command.duration_us / 1e6).join(" ")), what,
               make("td", "", command.client_name || command.client));
    return row;
  }));
}

const farthest = (range) => Math.max(0, ...range.replicas.map((r) => r.lag));
const ORDER = {
  id: (r) => r.id, slot: (r) => (r.slots ? r.slots[0] : -1), state: (r) => ["damaged", "leaderless", "degraded", "healthy"].indexOf(r.state),
  leader: (r) => (r.leader ? r.leader.node : -1), lag: farthest, commit: (r) => r.commit, size: (r) => r.size_bytes,
  load: (r) => r.commands_per_s,
};

function fits(range, words, wantedState) {
  if (wantedState && range.state !== wantedState) return false;
  const node = /^node\s*(\d+)$/.exec(words);
  if (node) return range.replicas.some((r) => r.node === Number(node[1]));
  if (!/^\d+$/.test(words)) return words === "" || range.keyspace.includes(words) || range.state.includes(words);
  const number = Number(words);
  return range.id === number || (range.slots && number >= range.slots[0] && number <= range.slots[1]);
}

function rangeRow(range) {
  const row = make("tr", range.id === state.found ? "found" : "");
  row.append(make("td", "id", range.id), make("td", "", boundsText(range)));
  const tag = make("td");
  tag.append(make("span", "tag " + range.state, range.state));
  const leader = make("td"), who = make("span", "who");
  if (range.leader) {
    who.append(make("i", "swatch " + colour(range.leader.node)), make("span", "", "node " + range.leader.node));
  } else {
    who.append(make("span", "", "none"));
  }
  leader.append(who);
  const replicas = make("td"), list = make("span", "replicas");
  for (const r of range.replicas) {
    const behind = r.snapshotting || r.lag > 10000;
    const chip = make("span", "replica" + (r.role === "leader" ? " leader" : !r.reachable ? " away" : behind ? " behind" : ""), r.node);
    chip.title = `node ${r.node}: ${r.role}, ` + (r.reachable ? (r.role === "peer" ? (r.snapshotting ? "catches up" : "up to date") : r.snapshotting ? "receives a snapshot" : count(r.lag, "entry", "entries") + " behind") : "unreachable");
    list.append(chip);
  }
  replicas.append(list);
  row.append(tag, leader, replicas, make("td", "num", range.leader ? short(farthest(range)) : "–"),
             make("td", "num", plain.format(range.commit)), make("td", "num", bytes(range.size_bytes).join(" ")),
             make("td", "num", short(range.commands_per_s) + "/s"), make("td"));
  row.lastChild.append(rangeButtons(range));
  return row;
}

function showRanges() {
  const [key, direction] = state.sort;
  const words = $("search").value.trim().toLowerCase();
  const list = state.ranges.filter((r) => r.id === state.found || fits(r, words, $("state").value));
  list.sort((a, b) => (b.id === state.found) - (a.id === state.found) || direction * (ORDER[key](a) - ORDER[key](b)) || a.id - b.id);
  $("ranges").tBodies[0].replaceChildren(...list.slice(0, state.rows).map(rangeRow));
  for (const head of document.querySelectorAll("th[data-sort]")) {
    head.removeAttribute("aria-sort");
    if (head.dataset.sort === key) head.setAttribute("aria-sort", direction > 0 ? "ascending" : "descending");
  }
  $("n-ranges").textContent = list.length === state.ranges.length ? plain.format(list.length) : `${plain.format(list.length)} of ${plain.format(state.ranges.length)}`;
  $("more").hidden = list.length <= state.rows;
  $("no-ranges").hidden = list.length > 0;
  $("no-ranges").textContent = state.ranges.length ? "No range fits." : "The ranges are not created yet.";
}

// ---- time series ----

const PLOT = { high: 240, top: 10, foot: 22, pixelsOfColumn: 2, dotsMax: 60 };
const series = { asked: 0, key: null, plot: null };  // `key` is percent-encoded; only the newest question counts
const seriesPath = () => `/v1/keyspaces/${encodeURIComponent($("series-keyspace").value)}/series`;
const textOf = (object, name) => object[name] ?? object[name + "_escaped"];
const labelsText = ({ labels }) => labels.map((label) => textOf(label, "name") + "=" + textOf(label, "value")).join(" ");

function moment(ms) {
  const date = new Date(ms);
  return Number.isNaN(date.getTime()) ? ms + " ms" : date.toISOString().replace("T", " ").replace(/(\.000)?Z/, "");
}

function drawn(tag, attributes, text = "") {
  const element = document.createElementNS("http://www.w3.org/2000/svg", tag);
  for (const [name, value] of Object.entries(attributes)) element.setAttribute(name, value);
  element.textContent = text;
  return element;
}

// The values get as few digits as tell them apart.
function axisTexts(values) {
  const written = (digits) => values.map((v) => (Math.abs(v) >= 1e9 ? v.toExponential(digits - 1) : String(+v.toPrecision(digits))));
  let digits = 4;
  while (digits < 17 && new Set(written(digits)).size < new Set(values).size) ++digits;
  return written(digits);
}

// A column without a finite value breaks the line. Marks stand for NaN and the infinities.
function plotPaths(columns, x, y) {
  const paths = { spread: "", mean: "", dots: "", odd: "" }, bottom = PLOT.high - PLOT.foot;
  columns.forEach((column, i) => {
    const at = x(column.first_ms / 2 + column.last_ms / 2), joined = columns[i - 1]?.finite > 0;
    if (column.inf) paths.odd += `M${at} ${PLOT.top}m-4 6l4 -6l4 6`;
    if (column.minus_inf) paths.odd += `M${at} ${bottom}m-4 -6l4 6l4 -6`;
    if (column.nan) paths.odd += `M${at} ${bottom}m-3 -3l6 6m0 -6l-6 6`;
    if (column.finite === 0) return;
    if (column.max > column.min) paths.spread += `M${at} ${y(column.min)}V${y(column.max)}`;
    paths.mean += `${joined ? "L" : "M"}${at} ${y(column.avg)}`;
    if (columns.length <= PLOT.dotsMax || !(joined || columns[i + 1]?.finite > 0)) paths.dots += `M${at} ${y(column.avg)}h0`;
  });
  return Object.entries(paths).map(([name, d]) => drawn("path", { class: name, d }));
}

function drawPlot() {
  const svg = $("plot-picture"), columns = series.plot?.columns ?? [];
  svg.toggleAttribute("hidden", columns.length === 0);
  svg.replaceChildren();
  if (columns.length === 0) return;
  const finite = columns.filter((c) => c.finite > 0), first = columns[0].first_ms, last = columns.at(-1).last_ms;
  const low = Math.min(...finite.map((c) => c.min)), high = Math.max(...finite.map((c) => c.max));
  const levels = finite.length === 0 ? [] : low === high ? [low] : [low, low / 2 + high / 2, high], texts = axisTexts(levels);
  const left = 12 + 7 * Math.max(0, ...texts.map((text) => text.length)), right = svg.clientWidth - 6, bottom = PLOT.high - PLOT.foot;
  const share = (v, from, to) => (to / 2 > from / 2 ? (v / 2 - from / 2) / (to / 2 - from / 2) : 0.5);  // halves cannot overflow
  const x = (ms) => (left + (right - left) * share(ms, first, last)).toFixed(1);
  const y = (value) => (bottom - (bottom - PLOT.top) * share(value, low, high)).toFixed(1);
  svg.append(drawn("path", { class: "grid", d: levels.map((v) => `M${left} ${y(v)}H${right}`).join("") }), ...plotPaths(columns, x, y));
  levels.forEach((v, i) => svg.append(drawn("text", { x: left - 8, y: y(v), dy: 4, "text-anchor": "end" }, texts[i])));
  const times = first === last ? [[first, x(first), "middle"]] : [[first, right < 480 ? 0 : left, "start"], [last, right, "end"]];
  for (const [ms, at, anchor] of times) svg.append(drawn("text", { x: at, y: PLOT.high - 4, "text-anchor": anchor }, moment(ms)));
}

function plotFacts({ columns }) {
  const sum = (name) => columns.reduce((all, column) => all + (column[name] ?? 0), 0);
  const odd = [["nan", "NaN"], ["inf", "+∞"], ["minus_inf", "−∞"]].filter(([name]) => sum(name) > 0);
  const samples = odd.reduce((all, [name]) => all + sum(name), sum("finite"));
  if (samples === 0) return "No samples in this time.";
  return [count(samples, "sample"), ...odd.map(([name, text]) => `${plain.format(sum(name))} × ${text}`),
          ...(samples > columns.length ? [`average, lowest and highest of ${count(columns.length, "column")}`] : []), "times in UTC"].join(" · ");
}

// The result is null if the question has failed, or if a later one has been asked meanwhile.
async function askSeries(path) {
  const asked = ++series.asked;
  try {
    const answer = await askJson(seriesPath() + path);
    return asked === series.asked ? answer : null;
  } catch (error) {
    if (asked === series.asked) $("n-series").textContent = error.message || "the token is no longer accepted";
    return null;
  }
}

async function showPlot(key) {
  series.key = key;
  const hours = $("series-span").value, width = Math.max(1, Math.floor($("series-card").clientWidth / PLOT.pixelsOfColumn));
  const plot = await askSeries(`/plot?key=${key}&width=${width}` + (hours ? `&from=${Date.now() - hours * 3600e3}` : ""));
  if (!plot) return;
  series.plot = plot;
  $("plot").hidden = false;
  $("plot-key").textContent = textOf(plot.series, "key");
  $("plot-labels").textContent = labelsText(plot.series);
  $("plot-facts").textContent = plotFacts(plot);
  for (const button of $("series-list").querySelectorAll("button")) button.ariaCurrent = button.value === key ? "true" : null;
  drawPlot();
}

function seriesItem(found) {
  const item = make("li"), button = item.appendChild(make("button"));
  button.value = found.key_escaped ?? encodeURIComponent(found.key);
  button.append(make("b", "", textOf(found, "key")), make("span", "", labelsText(found)));
  button.addEventListener("click", () => showPlot(button.value));
  return item;
}

// Words with = are filters, unless they stand in double quotes. All others are a key.
async function findSeries(event) {
  event.preventDefault();
  const words = $("series-words").value, quoted = /^"(.*)"$/.exec(words);
  Object.assign(series, { asked: series.asked + 1, key: null, plot: null });
  $("plot").hidden = true;
  $("series-list").replaceChildren();
  $("n-series").textContent = "";
  if (words === "") return;
  if (quoted || !words.includes("=")) {
    await showPlot(encodeURIComponent(quoted ? quoted[1] : words));
    return;
  }
  const found = await askSeries("?filter=" + encodeURIComponent(words));
  if (!found) return;
  $("n-series").textContent = (found.total > found.series.length ? `the first ${found.series.length} of ` : "") + count(found.total, "series", "series");
  $("series-list").replaceChildren(...found.series.map(seriesItem));
  $("series-list").querySelector("button")?.click();
}

// ---- the clockwork ----

function connection(on, text) {
  $("live").className = "live " + (on ? "on" : "off");
  $("live").lastElementChild.textContent = text;
}

function showGate(wrong) {
  $("loading").hidden = $("board").hidden = true;
  $("gate").hidden = false;
  $("wrong").hidden = !wrong;
  connection(false, "locked");
  $("token").focus();
}

async function turn() {
  const [cluster, nodes, jobs, decisions, slow, text] = await Promise.all(
    [askJson("/v1/cluster"), askJson("/v1/nodes"), askJson("/v1/jobs"), askJson("/v1/balancer/decisions"),
     askJson("/v1/node/slow-commands?limit=10"), ask("/metrics").then((r) => r.text())]);
  const now = { at: performance.now(), metrics: parseMetrics(text) };
  const decided = decisions.length ? decisions[0].at_ms : 0, moving = jobs.length > 0 || decided !== state.decided;
  state.decided = decided;
  if (state.turn++ % RANGES_EVERY === 0 || moving) state.ranges = await askRanges();
  state.samples.push(now);
  if (state.samples.length > WINDOW + 1) state.samples.shift();
  state.nodes = nodes;
  state.keyspaces = cluster.keyspaces;
  nodes.map((n) => n.id).sort((a, b) => a - b).forEach((id, i) => state.order.set(id, i));
  const led = new Map();
  for (const r of state.ranges) if (r.leader && r.id !== 0) led.set(r.leader.node, (led.get(r.leader.node) || 0) + 1);
  showKeyspaces(cluster.keyspaces);
  showHealth(cluster);
  showFigures(now);
  showNodes(nodes, led);
  showSlots(state.ranges, led);
  showHeat(state.ranges);
  showJobs(jobs);
  showDecisions(decisions);
  showSlow(slow);
  showRanges();
  connection(true, "live · up " + age(total(now.metrics, "cairn_uptime_seconds")));
  $("loading").hidden = $("gate").hidden = true;
  $("board").hidden = false;
  state.failures = 0;
}

async function run() {
  if (state.running) return;
  state.running = true;
  for (;;) {
    if (!document.hidden) {
      try {
        await turn();
      } catch (error) {
        if (error instanceof Unauthorized) {
          showGate(state.token !== null);
          state.running = false;
          return;
        }
        state.failures += 1;
        const text = error instanceof TypeError ? "the node does not answer" : error.message;
        connection(false, text);
        $("loading").textContent = sentence(text) + ". Asking again…";
        $("loading").className = "notice error";
        state.samples = [];  // rates across a gap would be wrong
      }
    }
    await new Promise((done) => setTimeout(done, PERIOD_MS * Math.min(1 + state.failures, 5)));
  }
}

async function findKey(event) {
  event.preventDefault();
  const key = $("key").value;
  state.found = null;
  if (key !== "") {
    try {
      state.found = (await askJson("/v1/ranges?key=" + encodeURIComponent(key))).id;
    } catch (error) {
      connection(false, error.message);
    }
  }
  showRanges();
}

$("gate").addEventListener("submit", (event) => {
  event.preventDefault();
  state.token = $("token").value.trim();
  $("token").value = "";
  run();
});
// A page that is opened by a link carries no token, so this one asks and shows the answer.
for (const link of document.querySelectorAll("footer nav a")) {
  link.addEventListener("click", async (event) => {
    if (!state.token) return;
    event.preventDefault();
    $("viewer-name").textContent = link.textContent;
    $("viewer-text").textContent = await ask(link.getAttribute("href")).then((reply) => reply.text()).catch((error) => error.message || "The token is no longer accepted.");
    $("viewer").showModal();
  });
}
$("join").addEventListener("click", explainJoin);
$("asker-no").addEventListener("click", () => $("asker").close());
$("search").addEventListener("input", () => { state.rows = ROWS; showRanges(); });
$("state").addEventListener("change", () => { state.rows = ROWS; showRanges(); });
$("series-form").addEventListener("submit", findSeries);
$("series-keyspace").addEventListener("change", findSeries);
$("series-span").addEventListener("change", () => { if (series.key !== null) showPlot(series.key); });
window.addEventListener("resize", drawPlot);
$("by-key").addEventListener("submit", findKey);
$("key").addEventListener("input", (event) => { if (event.target.value === "" && state.found !== null) findKey(event); });
$("more").addEventListener("click", () => { state.rows += 4 * ROWS; showRanges(); });
for (const head of document.querySelectorAll("th[data-sort]")) {
  head.addEventListener("click", () => {
    const key = head.dataset.sort;
    state.sort = [key, state.sort[0] === key ? -state.sort[1] : (["lag", "size", "commit", "load"].includes(key) ? -1 : 1)];
    showRanges();
  });
}
run();
