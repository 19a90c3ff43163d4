// Two experiments in which a leader is cut off from its followers, and then takes a write.
import { isFailure, leaderIn, replicaOn, replyText, shortReplyText, snapshot, unlessRefused, until } from "./cluster.js";
import { recordCommand, recordEvents } from "./recording.js";
import { switchLinks } from "./switches.js";
import { awaitElection } from "./workbench.js";

// The write reaches the leader before that can notice the cut.
async function writeBehindCut(guide, subject, value) {
  const before = await snapshot(subject),
    old = leaderIn(before).node;
  guide.doing(`Cutting node ${old} off, and writing to it`);
  const writing = recordCommand(subject, old, ["SET", "k", value], true);
  const [write, elected] = await Promise.all([writing, awaitElection(subject, before)]);
  return {
    old,
    write,
    election: recordEvents(subject, "An election", withTailOf(before, elected, old), {
      ...elected,
      lab: write.before.lab,
    }),
    next: leaderIn(elected).node,
  };
}

// The replay of the election begins with the entry that the old leader has appended by then.
function withTailOf(before, later, node) {
  const { last, terms } = replicaOn(later, node);
  return {
    ...before,
    replicas: before.replicas.map((replica) => (replica.node === node ? { ...replica, last, terms } : replica)),
  };
}

// Returns the index from which the old leader has dropped its log, or nothing.
async function healAndOverwrite(guide, subject, old) {
  guide.doing("Healing the links");
  const parted = await snapshot(subject);
  await guide.must(switchLinks("heal"));
  const healed = await until("the return of the old leader", async () => {
    const now = await snapshot(subject),
      own = replicaOn(now, old);
    return own?.term === leaderIn(now)?.term && own.commit >= leaderIn(parted).commit && now;
  });
  const recording = guide.scene(
    `The links heal, and node ${old} meets the new leader.`,
    recordEvents(subject, "The links heal", parted, healed),
  );
  return recording.steps.find((step) => step.kind === "truncated" && step.node === old)?.index;
}

const readAt = (subject, node) =>
  until("a read", async () => {
    const read = await recordCommand(subject, node, ["GET", "k"]).catch(unlessRefused);
    return read && !isFailure(read.reply) && read;
  });

export const minority = {
  id: "minority",
  keyspaces: ["minority"],
  reading: "internals/consensus.md#raft",
  title: "A leader in the minority",
  expect:
    "A leader that is cut off still appends a write to its log, but it can never commit it, so its client gets no OK. " +
    "The majority elects another leader. When the links heal, the uncommitted entry is overwritten.",
  async run(guide) {
    const subject = await guide.keyspace("minority", { sharding: "whole" });
    const first = subject.placed[0].leader.node;
    guide.scene(
      "All links are whole, and a write commits.",
      await recordCommand(subject, first, ["SET", "k", "before"]),
    );
    const { old, write, election, next } = await writeBehindCut(guide, subject, "minority");
    guide.scene(`Node ${old} is cut off, and gets a write.`, write);
    guide.scene(`The majority elects node ${next}.`, election);
    const other = guide.scene(
      "The majority takes another write.",
      await recordCommand(subject, next, ["SET", "k", "majority"]),
    );
    const dropped = await healAndOverwrite(guide, subject, old);
    const read = guide.scene(`A client of node ${old} reads.`, await readAt(subject, old));
    const got = shortReplyText(write.reply);
    return {
      late: dropped === undefined,
      held:
        isFailure(write.reply) &&
        !isFailure(other.reply) &&
        dropped !== undefined &&
        replyText(read.reply) === "majority",
      text:
        `The write to node ${old} got ${got}, and the write to node ${next} got ${replyText(other.reply)}. ` +
        (dropped ? `Node ${old} dropped its log from entry ${dropped} on. ` : `Node ${old} had no entry to drop. `) +
        `Its client now reads "${replyText(read.reply)}".`,
    };
  },
};

export const lostTail = {
  id: "lost-tail",
  keyspaces: ["lost-tail"],
  reading: "using/consistency.md#durability",
  title: "Async replication loses its tail",
  expect:
    "With the durability own-disk, a leader answers OK before any follower has the write. If it is cut off just then, " +
    "the next leader has never heard of that write. It is lost, although its client was told OK.",
  async run(guide) {
    const subject = await guide.keyspace("lost-tail", { sharding: "whole", durability: "own-disk" });
    const first = subject.placed[0].leader.node;
    guide.scene(
      "The OK does not wait for the followers. They get the write anyway.",
      await recordCommand(subject, first, ["SET", "k", "replicated"]),
    );
    const { old, write, election, next } = await writeBehindCut(guide, subject, "tail");
    guide.scene(`Node ${old} is cut off, and gets a write.`, write);
    guide.scene(`The majority elects node ${next}.`, election);
    const dropped = await healAndOverwrite(guide, subject, old);
    const read = guide.scene(`A client of node ${old} reads.`, await readAt(subject, old));
    const got = shortReplyText(write.reply),
      value = replyText(read.reply);
    const held = got === "OK" && value === "replicated";
    return {
      held,
      late: got !== "OK",
      text:
        `The write of "tail" got ${got}. After the election of node ${next} the key reads "${value}"` +
        (dropped ? `, and node ${old} has dropped its log from entry ${dropped} on. ` : ". ") +
        (held
          ? "An acknowledged write is gone."
          : "The leader had noticed the network partition before the write came. Try it again."),
    };
  },
};
