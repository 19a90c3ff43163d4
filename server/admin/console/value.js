// The value of one key in the key browser, page by page.
import { askJson, explained } from "./api.js";
import { byteCount, bytesElement, encodedOf, hexDump } from "./bytes.js";
import { isJsonContainer, JSON_START, layOutJson } from "./json_layout.js";
import { changeExpiry, deleteKey } from "./key_changes.js";
import { $, holding, linkTo, make } from "./page.js";
import { redraw } from "./redraw.js";
import { fillTable } from "./tables.js";
import { count, expiryText, plain, sizeText } from "./text.js";

// `cursors` has the cursor of each page up to the one that shows. Only the request with the newest `turn` counts.
// `jsonAt` tells for some offsets where the text of a document stands there.
// `whole`: the user has asked for the long elements of this page. `refreshAt` is Infinity while no refresh is wanted.
const open = {
  keyspace: "",
  key: "",
  cursors: [""],
  page: null,
  hex: null,
  raw: false,
  whole: false,
  jsonAt: new Map(),
  turn: 0,
  refreshAt: Infinity,
};
let listeners = null;
// A refresh waits this many times as long as the last read took, so that a large value makes little load.
const IDLE_PER_READ = 20,
  IDLE_MAX_MS = 10000;

function excerpt(string) {
  if (string === null) return make("span", "count", "(behind an element that is too long)");
  const encoded = encodedOf(string, "text"),
    rest = string.cut
      ? [make("span", "count", ` … the first ${sizeText(byteCount(encoded))} of ${sizeText(string.bytes)}`)]
      : [];
  return holding("span", "", bytesElement(encoded, true), ...rest);
}

function entryFields({ fields, field_count: all }) {
  const lines = fields.map(({ field, value }) =>
    holding("div", "", holding("b", "", excerpt(field)), " ", excerpt(value)),
  );
  return holding(
    "div",
    "",
    ...lines,
    ...(all > fields.length ? [make("div", "count", `and ${count(all - fields.length, "more field")}`)] : []),
  );
}

function sampleTime({ time }) {
  const date = new Date(Number(time));
  return Number.isNaN(date.getTime()) ? "–" : date.toISOString().replace("T", " ").replace("Z", "");
}

// For each type: what its length counts, what its rows are if they are something else, where a page can begin, and its
// columns as [heading, content, is narrow]. A type without columns shows as text.
const VALUE = ["Value", (item) => excerpt(item.value)],
  MEMBER = ["Member", (item) => excerpt(item.member)];
const TYPES = new Map([
  ["string", { counts: ["byte"], from: "offset" }],
  ["list", { counts: ["element"], from: "index", columns: [["Index", (item) => item.index, true], VALUE] }],
  ["hash", { counts: ["field"], columns: [["Field", (item) => excerpt(item.field)], VALUE] }],
  ["set", { counts: ["member"], columns: [MEMBER] }],
  [
    "zset",
    {
      counts: ["member"],
      from: "rank",
      columns: [["Rank", (item) => item.index, true], MEMBER, ["Score", (item) => excerpt(item.score)]],
    },
  ],
  [
    "stream",
    {
      counts: ["entry", "entries"],
      from: "id",
      columns: [
        ["Id", (item) => item.id, true],
        ["Fields", entryFields],
      ],
    },
  ],
  [
    "series",
    {
      counts: ["sample"],
      from: "timestamp",
      columns: [["Timestamp", (item) => item.time, true], ["UTC", sampleTime], VALUE],
    },
  ],
  ["json", { counts: ["byte"], from: "offset" }],
  ["bloom", { counts: ["item"], rows: ["fact"], columns: [["Fact", (item) => excerpt(item.field)], VALUE] }],
]);

function itemsTable(items, columns) {
  const row = (item) =>
    holding("tr", "", ...columns.map(([, content, narrow]) => holding("td", narrow ? "place" : "", content(item))));
  const head = holding("tr", "", ...columns.map(([heading]) => make("th", "", heading)));
  return holding("table", "", holding("thead", "", head), holding("tbody", "", ...items.map(row)));
}

// Returns a page of a document in lines, or a string that is JSON as a whole. Anything else gives null, and so does a
// page that was reached by a jump, because it may begin inside a string.
function jsonText({ offset, value }) {
  const { key, next } = open.page,
    from = open.jsonAt.get(offset);
  if (!from || value.text === undefined) return null;
  if (key.type !== "json" && (next !== null || !isJsonContainer(value.text))) return null;
  const { text, end } = layOutJson(value.text, from);
  if (next !== null) open.jsonAt.set(Number(next), end);
  return text;
}

function showGroups(groups = []) {
  const row = ({ name, consumers, pending, lag, last_delivered_id: last }) =>
    holding(
      "tr",
      "",
      holding("td", "", excerpt(name)),
      ...[consumers, pending, lag].map((number) => make("td", "num", number === null ? "–" : plain.format(number))),
      make("td", "num", last),
    );
  $("value-groups").hidden = groups.length === 0;
  fillTable("value-groups", groups.map(row));
}

