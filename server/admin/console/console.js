// The clockwork of the console: which view shows, and how often each part asks the node. No part waits for another,
// so that an outage, in which ranges answer slowly, shows at once.
import { access, ask, askJson, explained, reason, Unauthorized, watched } from "/console/api.js";
import { showCommands } from "/console/commands.js";
import { aimAtView, showDecisions, showGone, showHealth, showJobs, showSlow } from "/console/health.js";
import { showKeyspaceFigures, showKeyspaces } from "/console/keyspaces.js";
import { parseMetrics } from "/console/metrics.js";
import { showNodes } from "/console/nodes.js";
import { $, showConnection, state } from "/console/page.js";
import { leaderships, loadRanges, rangeButtons, showRanges } from "/console/ranges.js";
import { showRing } from "/console/ring.js";
import { showMaps } from "/console/slots.js";
import { age, boundsText, sentence } from "/console/text.js";
import { forgetFigures, showFigures } from "/console/tiles.js";
import { forgetTimeline, showTimeline } from "/console/timeline.js";
import { backupsFailed, showBackups } from "/console/backups.js";
import { indexesFailed, showIndexes } from "/console/indexes.js";
import { showTransactions, transactionsFailed } from "/console/transactions.js";
import { forgetTree, showTree } from "/console/tree.js";
import { showUsers, usersFailed } from "/console/users.js";
import "/console/series.js";

const LOOK_MS = 100; // for what is due
const view = { name: "", range: null, drawn: null, locked: false, outage: false, moving: false, decided: 0 };

// Nothing of the last login stays for the next one.
function showGate(why) {
  if (view.locked) return;
  view.locked = true;
  $("loading").hidden = $("board").hidden = $("caller").hidden = true;
  $("gate").hidden = false;
  $("wrong").hidden = access.token === null;
  $("wrong").textContent = sentence(why || "that was not accepted") + ".";
  if (document.body.dataset.role) return location.reload();
  showConnection(false, "locked");
  $(access.user || access.token ? "token" : "user").focus();
  access.token = null;
}

async function askCaller() {
  const { user, role, login } = await askJson("/v1/whoami").catch((error) => {
    throw error.problem?.status === 403 ? new Unauthorized(error.message) : error;
  });
  document.body.dataset.role = role;
  $("caller").hidden = login === "none";
  $("caller-name").textContent = user === null ? "admin.token" : `${user} · ${role}`;
  $("log-out").hidden = access.token === null;
}

async function askCluster() {
  await askCaller();
  const [cluster, nodes, jobs] = await Promise.all(
    ["/v1/cluster", "/v1/nodes", "/v1/jobs"].map((path) => askJson(path)),
  );
  Object.assign(state, { nodes, keyspaces: cluster.keyspaces });
  nodes
    .map((n) => n.id)
    .sort((a, b) => a - b)
    .forEach((id, i) => state.order.set(id, i));
  state.stale ||= state.gone;
  state.gone = false;
  view.outage = cluster.status === "failing";
  view.moving ||= jobs.length > 0;
  showHealth(cluster);
  showJobs(jobs);
  showNodes(nodes, leaderships());
  showKeyspaces(cluster.keyspaces);
  showCommands();
  const uptime = nodes.find((node) => node.self)?.facts?.uptime_s;
  showConnection(true, uptime === undefined ? "live" : "live · up " + age(uptime));
  $("loading").hidden = $("gate").hidden = true;
  $("board").hidden = false;
}

function clusterFailed(error) {
  if (view.locked) return;
  state.gone = true;
  showConnection(false, reason(error));
  forgetFigures();
  if (!$("board").hidden) {
    showNodes(state.nodes, leaderships());
    return showGone(error);
  }
  $("loading").className = "notice error";
  const notice = $("gate").hidden ? $("loading") : $("wrong");
  notice.textContent = sentence(reason(error)) + ". Asking again…";
  notice.hidden = false;
}

async function askFigures() {
  const [text, figures, decisions, slow] = await Promise.all([
    ask("/metrics").then((reply) => reply.text()),
    ...["/v1/node/keyspaces", "/v1/balancer/decisions"].map((path) => askJson(path)),
    document.body.dataset.role === "viewer" ? [] : askJson("/v1/node/slow-commands?limit=10"),
  ]);
  const decided = decisions[0]?.at_ms ?? 0;
  view.moving ||= decided !== view.decided;
  view.decided = decided;
  showFigures({ at: performance.now(), metrics: parseMetrics(text) });
  showKeyspaceFigures(figures);
  showDecisions(decisions);
  showSlow(slow);
}

function askRanges() {
  view.moving = false;
  return loadRanges(view.outage, () => {
    showNodes(state.nodes, leaderships());
    showMaps();
    showRanges();
  });
}

