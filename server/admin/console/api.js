// Asks the node that has served the page.
import { sentence } from "./text.js";

export class Unauthorized extends Error {}

export const access = { token: null };

// An error that is thrown has `problem`, if the node has told one.
export async function ask(path, method = "GET", body = undefined) {
  const headers = access.token ? { Authorization: "Bearer " + access.token } : {};
  if (body !== undefined) headers["Content-Type"] = "application/json";
  const reply = await fetch(path, {
    method,
    headers,
    body: JSON.stringify(body),
    cache: "no-store",
    credentials: "omit",
  });
  if (reply.status === 401) throw new Unauthorized();
  if (!reply.ok) {
    const problem = await reply.json().catch(() => ({}));
    throw Object.assign(new Error(problem.detail || "the node answers " + reply.status), { problem });
  }
  return reply;
}

export const askJson = async (path, method, body) => (await ask(path, method, body)).json();

export function reason(error) {
  if (error instanceof Unauthorized) return "the token is no longer accepted";
  return error instanceof TypeError ? "the node does not answer" : error.message;
}

export const explained = (error) => [sentence(reason(error)) + ".", error.problem?.hint ?? ""].join(" ").trim();
