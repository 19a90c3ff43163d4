// A recording is what the cluster has really done: how its replicas stood before, and the steps that followed. The
// steps are those of a traced command, or the events of a range. frameAt() turns it into one picture for each step.
import { isConvergent, isFailure, replyText, snapshot, trace } from "./cluster.js";
import { noteEntriesOf, noteEntry } from "./entries.js";
import { isBlocked, noteFaultChanges } from "./fault_changes.js";
import { currentLab } from "./switches.js";

const LOGS_MAX = 3; // So many logs fit into the box of a node.
const LOST_FOR_STEPS = 3;

const PACKETS = {
  "reply-sent": "reply",
  refused: "refusal",
  "ack-sent": "ack",
  "memory-ack-sent": "in memory",
  "commit-sent": "commit",
  "replica-asked": "same?",
  "row-sent": "row",
  "replica-answered": "answer",
  "pre-vote": "pre-vote?",
  "pre-vote-granted": "yes",
  "pre-vote-refused": "no",
  candidate: "vote?",
  "vote-granted": "vote",
  "vote-refused": "no",
  prepare: "prepare",
  promise: "promise",
  accept: "accept",
  discovery: "new epoch",
  "epoch-accepted": "ack epoch",
  "better-history": "history",
  synchronization: "history",
  follower: "append",
  replicated: "entries",
  transfer: "take over",
  "hint-delivered": "row",
  "site-sent": "rows",
  "site-fetched": "rows",
  "rows-fetched": "rows",
};
const FORWARDED = {
  lock: "lock",
  share: "writes",
  outcome: "resolve",
  release: "release",
  term: "term?",
  query: "query",
};
const TO_ALL = ["pre-vote", "candidate", "prepare", "accept", "discovery", "synchronization"];
const BACKING = ["vote-granted", "promise", "epoch-accepted", "follower"];
// The events of ranges have times in milliseconds. Within one, they take this order.
const CAUSES_FIRST =
  `stepped-down leader-lost transfer told-to-campaign pre-vote pre-vote-refused pre-vote-granted candidate
  prepare discovery vote-refused vote-granted promise epoch-accepted vote-counted promise-counted epoch-counted accept
  better-history synchronization leader follower truncated first-commit broadcast`.split(/\s+/);

function packetLabel(step, protocol) {
  if (step.kind === "entry-sent")
    return `${{ multipaxos: "accept", zab: "propose" }[protocol] ?? "entry"} ${step.index}`;
  if (step.kind !== "forwarded") return PACKETS[step.kind] ?? "message";
  return Object.entries(FORWARDED).find(([word]) => step.text.includes(word))?.[1] ?? "command";
}

// `subject` is {keyspace, protocol, ranges, peek}. With `cutOff`, the links of `door` are cut as the command comes.
export async function recordCommand(subject, door, words, cutOff = false) {
  await currentLab();
  const before = await snapshot(subject);
  const { reply, steps, silent } = await trace(door, subject.keyspace, words, { cut_off: cutOff });
  const lastLab = await currentLab();
  const cut = (link) => ({ ...link, cut: link.cut || link.a === door || link.b === door });
  if (cutOff) before.lab = { ...before.lab, links: before.lab.links.map(cut) };
  const after = isConvergent(subject.protocol) ? await snapshot(subject) : null;
  const packets = steps.flatMap((step, at) => {
    if (!step.to) return [];
    const arrival = steps.findIndex((other) => other.sentIn === at + 1);
    const lost = arrival < 0 && [before.lab, lastLab].some((lab) => isBlocked(lab, step.node, step.to));
    const label = packetLabel(step, subject.protocol);
    return [{ from: step.node, to: step.to, label, leaves: at, arrives: arrival < 0 ? at : arrival, lost }];
  });
  const command = words.join(" ");
  noteEntriesOf(command, steps);
  noteFaultChanges(steps, packets, before.lab, lastLab);
  return { ...subject, title: command, before, after, steps, packets, silent, door, command, reply };
}

