"use strict";
// Shows what `cairnd bench` has written: the figures in this binary, or those of a file.

const $ = (id) => document.getElementById(id);
const FILE_BYTES_MAX = 1 << 20, ROWS_MAX = 200, NAME_MAX = 64, SETTING_MAX = 500;
// As in server/cli/lab/bench/bench_report.cc. A figure is its field, its heading, and the digits behind the point.
const KEYSPACE = [["name", "Keyspace"]];
const TABLES = [
  {
    of: "protocols", title: "Without faults", names: KEYSPACE, bar: "sets_per_s",
    note: "Rates are medians of the rounds, and “To Raft” is the rate divided by that of Raft. “Lowest” and “Highest” are the ratios of single rounds: " +
      "if they enclose 1, the difference may be noise. p50 and p99 are the latencies of a SET. Messages, round trips and syncs are those of all nodes, per SET. " +
      "“Effect on Raft's p99” is the factor by which this keyspace slows a Raft keyspace on the same nodes.",
    caveat: "Compare these rates only with each other. Clients and leaders are spread over the three nodes, so with a single-leader protocol, two thirds of the SETs " +
      "are forwarded and every node syncs its own small batches. The README's rate is nearly twice as high. It comes from the optimized package in another run, in which one node has all clients and all leaders.",
    figures: [
      ["sets_per_s", "SET/s", 0], ["to_raft", "To Raft", 2], ["to_raft_lowest", "Lowest", 2], ["to_raft_highest", "Highest", 2],
      ["p50_ms", "p50 ms", 2], ["p99_ms", "p99 ms", 2],
      ["messages", "Messages", 2], ["round_trips", "Round trips", 2], ["syncs", "Syncs", 3],
      ["raft_p99_beside", "Effect on Raft's p99", 2], ["errors", "Errors", 0],
    ],
  },
  {
    of: "protocols", title: "A node is killed", names: KEYSPACE,
    note: "The first write is the time from the kill until another node answers OK; a dash says that none did. A lost write was answered OK and is gone. A stale read missed a write that was answered before it, and that is not lost.",
    figures: [["first_write_ms", "First write ms", 0], ["writes", "Writes", 0], ["lost", "Lost", 0], ["reads", "Reads", 0], ["stale", "Stale", 0]],
  },
  {
    of: "protocols", title: "A site is cut off", names: KEYSPACE,
    note: "The first write is measured in another site. “While cut off” counts the writes that the site itself still took.",
    figures: [
      ["cut_first_write_ms", "First write ms", 0], ["cut_writes", "Writes", 0], ["cut_off_writes", "While cut off", 0],
      ["cut_lost", "Lost", 0], ["cut_reads", "Reads", 0], ["cut_stale", "Stale", 0],
    ],
  },
  {
    of: "compaction", title: "Compaction", names: [["workload", "Load"], ["name", "Strategy"]], bar: "write",
    note: "Bytes written per byte of the clients, runs that a read searches, and bytes kept per live byte.",
    figures: [["write", "Write", 2], ["read", "Runs per key", 2], ["space", "Space, mean", 2], ["space_peak", "Space, peak", 2], ["temporary", "Temporary", 2]],
  },
];
// What the names of the rows stand for, as in server/cli/lab/bench and storage/compaction/simulator.cc.
const MEANINGS = new Map([
  ["raft", "One leader orders all writes, and answers when a majority has them on disk. This is the usual choice."],
  ["multipaxos", "Multi-Paxos gives the same guarantees. Its new leader first learns the entries that it lacks."],
  ["zab", "ZooKeeper's protocol gives the same guarantees. Its leader announces each commit in a message of its own."],
  ["raft-all", "Raft that waits for the disks of all replicas. It takes no write while one is missing."],
  ["raft-semi-sync", "Raft that waits for the leader's disk and the memory of one follower."],
  ["raft-own-disk", "Raft that waits only for the leader's disk. A failover loses what was on its way."],
  ["raft-memory", "Raft that answers from the leader's memory. A failover or a crash loses the newest writes."],
  ["quorum", "No leader. Reads and writes each wait for two of three replicas, so a read meets the last write."],
  ["quorum-r1-w1", "No leader, and one replica is enough for a read or a write. Reads can be stale."],
  ["quorum-sloppy", "Like quorum, but stand-ins take writes for missing replicas. Both sides of a network partition stay available."],
  ["sites", "Each site takes writes independently and sends them to the others later. Reads can be stale."],
  ["uniform", "This load overwrites all keys equally often."],
  ["zipf", "This load overwrites a few keys far more often than the others."],
  ["insert", "This load writes every key once."],
  ["delete", "This load deletes a key with every second write."],
  ["ttl", "This load writes new keys that expire."],
  ["stcs", "Size-tiered compaction merges runs of a similar size."],
  ["lcs", "Leveled compaction keeps one run in each level, and writes more so that reads search less."],
  ["twcs", "Time-window compaction merges only what was written in the same window of time."],
  ["ics", "Incremental compaction is size-tiered in small files, so that a merge needs little spare disk."],
]);
const HARMS = new Set(["errors", "lost", "stale", "cut_lost", "cut_stale"]);

