// The clockwork of the console: which view shows, and how often each part asks the node. No part waits for another,
// so that an outage, in which ranges answer slowly, shows at once.
import { access, ask, askJson, explained, reason, Unauthorized, watched } from "/console/api.js";
import { showApiReference } from "/console/api_reference.js";
import { backupsFailed, showBackups } from "/console/backups.js";
import { callsFailed, showCalls } from "/console/calls.js";
import { showCommands } from "/console/commands.js";
import { configurationFailed, showConfiguration } from "/console/configuration.js";
import { noticeRunningJobs } from "/console/followed_jobs.js";
import { aimAtView, showGone, showHealth, showMixing } from "/console/health.js";
import { clusterCharts, nodeCharts } from "/console/history.js";
import { hotKeysFailed, showHotKeys } from "/console/hot_keys.js";
import { indexesFailed, showIndexes } from "/console/indexes.js";
import { followJobs, showDecisions, showFollowedJobs, showJobs } from "/console/jobs.js";
import { showKeys } from "/console/keys.js";
import { showKeyCounts, showKeyspaceFigures, showKeyspaces } from "/console/keyspaces.js";
import { showNodes } from "/console/nodes.js";
import { showBackupsAtAGlance, showGlance, showNodesAtAGlance } from "/console/overview.js";
import { $, showConnection, state } from "/console/page.js";
import { leaderships, loadRanges, rangeButtons, showRanges } from "/console/ranges.js";
import { redraw } from "/console/redraw.js";
import { resourcesFailed, showResources, showSlow } from "/console/resources.js";
import { showRing } from "/console/ring.js";
import { offerSeries } from "/console/series.js";
import { forgetSession, isBySession, keepLogin, logOut, restoreLogin } from "/console/session.js";
import { showMaps } from "/console/slots.js";
import { age, boundsText, sentence } from "/console/text.js";
import { forgetTimeline, showTimeline } from "/console/timeline.js";
import { showTransactions, transactionsFailed } from "/console/transactions.js";
import { forgetTree, showTree } from "/console/tree.js";
import { showUsers, usersFailed } from "/console/users.js";

const LOOK_MS = 100; // for what is due
// These views belong to the page of another name. Any other view is a page by itself.
const PAGE_OF = {
  range: "ranges",
  ring: "ranges",
  transactions: "ranges",
  "hot-keys": "keys",
  indexes: "keys",
  series: "keys",
};
const view = { name: "", range: null, drawn: null, locked: false, outage: false, moving: false };

// Nothing of the last login stays for the next one.
function showGate(why) {
  if (view.locked) return;
  view.locked = true;
  $("loading").hidden = $("board").hidden = $("caller").hidden = true;
  $("gate").hidden = false;
  $("wrong").hidden = access.token === null;
  $("wrong").textContent = isBySession() ? "Your session has ended." : sentence(why || "that was not accepted") + ".";
  forgetSession();
  if (document.body.dataset.role) return location.reload();
  showConnection(false, "locked");
  $(access.user || access.token ? "token" : "user").focus();
  access.token = null;
}

async function askCaller() {
  const { user, role, login } = await askJson("/v1/whoami").catch((error) => {
    throw error.problem?.status === 403 ? new Unauthorized(error.message) : error;
  });
  await keepLogin();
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
  Object.assign(state, { nodes, keyspaces: cluster.keyspaces, rangeCount: cluster.copies.ranges });
  nodes
    .map((n) => n.id)
    .sort((a, b) => a - b)
    .forEach((id, i) => state.order.set(id, i));
  state.stale ||= state.gone;
  state.gone = false;
  view.outage = cluster.status === "failing";
  view.moving ||= jobs.length > 0;
  showHealth(cluster);
  showMixing();
  showGlance(cluster, jobs);
  noticeRunningJobs(jobs);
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
  if (!$("board").hidden) {
    showNodes(state.nodes, leaderships());
    showNodesAtAGlance();
    return showGone(error);
  }
  $("loading").className = "notice error";
  const notice = $("gate").hidden ? $("loading") : $("wrong");
  notice.textContent = sentence(reason(error)) + ". Asking again…";
  notice.hidden = false;
}

async function askOverview() {
  showNodesAtAGlance(await clusterCharts.refresh());
}

function askRanges() {
  view.moving = false;
  return loadRanges(view.outage, () => {
    showNodes(state.nodes, leaderships());
    showKeyspaces(state.keyspaces);
    showMaps();
    showRanges();
  });
}

