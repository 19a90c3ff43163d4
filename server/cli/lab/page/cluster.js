// Calls the nodes through the lab: their admin API, and commands as a client sends them.
import { askJson } from "/console/api.js";
import { textOf } from "/console/text.js";
import { isCut, known } from "./switches.js";

const POLL_MS = 50;
const CALL_SECONDS = 9; // After 10 s the lab gives up on the request itself, which would read as a failure of the lab.

export const PROTOCOLS = {
  raft: "Raft",
  multipaxos: "Multi-Paxos",
  zab: "ZAB",
  quorum: "leaderless quorums",
  sites: "one leader for each site",
};
export const isConvergent = (protocol) => protocol === "quorum" || protocol === "sites";

export const runningNodes = () => known.lab.nodes.filter((node) => node.state === "running").map((node) => node.id);
export const siteOf = (id) => known.lab.nodes.find((node) => node.id === id).site;
export const sleep = (ms) => new Promise((done) => setTimeout(done, ms));

// A node has refused a request, or has not answered it.
export class NodeError extends Error {}

// After interrupt(), waits and commands fail until carryOn(). Other calls still work, so that settings can be put back.
let interruption = new AbortController();
export const interrupt = () => interruption.abort(new NodeError("it was stopped"));
export const carryOn = () => (interruption = new AbortController());

// A running node that lacks a majority lets a request time out, and must not be blamed for that.
function failureText(node, { status, body }) {
  const running = runningNodes(),
    all = known.lab.nodes.length,
    reached = running.filter((other) => !isCut(known.lab, node, other) && !isCut(known.lab, other, node)).length;
  if (!running.includes(node)) return `node ${node} does not run`;
  if (2 * reached <= all && (status === 0 || status >= 500))
    return `there is no majority: node ${node} runs, but is connected to only ${reached - 1} of the ${all - 1} others`;
  return body?.detail ?? `node ${node} does not answer`;
}

// `options` are `seconds` to wait, and two faults that begin just before the request reaches the node: `cut_off` cuts
// all its links, and `deafen` only what the others send to it.
export async function call(node, method, path, body = undefined, options = {}) {
  const answer = await askJson(`/v1/lab/nodes/${node}/call`, "POST", {
    method,
    path,
    body: JSON.stringify(body),
    seconds: CALL_SECONDS,
    ...options,
  });
  if (answer.status >= 200 && answer.status < 300) return answer.body;
  throw new NodeError(failureText(node, answer));
}

export function unlessRefused(error) {
  if (error instanceof NodeError) return null;
  throw error;
}

// Asks the running nodes in turn, until one answers.
export async function callAny(method, path, body = undefined, options = {}) {
  let refusal = new NodeError("no node runs");
  for (const node of runningNodes()) {
    try {
      return await call(node, method, path, body, options);
    } catch (error) {
      unlessRefused((refusal = error));
    }
  }
  throw refusal;
}

// Returns the first true value that `look` gives. The refusal of a node means "not yet".
export async function until(what, look, seconds = 30) {
  const { signal } = interruption;
  for (const end = Date.now() + 1000 * seconds; Date.now() < end; await sleep(POLL_MS)) {
    signal.throwIfAborted();
    const found = await look().catch(unlessRefused);
    if (found) return found;
  }
  throw new NodeError(`${what} has not come within ${seconds} seconds`);
}

