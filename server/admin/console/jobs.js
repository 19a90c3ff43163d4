// Shows jobs: on the Jobs page with the decisions that have led to them, and on the page that has started them.
import { askJson } from "./api.js";
import { askFor, planOf } from "./asker.js";
import { askAboutFollowedJobs, dismiss, followedOn, hasEnded } from "./followed_jobs.js";
import { $, action, holding, make, meter, state, withCode } from "./page.js";
import { keyed, redraw } from "./redraw.js";
import { age, count, sentence, sizeText } from "./text.js";
import { reworded } from "./wording.js";

const DECISIONS_SHOWN = 20,
  RESULTS_OF_A_KIND = 5;
const TONES = { done: "good", failed: "bad", cancelled: "warn", blocked: "warn" };

// The dry run says what becomes of the job's work, or why it is too late.
function cancelJob(job) {
  const path = "/v1/jobs/" + encodeURIComponent(job.id);
  askFor({
    title: "Cancel this job?",
    controls: [make("div", "subject", sentence(job.title))],
    preview: async () => planOf(await askJson(path + "?dry_run=true", "DELETE")),
    button: "Cancel the job",
    act: () => askJson(path, "DELETE").then(() => ({ job: job.id })),
  });
}

function progressParts(job) {
  const { done, total, unit } = job.progress;
  const amounts = { bytes: sizeText(done) + " of " + sizeText(total), percent: done + " %" };
  return [
    meter(total ? done / total : 0),
    make("span", "count", amounts[unit] ?? `${done} of ${count(total, "range")}`),
    action("Cancel…", "Cancel " + job.id, () => cancelJob(job)),
  ];
}

function jobLine(job, ...ofResult) {
  const result = job.state === "done" && job.text !== job.title ? job.text : job.reason,
    details = [...job.blocked_by, result].filter(Boolean);
  const what = holding(
    "span",
    "",
    make("span", "tag " + (TONES[job.state] ?? ""), job.state),
    " " + sentence(reworded(job.title)),
    ...details.map((text) => holding("small", "", withCode(sentence(reworded(text))))),
  );
  return keyed(job.id, holding("div", "job " + job.state, what, ...(hasEnded(job) ? ofResult : progressParts(job))));
}

// The Jobs page has a card for the jobs that run.
export function showFollowedJobs() {
  const jobs = followedOn(state.page).filter((job) => state.page !== "jobs" || hasEnded(job));
  const dismissal = ({ id }) =>
    action("Dismiss", "Dismiss " + id, () => dismiss(id) && showFollowedJobs(), "viewer");
  $("followed-jobs").hidden = jobs.length === 0;
  redraw($("followed-jobs"), ...jobs.map((job) => jobLine(job, dismissal(job))));
}

export const followJobs = () => askAboutFollowedJobs().then(showFollowedJobs);

// Results have no times. The node lists those of one kind in their order, so each kind shows its newest.
export async function showJobs() {
  const { false: running = [], true: ended = [] } = Object.groupBy(await askJson("/v1/jobs?all=true"), hasEnded);
  const kinds = [...Map.groupBy(ended.toReversed(), (job) => job.kind).values()].map((jobs) => jobs.slice(0, RESULTS_OF_A_KIND)),
    hasFailure = (jobs) => jobs.some((job) => job.state === "failed");
  $("n-jobs").textContent = running.length ? count(running.length, "job") : "none";
  $("n-ended-jobs").textContent = ended.length ? "the newest of each kind" : "none yet";
  redraw($("jobs"), ...running.map((job) => jobLine(job)));
  redraw($("ended-jobs"), ...kinds.sort((a, b) => hasFailure(b) - hasFailure(a)).flat().map((job) => jobLine(job)));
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
  const newest = decisions.slice(0, DECISIONS_SHOWN);
  redraw($("decisions"), ...newest.map((decision) => keyed(decision.at_ms, decisionLine(decision))));
}