function element(tag, className, ...children) {
  const made = Object.assign(document.createElement(tag), { className });
  made.append(...children);
  return made;
}

function cell(heading, className, content) {
  const made = element("td", className, content);
  made.dataset.name = heading;
  return made;
}

const shortened = (text, length) => (typeof text !== "string" ? "" : text.length > length ? text.slice(0, length) + "…" : text);

function figureCell(row, [field, heading, digits]) {
  const value = row[field], options = { minimumFractionDigits: digits, maximumFractionDigits: digits };
  if (!Number.isFinite(value)) return cell(heading, "num", "–");
  return cell(heading, HARMS.has(field) && value > 0 ? "num harm" : "num", value.toLocaleString("en", options));
}

function barCell(row, rows, [field, heading]) {
  const size = (one) => (Number.isFinite(one[field]) ? one[field] : 0);
  const meter = Object.assign(element("meter", ""), { max: Math.max(1, ...rows.map(size)), value: size(row) });
  meter.setAttribute("aria-label", heading);
  return cell("", "wide", meter);
}

// None if the run has no figure of that table.
function cardsOf(run, table) {
  const rows = run[table.of] ?? [];
  if (!Array.isArray(rows) || !rows.every((row) => typeof row?.name === "string")) throw new Error(`“${table.of}” is no list of rows with names`);
  if (rows.length > ROWS_MAX) throw new Error(`it has more than ${ROWS_MAX} rows`);
  const figures = table.figures.filter(([field]) => rows.some((row) => Number.isFinite(row[field])));
  if (!figures.length) return [];
  const bars = figures.filter(([field]) => field === table.bar);
  const head = element("tr", "", ...table.names.map(([, heading]) => element("th", "", heading)), ...bars.map(() => element("th", "")),
    ...figures.map(([, heading]) => element("th", "num", heading)));
  const lines = rows.map((row) => element("tr", "", ...table.names.map(([field, heading]) => cell(heading, "", shortened(row[field], NAME_MAX))),
    ...bars.map((figure) => barCell(row, rows, figure)), ...figures.map((figure) => figureCell(row, figure))));
  return [element("section", "card bench", element("div", "head", element("h2", "", table.title)), ...[table.note, table.caveat].filter(Boolean).map((text) => element("p", "", text)),
    element("div", "scroll", element("table", "stacks", element("thead", "", head), element("tbody", "", ...lines))))];
}

// None if no row of the run has a name that is known here.
function legendOf(run) {
  const names = new Set(TABLES.flatMap((table) => (run[table.of] ?? []).flatMap((row) => table.names.map(([field]) => row[field]))));
  const lines = [...MEANINGS].filter(([name]) => names.has(name)).flatMap(([name, text]) => [element("dt", "", name), element("dd", "", text)]);
  if (!lines.length) return [];
  return [element("section", "card bench", element("div", "head", element("h2", "", "What the rows are")), element("dl", "", ...lines))];
}

// Files from older versions lack these members, and a simulated compaction run has no date or machine.
function factsOf(run) {
  const facts = [["Version", run.version], ...(run.protocols ? [["Date", run.date], ["Machine", run.machine]] : [])];
  return facts.map(([name, value]) => element("div", "", element("dt", "", name), element("dd", "", shortened(value, SETTING_MAX) || "not recorded")));
}

function parsed(text) {
  try {
    return JSON.parse(text) ?? {};
  } catch {
    throw new Error("it is not JSON; cairnd bench writes that with --out FILE");
  }
}

function show(text, origin) {
  const run = parsed(text), cards = TABLES.flatMap((table) => cardsOf(run, table));
  if (!cards.length) throw new Error("it has no figures of cairnd bench");
  $("figures").replaceChildren(...legendOf(run), ...cards);
  $("origin").textContent = origin;
  $("run").replaceChildren(...factsOf(run));
  $("setting").textContent = shortened(run.setting, SETTING_MAX);
  $("wrong").hidden = true;
}

function complain(what) {
  return (error) => Object.assign($("wrong"), { hidden: false, textContent: `${what} cannot be shown: ${error.message}.` });
}

// A shell of Windows saves redirected output as UTF-16.
async function textOf(file) {
  if (file.size > FILE_BYTES_MAX) throw new Error("it is larger than 1 MiB, and a run has a few KiB");
  const bytes = new Uint8Array(await file.arrayBuffer());
  return new TextDecoder({ 0xff: "utf-16le", 0xfe: "utf-16be" }[bytes[0]] || "utf-8").decode(bytes);
}

const ownFigures = fetch("/protocols.json").then((reply) => reply.text())
  .then((text) => show(text, "a recorded benchmark, not a measurement of this cluster")).catch(complain("/protocols.json"));

$("file").addEventListener("change", (event) => {
  const [file] = event.target.files;
  if (file) ownFigures.then(() => textOf(file)).then((text) => show(text, "from " + file.name)).catch(complain(file.name));
});
// The next run may have the same name, and must count as a change.
$("file").addEventListener("click", (event) => (event.target.value = ""));