// A range may merge away while it shows. The page then goes on with the merged one.
async function askRange() {
  const id = view.range;
  const range = await askJson("/v1/ranges/" + id).catch((error) => {
    const merged = /(\d+)>; rel="successor-version"/.exec(error.headers?.get("Link"))?.[1];
    if (merged && location.hash === "#range/" + id) location.replace("#range/" + merged);
    throw error;
  });
  if (range.id !== view.range) return;
  $("range-bounds").textContent = (range.slots && range.keyspace === "default" ? "slots " : "") + boundsText(range);
  $("range-bounds").title = boundsText(range, true);
  redraw($("range-tools"), rangeButtons(range));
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

function insideFailed(error) {
  state.stale ||= error.problem?.field === "id" && !$("protocol-card").hidden; // It may have merged.
  if (error.problem?.field === "id") forgetRange();
  $("range-wrong").textContent = sentence(reason(error)) + ".";
}

const tell = (id) => (error) => ($(id).textContent = reason(error));

// A task with views runs only while one of them shows and the node answers, and less often after it has failed.
// `period`: from the end of one run to the next, in ms. It is 2 s unless the task has its own.
const tasks = [
  { run: () => watched(askCluster(), clusterFailed), failed: clusterFailed },
  { run: followJobs, period: () => 500 },
  { views: ["overview"], run: askOverview, failed: tell("cluster-missing") },
  { views: ["overview"], run: showBackupsAtAGlance, period: () => 10000, failed: tell("glance-backups") },
  { views: ["nodes"], run: () => nodeCharts.refresh(), failed: tell("nodes-missing") },
  { views: ["nodes"], run: showResources, failed: resourcesFailed },
  { views: ["nodes"], run: showSlow, failed: tell("n-slow") },
  {
    views: ["nodes", "ranges", "keyspaces"],
    run: askRanges,
    period: () => (view.moving ? 1000 : 4000) + state.rangeCount,
    failed: tell("n-ranges"),
  },
  { views: ["range"], run: askRange },
  { views: ["range"], run: askInside, period: () => 500, failed: insideFailed },
  { views: ["ring"], run: showRing, failed: tell("n-ring") },
  { views: ["transactions"], run: showTransactions, failed: transactionsFailed },
  { views: ["keyspaces"], run: showKeyspaceFigures },
  { views: ["keyspaces"], run: showKeyCounts, period: () => 10000 },
  { views: ["keys"], run: showKeys },
  { views: ["hot-keys"], run: showHotKeys, failed: hotKeysFailed },
  { views: ["indexes"], run: showIndexes, failed: indexesFailed },
  { views: ["series"], run: offerSeries },
  { views: ["jobs"], run: showJobs, failed: tell("n-jobs") },
  { views: ["jobs"], run: showBackups, failed: backupsFailed },
  { views: ["jobs"], run: showDecisions, failed: tell("n-decisions") },
  { views: ["commands"], run: showCalls, failed: callsFailed },
  { views: ["users"], run: showUsers, failed: usersFailed },
  { views: ["configuration"], run: showConfiguration, period: () => 5000, failed: configurationFailed },
  { views: ["api"], run: showApiReference, failed: tell("n-operations") },
].map((task) => ({ period: () => 2000, ...task, ended: 0, failures: 0, running: false, due: true }));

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
  runWhatIsDue(); // The tasks of a view have waited for the first answer about the cluster.
}

function runWhatIsDue() {
  if (document.hidden || view.locked) return;
  for (const task of tasks) {
    const periods = task.views ? Math.min(1 + task.failures, 5) : 1;
    task.due ||= state.stale || (!task.running && performance.now() >= task.ended + periods * task.period());
    const shows = !task.views || (task.views.includes(view.name) && !$("board").hidden && !state.gone);
    if (task.due && shows && !task.running) runTask(task);
  }
  state.stale = false;
}

// An address is the name of a view, such as #nodes, and maybe more: #range/7. Any other address shows the overview.
function followAddress() {
  const sections = [...document.querySelectorAll("[data-view]")],
    [named, rest = ""] = location.hash.slice(1).split("/");
  const name = sections.some((section) => section.dataset.view === named) ? named : "overview";
  if (name !== view.name) scrollTo(0, 0);
  view.name = name;
  state.page = PAGE_OF[name] ?? name;
  showFollowedJobs();
  if (name === "range") view.range = /^\d{1,15}$/.test(rest) ? Number(rest) : 1;
  for (const section of sections) section.hidden = section.dataset.view !== name;
  for (const link of $("views").children)
    link.ariaCurrent = link.dataset.shows === state.page ? "page" : null;
  for (const link of document.querySelectorAll(".tabs a")) link.ariaCurrent = link.hash === "#" + name ? "page" : null;
  $("board").classList.toggle("brief", name !== "overview");
  $("range-number").value = view.range;
  if (name === "range" && view.drawn !== view.range) forgetRange();
  aimAtView();
  state.stale = true;
  runWhatIsDue();
}

function unlock() {
  view.locked = false;
  state.stale = true;
}

$("gate").addEventListener("submit", (event) => {
  event.preventDefault();
  access.user = $("user").value.trim();
  access.token = access.user ? $("token").value : $("token").value.trim();
  $("token").value = "";
  unlock();
});
$("log-out").addEventListener("click", () => {
  view.locked = true;
  logOut();
});
// A page that is opened by a link carries no token, so this one asks and shows the answer.
for (const link of document.querySelectorAll("a[data-raw]")) {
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
restoreLogin(unlock);
followAddress();
setInterval(runWhatIsDue, LOOK_MS);