// The replicas note no event for the entries that a new leader sends. Its first commit would then be drawn without a
// quorum, so this adds that step, for the nodes that have backed the leader in its term.
function withReplication(steps, after) {
  return steps.flatMap((step, at) => {
    const { kind, node, range, term, index, time_ms } = step;
    if (kind !== "first-commit") return [step];
    const hasBacked = (other) => other.range === range && other.term === term && BACKING.includes(other.kind);
    const backers = steps.filter((other, i) => hasBacked(other) && (i < at || other.kind !== "follower"));
    const followers = [...new Set(backers.map((other) => other.node))].filter((other) => other !== node).sort(),
      log = after.replicas.find((replica) => replica.node === node && replica.range === range);
    const text = `has sent its log up to entry ${index} to ${followers.map((other) => "node " + other).join(" and ") || "its followers"}`;
    return [{ kind: "replicated", node, range, term, index, time_ms, text, followers, log: logOf(log).entries }, step];
  });
}

// The events that the replicas of one range have noted between two snapshots.
export function recordEvents(subject, title, before, after) {
  const isNew = (replica, event) => {
    const earlier = before.replicas
      .find((one) => one.node === replica.node)
      ?.events.find((one) => one.seq === event.seq);
    return earlier?.time_ms !== event.time_ms || earlier.count !== event.count;
  };
  const queues = after.replicas.map((replica) =>
    replica.events
      .filter((event) => isNew(replica, event) && !event.kind.startsWith("merkle"))
      .map((event) => ({ ...event, node: replica.node, range: replica.range })),
  );
  const events = [];
  const order = (one, other) =>
    one.time_ms - other.time_ms || CAUSES_FIRST.indexOf(one.kind) - CAUSES_FIRST.indexOf(other.kind);
  while (queues.some((queue) => queue.length))
    events.push(
      queues
        .filter((queue) => queue.length)
        .sort((one, other) => order(one[0], other[0]))[0]
        .shift(),
    );
  const steps = withReplication(events, after);
  const holders = [...new Set([...before.replicas, ...after.replicas].map((replica) => replica.node))];
  const packets = steps.flatMap((step, at) => {
    step.us = 1000 * Math.max(0, step.time_ms - steps[0].time_ms);
    if (step.kind === "first-commit") noteEntry(step.range, step.index, step.term, "the empty entry of a new leader");
    if (!PACKETS[step.kind]) return [];
    const receivers = TO_ALL.includes(step.kind) ? holders.filter((node) => node !== step.node) : step.followers;
    const ends = receivers?.map((node) => [step.node, node]) ?? [step.to ? [step.node, step.to] : [step.from, step.node]];
    return ends.map(([from, to]) => ({
      from,
      to,
      label: PACKETS[step.kind],
      leaves: at,
      arrives: at,
      lost: isBlocked(after.lab, from, to),
    }));
  });
  steps.push({ kind: "settled", text: "This is how the replicas stand in the end", us: steps.at(-1)?.us ?? 0 });
  return { ...subject, title, before: { ...before, lab: after.lab }, after, steps, packets, silent: [] };
}

function logOf({ role, term, last, commit, terms }) {
  const entries = new Map(terms.map((one, i) => [last - terms.length + 1 + i, { term: one, onDisk: true }]));
  return { role, term, commit, entries, locked: false };
}

function logsIn({ replicas }) {
  return new Map(replicas.map((replica) => [`${replica.node}/${replica.range}`, logOf(replica)]));
}

// Copies the entries of a new leader's log up to `last`. Those beyond the known end of that log have its term.
function copyEntries(log, { log: source, term, index: newest }, last = newest) {
  for (const [index, entry] of source) if (index <= last) log.entries.set(index, { ...entry });
  if (last === newest && !source.has(last)) log.entries.set(last, { term, onDisk: true });
}

