// Calls and latency by command, of one node or of all together.
import { askJson, reason } from "./api.js";
import { $, holding, make, meter, nodeLabel, offerNodes, state } from "./page.js";
import { fillTable } from "./tables.js";
import { plain, seconds, short } from "./text.js";

const RATE_SPAN_MS = 1000; // A rate over a shorter time would be chance.
let before = null; // The look before this one: when it was, and the calls by node and command.

const took = (us) => (us === null ? "–" : seconds(us / 1e6).join(" "));
const highest = (a, b) => (a === null || b === null ? (a ?? b) : Math.max(a, b));

// A node that was missing from the last look, or whose counters have started anew, adds nothing to the rate.
function newCalls(node, { command, calls }) {
  const known = before?.calls.get(node);
  return known ? Math.max(0, calls - (known.get(command) ?? 0)) : 0;
}

// Quantiles cannot be added, so those of several nodes are the slowest node's.
function added(answers) {
  const sums = new Map();
  for (const { node, body } of answers) {
    for (const one of body) {
      const sum = sums.get(one.command) ?? { calls: 0, recent: 0, errors: 0, us: 0, p50: null, p99: null };
      sums.set(one.command, {
        command: one.command,
        calls: sum.calls + one.calls,
        recent: sum.recent + newCalls(node, one),
        errors: sum.errors + one.failed + one.rejected,
        us: sum.us + one.total_us,
        p50: highest(sum.p50, one.p50_us),
        p99: highest(sum.p99, one.p99_us),
      });
    }
  }
  return [...sums.values()].sort((a, b) => b.us - a.us || b.calls - a.calls);
}

function callRow(sum, allUs, elapsedMs) {
  const share = allUs ? sum.us / allUs : 0;
  const cells = [
    plain.format(sum.calls),
    elapsedMs ? short((1000 * sum.recent) / elapsedMs) + "/s" : "–",
    plain.format(sum.errors),
    took(sum.us && sum.calls ? sum.us / sum.calls : null),
    took(sum.p50),
    took(sum.p99),
  ];
  return holding(
    "tr",
    "",
    holding("td", "", make("code", "", sum.command.replace("|", " ").toUpperCase())),
    ...cells.map((text) => make("td", "num", text)),
    holding("td", "", holding("div", "time-share", meter(share), Math.round(100 * share) + " %")),
  );
}

const chosenNodes = () => offerNodes($("calls-node"), "all", [new Option("All nodes", "all")]);

export async function showCalls() {
  const chosen = chosenNodes(),
    reply = await askJson("/v1/node/commands?on=" + chosen),
    now = performance.now();
  if (chosen !== chosenNodes() || (before && now - before.at < RATE_SPAN_MS)) return;
  const all = chosen === "all" ? reply : [{ node: Number(chosen), status: 200, body: reply }],
    answers = all.filter(({ status }) => status === 200),
    missing = all.filter(({ status }) => status !== 200).map(({ node }) => nodeLabel(node));
  const sums = added(answers),
    allUs = sums.reduce((us, sum) => us + sum.us, 0);
  fillTable(
    "calls",
    sums.map((sum) => callRow(sum, allUs, before && now - before.at)),
  );
  $("calls").hidden = sums.length === 0;
  $("n-calls").textContent =
    (sums.length === 0 ? "none yet" : all.length > 1 ? "since each node's start" : "since the node's start") +
    (sums.length > 0 && answers.length > 1 ? "; p50 and p99 are those of the slowest node" : "") +
    (missing.length > 0 ? "; without " + missing.join(", ") : "");
  const callsOf = (body) => new Map(body.map((one) => [one.command, one.calls]));
  before = { at: now, calls: new Map(answers.map(({ node, body }) => [node, callsOf(body)])) };
}

export function callsFailed(error) {
  $("n-calls").textContent = reason(error);
}

$("calls-node").addEventListener("change", () => {
  before = null;
  $("calls").hidden = state.stale = true;
});
