// The experiment in which one node leads a range of each of three protocols, and dies with an entry half sent.
import { leadFrom, placeOn } from "./arranging.js";
import { holdersOf, leaderIn, PROTOCOLS, replicaOn, replyText, run, runAll, snapshot, until } from "./cluster.js";
import { noteEntry } from "./entries.js";
import { electionsSideBySide } from "./figure_elections.js";
import { recordEvents } from "./recording.js";
import { switchLinks, switchNode } from "./switches.js";
import { awaitElection } from "./workbench.js";

const VALUE = "half-sent";
// What each protocol does about the entry.
const WAYS = {
  raft: "A node votes only for a log that is as new as its own: by the last term, and then by length. The winner then sends the entry on.",
  multipaxos: "Any node can win. It collects what a majority has accepted, and proposes that again.",
  zab: "The winner finds the best history of a majority, and synchronizes its followers before it serves.",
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
  const [behind, ahead] = holdersOf(first).filter((node) => node !== leader);
  return { subjects, leader, ahead, behind };
}

const awaitEqualLogs = (subject) =>
  until("equal logs", async () => {
    const now = await snapshot(subject);
    return now.replicas.every((replica) => replica.last === leaderIn(now)?.last) && now;
  });

// Sends a write whose acknowledgements the leader will not hear, so it gets no reply. Returns the index of its entry, and
// the snapshot `start` with that entry in the logs of `leader` and `ahead`.
async function writeHalf(subject, start, leader, ahead) {
  runAll(leader, subject.keyspace, [["SET", "k", VALUE]], { deafen: true }).catch(() => {});
  const { last, term } = replicaOn(start, leader),
    index = last + 1;
  noteEntry(subject.ranges[0], index, term, `the rows that SET k ${VALUE} has changed`);
  await until("the next entry", async () => replicaOn(await snapshot(subject), ahead)?.last >= index);
  const withEntry = (replica) =>
    [leader, ahead].includes(replica.node) ? { ...replica, last: index, terms: [...replica.terms, term] } : replica;
  return { subject, index, before: { ...start, replicas: start.replicas.map(withEntry) } };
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
  // need not be the node that took over.
  const wins = recording.steps.filter(({ kind, term }) => kind === "leader" && term > leaderIn(before).term);
  const elected = (wins.toSorted((one, other) => one.term - other.term)[0] ?? leaderIn(after)).node;
  return {
    ...half,
    after,
    elected,
    name: PROTOCOLS[subject.protocol],
    way: WAYS[subject.protocol],
    recording,
    value: replyText(await until("a read", () => run(behind, subject.keyspace, "GET", "k"))),
  };
}

export const failover = {
  id: "failover",
  keyspaces: Object.keys(WAYS).map((protocol) => "failover-" + protocol),
  reading: "internals/consensus.md",
  title: "One failure, three protocols",
  expect:
    "One node leads a range of Raft, one of Multi-Paxos and one of ZAB. It sends an entry of each to only one follower, " +
    "and dies before it can answer. A majority has the entry, so it must survive: Raft elects the newest log, a Paxos " +
    "proposer collects what was accepted, and ZAB synchronizes the history before it serves.",
  async run(guide) {
    const { subjects, leader, ahead, behind } = await makeAlike(guide);
    const starts = await Promise.all(subjects.map(awaitEqualLogs));
    guide.doing(`Writing while node ${behind} cannot hear the leader, and killing node ${leader}`);
    await guide.must(switchLinks("cut", { a: leader, b: behind }));
    const halves = await Promise.all(subjects.map((subject, i) => writeHalf(subject, starts[i], leader, ahead)));
    await guide.must(switchNode("kill", leader));
    await guide.must(switchLinks("heal"));
    const cases = [];
    for (const half of halves) cases.push(await awaitRecovery(half, behind));
    if (cases.some(({ value }) => value !== VALUE))
      return { late: true, held: false, text: "The leader had noticed the network partition before the writes came. Try it again." };
    guide.figure(
      `Node ${leader} dies. Node ${ahead} has its last entry, and node ${behind} lacks it`,
      electionsSideBySide(cases, leader),
    );
    for (const { name, elected, recording } of cases) guide.scene(`${name}: node ${elected} takes over.`, recording);
    const [raft] = cases;
    return {
      late: raft.elected !== ahead, // The entry has still reached the other follower.
      held: raft.elected === ahead,
      text: cases
        .map(({ name, elected, value }) => {
          const had = elected === ahead ? "had" : "lacked";
          return `Under ${name} node ${elected} took over, which ${had} the entry, and the key reads "${value}".`;
        })
        .join(" "),
    };
  },
};
