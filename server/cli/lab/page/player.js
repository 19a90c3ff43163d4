// Replays a recording step by step, with a sentence for each step. Without a recording it shows the cluster as it is.
import { $, colour, holding, make } from "/console/page.js";
import { count, sentence } from "/console/text.js";
import { isFailure, replyText } from "./cluster.js";
import { drawFrame } from "./drawing.js";
import { frameAt } from "./recording.js";
import { known } from "./switches.js";

// Why a kind of step matters. The sentence of the step itself comes from the node that took it.
const REASONS = {
  received: "A client may talk to any node.",
  forwarded: "Another node serves this range, so the request goes there.",
  evaluated: "The result is computed once. Only the changed rows are replicated, and not the command.",
  appended: "It is only in memory so far, and a power failure would take it.",
  "entry-sent": "The leader does not wait for its own disk first: all disks work at the same time.",
  "on-disk": "Now this replica survives a power failure.",
  "ack-sent": "A follower acknowledges only what is on its disk.",
  committed: "Every later leader will have this entry.",
  "commit-sent": "The client does not wait for this message.",
  applied: "From now on reads of this replica find the write.",
  answered: "All that follows happens behind the client's back.",
  "lease-valid": "The others have promised to elect nobody for a while, so no newer value can exist.",
  witnessed: "The sender has brought its own term along. The two nodes are a majority, so no newer leader existed.",
  "in-doubt": "Its entry may still commit under the next leader, or may be overwritten.",
  memtable: "The newest writes are in memory.",
  filter: "A filter knows for certain which keys a table lacks, so the table is not read.",
  table: "Tables are searched from the newest to the oldest. The first version found is the answer.",
  transaction: "The keys lie in several ranges, so no single log can decide.",
  locked: "Locks live in the leader's memory, and cost no entry.",
  "prepare-round": "Every range but one must first promise, durably, that it can commit.",
  prepared: "An intent survives a crash, but nobody can read it yet.",
  "commit-round": "All others have promised. One entry in the anchor's log now decides for all.",
  resolved: "The intent becomes an ordinary write.",
  coordinates: "There is no log to agree on: any replica can run a command.",
  "replica-asked": "Only a hash travels, unless the versions differ.",
  quorum: "It does not wait for the other replicas.",
  "read-repair": "The merged row goes to all replicas before the client gets its reply.",
  "hint-noted": "It will send the row when that replica answers again.",
  "pre-vote": "It asks first without raising its term, so that a node that is cut off disturbs nobody.",
  candidate: "Each node has one vote in a term.",
  "vote-granted": "It votes only for a log that is at least as new as its own.",
  prepare: "Acceptors that promise will refuse every lower ballot.",
  discovery: "The new leader looks for the longest history in a quorum.",
  leader: "Two majorities always share a node, so a term has at most one leader.",
  "stepped-down": "Without a majority it must not answer clients any more.",
  promise: "With its promise an acceptor reports the values that it has accepted.",
  accept: "The proposer must first propose again what the acceptors have reported.",
  synchronization: "It serves nobody until a quorum has the same history.",
  replicated: "No node notes this as an event. The commit that follows shows that it has happened.",
  "first-commit": "A new leader commits an empty entry, and with it all earlier ones.",
  truncated: "These entries were never committed. The new leader's entries take their places.",
};

// These reasons take the place of the usual ones for an entry of a transaction.
const REASONS_BY_PURPOSE = {
  "applied intent": "The entry is only an intent. Its keys stay locked, and no read sees it.",
  "committed intent": "This range is now durably prepared, but the transaction is not decided yet.",
  "committed decision": "This is the moment at which the whole transaction commits.",
};

const FOLDS_ABOVE_STEPS = 40;
// The kinds of steps that every message, every entry and every read repeats.
const ROUTINE = `arrived reply-sent entry-sent on-disk ack-sent memory-ack-sent commit-sent lease-valid witnessed
  memtable sealed-memtable row-cache scan`.split(/\s+/);

// `stops` are the numbers of the steps that the list has, from 1. `taken` counts the stops that the picture has passed.
// `ended` runs when a replay has played to its end.
const shown = { recording: null, still: null, stops: [], taken: 0, timer: null, ended: null, drawn: "" };

const isLong = (recording) => recording?.steps.length > FOLDS_ABOVE_STEPS;

// A long recording stops only at the steps that tell something new, and at its last one.
function stopsOf(recording) {
  const steps = recording?.steps ?? [],
    folds = isLong(recording) && !$("unfold").checked;
  const isFolded = (step) => folds && step !== steps.at(-1) && (step.ofFollower || ROUTINE.includes(step.kind));
  return steps.flatMap((step, i) => (isFolded(step) ? [] : [i + 1]));
}

export const isReplaying = () => shown.recording !== null;

// The name of a phase stands before the subject of the sentence.
const PHASE = /^(?:phase \w+|round \d|discovery|synchronization|broadcast|read repair|anti-entropy): /;
function sentenceOf({ node, text }) {
  const [phase] = text.match(PHASE) ?? [""];
  return sentence(node ? `${phase}node ${node} ${text.slice(phase.length)}` : text) + ".";
}

const timeOf = (step) => (step.us / 1000).toFixed(step.us % 1000 === 0 && step.us > 0 ? 0 : 2) + " ms";

