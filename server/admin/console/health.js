// How the cluster is, and what goes on in it: warnings, jobs, decisions and slow commands.
import { access, ask, explained, isSilence } from "./api.js";
import { confirmFirst } from "./asker.js";
import { consoleLink } from "./nodes.js";
import { $, action, colour, fillTable, holding, make, meter, nodeName, state } from "./page.js";
import { age, clock, count, seconds, sentence, sizeText, timeOfDay } from "./text.js";

const DECISIONS = 8;
const lastVerdict = { node: 0, at: 0 };

// Nothing where the keyspaces differ.
function replicasText({ keyspaces, nodes }) {
  const counts = new Set(keyspaces.map((k) => Math.min(k.replication_factor, nodes.total)));
  return counts.size === 1 ? `, ${count([...counts][0], "replica")} each` : "";
}

// What stands between backticks is a command.
const hintLine = (hint) =>
  holding("span", "", ...hint.split("`").map((part, i) => (i % 2 ? make("code", "", part) : part)));

export function showHealth(cluster) {
  Object.assign(lastVerdict, { node: cluster.node, at: Date.now() });
  $("health").className = "health " + cluster.status;
  $("others").replaceChildren();
  const nodes = cluster.nodes,
    copies = cluster.copies;
  const text = { ok: "All is well", degraded: "Needs a look", failing: "Outage: some keys take no writes" };
  $("verdict").textContent =
    cluster.status === "failing" && copies.leaderless
      ? `Outage: ${copies.leaderless} of ${count(copies.ranges, "range")} without a leader`
      : text[cluster.status];
  const spare =
    cluster.status === "failing"
      ? ""
      : cluster.can_lose_one_more_node
        ? "One more node may fail and everything still serves."
        : nodes.total < 3
          ? "There is no spare node: a failure would stop some ranges."
          : "No further node may fail.";
  $("verdict-more").textContent =
    `${nodes.reachable} of ${count(nodes.total, "node")} reachable, ` +
    `${count(cluster.ranges.total, "range")}${replicasText(cluster)}. ${spare}`;
  $("messages").replaceChildren(
    ...[...cluster.messages, ...cluster.notes].map((m) => {
      const item = make("li", m.severity);
      item.append(make("b", "", sentence(m.text)), hintLine(m.hint));
      return item;
    }),
  );
  $("whoami").textContent = `node ${cluster.node} of cluster ${cluster.id.slice(0, 8)}`;
  const self = state.nodes.find((n) => n.self);
  $("whose").textContent = `Node ${cluster.node}${self ? ", " + self.client_addr : ""}: this node alone`;
  $("own-colour").className = "swatch " + colour(cluster.node);
  $("version").textContent = "Cairn " + cluster.version;
  document.title = (cluster.status === "ok" ? "" : "● ") + "Cairn · node " + cluster.node;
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
  // Nothing is replaced without need: a link keeps its focus, and a screen reader says the verdict once.
  if ($("verdict-more").textContent === more) return;
  $("health").className = "health failing gone";
  $("verdict").textContent = verdict;
  $("verdict-more").textContent = more;
  $("messages").replaceChildren();
  $("others").replaceChildren(...others.map(otherNode));
  aimAtView();
  document.title = "● Cairn · " + verdict.toLowerCase();
}

function cancelJob(job) {
  confirmFirst("Cancel a job", sentence(job.text) + ".", () => ask("/v1/jobs/" + encodeURIComponent(job.id), "DELETE"));
}

function jobLine(job) {
  const { done, total, unit } = job.progress;
  const amount = unit === "bytes" ? sizeText(done) + " of " + sizeText(total) : `${done} of ${count(total, "range")}`;
  const what = holding("span", "", make("span", "tag " + job.state, job.state), " " + sentence(job.text));
  what.append(...job.blocked_by.map((why) => make("small", "", sentence(why))));
  const cancel = action("Cancel…", "Cancel " + job.id, () => cancelJob(job));
  return holding(
    "div",
    "job " + job.state,
    what,
    meter(total ? done / total : 0),
    make("span", "count", amount),
    cancel,
  );
}

export function showJobs(jobs) {
  $("jobs-card").hidden = jobs.length === 0;
  $("n-jobs").textContent = count(jobs.length, "job");
  $("jobs").replaceChildren(...jobs.map(jobLine));
}

export function showDecisions(decisions) {
  $("decisions-card").hidden = decisions.length === 0;
  $("decisions").replaceChildren(
    ...decisions.slice(0, DECISIONS).map((d) => {
      const item = make("li");
      item.append(
        make("span", "count", age(Math.max(0, (Date.now() - d.at_ms) / 1000)) + " ago"),
        make("span", "count", d.by),
        make("span", "", sentence(d.text)),
      );
      return item;
    }),
  );
}

export function showSlow(commands) {
  $("slow").hidden = commands.length === 0;
  const self = state.nodes.find((n) => n.self);
  $("n-slow").textContent =
    (commands.length ? "the newest" : "none") + " from clients of node " + (self ? self.id : "");
  fillTable(
    "slow",
    commands.map((command) => {
      const row = make("tr"),
        text = command.arguments.join(" "),
        what = make("td", "command", text);
      what.title = text;
      row.append(
        make("td", "", clock(command.at)),
        make("td", "num", seconds(command.duration_us / 1e6).join(" ")),
        what,
        make("td", "", command.client_name || command.client),
      );
      return row;
    }),
  );
}
