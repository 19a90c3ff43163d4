"use strict";
// Shows what `cairn-bench protocols --json` has written: the figures in this binary, or those of a file.

const $ = (id) => document.getElementById(id);
// Field, heading, and digits behind the point.
const COLUMNS = [
  ["sets_per_s", "SET/s", 0], ["to_raft", "To Raft", 2], ["p50_ms", "p50 ms", 2], ["p99_ms", "p99 ms", 2],
  ["messages", "Messages", 2], ["round_trips", "Round trips", 2], ["syncs", "Syncs", 3],
  ["first_write_ms", "First write ms", 0], ["lost", "Lost", 0], ["stale", "Stale", 0],
];

function cell(tag, text, className = "") {
  return Object.assign(document.createElement(tag), { textContent: text, className });
}

function rowOf(figures, most) {
  const row = document.createElement("tr"), bar = cell("td", "");
  const meter = Object.assign(document.createElement("meter"), { max: most, value: figures.sets_per_s });
  meter.setAttribute("aria-label", "Throughput of " + figures.name);
  bar.append(meter);
  row.append(cell("td", figures.name), bar, ...COLUMNS.map(([field, , digits]) => {
    const value = figures[field], options = { minimumFractionDigits: digits, maximumFractionDigits: digits };
    return cell("td", typeof value === "number" ? value.toLocaleString("en", options) : "–", "num");
  }));
  return row;
}

function show(text, origin) {
  const run = JSON.parse(text), rows = run.protocols;
  if (!Array.isArray(rows) || !rows.every((r) => r && Number.isFinite(r.sets_per_s))) throw new Error("it has no figures of protocols");
  const most = Math.max(1, ...rows.map((r) => r.sets_per_s));
  $("figures").tHead.rows[0].replaceChildren(cell("th", "Keyspace"), cell("th", ""), ...COLUMNS.map(([, name]) => cell("th", name, "num")));
  $("figures").tBodies[0].replaceChildren(...rows.map((r) => rowOf(r, most)));
  $("origin").textContent = origin;
  $("setting").textContent = run.setting || "";
  $("wrong").hidden = true;
}

function complain(what) {
  return (error) => Object.assign($("wrong"), { hidden: false, textContent: `${what} cannot be shown: ${error.message}` });
}

// A shell of Windows saves redirected output as UTF-16.
async function textOf(file) {
  const bytes = new Uint8Array(await file.arrayBuffer());
  return new TextDecoder({ 0xff: "utf-16le", 0xfe: "utf-16be" }[bytes[0]] || "utf-8").decode(bytes);
}

$("file").addEventListener("change", (event) => {
  const [file] = event.target.files;
  if (file) textOf(file).then((text) => show(text, "from " + file.name)).catch(complain(file.name));
});
fetch("/protocols.json").then((reply) => reply.text())
  .then((text) => show(text, "measured with this version, not on this cluster")).catch(complain("/protocols.json"));
