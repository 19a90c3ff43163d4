// The experiment in which a busy range splits, and a new node takes some of the ranges.
import { count } from "/console/text.js";
import { call, callAny, isFailure, rangesOf, runAll, runningNodes, unlessRefused, until } from "./cluster.js";
import { notes, rangeMap } from "./figures.js";
import { addNode, known } from "./switches.js";

// A browser cannot make the load at which a range usually splits.
const LOWER_LIMITS = { "cluster.split_load": 100, "cluster.split_load_time": "1s" };
const KEYS = 500;
const RANGES_WANTED = 3;
const SETTLED_AFTER_MS = 2000; // The planner orders one move after the other.

// Sends commands until stop(): one in five increments a key, and the others read.
function startLoad(node, keyspace) {
  const load = { commands: 0, increments: 0, failures: 0, going: true };
  const batch = async () => {
    const commands = Array.from({ length: 100 }, (_, i) => [
      i % 5 ? "GET" : "INCR",
      "key" + Math.floor(Math.random() * KEYS),
    ]);
    const replies =
      (await runAll(node, keyspace, commands).catch(unlessRefused)) ?? commands.map(() => ({ type: "unanswered" }));
    load.commands += replies.length;
    load.failures += replies.filter(isFailure).length;
    load.increments += replies.filter((reply) => reply.type === "integer").length;
  };
  const ended = (async () => {
    while (load.going) await batch();
  })().catch(() => (load.going = false));
  return Object.assign(load, { stop: () => ((load.going = false), ended) });
}

async function withLowerLimits(work) {
  const nodes = runningNodes(),
    usual = {};
  for (const key of Object.keys(LOWER_LIMITS)) usual[key] = (await call(nodes[0], "GET", "/v1/config/" + key)).value;
  try {
    for (const node of nodes) await call(node, "PATCH", "/v1/config", LOWER_LIMITS);
    return await work();
  } finally {
    for (const node of nodes) await call(node, "PATCH", "/v1/config", usual).catch(unlessRefused);
  }
}

async function sumOfKeys(node, keyspace) {
  const [values] = await runAll(node, keyspace, [["MGET", ...Array.from({ length: KEYS }, (_, i) => "key" + i)]]);
  return (values.items ?? []).reduce((sum, value) => sum + Number(value.text ?? 0), 0);
}

export const growth = {
  id: "growth",
  topic: "Partitioning",
  title: "A range splits, and a node joins",
  expect:
    "A keyspace begins as one range. Under load the planner splits it where that halves the load. Then a new node joins, " +
    "and copies of ranges move to it. The client goes on all the time, and no command fails.",
  async run(guide) {
    const subject = await guide.keyspace("growth", { ranges: 1, ranges_min: 1, rebalancing: "dynamic" });
    const { keyspace } = subject,
      door = subject.placed[0].leader.node;
    const load = startLoad(door, keyspace);
    const watch = (what, isReached) =>
      until(
        what,
        async () => {
          const ranges = await rangesOf(keyspace),
            ids = ranges.map((range) => range.id);
          const decisions = (await callAny("GET", "/v1/balancer/decisions")).filter((decision) =>
            ids.includes(decision.range),
          );
          guide.figure(
            `The ranges of ${keyspace}, after ${count(load.commands, "command")}`,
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
          return isReached(ranges) && ranges;
        },
        60,
      );
    let joined, ranges;
    const isOn = (range) =>
      range.state === "healthy" &&
      range.replicas.length === subject.placed[0].replicas.length &&
      range.replicas.some(({ node }) => node === joined);
    try {
      guide.doing("Lowering the limit to 100 commands a second, and sending more");
      await withLowerLimits(() => watch("the splits", (all) => all.length >= RANGES_WANTED));
      guide.doing("Starting a new node, which takes its share");
      await guide.must(addNode());
      joined = known.lab.nodes.at(-1).id;
      await watch("the first move", (all) => all.some(isOn));
      let movedAt = Date.now();
      const isSettled = async () => {
        if ((await callAny("GET", "/v1/jobs")).length > 0) movedAt = Date.now();
        return Date.now() > movedAt + SETTLED_AFTER_MS;
      };
      await until("the last move", isSettled, 60);
    } finally {
      await load.stop();
    }
    ranges = await watch("the ranges", () => true);
    const sum = await sumOfKeys(joined, keyspace);
    return {
      held: load.failures === 0 && sum === load.increments,
      text:
        `One range has become ${ranges.length}, and node ${joined} holds ${count(ranges.filter(isOn).length, "copy", "copies")} of them. ` +
        `Of ${count(load.commands, "command")}, ${load.failures} failed. The client counted ${load.increments} increments, and the keys add up to ${sum}.`,
    };
  },
};
