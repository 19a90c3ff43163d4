// The jobs that are under way, and the decisions that have led to them.
import { ask, askJson } from "./api.js";
import { confirmFirst } from "./asker.js";
import { $, action, holding, make, meter } from "./page.js";
import { age, count, sentence, sizeText } from "./text.js";

const DECISIONS_SHOWN = 20;

function cancelJob(job) {
  confirmFirst("Cancel a job", sentence(job.text) + ".", () => ask("/v1/jobs/" + encodeURIComponent(job.id), "DELETE"));
}

function jobLine(job) {
  const { done, total, unit } = job.progress;
  const amounts = { bytes: sizeText(done) + " of " + sizeText(total), percent: done + " %" },
    amount = amounts[unit] ?? `${done} of ${count(total, "range")}`;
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
  $("n-jobs").textContent = jobs.length ? count(jobs.length, "job") : "none";
  $("jobs").replaceChildren(...jobs.map(jobLine));
}

const decisionLine = (decision) =>
  holding(
    "li",
    "",
    make("span", "count", age(Math.max(0, (Date.now() - decision.at_ms) / 1000)) + " ago"),
    make("span", "count", decision.by),
    make("span", "", sentence(decision.text)),
  );

export async function showDecisions() {
  const decisions = await askJson("/v1/balancer/decisions");
  $("n-decisions").textContent = decisions.length ? "the newest splits, merges and moves, and why" : "none yet";
  $("decisions").replaceChildren(...decisions.slice(0, DECISIONS_SHOWN).map(decisionLine));
}
