// Brings the cluster into the state that an experiment needs: settings for a while, replicas and leaders on chosen
// nodes, and a node more.
import { access } from "/console/api.js";
import { call, callAny, holdersOf, NodeError, runningNodes, unlessRefused, until } from "./cluster.js";
import { addNode, known } from "./switches.js";

const NODES_MAX = 9;
export const PLANNER_SECONDS = 180; // So long a busy machine may take to split or move ranges.
const REST_MS = 1500; // The planner orders one move after the other, so a short time without a job is no rest.

const ONE_NODE = "/v1/config?scope=node"; // An experiment must leave nothing stored.

// A request with `keepalive` outlives the page that has sent it.
function patchWhileLeaving(node, settings) {
  fetch(`/v1/lab/nodes/${node}/call`, {
    method: "POST",
    keepalive: true,
    headers: { "Content-Type": "application/json", ...(access.token && { Authorization: "Bearer " + access.token }) },
    body: JSON.stringify({ method: "PATCH", path: ONE_NODE, body: JSON.stringify(settings) }),
  });
}

// A node that is paused cannot get its usual settings back. That is repeated when all nodes have been woken.
const unrestored = [];
const restore = (node, usual) =>
  call(node, "PATCH", ONE_NODE, usual).catch((error) => unlessRefused(error) ?? unrestored.push([node, usual]));

export async function restoreSettings() {
  for (const [node, usual] of unrestored.splice(0)) await call(node, "PATCH", ONE_NODE, usual).catch(unlessRefused);
}

// Changes keys of the configuration on all running nodes until `work` has ended, or the page is closed.
export async function withSettings(settings, work) {
  const nodes = runningNodes(),
    usual = Object.fromEntries(Object.keys(settings).map((key) => [key, null]));
  const leave = () => nodes.forEach((node) => patchWhileLeaving(node, usual));
  addEventListener("pagehide", leave);
  try {
    for (const node of nodes) await call(node, "PATCH", ONE_NODE, settings);
    return await work();
  } finally {
    for (const node of nodes) await restore(node, usual);
    removeEventListener("pagehide", leave);
  }
}

const rangeNumbered = (id) => callAny("GET", "/v1/ranges/" + id);
const hasJob = async (isWatched) => (await callAny("GET", "/v1/jobs")).some(isWatched);

// Moves copies of a range until `nodes` have them.
export function placeOn(id, nodes) {
  const isPlaced = async () => {
    if (await hasJob((job) => job.range === id)) return false;
    const range = await rangeNumbered(id),
      holders = holdersOf(range);
    const from = holders.find((node) => !nodes.includes(node)),
      to = nodes.find((node) => !holders.includes(node));
    if (from && to) await callAny("POST", `/v1/ranges/${id}/move?from=${from}&to=${to}`);
    return !from && !to && range.state === "healthy";
  };
  return until(`the move of range ${id}`, isPlaced, PLANNER_SECONDS);
}

// The wait is long, because the cuts of earlier experiments may have put the node on probation.
export function leadFrom(id, node) {
  const leads = async () => {
    const range = await rangeNumbered(id);
    if (range.leader?.node === node) return range.state === "healthy";
    await callAny("POST", `/v1/ranges/${id}/transfer?to=${node}`);
  };
  return until(`node ${node} as the leader of range ${id}`, leads, PLANNER_SECONDS);
}

export function demandRoomForNode() {
  if (known.lab.nodes.length >= NODES_MAX)
    throw new NodeError(`this experiment adds a node, and a lab has at most ${NODES_MAX}: start a new lab`);
}

// Adds a node, and returns its id when it takes commands for `keyspace`.
export async function joinNode(guide, keyspace) {
  await guide.must(addNode());
  return until("the new node", async () => {
    const { id } = known.lab.nodes.at(-1);
    return (await call(id, "GET", "/v1/keyspaces/" + keyspace)) && id;
  });
}

// Waits until the planner has stopped moving ranges. It calls `look` meanwhile.
export function awaitRest(look) {
  let busyAt = Date.now();
  const rests = async () => {
    await look();
    if (await hasJob(() => true)) busyAt = Date.now();
    return Date.now() > busyAt + REST_MS;
  };
  return until("the last move", rests, PLANNER_SECONDS);
}