// Bytes that are not UTF-8 show in hex until the user chooses.
function showString({ offset, value }) {
  const hex = open.hex ?? value.text === undefined,
    encoded = encodedOf(value, "text"),
    json = hex ? null : jsonText({ offset, value }),
    readable = json === null || open.raw ? encoded : encodeURIComponent(json);
  $("value-hex").ariaPressed = String(hex);
  Object.assign($("value-raw"), { hidden: json === null, ariaPressed: String(open.raw) });
  redraw(
    $("value"),
    hex ? make("pre", "hex", hexDump(encoded, offset)) : holding("pre", "", bytesElement(readable, true)),
  );
  const shown = value.cut ? byteCount(encoded) : value.bytes,
    rest = value.cut ? `; the last ${sizeText(value.bytes - shown)} are not shown` : "";
  $("value-status").textContent = shown
    ? `Bytes ${plain.format(offset)} to ${plain.format(offset + shown - 1)}${rest}`
    : "No bytes";
}

function showFacts({ keyspace, key }, type) {
  const facts = [
    ["Type", key.type],
    ["Length", key.length === null ? "–" : count(key.length, ...type.counts)],
    ["Size", key.bytes === null ? "–" : sizeText(key.bytes)],
    ["Expires", expiryText(key.ttl_ms)],
    ["Range", key.range === null ? "–" : linkTo("#range/" + key.range, `${key.range} of ${keyspace}`)],
  ];
  redraw(
    $("value-facts"),
    ...facts.map(([term, text]) => holding("div", "", make("dt", "", term), holding("dd", "", text))),
  );
}

function forgetFacts() {
  redraw($("value-facts"));
  $("value-changes").hidden = true;
}

const hasCutText = (part) => part instanceof Object && (part.cut === true || Object.values(part).some(hasCutText));

function showValue() {
  const { key, items, next } = open.page,
    type = TYPES.get(key.type);
  if (!type) {
    forgetFacts();
    return showInstead("There is no such key. It may have expired, or been deleted.");
  }
  const whole = next === null && open.cursors.length === 1;
  showFacts(open.page, type);
  $("value-changes").hidden = false;
  showGroups(open.page.groups);
  $("value-hex").hidden = key.type !== "string";
  $("value-whole").hidden = open.whole || !type.columns || !hasCutText(items);
  $("value-jump").hidden = whole || !type.from;
  $("value-from").placeholder = "Go to " + type.from;
  $("value-previous").disabled = open.cursors.length === 1;
  $("value-next").disabled = next === null;
  if (!type.columns) return showString(items[0]);
  redraw($("value"), itemsTable(items, type.columns));
  $("value-status").textContent =
    (whole ? "All " : "") + count(items.length, ...(type.rows ?? type.counts)) + (whole ? "" : " on this page");
}

function showInstead(text) {
  $("value-status").textContent = "";
  for (const name of ["hex", "raw", "whole", "jump", "groups"]) $("value-" + name).hidden = true;
  $("value-previous").disabled = open.cursors.length === 1;
  redraw($("value"), make("p", "empty", text));
}

// The ACL log records every refusal, so a refused key is not refreshed.
async function readValue() {
  const turn = ++open.turn,
    began = performance.now(),
    { keyspace, key, whole } = open;
  open.refreshAt = Infinity;
  const page = await askJson("/v1/keys/value", "POST", { keyspace, key, whole, cursor: open.cursors.at(-1) }).catch((error) => error);
  if (turn !== open.turn) return;
  if (page.problem?.status !== 403) open.refreshAt = performance.now() + Math.min(IDLE_PER_READ * (performance.now() - began), IDLE_MAX_MS);
  if (page instanceof Error) return showInstead(explained(page));
  open.page = page;
  showValue();
  listeners.read(page.key);
}

export const refreshValue = () => performance.now() >= open.refreshAt && readValue();

function loadValue(whole = false) {
  open.whole = whole;
  $("value-previous").disabled = $("value-next").disabled = true;
  if (!whole) $("value").scrollTop = 0;
  readValue();
}

function turnTo(cursor) {
  open.cursors.push(cursor);
  loadValue();
}

// `key` is percent-encoded. `on.changed` runs after the user has deleted the key or changed its expiry, and `on.read`
// gets the key's description after each read.
export function openValue(keyspace, key, on) {
  listeners = on;
  Object.assign(open, { keyspace, key, cursors: [""], page: null, hex: null, jsonAt: new Map([[0, JSON_START]]) });
  $("value-card").hidden = false;
  $("value-key").replaceChildren(bytesElement(key));
  forgetFacts();
  $("value-from").value = "";
  showInstead("Reading…");
  $("value-card").scrollIntoView({ block: "nearest" });
  loadValue();
}

export function closeValue() {
  ++open.turn;
  open.refreshAt = Infinity;
  $("value-card").hidden = true;
}

function showChange() {
  loadValue();
  listeners.changed();
}

$("value-delete").addEventListener("click", () => deleteKey(open.page.keyspace, open.key, showChange));
$("value-expire").addEventListener("click", () => changeExpiry(open.page.keyspace, open.key, open.page.key.ttl_ms, showChange));
$("value-whole").addEventListener("click", () => loadValue(true));
$("value-next").addEventListener("click", () => turnTo(open.page.next));
$("value-previous").addEventListener("click", () => {
  open.cursors.pop();
  loadValue();
});
$("value-jump").addEventListener("submit", (event) => {
  event.preventDefault();
  turnTo($("value-from").value);
});
$("value-raw").addEventListener("click", () => {
  open.raw = !open.raw;
  showValue();
});
$("value-hex").addEventListener("click", () => {
  open.hex = $("value-hex").ariaPressed !== "true";
  showValue();
});