function caption(text, reason, place) {
  $("caption").textContent = text;
  $("reason").textContent = reason;
  $("place").textContent = place;
}

function showStill(jumps) {
  if (!shown.still) return;
  const frame = { ...frameAt(shown.still, 0), lab: known.lab }; // The logs may be a moment old, but the faults are not.
  const drawn = JSON.stringify(frame, (_, value) => (value instanceof Map ? [...value] : value));
  if (jumps || drawn !== shown.drawn) drawFrame(frame, true);
  shown.drawn = drawn;
  caption(
    "This is the cluster as it stands now.",
    "Press Write or Read, or choose an experiment. A click on a link cuts it.",
    "live",
  );
}

function show(jumps) {
  const { recording, stops, taken } = shown;
  for (const id of ["back", "play", "next", "seek", "to-live"]) $(id).disabled = !recording;
  $("play").textContent = shown.timer ? "Pause" : recording && taken === stops.length ? "Replay" : "Play";
  $("seek").valueAsNumber = taken;
  if (!recording) return showStill(jumps);
  const number = stops[taken - 1] ?? 0,
    step = recording.steps[number - 1];
  drawFrame(frameAt(recording, number), jumps);
  if (!step)
    caption(
      recording.steps.length ? "This is how the replicas stand before." : "The command was refused at once.",
      recording.title,
      "start",
    );
  else
    caption(
      sentenceOf(step),
      step.change ?? REASONS_BY_PURPOSE[`${step.kind} ${step.purpose}`] ?? REASONS[step.kind] ?? "",
      `step ${taken} of ${stops.length} · ${timeOf(step)}` + (step.range ? ` · range ${step.range}` : ""),
    );
  const list = $("steps");
  [...list.children].forEach((item, i) => {
    item.classList.toggle("ahead", i >= taken);
    item.ariaCurrent = i === taken - 1 ? "step" : null;
  });
  const item = list.children[Math.max(taken - 1, 0)];
  if (item) list.scrollTop = item.offsetTop - list.clientHeight / 2 + item.clientHeight / 2;
}

function pause() {
  clearTimeout(shown.timer);
  shown.timer = null;
}

function seek(taken) {
  pause();
  const jumps = taken !== shown.taken + 1;
  shown.taken = Math.max(0, Math.min(taken, shown.stops.length));
  show(jumps);
}

function playOn() {
  const pace = Number($("pace").value);
  $("drawing").style.setProperty("--pace", 0.8 * pace + "ms");
  shown.timer = setTimeout(() => {
    if (shown.taken < shown.stops.length) {
      shown.taken += 1;
      playOn();
      return show(false);
    }
    pause();
    show(false);
    shown.ended?.();
  }, pace);
}

function stepItem(step, i) {
  const button = holding(
    "button",
    "",
    make("time", "", timeOf(step)),
    make("i", "who-acts " + (step.node ? colour(step.node) : ""), step.node ?? ""),
    make("span", "", step.text),
  );
  button.addEventListener("click", () => seek(i + 1));
  const item = holding("li", "", button);
  item.dataset.kind = step.kind;
  return item;
}

function showSteps(recording) {
  shown.stops = stopsOf(recording);
  $("steps").replaceChildren(...shown.stops.map((number, i) => stepItem(recording.steps[number - 1], i)));
  $("folded").hidden = !isLong(recording);
  $("folded-text").textContent =
    `Show all ${recording?.steps.length} steps, with the repeated ones`;
  $("steps-title").textContent = recording?.title ?? "";
  $("steps-empty").hidden = recording !== null;
  $("reply").hidden = !recording?.reply;
  $("reply").classList.toggle("failed", Boolean(recording?.reply && isFailure(recording.reply)));
  $("reply-text").textContent = recording?.reply ? replyText(recording.reply) : "";
  const silent = recording?.silent ?? [];
  $("silent").textContent = silent.length
    ? `${count(silent.length, "node")} could not be asked for steps: ${silent.join(", ")}.`
    : "";
  $("seek").max = shown.stops.length;
}

export function replay(recording, ended = null) {
  pause();
  Object.assign(shown, { recording, taken: 0, ended });
  showSteps(recording);
  playOn();
  show(true);
}

export function goLive() {
  pause();
  Object.assign(shown, { recording: null, taken: 0, ended: null });
  showSteps(null);
  show(true);
}

export const currentStill = () => shown.still;

export function setStill(still) {
  shown.still = still;
  if (!shown.recording) show(false);
}

$("play").addEventListener("click", () => {
  if (shown.timer) return seek(shown.taken);
  if (shown.taken === shown.stops.length) shown.taken = 0;
  playOn();
  show(true);
});
$("back").addEventListener("click", () => seek(shown.taken - 1));
$("next").addEventListener("click", () => seek(shown.taken + 1));
$("seek").addEventListener("input", () => seek($("seek").valueAsNumber));
$("unfold").addEventListener("change", () => {
  const number = shown.stops[shown.taken - 1] ?? 0;
  showSteps(shown.recording);
  seek(shown.stops.filter((stop) => stop <= number).length);
});
$("to-live").addEventListener("click", goLive);
addEventListener("resize", () => show(true));
