// The table of ranges.
import { ask, askJson, reason } from "./api.js";
import { menuButton } from "./menu.js";
import { $, holding, isConvergent, keyspaceNamed, make, nodeLabel, nodeName, state } from "./page.js";
import { actionButtons, buttons, nodeChoice } from "./placement.js";
import { fillTable, markSorting, sortOnClick } from "./tables.js";
import { boundsText, bytes, count, plain, sentence, short } from "./text.js";

const ROWS = 50;
const OUTAGE_WAIT_MS = 300; // for leaders that the node already knows to be missing
// `sought` is the query for the range of a key, and `found` is that range.
const table = { sort: ["id", 1], rows: ROWS, sought: null, found: null, complete: false };

// A split or a merge gives the key another range, so each refresh asks again.
async function locateKey() {
  const { sought } = table,
    found = sought && (await askJson("/v1/ranges?" + sought)).id;
  if (sought === table.sought) table.found = found;
}

// The first time, `shown` is called after each page.
export async function loadRanges(outage, shown) {
  const all = [],
    first = !table.complete;
  await locateKey().catch(() => (table.found = null));
  for (let path = "/v1/ranges?limit=500" + (outage ? "&wait_ms=" + OUTAGE_WAIT_MS : ""); path;) {
    const reply = await ask(path);
    all.push(...(await reply.json()));
    path = /<([^>]+)>; rel="next"/.exec(reply.headers.get("Link") || "")?.[1];
    if (path && !first) continue;
    state.ranges = all;
    table.complete = !path;
    shown();
  }
}

// Node -> how many ranges it leads. Null until they are known.
export function leaderships(ranges = state.ranges) {
  if (!ranges || !table.complete) return null;
  const led = new Map();
  for (const r of ranges) if (r.leader) led.set(r.leader.node, (led.get(r.leader.node) || 0) + 1);
  return led;
}

function splitField({ slots }) {
  const input = Object.assign(make("input"), { placeholder: "the middle", autocomplete: "off", spellcheck: false });
  Object.assign(input, slots ? { name: "slot", inputMode: "numeric" } : { name: "key" });
  return holding("label", "", `First ${input.name} of the new range `, input);
}

// Returns the actions that the node offers for a range, in the form that actionButtons() takes.
function rangeActions(range) {
  const holders = range.replicas.map((r) => r.node),
    others = state.nodes.map((n) => n.id).filter((id) => !holders.includes(id)),
    followers = holders.filter((id) => id !== range.leader?.node);
  const fields = {
    split: () => [splitField(range)],
    move: () => [nodeChoice("from", holders), nodeChoice("to", others)],
    transfer: () => [nodeChoice("to", followers)],
  };
  return range.actions.map((name) => [sentence(name), `/v1/ranges/${range.id}/${name}`, fields[name]]);
}

export const rangeButtons = (range) => buttons("range " + range.id, rangeActions(range));

const MENU_TEXTS = { Split: "Split…", Merge: "Merge…", Move: "Move a replica…", Transfer: "Transfer leadership…" };

function menuCell(range) {
  const name = "range " + range.id,
    asMenuItem = (button) => Object.assign(button, { textContent: MENU_TEXTS[button.textContent] }),
    makeItems = () => actionButtons(name, rangeActions(range)).map(asMenuItem);
  return holding("td", "menu-cell", range.actions.length === 0 ? "" : menuButton("Actions for " + name, makeItems));
}

// A new leader knows nothing of a replica that it has never reached, and would count its whole log as that one's lag.
const farthest = (range) => Math.max(0, ...range.replicas.filter((r) => r.reachable).map((r) => r.lag));
const ORDER = {
  id: (r) => r.id,
  slot: (r) => (r.slots ? r.slots[0] : -1),
  state: (r) => ["damaged", "leaderless", "degraded", "healthy"].indexOf(r.state),
  leader: (r) => (r.leader ? r.leader.node : -1),
  lag: farthest,
  commit: (r) => r.commit,
  size: (r) => r.size_bytes,
  load: (r) => r.commands_per_s,
};

