// A card for each node.
import { consoleUrl } from "./addresses.js";
import { explain } from "./asker.js";
import { $, colour, holding, make, nameBeside, nodeLabel, state } from "./page.js";
import { buttons } from "./placement.js";
import { keyed, redraw } from "./redraw.js";
import { age, bytes, clock, count, short } from "./text.js";

function factLines({ facts, state }) {
  if (!facts) return [];
  if (state !== "reachable") return [["Version", facts.version]];
  return [
    ["Load", short(facts.commands_per_s) + " commands/s"],
    ["Memory", bytes(facts.memory_bytes).join(" ")],
    ["Disk", `${bytes(facts.disk_bytes).join(" ")}, ${bytes(facts.disk_free_bytes).join(" ")} free`],
    ["Version", `${facts.version}, up ${age(facts.uptime_s)}`],
  ];
}

// The result is null for this node, and for one whose console the browser cannot reach.
export function consoleLink(node) {
  const url = node.self ? null : consoleUrl(node);
  return url && Object.assign(make("a", "", url.host), { href: url, rel: "noreferrer" });
}

export function showNodes(nodes, led) {
  const all = nodes.reduce((sum, n) => sum + n.bytes_held, 0),
    share = (node) => (all ? node.bytes_held / all : 0);
  redraw(
    $("nodes"),
    ...nodes.map((node) => {
      const card = make("div", "node" + (node.state === "reachable" ? "" : " down"));
      const name = make("div", "name");
      name.append(make("i", "swatch " + colour(node.id)), make("span", "", "Node " + node.id));
      name.append(...nameBeside(node.id));
      if (node.self) name.append(make("em", "", "this node"));
      if (node.membership !== "up") name.append(make("span", "tag " + node.membership, node.membership));
      if (node.disk_full) name.append(make("span", "tag damaged", "disk full"));
      if (node.self && state.gone) name.append(make("span", "tag", "unknown"));
      else name.append(make("span", "tag " + node.state, node.state === "reachable" ? "up" : "down"));
      const list = make("dl");
      const facts = [["Clients", node.client_addr]];
      if (node.state !== "reachable")
        facts.push(["Down since", node.down_since ? clock(node.down_since) : "before this node started"]);
      facts.push(["Leads", `${led ? led.get(node.id) || 0 : "…"} of its ${count(node.ranges_held + 1, "range")}`]); // with the system range
      facts.push(
        ["Data", `${bytes(node.bytes_held).join(" ")}, ${Math.round(100 * share(node))} % of all`],
        ...factLines(node),
      );
      if (node.zone) facts.push(["Zone", node.zone]);
      facts.push(["Starts", node.incarnation || "unknown"]);
      for (const [term, value] of facts) list.append(make("dt", "", term), make("dd", "", value));
      list.append(make("dt", "", "Admin"), holding("dd", "", consoleLink(node) ?? node.admin_addr));
      card.append(name, list, nodeButtons(node));
      return keyed(node.id, card);
    }),
  );
}

function nodeButtons({ id, membership, peer_addr: address }) {
  const path = `/v1/nodes/${id}/`,
    first = membership === "up" ? ["Drain", path + "drain"] : ["Resume", path + "resume"];
  const second = ["Decommission", path + "decommission", null, "admin"];
  const actions = membership === "lost" ? [] : membership === "leaving" ? [first] : [first, second];
  return buttons("node " + id, actions, `${nodeLabel(id)} at ${address}`);
}

$("join").addEventListener("click", () => {
  const member = state.nodes.find((n) => n.self);
  explain(
    "Add a node",
    "Start cairnd on the new machine, with an empty data directory and this cluster's peer.secret:\n\n" +
      `cairnd start --config cairn.yaml --join ${member.peer_addr}\n\n` +
      "It then takes its share of replicas and leaderships automatically.",
  );
});
