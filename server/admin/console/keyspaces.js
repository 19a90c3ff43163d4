// The Keyspaces page: the contents and settings of each keyspace, and this node's activity for it.
import { ask, askJson, processOf } from "./api.js";
import { confirmFirst } from "./asker.js";
import { countKeyspaces, keyCountCell, sizeCell } from "./keyspace_contents.js";
import { durabilityName, editKeyspace } from "./keyspace_form.js";
import { $, action, holding, isConvergent, linkTo, make, offerKeyspaces, state, withCode } from "./page.js";
import { keyed, redraw } from "./redraw.js";
import { fillTable } from "./tables.js";
import { count, plain, seconds, sentence, short, sizeText } from "./text.js";

let before = null; // the figures of the last turn

function waitsFor(k) {
  const disks = k.write_quorum ? count(k.write_quorum, "disk") : "a majority of disks";
  if (k.consensus === "sites") return disks + " of its site";
  if (k.sloppy_quorum) return disks + ", also of stand-ins";
  return (
    {
      all: "all disks",
      "own-disk": "the leader’s disk",
      memory: "the leader’s memory",
      "semi-sync": "the leader’s disk, and the memory of " + count(k.durability_followers || 1, "follower"),
    }[k.durability] || disks
  );
}

// An eventually consistent keyspace has quorums instead of a durability mode.
function durabilityCell(k) {
  const cell = isConvergent(k) ? make("td", "bounds wide", waitsFor(k)) : make("td", "", durabilityName(k));
  return Object.assign(cell, { title: "A write waits for " + waitsFor(k) });
}

function blockedNotice({ name, writes_blocked: { text, remedy } }) {
  const headline = holding("b", "", `Writes to ${name} are blocked. `, withCode(sentence(text)));
  return holding("li", "error", headline, withCode(remedy));
}

function nameCell({ name, number, writes_blocked: blocked }) {
  const cell = holding("td", "id bounds", number === null ? name : linkTo("#keys/" + encodeURIComponent(name), name));
  if (blocked) cell.append(holding("div", "", make("span", "tag bad", "blocked by " + blocked.reason)));
  return cell;
}

// Quotes show the blanks at the ends of a prefix.
function prefixesCell({ prefixes }) {
  const lines = prefixes.map((prefix) => make("code", "", /\s/.test(prefix) ? JSON.stringify(prefix) : prefix));
  return holding("td", "prefixes", ...(lines.length ? lines : ["–"]));
}

function deleteKeyspace({ name, ranges }) {
  const text = `All keys in its ${count(ranges, "range")} are deleted, on every node. Only a backup brings them back.`;
  confirmFirst("Delete keyspace " + name, text, () => askJson("/v1/keyspaces/" + encodeURIComponent(name), "DELETE"), name);
}

// A cluster with fewer nodes keeps fewer copies than the keyspace asks for.
const copiesText = ({ replication_factor: wanted }) =>
  state.nodes.length < wanted ? `${state.nodes.length} of ${wanted}` : wanted;

const consensusCell = ({ consensus, leader_zones: zones }) =>
  zones?.length ? make("td", "bounds wide", `${consensus}, led in ${zones.join(", else ")}`) : make("td", "", consensus);

function limitCell(k) {
  const used = typeof k.used_bytes === "number" ? [make("small", "", sizeText(k.used_bytes) + " used")] : [];
  if (!k.max_bytes) return make("td", "", "none");
  return holding("td", "described", sizeText(k.max_bytes), ...used, make("small", "", k.eviction));
}

function keyspaceRow(k) {
  const acts = holding(
    "div",
    "acts",
    action("Change", "Change keyspace " + k.name, () => editKeyspace(k), "admin"),
  );
  if (k.name !== "default" && !isConvergent(k))
    acts.append(action("Convert", "Convert keyspace " + k.name, () => editKeyspace(k, true), "admin"));
  if (k.name !== "default")
    acts.append(action("Delete", "Delete keyspace " + k.name, () => deleteKeyspace(k), "admin"));
  acts.hidden = k.number === null; // the node keeps such a one for itself
  return holding(
    "tr",
    "",
    nameCell(k),
    prefixesCell(k),
    make("td", "num", k.number ?? "–"),
    keyCountCell(k),
    sizeCell(k),
    make("td", "num", k.ranges),
    consensusCell(k),
    make("td", "num", copiesText(k)),
    durabilityCell(k),
    make("td", "", k.sharding),
    make("td", "", k.compaction.strategy),
    limitCell(k),
    holding("td", "wide", acts),
  );
}

function feedRow({ name, feed }) {
  return holding(
    "tr",
    "",
    make("td", "id bounds", name),
    make("td", "bounds", `${feed.stream} in ${feed.keyspace}`),
    make("td", "", feed.events),
    make("td", "bounds", feed.prefix || "–"),
    make("td", "", feed.keep),
    make("td", "num", feed.lag_ms ? seconds(feed.lag_ms / 1000).join(" ") : "none"),
    make("td", "num", sizeText(feed.queue_bytes)),
  );
}

export function showKeyspaces(keyspaces) {
  const ranges = keyspaces.reduce((sum, k) => sum + k.ranges, 0);
  $("n-keyspaces").textContent =
    `${count(keyspaces.length, "keyspace")}; with the system range, the cluster has ${plain.format(ranges + 1)} ranges`;
  fillTable("keyspaces", keyspaces.map((k) => keyed(k.name, keyspaceRow(k))));
  redraw($("blocked-keyspaces"), ...keyspaces.filter((k) => k.writes_blocked).map(blockedNotice));
  const fed = keyspaces.filter((k) => k.feed);
  $("feeds-card").hidden = fed.length === 0;
  fillTable("feeds", fed.map(feedRow));
  offerKeyspaces(
    $("series-keyspace"),
    keyspaces.map((k) => k.name),
  );
}

export function showKeyCounts() {
  const isShown = () => $("keyspaces").checkVisibility();
  return countKeyspaces(isShown, () => showKeyspaces(state.keyspaces));
}

export async function showKeyspaceFigures() {
  const reply = await ask("/v1/node/keyspaces"),
    process = processOf(reply),
    figures = await reply.json(),
    now = performance.now();
  if (before?.process !== process) before = null; // The counters of two processes give no rate.
  if (before && now - before.at < 1000) return; // A rate over so short a time would be chance.
  fillTable(
    "keyspace-figures",
    figures.map((f) => {
      const last = before?.figures.find((known) => known.keyspace === f.keyspace);
      const rate = (name) =>
        last ? short((Math.max(0, f[name] - last[name]) * 1000) / (now - before.at)) + "/s" : "–";
      const took = (name) => (f.latency_us.count ? seconds(f.latency_us[name] / 1e6).join(" ") : "–");
      const cells = [
        rate("commands"),
        took("p50"),
        took("p99"),
        rate("messages"),
        rate("syncs"),
        short(f.lag_entries),
        short(f.repairs),
        short(f.unavailable),
      ];
      return holding("tr", "", make("td", "id bounds", f.keyspace), ...cells.map((text) => make("td", "num", text)));
    }),
  );
  before = { at: now, figures, process };
}

$("new-keyspace").addEventListener("click", () => editKeyspace(null));
