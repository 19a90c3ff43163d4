// How many keys each keyspace has, and how large it is.
import { askJson, reason, Unauthorized } from "./api.js";
import { make, state } from "./page.js";
import { leaderships } from "./ranges.js";
import { plain, sizeText } from "./text.js";

const REFUSAL_HOLDS_MS = 60000;
// Maps the name of a keyspace to the text of its cell, the cell's tooltip, and when the user was refused.
const counts = new Map();

// Requests one part of a count. That is the whole count if the user may read all keys, because the node then runs DBSIZE.
async function countOf(keyspace) {
  try {
    const { keys, next } = await askJson("/v1/keys/count", "POST", { keyspace });
    if (next === null) return { text: plain.format(keys), title: "The keys that your user may read" };
    return { text: "≥ " + plain.format(keys), title: "The Keys page can count all keys that your user may read" };
  } catch (error) {
    if (error instanceof Unauthorized) throw error;
    return { text: "–", title: "Not counted: " + reason(error), refusedAt: error.problem?.status === 403 ? Date.now() : 0 };
  }
}

// Counts one keyspace at a time while `goesOn()`, and calls `counted` after each. The ACL log records every refusal,
// so a refused request is repeated only after a minute, or on the next visit of the page.
export async function countKeyspaces(goesOn, counted) {
  for (const { name, number } of state.keyspaces) {
    if (!goesOn()) return;
    if (number === null || Date.now() - counts.get(name)?.refusedAt < REFUSAL_HOLDS_MS) continue;
    counts.set(name, await countOf(name));
    counted();
  }
  for (const name of counts.keys()) if (!state.keyspaces.some((k) => k.name === name)) counts.delete(name);
}

export function keyCountCell({ name, number }) {
  const { text, title } = counts.get(name) ?? { text: number === null ? "–" : "…", title: "" };
  return Object.assign(make("td", "num", text), { title });
}

// A range without a leader may not report its size, so the sum is then a lower bound.
export function sizeCell({ name }) {
  if (!leaderships()) return make("td", "num", "…");
  const ranges = state.ranges.filter((range) => range.keyspace === name),
    partial = ranges.some((range) => range.state === "leaderless" && range.local === null),
    size = ranges.reduce((sum, range) => sum + range.size_bytes, 0);
  return Object.assign(make("td", "num", (partial ? "≥ " : "") + sizeText(size)), {
    title: "The SSTables and memtables of one replica of each range",
  });
}

window.addEventListener("hashchange", () => counts.forEach((known) => (known.refusedAt = 0)));
