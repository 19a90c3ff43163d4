// Offers the experiments, runs one, and shows what to expect, each scene as it is recorded, and the finding.
import { $, holding, make } from "/console/page.js";
import { sentence } from "/console/text.js";
import { restoreSettings, withSettings } from "./arranging.js";
import {
  call,
  callAny,
  carryOn,
  interrupt,
  isFailure,
  makeKeyspace,
  NodeError,
  runningNodes,
  shortReplyText,
  snapshot,
  unlessRefused,
  until,
} from "./cluster.js";
import { compaction } from "./experiment_compaction.js";
import { conflicts, staleRead } from "./experiment_convergent.js";
import { failover } from "./experiment_failover.js";
import { gorilla } from "./experiment_gorilla.js";
import { growth } from "./experiment_growth.js";
import { indexes } from "./experiment_indexes.js";
import { lostTail, minority } from "./experiment_leaders.js";
import { multiRaft } from "./experiment_multiraft.js";
import { ring } from "./experiment_ring.js";
import { shardings } from "./experiment_shardings.js";
import { goLive, replay, setStill } from "./player.js";
import { stillOf } from "./recording.js";
import { isDisturbed, known, reasonOf, switchLinks, switchNode } from "./switches.js";
import { chooseKeyspace, exclusively } from "./workbench.js";

// An experiment has an `id`, a `title`, the text `expect`, the page of the manual for further `reading`, the names of its
// `keyspaces` without "lab-", and run(guide). That returns {held, text}: whether the expectation has come true, and
// what was seen. It computes both from the replies of the cluster.
// With `late` the cluster has mended itself before the experiment's command came, and the experiment runs again.
// The planner moves no range and no leader during an experiment, unless that has `needsPlanner`.
const SUBJECTS = {
  Consensus: [minority, failover, multiRaft],
  Replication: [lostTail, staleRead, conflicts],
  Sharding: [shardings, growth, ring],
  "Storage and indexes": [compaction, gorilla, indexes],
};
const ATTEMPTS = 3;
let isStopped = false; // The user has stopped the experiment that runs.

// The list of steps fills the column that has room.
function showCards(guide, figure) {
  $("guide").hidden = !guide;
  $("figure-card").hidden = !figure;
  const column = $(guide && !figure ? "stage" : "guide").parentElement;
  if ($("steps-card").parentElement !== column) column.append($("steps-card"));
}

// What an experiment may do to the page. The scenes are replayed one after the other, far slower than they happened.
class Guide {
  #scenes = [];
  #playing = -1;
  #waits = true; // The replay has reached the end of the scenes so far.
  #keyspace = null;

  doing(text) {
    $("doing").textContent = text;
  }

