// The experiment in which one node leads a range of each of three protocols, and dies with an entry half sent.
import { leadFrom, placeOn } from "./arranging.js";
import { holdersOf, leaderIn, PROTOCOLS, replicaOn, replyText, run, runAll, snapshot, until } from "./cluster.js";
import { noteEntry } from "./entries.js";
import { electionsSideBySide, isRefusalForLog } from "./figure_elections.js";
import { recordEvents } from "./recording.js";
import { switchLinks, switchNode } from "./switches.js";
import { awaitElection } from "./workbench.js";

const VALUE = "half-sent";
const TOO_LATE = {
  late: true,
  held: false,
  text: "The leader had noticed the network partition before the writes came. Try it again.",
};
// What each protocol does about the entry.
const WAYS = {
  raft: "A node votes only for a log that is as new as its own: by the last term, and then by length. The winner then sends the entry on.",
  multipaxos: "Any node can win. It collects what a majority has accepted, and proposes that again.",
  zab: "A node backs only a history that is as new as its own. The winner opens an epoch, and synchronizes its followers before it serves.",
};

// Makes a keyspace for each protocol, all with the same three nodes and the same leader.
async function makeAlike(guide) {
  const subjects = [];
  for (const consensus of Object.keys(WAYS))
    subjects.push(
      await guide.keyspace("failover-" + consensus, { consensus, sharding: "whole", replication_factor: 3 }),
    );
  const [first] = subjects[0].placed,
    leader = first.leader.node;
  guide.doing(`Letting node ${leader} lead all three`);
  for (const { keyspace, ranges } of subjects) {
    await placeOn(ranges[0], holdersOf(first));
    await leadFrom(ranges[0], leader);
    await until("a write", () => run(leader, keyspace, "SET", "k", "before"));
  }
  // Both followers will campaign in the same round, in which the node with the higher id has the higher Paxos ballot.
  const [ahead, behind] = holdersOf(first)
    .filter((node) => node !== leader)
    .sort((one, other) => one - other);
  return { subjects, leader, ahead, behind };
}

const awaitEqualLogs = (subject) =>
  until("equal logs", async () => {
    const now = await snapshot(subject);
    return now.replicas.every((replica) => replica.last === leaderIn(now)?.last) && now;
  });

// Sends a write whose acknowledgements the leader will not hear, so it gets no reply. Returns the index of its entry, and
// the snapshot `start` with that entry in the logs of `leader` and `ahead`. Returns null if the leader has stepped down
// without sending the entry.
async function writeHalf(subject, start, leader, ahead) {
  runAll(leader, subject.keyspace, [["SET", "k", VALUE]], { deafen: true }).catch(() => {});
  const { last, term } = replicaOn(start, leader),
    index = last + 1;
  noteEntry(subject.ranges[0], index, term, `the rows that SET k ${VALUE} has changed`);
  // The log of a Paxos acceptor shows only chosen values, so there the proposer's log has to tell.
  const witness = subject.protocol === "multipaxos" ? leader : ahead;
  const isSent = (now) => replicaOn(now, witness)?.last >= index;
  const outcome = await until("the next entry", async () => {
    const now = await snapshot(subject);
    return (isSent(now) || !leaderIn(now)) && now;
  });
  if (!isSent(outcome)) return null;
  const withEntry = (replica) =>
    [leader, ahead].includes(replica.node) ? { ...replica, last: index, terms: [...replica.terms, term] } : replica;
  return { subject, index, before: { ...start, replicas: start.replicas.map(withEntry) } };
}

// Waits until `ahead` has answered a pre-vote of `behind` by its log. While it supports the old leader, it refuses all.
function awaitPreVote({ subject, before }, ahead, behind) {
  const seen = replicaOn(before, ahead).events.at(-1)?.seq ?? 0;
  const isAnswer = (event) =>
    event.seq > seen && event.to === behind && (event.kind === "pre-vote-granted" || isRefusalForLog(event));
  return until(`the campaign of node ${behind}`, async () =>
    replicaOn(await snapshot(subject), ahead)?.events.some(isAnswer),
  );
}

