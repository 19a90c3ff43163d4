// The experiment in which four keyspaces get the same writes, each under another compaction strategy.
import { leadFrom } from "./arranging.js";
import { call, NodeError, replyText, run, sleep, until } from "./cluster.js";
import { costsOf, sortedRuns } from "./figure_runs.js";
import { recordCommand } from "./recording.js";

const STRATEGIES = { stcs: "size-tiered", lcs: "leveled", twcs: "time windows", ics: "incremental" };
// The nodes of a lab have a `storage.compaction_scale` of 1024, so a flush of 64 KiB stands for one of 64 MiB.
const KEYS_OF_FLUSH = 64;
const KEYS = 64 * KEYS_OF_FLUSH;
const FLUSHES = 36; // With more, half of the oldest run would be obsolete, and a sweep would rewrite it under any strategy.
const WINDOW_S = 1; // The time window of twcs.
const FILL = `redis.call('SET', 'k', 'oldest')
for i = 0, ${KEYS - 1} do redis.call('SET', 'key' .. i, string.rep('0', 1000)) end`;
// The keys of a flush are drawn from its number, so all keyspaces get the same ones.
const OVERWRITE = `local drawn = ARGV[1] * 7919
for i = 1, ${KEYS_OF_FLUSH} do
  drawn = drawn * 48271 % 2147483647
  redis.call('SET', 'key' .. drawn % ${KEYS}, string.rep(ARGV[1] % 10, 1000))
end`;

async function askStorage({ node, keyspace }, what, method = "GET") {
  return call(node, method, `/v1/storage/${what}?keyspace=${keyspace}`);
}

// Runs a script, flushes what it has written, and lets the strategy finish. Returns the runs and the bytes written.
async function writeAndFlush(subject, script, number) {
  const { node, keyspace } = subject;
  await until("a write", () => run(node, keyspace, "EVAL", script, "0", String(number)));
  await leadFrom(subject.ranges[0], node); // A leader has applied all that it has answered.
  await askStorage(subject, "flush", "POST");
  const { runs } = await until("the end of a compaction", async () => {
    const [tree] = await askStorage(subject, "levels");
    if (!tree) throw new NodeError(`node ${node} has no replica of ${keyspace}`);
    // A time window that has just closed is merged only after the next flush.
    return !tree.compacting && (!tree.next || tree.next.cause === "window") && tree;
  });
  const { together } = await askStorage(subject, "amplification");
  return { runs, flushed: together.flushed_bytes, rewritten: together.compacted_out_bytes };
}

function findingOf(trees) {
  const { stcs, lcs, twcs, ics } = Object.fromEntries(trees.map((tree) => [tree.name, costsOf(tree.states)]));
  const told = ({ writes, reads, space }) =>
    `wrote each byte ${writes.toFixed(1)} times, for ${reads.toFixed(1)} runs and ${space.toFixed(2)} times the live data`;
  return {
    held:
      lcs.writes > ics.writes &&
      ics.writes > stcs.writes &&
      stcs.writes > twcs.writes &&
      [lcs, ics].every((tidy) => [stcs, twcs].every((lazy) => tidy.reads < lazy.reads && tidy.space < lazy.space)),
    text:
      `Leveled ${told(lcs)}. Size-tiered ${told(stcs)}. Incremental ${told(ics)}. ` +
      `Time windows ${told(twcs)}: they never merge across windows, which suits data that is written once.`,
  };
}

export const compaction = {
  id: "compaction",
  keyspaces: Object.keys(STRATEGIES),
  reading: "operating/compaction.md",
  title: "Four compaction strategies",
  expect:
    "Each flush of a memtable makes a sorted run, and overwritten keys leave old versions behind. Leveled compaction " +
    "merges eagerly: it writes most, but a read meets few runs and little space is wasted. Size-tiered merges only runs " +
    "of one size: it writes less, and pays with runs and space. No strategy wins all three.",
  async run(guide) {
    const subjects = [];
    for (const name of Object.keys(STRATEGIES)) {
      const compaction = { strategy: name, ...(name === "twcs" && { window: WINDOW_S + "s" }) };
      const choices = { sharding: "whole", compression: "none", compaction };
      const subject = await guide.keyspace(name, choices);
      subjects.push({ ...subject, node: subject.placed[0].leader.node, name, meaning: STRATEGIES[name], states: [] });
    }
    for (let flush = 0; flush <= FLUSHES; ++flush) {
      guide.doing(`Flush ${flush} of ${FLUSHES}: overwriting ${KEYS_OF_FLUSH} of ${KEYS.toLocaleString("en")} keys`);
      const states = await Promise.all(subjects.map((one) => writeAndFlush(one, flush ? OVERWRITE : FILL, flush)));
      subjects.forEach((subject, i) => subject.states.push(states[i]));
      guide.figure("The same writes under four strategies", sortedRuns(subjects, FLUSHES));
      if (flush === 0) await sleep(1000 * WINDOW_S); // The first keys get a time window of their own.
    }
    const values = [];
    for (const subject of subjects) {
      const read = await recordCommand(subject, subject.node, ["GET", "k"]);
      values.push(replyText(guide.scene(`A read of the oldest key under ${subject.name}.`, read).reply));
    }
    const finding = findingOf(subjects);
    return { ...finding, held: finding.held && values.every((value) => value === "oldest") };
  },
};
