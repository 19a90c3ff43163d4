// Transactions across ranges in the whole cluster, and the keys for whose locks commands wait.
import { askJson, reason } from "./api.js";
import { $, holding, make, meter } from "./page.js";
import { redraw } from "./redraw.js";
import { fillTable } from "./tables.js";
import { age, bytesText, count, plain, seconds, short } from "./text.js";

const RATE_MS = 10000; // other nodes tell their figures only every few seconds
const LONG_MS = 3000; // no intent should be older
let turns = [];

// Node by node, so that one that comes or restarts makes no leap.
function rate(figure) {
  const first = turns[0],
    last = turns.at(-1);
  if (first === last) return "–";
  let more = 0;
  for (const { node, figures } of last.nodes) {
    const before = first.nodes.find((known) => known.node === node);
    if (before) more += Math.max(0, figure(figures) - figure(before.figures));
  }
  return short((more * 1000) / (last.at - first.at));
}

function tile(name, [figure, unit], detail, wrong = false) {
  return holding(
    "div",
    "cost",
    make("h2", "", name),
    holding("p", "figure", make("b", "", figure), make("span", "", unit)),
    make("p", wrong ? "count wrong" : "count", detail),
  );
}

function showTiles(all) {
  const took = (name) => seconds(all.duration_us[name] / 1e6),
    timed = all.duration_us.count > 0,
    stays = all.oldest_intent_ms > LONG_MS;
  redraw(
    $("transaction-figures"),
    tile(
      "Transactions",
      [rate((f) => f.committed + f.read + f.failed), "/s"],
      `${short(all.committed)} committed, ${short(all.read)} read, ${short(all.failed)} failed`,
    ),
    tile("Time", timed ? [took("p99")[0], took("p99")[1] + " p99"] : ["–", ""], timed ? "p50 " + took("p50").join(" ") : "none yet"),
    tile(
      "Waits for locks",
      [rate((f) => f.lock_waits), "/s"],
      `${count(all.lock_waits, "wait")}, ${count(all.retries, "retry", "retries")}`,
    ),
    tile(
      "Open intents",
      [short(all.intents), ""],
      stays
        ? "the oldest for " + age(all.oldest_intent_ms / 1000)
        : `${count(all.decisions, "decision")}, ${short(all.settled)} resolved by lookup`,
      stays,
    ),
  );
}

function lockRow(lock, _, [hottest]) {
  const text = lock.key === undefined ? `"${bytesText(lock.key_escaped)}"` : JSON.stringify(lock.key),
    key = make("td", "command", text);
  key.title = text;
  return holding(
    "tr",
    "",
    key,
    make("td", "", lock.keyspace),
    make("td", "num", plain.format(lock.waits)),
    holding("td", "share", meter(lock.waits / hottest.waits)),
  );
}

export async function showTransactions() {
  const { together, nodes, missing } = await askJson("/v1/transactions"),
    at = performance.now(),
    locks = together.hot_locks;
  turns = [...turns.filter((turn) => turn.at > at - RATE_MS), { at, nodes }];
  $("n-transactions").textContent =
    "of the whole cluster" + (missing.length ? ", without node " + missing.join(", ") : "");
  showTiles(together);
  fillTable("hot-locks", (locks ?? []).map(lockRow));
  $("hot-locks").hidden = !locks?.length;
  $("no-hot-locks").hidden = locks?.length > 0;
  $("no-hot-locks").textContent = locks
    ? "No key has lock waits on record."
    : "No keys are shown: clients need a password and this node has no admin.token, or you may not read all keys.";
}

export function transactionsFailed(error) {
  $("n-transactions").textContent = reason(error);
}
