// The keyspaces: their choices, and what this node does for each.
import { ask, processOf } from "./api.js";
import { confirmFirst } from "./asker.js";
import { editKeyspace } from "./keyspace_form.js";
import { $, action, fillTable, holding, linkTo, make, offerKeyspaces, state } from "./page.js";
import { count, plain, seconds, short, sizeText } from "./text.js";

let before = null; // the figures of the last turn

function waitsFor(k) {
  const disks = k.write_quorum ? count(k.write_quorum, "disk") : "a majority of the disks";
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

function deleteKeyspace({ name, ranges }) {
  const text = `All keys in its ${count(ranges, "range")} are deleted, on every node. Only a backup brings them back.`;
  confirmFirst("Delete keyspace " + name, text, () => ask("/v1/keyspaces/" + encodeURIComponent(name), "DELETE"), name);
}

// A cluster with fewer nodes keeps fewer copies than the keyspace asks for.
const copiesText = ({ replication_factor: wanted }) =>
  state.nodes.length < wanted ? `${state.nodes.length} of ${wanted}` : wanted;

const consensusCell = ({ consensus, leader_zones: zones }) =>
  zones?.length ? make("td", "bounds wide", `${consensus}, led in ${zones.join(", else ")}`) : make("td", "", consensus);

function limitCell(k) {
  const used = typeof k.used_bytes === "number" ? sizeText(k.used_bytes) + " of " : "";
  return make("td", "bounds wide", k.max_bytes ? `${used}${sizeText(k.max_bytes)}, ${k.eviction}` : "none");
}

function keyspaceRow(k) {
  const acts = holding(
    "div",
    "acts",
    action("Change", "Change keyspace " + k.name, () => editKeyspace(k), "admin"),
  );
  if (k.name !== "default")
    acts.append(action("Delete", "Delete keyspace " + k.name, () => deleteKeyspace(k), "admin"));
  acts.hidden = k.number === null; // the node keeps such a one for itself
  return holding(
    "tr",
    "",
    holding("td", "id bounds", k.number === null ? k.name : linkTo("#keys/" + encodeURIComponent(k.name), k.name)),
    make("td", "num", k.number ?? "–"),
    consensusCell(k),
    make("td", "num", copiesText(k)),
    make("td", "bounds wide", waitsFor(k)),
    make("td", "", k.sharding),
    make("td", "", k.compaction.strategy),
    limitCell(k),
    make("td", "num", k.ranges),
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
  fillTable("keyspaces", keyspaces.map(keyspaceRow));
  const fed = keyspaces.filter((k) => k.feed);
  $("feeds-card").hidden = fed.length === 0;
  fillTable("feeds", fed.map(feedRow));
  offerKeyspaces(
    $("series-keyspace"),
    keyspaces.map((k) => k.name),
  );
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