function changeLog(log, step) {
  const { kind, index, term } = step;
  if (kind === "appended" && index) log.entries.set(index, { term, onDisk: false, fresh: true });
  if (kind === "on-disk" && log.entries.has(index)) log.entries.get(index).onDisk = true;
  if (kind === "committed" || kind === "first-commit") log.commit = Math.max(log.commit, index);
  if (kind === "truncated") log.entries.forEach((entry, at) => (entry.dropped ||= at >= index));
  if (kind === "locked" || kind === "prepared") log.locked = true;
  if (kind === "unlocked" || kind === "resolved" || kind === "decided") log.locked = false;
  if (kind === "leader" || kind === "follower") Object.assign(log, { role: kind, term });
  if (kind === "candidate" || kind === "prepare" || kind === "discovery")
    Object.assign(log, { role: "candidate", term });
  if (kind === "vote-granted" || kind === "promise" || kind === "epoch-accepted" || kind === "stepped-down")
    Object.assign(log, { role: "follower", term });
}

// Returns the ranges in which a step of this kind was taken.
export const rangesWith = ({ ranges, steps }, kind) =>
  ranges.filter((range) => steps.some((step) => step.range === range && step.kind === kind));

// The ranges whose logs are drawn. A read of many ranges has none.
function shownRanges({ ranges, steps }) {
  const written = rangesWith({ ranges, steps }, "appended");
  return (written.length ? written : ranges.length <= LOGS_MAX ? ranges : []).slice(0, LOGS_MAX);
}

function newestIndex({ before, after, steps }, range) {
  const replicas = [...before.replicas, ...(after?.replicas ?? [])].filter((replica) => replica.range === range);
  const appended = steps.filter((step) => step.range === range && step.kind === "appended");
  return Math.max(0, ...replicas.map((replica) => replica.last), ...appended.map((step) => step.index));
}

// A message that will arrive after a healing waits at its sender until then.
function packetsAt({ packets }, current, lab) {
  return packets.flatMap((packet, id) => {
    if (current < packet.leaves || current > packet.arrives + (packet.lost ? LOST_FOR_STEPS : 0)) return [];
    const onItsWay = isBlocked(lab, packet.from, packet.to) ? "held" : current === packet.arrives ? "arrived" : "flying";
    return [{ ...packet, id, place: packet.lost ? "lost" : onItsWay }];
  });
}

// The picture after the first `taken` steps.
export function frameAt(recording, taken) {
  const { before, after, steps } = recording;
  const step = steps[taken - 1];
  const settled = step?.kind === "settled";
  const logs = logsIn(settled ? after : before);
  const values = new Map((settled ? after : before).values);
  const asked = new Map();
  let answered = steps.length === 0;
  for (const one of settled ? [] : steps.slice(0, taken)) {
    const log = logs.get(`${one.node}/${one.range}`);
    if (log && !isConvergent(recording.protocol)) changeLog(log, one);
    for (const node of one.kind === "replicated" ? [one.node, ...one.followers] : []) {
      if (logs.has(`${node}/${one.range}`)) copyEntries(logs.get(`${node}/${one.range}`), one);
    }
    // A proposer has the values that it adopts before it sends them. Its own empty entry follows them.
    const isItsSending = ({ kind, node, term }) => kind === "replicated" && node === one.node && term === one.term,
      sent = one.kind === "accept" && steps.find(isItsSending);
    if (sent && log) copyEntries(log, sent, sent.index - 1);
    if ((one.kind === "appended" || one.kind.endsWith("fetched")) && after?.values.has(one.node))
      values.set(one.node, after.values.get(one.node));
    if (one.kind === "evaluated" && one.range) asked.set(one.node, new Set(asked.get(one.node)).add(one.range));
    answered ||= one.kind === "answered";
  }
  const client = recording.door && {
    node: recording.door,
    text: answered ? replyText(recording.reply) : recording.command,
    state: !answered ? "asks" : isFailure(recording.reply) ? "failed" : "answered",
  };
  const ranges = shownRanges(recording).map((id) => ({ id, newest: newestIndex(recording, id) }));
  const lab = step?.lab ?? before.lab;
  return {
    lab,
    protocol: recording.protocol,
    ranges,
    logs,
    values,
    asked,
    client,
    step,
    packets: packetsAt(recording, taken - 1, lab),
  };
}

// A recording without steps shows how the cluster stands.
export const stillOf = (subject, now) => ({ ...subject, before: now, after: null, steps: [], packets: [], silent: [] });
