// The verdict at the top of every page: how the cluster is, what is wrong, and what to do.
import { access, explained, isMixed, isSilence } from "./api.js";
import { consoleUrl } from "./addresses.js";
import { consoleLink } from "./nodes.js";
import { $, holding, informativeName, linkTo, make, nodeLabel, nodeName, state, withCode } from "./page.js";
import { keyed, redraw } from "./redraw.js";
import { count, sentence, timeOfDay } from "./text.js";

const KEYSPACES_NAMED = 5;
const lastVerdict = { node: 0, at: 0 };
const troubleshootingLink = () =>
  Object.assign(linkTo("/manual#operating/troubleshooting:status-messages", "Troubleshooting"), { target: "_blank" });

// Nothing where the keyspaces differ.
function replicasText({ keyspaces, nodes }) {
  const counts = new Set(keyspaces.map((k) => Math.min(k.replication_factor, nodes.total)));
  return counts.size === 1 ? `, ${count([...counts][0], "replica", "replicas")} of each key` : "";
}

// What clients experience now.
function impactText({ serves_all_keys: servesAll, keyspaces }) {
  const blocked = keyspaces.filter((k) => k.writes_blocked).map((k) => k.name),
    more = blocked.length > KEYSPACES_NAMED ? ` and ${blocked.length - KEYSPACES_NAMED} more` : "";
  if (blocked.length === 0) return servesAll ? "All keys are served." : "";
  return `Affected keyspace${blocked.length === 1 ? "" : "s"}: ${blocked.slice(0, KEYSPACES_NAMED).join(", ")}${more}.`;
}

// The text of a message has only the numbers of the nodes that it blames.
function blamedText({ nodes, node_names: names = [] }) {
  const named = names.flatMap((name, i) => (informativeName(nodes[i], name) ? [`node ${nodes[i]} is ${name}`] : []));
  return named.length > 0 ? ` ${sentence(named.join(", "))}.` : "";
}

export function showHealth(cluster) {
  Object.assign(lastVerdict, { node: cluster.node, at: Date.now() });
  $("health").className = "health " + cluster.status;
  redraw($("others"));
  const nodes = cluster.nodes,
    copies = cluster.copies;
  const text = { ok: "Healthy", degraded: "Needs attention", failing: "Outage: some keys take no writes" };
  redraw(
    $("verdict"),
    cluster.status === "failing" && copies.leaderless
      ? `Outage: ${copies.leaderless} of ${count(copies.ranges, "range")} without a leader or quorum`
      : text[cluster.status],
  );
  const impact = cluster.status === "ok" ? "" : impactText(cluster),
    cause = cluster.messages.find((m) => m.nodes?.length) ?? cluster.messages[0];
  redraw($("verdict-brief"), `${cause ? sentence(cause.text) + ". " : ""}${impact} `, linkTo("#", "Details"));
  const spare =
    cluster.status === "failing"
      ? ""
      : cluster.can_lose_one_more_node
        ? `${nodes.reachable < nodes.total ? "One more" : "Any one"} node may fail and everything still serves.`
        : nodes.total < 3
          ? "There is no spare node: a failure would stop some ranges."
          : nodes.reachable < nodes.total
            ? "No further node may fail."
            : "The failure of a node could stop some ranges.";
  redraw(
    $("verdict-more"),
    `${nodes.reachable} of ${count(nodes.total, "node")} reachable, ` +
      `${count(copies.ranges, "range")}${replicasText(cluster)}. ${impact} ${spare} `,
    cluster.status === "ok" ? "" : troubleshootingLink(),
  );
  redraw(
    $("messages"),
    ...[...cluster.messages, ...cluster.notes].map((m) => {
      const item = make("li", m.severity);
      item.append(make("b", "", sentence(m.text)), withCode(m.hint + blamedText(m)));
      return keyed(m.name, item);
    }),
  );
  $("whoami").textContent = $("whoami").title = `${nodeLabel(cluster.node)} of cluster ${cluster.id.slice(0, 8)}`;
  $("version").textContent = "Cairn " + cluster.version;
  document.title = (cluster.status === "ok" ? "" : "● ") + "Cairn · " + nodeLabel(cluster.node);
}

// Behind a load balancer, the parts that concern one node would show another node with every answer.
export function showMixing() {
  if ($("mixed").hidden !== isMixed()) return;
  $("mixed").hidden = !isMixed();
  document.body.classList.toggle("mixed", isMixed());
  const ownConsole = (node) => {
    const url = consoleUrl(node);
    return holding("li", "", nodeName(node.id), url ? linkTo(url, url.host) : node.admin_addr);
  };
  $("own-consoles").replaceChildren(...state.nodes.map(ownConsole));
}

function otherNode(node) {
  const link = consoleLink(node);
  const notes = [
    ...(link ? [] : ["no link: that address does not lead there from here"]),
    ...(node.state === "reachable" ? [] : ["it was down"]),
  ];
  return holding("li", "", nodeName(node.id), link ?? node.admin_addr, make("span", "count", notes.join("; ")));
}

// The links to the other nodes open the view that shows here.
export function aimAtView() {
  for (const link of $("others").querySelectorAll("a")) link.hash = location.hash;
}

// This takes the place of the verdict while the node gives none. The page then knows nothing of the cluster.
export function showGone(error) {
  const others = state.nodes.filter((node) => !node.self && node.membership !== "lost");
  const verdict = `Node ${lastVerdict.node} ${isSilence(error) ? "does not answer" : "answers with an error"}`;
  const more = [
    ...(isSilence(error) ? [] : [explained(error)]),
    `The figures below are from ${timeOfDay(lastVerdict.at)}. This page keeps asking.`,
    ...(others.length ? [`Another node may know how the cluster is${access.token ? ", after a new login" : ""}:`] : []),
  ].join(" ");
  // A screen reader must say the verdict only once.
  if ($("verdict-more").textContent === more) return;
  $("health").className = "health failing gone";
  $("verdict").textContent = verdict;
  $("verdict-more").textContent = more;
  redraw($("messages"));
  redraw($("verdict-brief"));
  redraw($("others"), ...others.map(otherNode));
  aimAtView();
  document.title = "● Cairn · " + verdict.toLowerCase();
}