function fits(range, words, wantedState) {
  if (wantedState && range.state !== wantedState) return false;
  // Names come first, because the node with the name node2 may have the number 3.
  const named = state.nodes.filter((n) => n.name && n.name.toLowerCase() === words.toLowerCase()).map((n) => n.id);
  if (named.length > 0) return range.replicas.some((r) => named.includes(r.node));
  const node = /^node\s*(\d+)$/.exec(words);
  if (node) return range.replicas.some((r) => r.node === Number(node[1]));
  const [, what, digits] = /^(range|slot)?\s*(\d+)$/.exec(words) ?? [];
  if (!digits) return range.keyspace.toLowerCase().includes(words) || range.state.includes(words);
  const number = Number(digits),
    hasSlot = range.slots && number >= range.slots[0] && number <= range.slots[1];
  return (what !== "slot" && range.id === number) || (what !== "range" && hasSlot);
}

function rangeRow(range) {
  const row = make("tr", range.id === table.found ? "found" : "");
  const link = make("a", "", range.id),
    bounds = make("td", "bounds wide", boundsText(range));
  link.href = "#range/" + range.id;
  link.title = "Show its elections and its LSM tree";
  bounds.title = boundsText(range, true);
  row.append(holding("td", "id", link), bounds);
  const tag = make("td");
  tag.append(make("span", "tag " + range.state, range.state));
  const convergent = isConvergent(keyspaceNamed(range.keyspace)),
    known = range.state !== "leaderless" || range.local !== null;
  const leader = range.leader
    ? holding("td", "", nodeName(range.leader.node))
    : make("td", convergent ? "count" : "", convergent ? "needs none" : "none");
  const replicas = make("td"),
    list = make("span", "replicas");
  for (const r of range.replicas) {
    const behind = r.snapshotting || r.lag > 10000;
    const chip = make(
      "span",
      "replica" + (r.role === "leader" ? " leader" : !r.reachable ? " away" : behind ? " behind" : ""),
      r.node,
    );
    chip.title =
      `${nodeLabel(r.node)}: ${r.role}, ` +
      (r.reachable
        ? r.role === "peer"
          ? r.snapshotting
            ? "catches up"
            : "up to date"
          : r.snapshotting
            ? "receives a snapshot"
            : range.leader
              ? count(r.lag, "entry", "entries") + " behind"
              : "no leader knows how far it is"
        : "unreachable");
    list.append(chip);
  }
  replicas.append(list);
  row.append(
    tag,
    leader,
    replicas,
    make("td", "num", range.leader ? short(farthest(range)) : "–"),
    make("td", "num", known && !convergent ? plain.format(range.commit) : "–"),
    make("td", "num", known ? bytes(range.size_bytes).join(" ") : "–"),
    make("td", "num", short(range.commands_per_s) + "/s"),
    menuCell(range),
  );
  return row;
}

export function showRanges() {
  if (!state.ranges) return;
  const [key, direction] = table.sort;
  const words = $("search").value.trim().toLowerCase();
  const list = state.ranges.filter((r) => r.id === table.found || fits(r, words, $("state").value));
  list.sort(
    (a, b) =>
      (b.id === table.found) - (a.id === table.found) || direction * (ORDER[key](a) - ORDER[key](b)) || a.id - b.id,
  );
  fillTable("ranges", list.slice(0, table.rows).map(rangeRow));
  markSorting("ranges", table.sort);
  $("n-ranges").textContent = !table.complete
    ? `${plain.format(state.ranges.length)} of ${plain.format(state.rangeCount)} so far`
    : list.length === state.ranges.length
      ? plain.format(list.length) + ", with the system range"
      : `${plain.format(list.length)} of ${plain.format(state.ranges.length)}`;
  $("more").hidden = list.length <= table.rows;
  $("no-ranges").hidden = list.length > 0;
  $("no-ranges").textContent = state.ranges.length ? "No range matches." : "The ranges are not created yet.";
}

async function findKey(event) {
  event.preventDefault();
  const key = $("key").value;
  table.sought = key === "" ? null : new URLSearchParams({ keyspace: $("keyspace").value, key });
  try {
    await locateKey();
  } catch (error) {
    $("n-ranges").textContent = reason(error);
    return;
  }
  showRanges();
}

$("search").addEventListener("input", () => {
  table.rows = ROWS;
  showRanges();
});
$("state").addEventListener("change", () => {
  table.rows = ROWS;
  showRanges();
});
$("by-key").addEventListener("submit", findKey);
$("key").addEventListener("input", (event) => {
  if (event.target.value === "" && table.sought !== null) findKey(event);
});
$("more").addEventListener("click", () => {
  table.rows += 4 * ROWS;
  showRanges();
});
sortOnClick("ranges", table, ["lag", "size", "commit", "load"], showRanges);
