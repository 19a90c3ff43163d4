// Asks the node that has served the page, and through it the other nodes.
import { sentence } from "./text.js";

export class Unauthorized extends Error {}
class Silent extends Error {}

// With `user`, the token is his password.
export const access = { token: null, user: "" };

const MIXED_FOR_MS = 60000;
// `process` has given the newest answer, and `seen` has all that have answered. A restart or a failover changes the process
// once. If an earlier one answers again, a load balancer spreads the requests, and `mixedAt` is that moment.
const answers = { process: null, seen: new Set(), mixedAt: -Infinity };
export const isMixed = () => performance.now() < answers.mixedAt + MIXED_FOR_MS;
export const currentProcess = () => answers.process;
export const processOf = (reply) => reply.headers.get("Cairn-Process");

function noteProcess(process) {
  if (process === null || process === answers.process) return;
  if (answers.seen.has(process)) answers.mixedAt = performance.now();
  answers.seen.add((answers.process = process));
}

function authorization() {
  // A header takes only bytes. With other characters fetch() fails as if the node did not answer.
  const utf8 = (text) => String.fromCharCode(...new TextEncoder().encode(text));
  return access.user ? "Basic " + btoa(utf8(access.user + ":" + access.token)) : "Bearer " + utf8(access.token);
}

// fetch() and the reading of a reply throw a TypeError when the answer does not come. So does a mistake of the page.
function throwAsSilence(error) {
  throw error instanceof TypeError ? new Silent() : error;
}

// An error that is thrown has `problem` and `headers`, if the node has answered.
export async function ask(path, method = "GET", body = undefined) {
  const credentials = () => (access.token ? authorization() : undefined);
  const headers = access.token ? { Authorization: credentials() } : {};
  if (body !== undefined) headers["Content-Type"] = "application/json";
  const reply = await fetch(path, {
    method,
    headers,
    body: JSON.stringify(body),
    cache: "no-store",
    credentials: "omit",
  }).catch(throwAsSilence);
  // Another node's answer says nothing about the process at this address, or about the login here.
  const forwarded = reply.headers.has("Cairn-Node");
  if (!forwarded) noteProcess(processOf(reply));
  if (!reply.ok) {
    const problem = await reply.json().catch(() => ({}));
    const lockedOut = reply.status === 401 && !forwarded;
    // The user may have logged in while this request was under way. Its refusal must not lock the page again.
    if (lockedOut && method === "GET" && headers.Authorization !== credentials()) return ask(path);
    if (lockedOut) throw new Unauthorized(problem.detail);
    throw Object.assign(new Error(problem.detail || "the node answers " + reply.status), { problem, headers: reply.headers });
  }
  return reply;
}

export const askJson = async (path, method, body) => (await ask(path, method, body)).json().catch(throwAsSilence);

const PATIENCE_MS = 5000;

// A frozen process leaves its requests open, so no error tells of it. This function calls `late` when `work` has taken
// too long, and goes on waiting: the answer shows at once that the process is back.
export async function watched(work, late) {
  const timer = setTimeout(() => late(new Silent()), PATIENCE_MS);
  try {
    return await work;
  } finally {
    clearTimeout(timer);
  }
}

export const isSilence = (error) => error instanceof Silent;

export function reason(error) {
  if (error instanceof Unauthorized) return "the login is no longer accepted";
  return isSilence(error) ? "the node does not answer" : error.message;
}

export const explained = (error) => [sentence(reason(error)) + ".", error.problem?.hint ?? ""].join(" ").trim();
