// The lower half of the overview: a line for each node, and one for each other page. Nothing here grows with the number
// of ranges, and the page stays one screen high.
import { askJson } from "./api.js";
import { $, holding, make, nodeName, state } from "./page.js";
import { redraw } from "./redraw.js";
import { fillTable } from "./tables.js";
import { age, count, plain, sentence, short, sizeText } from "./text.js";

const NODES_SHOWN = 5,
  KEYSPACES_NAMED = 4;
let load = null; // the newest point of the history

const isWell = (node) => node.state === "reachable" && node.membership === "up" && !node.disk_full;

function stateTag(node) {
  if (node.self && state.gone) return make("span", "tag", "unknown");
  if (node.state !== "reachable") return make("span", "tag bad", "down");
  return node.disk_full
    ? make("span", "tag bad", "disk full")
    : make("span", isWell(node) ? "tag good" : "tag warn", node.membership);
}

// A node that is down has no figures, because its last ones are no longer true.
function nodeRow(node) {
  const facts = node.state === "reachable" ? node.facts : null,
    figures = facts && load?.nodes.find((one) => one.node === node.id)?.figures;
  const cells = [
    figures && short(figures.commands_per_s) + "/s",
    figures && Math.round(100 * figures.busy_share) + " %",
    ...["memory_bytes", "disk_bytes", "disk_free_bytes"].map((name) => facts && sizeText(facts[name])),
  ];
  return holding(
    "tr",
    "",
    holding("td", "", nodeName(node.id)),
    holding("td", "", stateTag(node)),
    ...cells.map((text) => make("td", "num", text ?? "–")),
  );
}

// Of many nodes, those that are unwell come first.
export function showNodesAtAGlance(latest = load) {
  load = latest;
  const many = state.nodes.length > NODES_SHOWN,
    shown = state.nodes.toSorted((a, b) => (many ? isWell(a) - isWell(b) : 0) || a.id - b.id).slice(0, NODES_SHOWN);
  $("n-glance").textContent = many ? `${shown.length} of ${state.nodes.length}, the unhealthy ones first` : "";
  fillTable("glance-nodes", shown.map(nodeRow));
}

function say(id, main, detail, tone = "") {
  redraw($(id), make("b", tone, main), make("span", "", detail));
}

function showRangeCounts({ ranges, leaderless, refusing_writes: refusing, short_of_copies: lacking }) {
  const troubles = [
    [leaderless, "without a leader"],
    [refusing, "without writes"],
    [lacking, "under-replicated"],
  ].filter(([number]) => number > 0);
  const detail =
    troubles.map(([number, text]) => `${plain.format(number)} ${text}`).join(", ") || "all replicas are healthy";
  say("glance-ranges", count(ranges, "range"), detail, leaderless + refusing > 0 ? "bad" : lacking > 0 ? "warn" : "");
}

export function showGlance(cluster, jobs) {
  const names = cluster.keyspaces.map((keyspace) => keyspace.name),
    blocked = jobs.filter((job) => job.state === "blocked");
  showNodesAtAGlance();
  showRangeCounts(cluster.copies);
  say(
    "glance-keyspaces",
    count(names.length, "keyspace"),
    names.slice(0, KEYSPACES_NAMED).join(", ") + (names.length > KEYSPACES_NAMED ? ", …" : ""),
  );
  if (jobs.length === 0) return say("glance-jobs", "None", "no moves, splits or backups");
  const main = count(jobs.length, "job") + (blocked.length ? `, ${blocked.length} blocked` : "");
  say("glance-jobs", main, sentence((blocked[0] ?? jobs[0]).title), blocked.length ? "warn" : "");
}

export async function showBackupsAtAGlance() {
  const stores = await askJson("/v1/backup-schedules"),
    newest = Math.max(0, ...stores.map((store) => store.last_good_ms ?? 0)),
    corrupt = stores.find((store) => store.corruption),
    late = stores.find((store) => store.overdue || store.failure);
  if (stores.length === 0) return say("glance-backups", "None", "no store is configured");
  if (corrupt) return say("glance-backups", "Corrupt", "the newest one in the store " + corrupt.store, "bad");
  const main = newest ? age(Math.max(0, Date.now() - newest) / 1000) + " ago" : "None yet";
  const usual = stores.some((store) => store.every) ? "on schedule" : "only on request";
  const detail = late ? `the store ${late.store} ${late.failure ? "has failed" : "is overdue"}` : usual;
  say("glance-backups", main, detail, late ? "warn" : "");
}
