// Two experiments with replicas that share no log: a stale read and its repair, and conflicting writes of two sites.
import { call, holdersOf, NodeError, replyText, run, siteOf, snapshot, until } from "./cluster.js";
import { table } from "./figures.js";
import { recordCommand, recordEvents } from "./recording.js";
import { known, switchLinks } from "./switches.js";

async function awaitSilence(one, other) {
  const misses = async (node, peer) =>
    (await call(node, "GET", "/v1/nodes")).find(({ id }) => id === peer).state !== "reachable";
  await until("detection of the network partition", async () => (await misses(one, other)) && misses(other, one));
}

export const staleRead = {
  id: "stale-read",
  keyspaces: ["stale-read"],
  reading: "using/convergent.md#leaderless-quorums",
  title: "A stale read, and read repair",
  expect:
    "A key has N replicas. A write waits for W of them, and a read asks R. " +
    "With N = 3, W = 1 and R = 1, a write quorum and a read quorum need not share a replica, because R + W ≤ N. So a read " +
    "can miss a write that was acknowledged. A read of all replicas sees the difference, and repairs it.",
  async run(guide) {
    const choices = { consensus: "quorum", sharding: "whole", replication_factor: 3, read_quorum: 1, write_quorum: 1 };
    const subject = await guide.keyspace("stale-read", choices);
    const [writer, between, behind] = holdersOf(subject.placed[0]);
    await until("a write to all replicas", () => run(writer, subject.keyspace, "CAIRN.WITH", "ALL", "SET", "k", "old"));
    guide.doing(`Cutting the link between nodes ${writer} and ${behind}`);
    await guide.must(switchLinks("cut", { a: writer, b: behind }));
    await awaitSilence(writer, behind);
    const record = async (text, node, ...words) => guide.scene(text, await recordCommand(subject, node, words));
    const write = await record(
      `Node ${writer} takes a write. It cannot reach node ${behind}.`,
      writer,
      "SET",
      "k",
      "new",
    );
    const stale = await record(`Node ${behind} reads with R = 1, which is itself.`, behind, "GET", "k");
    const all = await record(`Node ${between} reads with R = 3.`, between, "CAIRN.WITH", "ALL", "GET", "k");
    const again = await record(`Node ${behind} reads with R = 1 again.`, behind, "GET", "k");
    const repaired = all.steps.some((step) => step.kind === "read-repair");
    const [first, last] = [stale, again].map(({ reply }) => replyText(reply));
    return {
      late: !repaired,
      held: replyText(write.reply) === "OK" && first === "old" && repaired && last === "new",
      text:
        `The write of "new" got ${replyText(write.reply)}, and then node ${behind} answered "${first}". ` +
        (repaired
          ? "The read of all replicas found the difference and repaired it. "
          : "Anti-entropy had repaired it before the read of all replicas. ") +
        `Now node ${behind} answers "${last}".`,
    };
  },
};

// `settled` is what both sites should read in the end.
const WAYS = [
  { name: "Last writer wins", writes: ["SET colour red", "SET colour blue"], read: "GET colour", settled: "blue" },
  { name: "Counters add up", writes: ["INCRBY likes 3", "INCRBY likes 4"], read: "GET likes", settled: "7" },
  {
    name: "In a set, an add wins",
    seed: "SADD cart milk",
    writes: ["SADD cart milk", "SREM cart milk"],
    read: "SMEMBERS cart",
    settled: "milk",
  },
  {
    name: "Hashes merge by field",
    writes: ["HSET user name ada", "HSET user city rome"],
    read: "HMGET user name city",
    settled: "ada, rome",
  },
  {
    name: "Siblings keep both",
    siblings: true,
    writes: ["SET colour red", "SET colour blue"],
    read: "CAIRN.SIBLINGS colour",
    settled: "blue, red",
  },
];

async function readWay(way, subject, node) {
  const reply = await run(node, subject.keyspace, "CAIRN.WITH", "ONE", ...way.read.split(" "));
  return way.siblings
    ? reply.items
        .slice(1)
        .flatMap((item) => item.items ?? item)
        .map(replyText)
        .sort()
        .join(", ")
    : replyText(reply);
}

export const conflicts = {
  id: "conflicts",
  keyspaces: ["conflicts", "siblings"],
  reading: "using/convergent.md#sites",
  title: "Two sites write one key",
  expect:
    "Two sites that are parted both take writes, and for a while they disagree. When they meet again, the type of the key " +
    "decides: the later write wins, or the writes are merged, or both are kept for the application.",
  async run(guide) {
    if (new Set(known.lab.nodes.map((node) => node.site)).size < 2)
      throw new NodeError("this experiment needs two sites: start the lab with --sites");
    const choices = { consensus: "sites", sharding: "whole" };
    const merging = await guide.keyspace("conflicts", choices, ["GET", "colour"]);
    const keeping = await guide.keyspace("siblings", { ...choices, siblings: true }, ["GET", "colour"]);
    const subjectOf = (way) => (way.siblings ? keeping : { ...merging, peek: way.read.split(" ") });
    const [one] = holdersOf(merging.placed[0]),
      other = holdersOf(merging.placed[0]).find((node) => siteOf(node) !== siteOf(one));
    const nodes = [one, other],
      sites = nodes.map(siteOf);
    const seen = WAYS.map(() => ({ apart: ["", ""], merged: "" }));
    const show = () =>
      guide.figure(
        "What each site writes and reads",
        table(
          ["Way to resolve", ...sites.map((site) => `${site} writes, and reads`), "After healing"],
          WAYS.map((way, i) => [
            way.name,
            ...way.writes.map((write, side) => ({ code: write, note: seen[i].apart[side] })),
            { strong: seen[i].merged },
          ]),
        ),
      );
    show();
    for (const { seed } of WAYS.filter((way) => way.seed))
      await until("a write to all sites", () => run(one, merging.keyspace, "CAIRN.WITH", "ALL", ...seed.split(" ")));
    guide.doing(`Parting the site ${sites[0]} from the others`);
    await guide.must(switchLinks("part", { a: sites[0] }));
    await awaitSilence(one, other);
    for (const [i, way] of WAYS.entries()) {
      for (const [side, node] of nodes.entries()) {
        const write = await recordCommand(subjectOf(way), node, way.writes[side].split(" "));
        if (i === 0) guide.scene(`The site ${sites[side]} takes a write independently.`, write);
      }
      seen[i].apart = await Promise.all(nodes.map((node) => readWay(way, subjectOf(way), node)));
      show();
    }
    guide.doing("Healing the links");
    const parted = await snapshot(merging);
    await guide.must(switchLinks("heal"));
    for (const [i, way] of WAYS.entries()) {
      seen[i].merged = await until("the agreement of the sites", async () => {
        const [here, there] = await Promise.all(nodes.map((node) => readWay(way, subjectOf(way), node)));
        return here === there && here;
      });
      show();
    }
    guide.scene(
      "The links heal, and the sites send each other what they have missed.",
      recordEvents(merging, "The links heal", parted, await snapshot(merging)),
    );
    return {
      held: WAYS.every((way, i) => seen[i].merged === way.settled),
      text:
        `Both sites now read the same. The string is "${seen[0].merged}", so the other write is lost. The counter is ${seen[1].merged}, ` +
        `the set holds ${seen[2].merged}, and the hash has ${seen[3].merged}. The siblings are ${seen[4].merged}.`,
    };
  },
};