  // Makes a keyspace. Returns the subject for its recordings, with the ranges as `placed`.
  async keyspace(suffix, choices, peek = ["GET", "k"]) {
    const keyspace = "lab-" + suffix,
      protocol = choices.consensus ?? "raft";
    this.doing(`Making the keyspace ${keyspace}`);
    const placed = await makeKeyspace(keyspace, choices);
    const subject = { keyspace, protocol, ranges: placed.map((range) => range.id), peek, placed };
    if (!this.#keyspace) await chooseKeyspace((this.#keyspace = keyspace));
    await this.still(subject);
    return subject;
  }

  async still(subject) {
    setStill(stillOf(subject, await snapshot(subject)));
  }

  // A switch that the lab refuses ends the experiment.
  async must(switching) {
    const refusal = await switching;
    if (refusal) throw new NodeError(refusal);
  }

  scene(text, recording) {
    const { reply, command } = recording,
      number = this.#scenes.length;
    const button = holding("button", "", make("span", "", text));
    if (reply) {
      button.append(holding("code", "", command + " → ", make("b", isFailure(reply) ? "failed" : "", shortReplyText(reply))));
    }
    button.addEventListener("click", () => this.#play(number));
    $("scenes").append(holding("li", "", button));
    this.#scenes.push(recording);
    if (this.#waits) this.#play(number);
    return recording;
  }

  figure(title, ...parts) {
    showCards(true, true);
    $("figure-title").textContent = title;
    $("figure").replaceChildren(...parts);
  }

  #play(number) {
    this.#playing = number;
    this.#waits = number === this.#scenes.length;
    if (this.#waits) return;
    [...$("scenes").children].forEach((item, i) => (item.ariaCurrent = i === number ? "step" : null));
    replay(this.#scenes[number], () => this.#play(this.#playing + 1));
  }
}

async function mendAll(guide) {
  guide.doing("Healing all links, and waking all nodes");
  if (known.lab.links.some(isDisturbed)) await guide.must(switchLinks("heal"));
  const members = await callAny("GET", "/v1/nodes").catch(unlessRefused);
  for (const { id, state } of known.lab.nodes) {
    if (state === "dead" && members?.every((member) => member.id !== id)) continue; // It has left for good.
    if (state !== "running") await guide.must(switchNode(state === "dead" ? "start" : "resume", id));
  }
  for (const node of runningNodes()) {
    await until(`a healthy node ${node}`, async () =>
      (await call(node, "GET", "/v1/nodes")).every(({ state }) => state === "reachable"),
    );
    await until(`a write through node ${node}`, () => call(node, "POST", "/v1/probe?only_ranges"));
  }
}

// A stopped experiment must not leave its faults behind, so this part cannot be stopped.
async function cleanUp(guide) {
  $("guide-stop").disabled = true;
  carryOn();
  await mendAll(guide);
  await restoreSettings();
}

// The ranges of earlier experiments would make every move and every election of this one slower.
async function deleteEarlierKeyspaces() {
  const own = Object.values(SUBJECTS).flatMap((all) =>
    all.flatMap((one) => one.keyspaces.map((name) => "lab-" + name)),
  );
  await until("the deletion of earlier keyspaces", async () => {
    const left = (await callAny("GET", "/v1/keyspaces")).filter(({ name }) => own.includes(name));
    for (const { name } of left) await callAny("DELETE", "/v1/keyspaces/" + name);
    return left.length === 0;
  });
}

function showFinding(state, head, text) {
  $("finding").className = "finding " + state;
  $("finding").hidden = false;
  $("finding-head").textContent = head;
  $("finding-text").textContent = text;
}

async function runInTime(experiment) {
  if (known.lab.nodes.length < 3) throw new NodeError("the experiments need three nodes: add some below");
  for (let attempt = 1; ; ++attempt) {
    $("scenes").replaceChildren();
    goLive();
    const guide = new Guide();
    $("guide-stop").disabled = false;
    await mendAll(guide);
    await deleteEarlierKeyspaces();
    const run = () => experiment.run(guide).finally(() => cleanUp(guide));
    const planning = { "cluster.balance": Boolean(experiment.needsPlanner), "cluster.follow_clients": false };
    const finding = await withSettings(planning, run);
    if (!finding.late || isStopped || attempt === ATTEMPTS) return finding;
  }
}

// A second experiment would delete the keyspaces of the first, and take its settings for the usual ones.
const runAlone = (experiment) =>
  navigator.locks.request("experiment", { ifAvailable: true }, (lock) => {
    if (!lock) throw new NodeError("another tab runs an experiment: wait for its end");
    return runInTime(experiment);
  });

async function runExperiment(experiment) {
  for (const button of $("experiments").querySelectorAll("button"))
    button.ariaPressed = button.id === "try-" + experiment.id;
  $("guide-title").textContent = experiment.title;
  $("expect").textContent = experiment.expect;
  $("doing").hidden = false;
  $("finding").hidden = $("reading").hidden = true;
  $("reading-page").textContent = "docs/" + experiment.reading;
  $("scenes").replaceChildren();
  showCards(true, false);
  isStopped = false;
  $("guide-stop").hidden = false;
  $("guide-close").hidden = true;
  try {
    const { held, text } = await runAlone(experiment);
    showFinding(held ? "held" : "differs", held ? "What happened" : "This time it went otherwise", text);
  } catch (error) {
    showFinding("broken", "The experiment broke off", sentence(reasonOf(error)) + ".");
  }
  if (isStopped) showFinding("differs", "Stopped", "You have stopped the experiment, so it has no result.");
  carryOn();
  $("guide-close").hidden = false;
  $("doing").hidden = $("guide-stop").hidden = true;
  $("reading").hidden = false;
}

export function offerExperiments() {
  const offer = (experiment) => {
    const button = make("button", "", experiment.title);
    button.id = "try-" + experiment.id;
    button.addEventListener("click", () => exclusively(() => runExperiment(experiment)));
    return holding("li", "", button);
  };
  $("experiments").replaceChildren(
    ...Object.entries(SUBJECTS).map(([subject, experiments]) =>
      holding("section", "", make("h3", "", subject), holding("ul", "", ...experiments.map(offer))),
    ),
  );
  $("guide-stop").addEventListener("click", () => {
    isStopped = $("guide-stop").disabled = true;
    interrupt();
  });
  $("guide-close").addEventListener("click", () => {
    showCards(false, false);
    for (const button of $("experiments").querySelectorAll("button")) button.ariaPressed = false;
    goLive();
  });
}