async function awaitRecovery(half, behind) {
  const { subject, before, index } = half;
  await until(
    "the repair of the short log",
    async () => replicaOn(await awaitElection(subject, before), behind)?.last > index,
  );
  const after = await awaitElection(subject, before),
    recording = recordEvents(subject, "An election", before, after);
  // On a busy machine further elections may follow the first, when both nodes have the entry. So the present leader
  // need not be the node that took over, which is the first one to bring a quorum to its log.
  const wins = recording.steps.filter(({ kind, term }) => kind === "replicated" && term > leaderIn(before).term);
  const winner = wins.toSorted((one, other) => one.term - other.term)[0] ?? leaderIn(after);
  return {
    ...half,
    after,
    winner,
    elected: winner.node,
    refused: recording.steps.some((step) => step.to === behind && isRefusalForLog(step)),
    name: PROTOCOLS[subject.protocol],
    way: WAYS[subject.protocol],
    recording,
    value: replyText(await until("a read", () => run(behind, subject.keyspace, "GET", "k"))),
  };
}

// Says who has won one election, and what its recorded steps show about the reason.
function describeElection({ name, elected, refused, recording, value }, ahead, behind) {
  const stepOf = (node, kind) => recording.steps.findLast((step) => step.node === node && step.kind === kind);
  const facts = [
    refused && `node ${behind} was refused for its stale log`,
    `node ${elected} took over, which ${elected === ahead ? "had" : "lacked"} the entry`,
    elected === behind && stepOf(ahead, "promise") && `it got the entry with the promise of node ${ahead}`,
    stepOf(elected, "synchronization") && "it synchronized its follower in a new epoch",
  ];
  return `Under ${name} ${facts.filter(Boolean).join("; ")}; and the key reads "${value}".`;
}

export const failover = {
  id: "failover",
  keyspaces: Object.keys(WAYS).map((protocol) => "failover-" + protocol),
  reading: "internals/consensus.md",
  title: "One failure, three protocols",
  expect:
    "One node leads a range of Raft, one of Multi-Paxos and one of ZAB. It sends an entry of each to only one follower, " +
    "and dies before it can answer. Then the follower that lacks the entry asks for votes. Raft and ZAB refuse it and " +
    "elect the newer log, and ZAB synchronizes the history before it serves. Multi-Paxos lets it win, because a " +
    "proposer collects what was accepted. A majority had the entry, so it must survive under all three.",
  async run(guide) {
    const { subjects, leader, ahead, behind } = await makeAlike(guide);
    const starts = await Promise.all(subjects.map(awaitEqualLogs));
    guide.doing(`Writing while node ${behind} cannot hear the leader, and killing node ${leader}`);
    // What `ahead` sends to `behind` is held back, or `ahead` would win every election before `behind` has asked.
    await guide.must(switchLinks("cut", { a: ahead, b: behind, one_way: true }));
    await guide.must(switchLinks("cut", { a: leader, b: behind }));
    const halves = await Promise.all(subjects.map((subject, i) => writeHalf(subject, starts[i], leader, ahead)));
    if (halves.includes(null)) return TOO_LATE;
    await guide.must(switchNode("kill", leader));
    guide.doing(`Holding back the messages of node ${ahead} until node ${behind} has asked for its vote`);
    for (const half of halves) await awaitPreVote(half, ahead, behind);
    await guide.must(switchLinks("heal"));
    const cases = [];
    for (const half of halves) cases.push(await awaitRecovery(half, behind));
    if (cases.some(({ value }) => value !== VALUE)) return TOO_LATE;
    guide.figure(
      `Node ${leader} dies. Node ${ahead} has its last entry, and node ${behind} lacks it`,
      electionsSideBySide(cases, leader),
    );
    for (const { name, elected, recording } of cases) guide.scene(`${name}: node ${elected} takes over.`, recording);
    const [raft, paxos, zab] = cases;
    const held = paxos.elected === behind && [raft, zab].every(({ refused, elected }) => refused && elected === ahead);
    return {
      late: !held, // On a busy machine the entry can still reach `behind`, or a connection can end with its pre-vote.
      held,
      text: cases.map((one) => describeElection(one, ahead, behind)).join(" "),
    };
  },
};
