// The experiment in which a busy range splits, and a new node takes some of the ranges.
import { count } from "/console/text.js";
import { awaitRest, demandRoomForNode, joinNode, PLANNER_SECONDS, withSettings } from "./arranging.js";
import { callAny, holdersOf, isFailure, rangesOf, runAll, sleep, unlessRefused, until } from "./cluster.js";
import { notes, rangeMap } from "./figures.js";
import { known } from "./switches.js";

// A browser cannot make the load at which a range usually splits. It makes this one on a slow machine too.
const SPLIT_LOAD = 10;
const KEYS = 500;
const RETRY_MS = 50; // After Stop, commands fail at once. Without a pause the loop would never let the page run again.

// Sends commands until stop(): one in twenty increments a key, and the others read. A range needs some thousand
// commands to know where its load is halved, and reads are quick.
function startLoad(node, keyspace) {
  const load = { commands: 0, increments: 0, failures: 0, going: true };
  const batch = async () => {
    const commands = Array.from({ length: 100 }, (_, i) => [
      i % 20 ? "GET" : "INCR",
      "key" + Math.floor(Math.random() * KEYS),
    ]);
    let replies = await runAll(node, keyspace, commands).catch(unlessRefused);
    if (!replies) await sleep(RETRY_MS);
    replies ??= commands.map(() => ({ type: "unanswered" }));
    load.commands += replies.length;
    load.failures += replies.filter(isFailure).length;
    load.increments += replies.filter((reply) => reply.type === "integer").length;
  };
  const ended = (async () => {
    while (load.going) await batch();
  })().catch(() => (load.going = false));
  return Object.assign(load, { stop: () => ((load.going = false), ended) });
}

async function sumOfKeys(node, keyspace) {
  const [values] = await runAll(node, keyspace, [["MGET", ...Array.from({ length: KEYS }, (_, i) => "key" + i)]]);
  return (values.items ?? []).reduce((sum, value) => sum + Number(value.text ?? 0), 0);
}

// Draws the ranges as they are now, with the planner's reasons, and returns them.
async function showRanges(guide, subject, load) {
  const ranges = await rangesOf(subject.keyspace),
    ids = ranges.map((range) => range.id);
  const decisions = (await callAny("GET", "/v1/balancer/decisions")).filter(({ range }) => ids.includes(range));
  guide.figure(
    `The ranges of ${subject.keyspace}, after ${count(load.commands, "command")}`,
    rangeMap(
      ranges,
      known.lab.nodes.map((node) => node.id),
    ),
    notes(
      decisions
        .slice(0, 6)
        .reverse()
        .map((one) => [`range ${one.range}`, one.text]),
    ),
  );
  await guide.still({ ...subject, ranges: ids.slice(0, 2) });
  return ranges;
}

export const growth = {
  id: "growth",
  keyspaces: ["growth"],
  reading: "operating/placement.md",
  needsPlanner: true,
  title: "A range splits, and a node joins",
  expect:
    "A keyspace begins as one range. Under load the planner splits it where that halves the load. Then a new node joins, " +
    "and replicas of ranges move to it. The client keeps running, and no command fails.",
  async run(guide) {
    demandRoomForNode();
    const subject = await guide.keyspace("growth", { ranges: 1, ranges_min: 1, rebalancing: "dynamic" });
    const { keyspace } = subject,
      door = subject.placed[0].leader.node;
    const replicas = holdersOf(subject.placed[0]).length; // A range that moves has one more for a while.
    const load = startLoad(door, keyspace);
    const show = () => showRanges(guide, subject, load);
    const watch = (what, isReached) => until(what, async () => isReached(await show()), PLANNER_SECONDS);
    let joined;
    const isOnJoined = (range) => holdersOf(range).includes(joined);
    try {
      guide.doing(`Lowering the limit to ${SPLIT_LOAD} commands a second, and sending more`);
      // A new node gets a copy only from a node that has several, and only if the sites allow that move. With two copies
      // for each node, every site has such a node. Each split takes some thousand commands, so each has its own time limit.
      const wanted = Math.ceil((2 * known.lab.nodes.length) / replicas);
      await withSettings({ "cluster.split_load": SPLIT_LOAD, "cluster.split_load_time": "1s" }, async () => {
        for (let made = 1; made < wanted; ++made) await watch("the next split", (ranges) => ranges.length > made);
      });
      guide.doing("Starting a new node, which takes its share");
      joined = await joinNode(guide, keyspace);
      await watch("the first move", (ranges) => ranges.some(isOnJoined));
      await awaitRest(show);
    } finally {
      await load.stop();
    }
    const ranges = await until("the ranges", show);
    const sum = await until("the sum of the keys", () => sumOfKeys(joined, keyspace));
    return {
      held: load.failures === 0 && sum === load.increments,
      text:
        `One range has become ${ranges.length}, and node ${joined} holds ${count(ranges.filter(isOnJoined).length, "replica", "replicas")} of them. ` +
        `Of ${count(load.commands, "command")}, ${load.failures} failed. The client counted ${load.increments} increments, and the keys add up to ${sum}.`,
    };
  },
};
