// The experiment in which a node that leads several ranges dies, and only those ranges elect.
import { holding, make } from "/console/page.js";
import { count } from "/console/text.js";
import { healthyRanges, leaderIn, rangesOf, replyText, run, runningNodes, snapshot, until } from "./cluster.js";
import { copyDot, DOTS_MEANING } from "./figures.js";
import { recordEvents } from "./recording.js";
import { known, switchNode } from "./switches.js";
import { awaitElection } from "./workbench.js";

const RANGES = 9;
const KEYS = Array.from({ length: 40 }, (_, i) => "key" + i);

function busiestLeader(ranges) {
  const led = (node) => ranges.filter((range) => range.leader.node === node).length;
  return runningNodes().reduce((most, node) => (led(node) > led(most) ? node : most));
}

// Each pair is one range {before, after} the death of the node `dead`.
function groupsTable(pairs, dead) {
  const nodes = known.lab.nodes.map((node) => node.id);
  const dots = (range, absent) =>
    holding("div", "", ...nodes.map((node) => (node === absent ? make("span", "dead", "✕") : copyDot(range, node))));
  const names = () => holding("div", "", ...nodes.map((node) => make("span", "", node)));
  const row = ({ before, after }) => {
    const elected = after.term > before.term;
    const item = holding(
      "li",
      elected ? "elected" : "",
      make("b", "", "range " + before.id),
      dots(before),
      dots(after, before.replicas.some(({ node }) => node === dead) && dead),
      make("small", "", elected ? `election: term ${before.term} → ${after.term}` : `still term ${after.term}`),
    );
    item.dataset.range = before.id;
    return item;
  };
  const heads = [
    holding("li", "heads", make("b"), make("div", "", "before"), make("div", "", "after"), make("small")),
    holding("li", "heads", make("b"), names(), names(), make("small")),
  ];
  return holding("div", "", holding("ul", "groups", ...heads, ...pairs.map(row)), make("p", "aside", DOTS_MEANING));
}

export const multiRaft = {
  id: "multi-raft",
  keyspaces: ["multi-raft"],
  reading: "internals/consensus.md#a-failover",
  title: "Multi-Raft: a node dies",
  expect:
    "Every range is a Raft group of its own, with its own log, term and leader, and each node leads some of them. When " +
    "a node dies, only the ranges that it has led hold an election. The others lose at most a follower, and keep serving.",
  async run(guide) {
    const ranges = Math.max(RANGES, known.lab.nodes.length + 1); // Some node must lead several.
    const subject = await guide.keyspace("multi-raft", { ranges, rebalancing: "fixed", replication_factor: 3 });
    const { keyspace } = subject;
    await until("a write", () => run(runningNodes()[0], keyspace, "MSET", ...KEYS.flatMap((key) => [key, key])));
    const before = await healthyRanges(keyspace),
      dead = busiestLeader(before);
    const orphans = before.filter((range) => range.leader.node === dead);
    const watched = orphans.map((range) => ({ ...subject, ranges: [range.id] })),
      starts = [];
    for (const one of watched) starts.push(await snapshot(one));
    guide.doing(`Killing node ${dead}, which leads ${count(orphans.length, "range")}`);
    await guide.must(switchNode("kill", dead));
    for (const [i, one] of watched.entries()) {
      const elected = await awaitElection(one, starts[i]);
      const text = `Range ${one.ranges[0]} elects node ${leaderIn(elected).node}.`;
      guide.scene(text, recordEvents(one, "An election", starts[i], elected));
    }
    const after = await until("a leader for each range", async () => {
      const now = await rangesOf(keyspace);
      return now.every((range) => range.leader && range.leader.node !== dead) && now;
    });
    const pairs = before.map((range) => ({ before: range, after: after.find(({ id }) => id === range.id) }));
    guide.figure(`The Raft groups before and after the death of node ${dead}`, groupsTable(pairs, dead));
    const { items } = await until("a read", () => run(runningNodes()[0], keyspace, "MGET", ...KEYS));
    const kept = items.filter((item, i) => replyText(item) === KEYS[i]).length,
      elections = pairs.filter((pair) => pair.after.term > pair.before.term).length;
    return {
      late: elections > orphans.length, // A starved machine has made a leader miss its heartbeats.
      held: elections === orphans.length && kept === KEYS.length,
      text:
        `Node ${dead} led ${orphans.length} of ${ranges} ranges. After its death ${elections} ranges held an election, and ` +
        `${ranges - elections} kept their leader and their term. The survivors gave back ${kept} of ${KEYS.length} keys. Node ${dead} runs again.`,
    };
  },
};
