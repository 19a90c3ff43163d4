// The experiment in which four keyspaces get the same writes, each under another compaction strategy.
import { call, replyText, run, until } from "./cluster.js";
import { sortedRuns } from "./figures.js";
import { recordCommand } from "./recording.js";

const STRATEGIES = { stcs: "size-tiered", lcs: "leveled", twcs: "time windows", ics: "incremental" };
const ROUNDS = 13;
const KEYS = 6000;
// A run must be above a mebibyte, or the strategies take all runs for equally large.
const WRITES = `for i = 1, 1100 do
  redis.call('SET', 'key' .. (ARGV[1] * 1700 + i * 7) % ${KEYS}, string.rep(ARGV[1] % 10, 1000))
end`;

async function lookAt({ keyspace, node, strategy }) {
  const tree = await until("the end of a compaction", async () => {
    const [levels] = await call(node, "GET", "/v1/storage/levels?keyspace=" + keyspace);
    return !levels.compacting && !levels.next && levels;
  });
  const { together } = await call(node, "GET", "/v1/storage/amplification?keyspace=" + keyspace);
  const written = together.flushed_bytes + together.compacted_out_bytes;
  return {
    name: strategy,
    meaning: STRATEGIES[strategy],
    runs: tree.runs,
    written,
    times: written / Math.max(together.flushed_bytes, 1),
  };
}

export const compaction = {
  id: "compaction",
  topic: "Storage",
  title: "Four compaction strategies",
  expect:
    "Each flush of a memtable makes a sorted run. A strategy that merges runs often writes the same rows again and again, " +
    "but a read meets few runs and little space is wasted. A strategy that merges seldom writes least, and keeps most.",
  async run(guide) {
    const subjects = [];
    for (const strategy of Object.keys(STRATEGIES)) {
      const choices = { sharding: "whole", replication_factor: 1, compression: "none", compaction: { strategy } };
      const subject = await guide.keyspace(strategy, choices);
      subjects.push({ ...subject, strategy, node: subject.placed[0].leader.node });
    }
    let trees;
    for (let round = 1; round <= ROUNDS; ++round) {
      guide.doing(`Round ${round} of ${ROUNDS}: writing 1,100 of ${KEYS.toLocaleString("en")} keys, and flushing`);
      trees = await Promise.all(
        subjects.map(async (subject) => {
          if (round === 1) await run(subject.node, subject.keyspace, "SET", "k", "oldest");
          await run(subject.node, subject.keyspace, "EVAL", WRITES, "0", String(round));
          await call(subject.node, "POST", "/v1/storage/flush?keyspace=" + subject.keyspace);
          return lookAt(subject);
        }),
      );
      guide.figure(`The sorted runs after flush ${round}, the newest on top`, sortedRuns(trees));
    }
    const values = [];
    for (const subject of subjects) {
      const read = await recordCommand(subject, subject.node, ["GET", "k"]);
      values.push(replyText(guide.scene(`A read of the oldest key under ${subject.strategy}.`, read).reply));
    }
    const byWrites = trees.toSorted((one, other) => one.written - other.written),
      least = byWrites[0],
      most = byWrites.at(-1);
    return {
      held: least.runs.length > most.runs.length && values.every((value) => value === "oldest"),
      text:
        `All four hold the same keys. Under ${most.name} each byte was written ${most.times.toFixed(1)} times, and a read meets at most ${most.runs.length} runs. ` +
        `Under ${least.name} it was written ${least.times.toFixed(1)} times, and a read meets up to ${least.runs.length} runs.`,
    };
  },
};
