// Keeps the jobs that a page has started, or has seen running, until their results have been read. The list of running
// jobs is not enough for that: a job leaves it in the same way whether it has succeeded or failed.
import { askJson } from "./api.js";
import { state } from "./page.js";

// A page also follows these kinds if somebody else has started them.
const PAGE_OF_KIND = { key_move: "keyspaces", decommission: "nodes" };
const followed = new Map(); // id -> {page, job}. `job` is null until the node has described it.

export const hasEnded = (job) => ["done", "failed", "cancelled"].includes(job?.state);
// The newest comes first.
export const followedOn = (page) =>
  [...followed.values()].flatMap((one) => (one.page === page && one.job ? [one.job] : [])).reverse();
export const dismiss = (id) => followed.delete(id);

// A new job takes the place of the page's earlier results. Only a failure stays until it is dismissed.
function add(id, page, job) {
  for (const earlier of followedOn(page)) if (hasEnded(earlier) && earlier.state !== "failed") dismiss(earlier.id);
  followed.set(id, { page, job });
}

// `answer` is that of any request. It may name a job.
export function follow(answer) {
  const id = answer?.deletion_job ?? answer?.job;
  if (id) add(id, state.page, null);
  state.stale = true;
}

export function noticeRunningJobs(jobs) {
  for (const job of jobs) {
    if (PAGE_OF_KIND[job.kind] && (!followed.has(job.id) || hasEnded(followed.get(job.id).job)))
      add(job.id, PAGE_OF_KIND[job.kind], job);
  }
}

async function askAbout(id, one) {
  try {
    one.job = await askJson("/v1/jobs/" + encodeURIComponent(id));
  } catch (error) {
    if (error.problem?.status !== 404) throw error;
    followed.delete(id); // The node that knew it has restarted.
  }
  state.stale ||= hasEnded(one.job);
}

// One job whose node is down must not hide the results of the others.
export const askAboutFollowedJobs = () =>
  Promise.allSettled([...followed].filter(([, one]) => !hasEnded(one.job)).map(([id, one]) => askAbout(id, one)));