async function askRange() {
  const range = await askJson("/v1/ranges/" + view.range);
  if (range.id !== view.range) return;
  $("range-bounds").textContent = (range.slots && range.keyspace === "default" ? "slots " : "") + boundsText(range);
  $("range-bounds").title = boundsText(range, true);
  $("range-tools").replaceChildren(rangeButtons(range));
}

async function askInside() {
  const range = view.range,
    holders = await showTimeline(range);
  if (!holders || range !== view.range) return;
  await showTree(range, holders);
  $("range-wrong").textContent = "";
}

function forgetRange() {
  view.drawn = view.range;
  for (const id of ["range-bounds", "range-tools", "range-wrong"]) $(id).replaceChildren();
  forgetTimeline();
  forgetTree();
}

// A range may merge away while it shows.
function insideFailed(error) {
  if (error.problem?.field === "id") forgetRange();
  $("range-wrong").textContent = sentence(reason(error)) + ".";
}

// A task with a view runs only while that view shows and the node answers, and less often after it has failed.
// `period`: from the end of one run to the next, in ms.
const tasks = [
  { run: () => watched(askCluster(), clusterFailed), period: () => 2000, failed: clusterFailed },
  { view: "cluster", run: askFigures, period: () => 2000, failed: forgetFigures },
  { view: "cluster", run: showTransactions, period: () => 2000, failed: transactionsFailed },
  { view: "cluster", run: showBackups, period: () => 2000, failed: backupsFailed },
  { view: "cluster", run: showIndexes, period: () => 2000, failed: indexesFailed },
  {
    view: "cluster",
    run: askRanges,
    period: () => (view.moving ? 1000 : 4000),
    failed: (error) => {
      $("n-ranges").textContent = reason(error);
    },
  },
  { view: "users", run: showUsers, period: () => 2000, failed: usersFailed },
  { view: "range", run: askRange, period: () => 2000 },
  { view: "range", run: askInside, period: () => 500, failed: insideFailed },
  {
    view: "ring",
    run: showRing,
    period: () => 2000,
    failed: (error) => {
      $("n-ring").textContent = reason(error);
    },
  },
].map((task) => ({ ...task, ended: 0, failures: 0, running: false, due: true }));

async function runTask(task) {
  Object.assign(task, { running: true, due: false });
  try {
    await task.run();
    task.failures = 0;
  } catch (error) {
    task.failures += 1;
    if (error instanceof Unauthorized) showGate(error.message);
    else task.failed?.(error);
  }
  Object.assign(task, { running: false, ended: performance.now() });
}

function runWhatIsDue() {
  if (document.hidden || view.locked) return;
  for (const task of tasks) {
    const periods = task.view ? Math.min(1 + task.failures, 5) : 1;
    task.due ||= state.stale || performance.now() >= task.ended + periods * task.period();
    const shows = !task.view || (task.view === view.name && !$("board").hidden && !state.gone);
    if (task.due && shows && !task.running) runTask(task);
  }
  state.stale = false;
}

// #ring, #commands, #users, #range/7, or else the cluster.
function followAddress() {
  const [, name = "cluster", range = 1] = /^#(ring|commands|users|range)(?:\/(\d{1,15}))?$/.exec(location.hash) ?? [];
  Object.assign(view, { name, range: Number(range) });
  for (const section of document.querySelectorAll("[data-view]")) section.hidden = section.dataset.view !== name;
  for (const link of $("views").children) link.ariaCurrent = link.dataset.shows === name ? "page" : null;
  if (name === "range") $("views").querySelector("[data-shows=range]").href = "#range/" + view.range;
  $("board").classList.toggle("brief", name !== "cluster");
  $("range-number").value = view.range;
  if (name === "range" && view.drawn !== view.range) forgetRange();
  forgetFigures();
  aimAtView();
  scrollTo(0, 0);
  state.stale = true;
  runWhatIsDue();
}

$("gate").addEventListener("submit", (event) => {
  event.preventDefault();
  access.user = $("user").value.trim();
  access.token = access.user ? $("token").value : $("token").value.trim();
  $("token").value = "";
  view.locked = false;
  state.stale = true;
});
$("log-out").addEventListener("click", () => location.reload());
// A page that is opened by a link carries no token, so this one asks and shows the answer.
for (const link of document.querySelectorAll("footer nav a")) {
  link.addEventListener("click", async (event) => {
    if (!access.token) return;
    event.preventDefault();
    $("viewer-name").textContent = link.textContent;
    $("viewer-text").textContent = await ask(link.getAttribute("href"))
      .then((reply) => reply.text())
      .catch(explained);
    $("viewer").showModal();
  });
}
$("range-number").addEventListener("change", (event) => {
  if (event.target.reportValidity()) location.hash = "range/" + event.target.valueAsNumber;
});
window.addEventListener("hashchange", followAddress);
followAddress();
setInterval(runWhatIsDue, LOOK_MS);