function quoted(word) {
  const letter = (byte) =>
    /[ !#-[\]-~]/.test(String.fromCharCode(byte))
      ? String.fromCharCode(byte)
      : "\\x" + byte.toString(16).padStart(2, "0");
  return `"${[...new TextEncoder().encode(word)].map(letter).join("")}"`;
}

// Each command is a list of words. Returns their replies.
export async function runAll(node, keyspace, commands, options = {}) {
  interruption.signal.throwIfAborted();
  const lines = commands.map((words) => words.map(quoted).join(" "));
  return (await call(node, "POST", "/v1/commands", { keyspace, commands: lines }, options)).replies;
}

export const isFailure = (reply) => reply.type === "error" || reply.type === "unanswered" || reply.type === "not_run";

export function replyText(reply) {
  if (reply.type === "array") return reply.items.length ? reply.items.map(replyText).join(", ") : "(empty)";
  if (reply.type === "unanswered" || reply.type === "not_run") return "(no reply in time)";
  return reply.type === "nil" ? "(nil)" : textOf(reply, "text");
}

// Of an error, only its code.
export const shortReplyText = (reply) => (reply.type === "error" ? replyText(reply).split(" ")[0] : replyText(reply));

// An error of the command is thrown.
export async function run(node, keyspace, ...words) {
  const [reply] = await runAll(node, keyspace, [words]);
  if (isFailure(reply)) throw new NodeError(replyText(reply));
  return reply;
}

// Returns the reply of the command, its steps, and the nodes that have not told theirs (docs/using/lab.md).
export async function trace(node, keyspace, words, options = {}) {
  const [whole] = await runAll(node, keyspace, [["CAIRN.TRACE", ...words]], options);
  if (whole.type !== "array") return { reply: whole, steps: [], silent: [] };
  if (whole.cut || whole.items.at(-1).cut) throw new NodeError("the reply is too long for this page");
  const steps = whole.items[3].items.map(({ items }) => {
    const [us, at, range, , , to, sentIn, term, index] = items.map((field) => Number(field.text));
    return { us, node: at, range, kind: items[3].text, text: items[4].text, to, sentIn, term, index };
  });
  return { reply: whole.items[1], steps, silent: whole.items[5].items.map((one) => Number(one.text)) };
}

export const rangesOf = (keyspace) => callAny("GET", "/v1/ranges?limit=64&keyspace=" + keyspace);
export const healthyRanges = (keyspace, isWanted = () => true) =>
  until(`a leader for each range of ${keyspace}`, async () => {
    const ranges = await rangesOf(keyspace);
    return ranges.every((range) => range.state === "healthy") && isWanted(ranges) && ranges;
  });
export const rangeOfKey = (keyspace, key) =>
  callAny("GET", `/v1/ranges?wait_ms=100&keyspace=${keyspace}&key=${encodeURIComponent(key)}`, undefined, {
    seconds: 2,
  });

// Makes a keyspace, and waits until each running node serves it. Returns its ranges.
export async function makeKeyspace(name, choices) {
  const { number } = await callAny("POST", "/v1/keyspaces", { name, ...choices });
  for (const node of runningNodes()) {
    await until(`the keyspace ${name} on node ${node}`, async () => {
      return (await call(node, "GET", "/v1/keyspaces/" + name)).number === number && run(node, name, "EXISTS", "k");
    });
  }
  const isLedAsPlanned = (range) => isConvergent(choices.consensus) || range.leader.node === range.advertised_owner;
  return healthyRanges(name, (ranges) => ranges.length > 0 && ranges.every(isLedAsPlanned));
}

// Asks each running node how its replicas of the ranges stand, so it works on both sides of a cut. With `peek`, which
// is a read, it also asks each replica for its own value.
export async function snapshot({ keyspace, protocol, ranges, peek }) {
  const replicas = [];
  const values = new Map();
  const lab = known.lab;
  const ask = async (node) => {
    for (const range of ranges) {
      const told = await call(node, "GET", `/v1/ranges/${range}/events`, undefined, { seconds: 1 }).catch(
        unlessRefused,
      );
      if (told) replicas.push({ range, ...told.replicas[0] });
    }
    if (!peek || !isConvergent(protocol) || !replicas.some((replica) => replica.node === node)) return;
    const replies = await runAll(node, keyspace, [["CAIRN.WITH", "ONE", ...peek]], { seconds: 1 }).catch(unlessRefused);
    if (replies)
      values.set(node, replyText(replies[0]).replace(/^([A-Z]{5,}) .*/, isFailure(replies[0]) ? "$1" : "$&"));
  };
  await Promise.all(runningNodes().map(ask));
  return { lab, replicas, values };
}

export const replicaOn = ({ replicas }, node) => replicas.find((replica) => replica.node === node);
export const holdersOf = ({ replicas }) => replicas.map((replica) => replica.node);

// Returns the value of `name` in a reply that is a list of names and values.
export const fieldOf = ({ items }, name) => items[items.findIndex((item) => item.text === name) + 1];

// Returns the replica that leads the newest term, or nothing.
export function leaderIn({ replicas }) {
  const newest = Math.max(...replicas.map((replica) => replica.term));
  return replicas.find((replica) => replica.role === "leader" && replica.term === newest);
}
