// The experiment in which the same query and the same write meet a local and a global index.
import { count } from "/console/text.js";
import { fieldOf, replyText, run, runAll, runningNodes, until } from "./cluster.js";
import { touchedRanges } from "./figures.js";
import { rangesWith, recordCommand } from "./recording.js";

const RANGES = 8;
const NAMES = "ada alan barbara edsger grace leslie nancy niklaus radia tony".split(" ");

async function tryScope(guide, scope) {
  const subject = await guide.keyspace(scope + "-index", { ranges: RANGES, rebalancing: "fixed" });
  const [door] = runningNodes(),
    index = "people-" + scope;
  guide.doing(`Making the ${scope} index, and filling it`);
  await run(
    door,
    subject.keyspace,
    "FT.CREATE",
    index,
    "PREFIX",
    "1",
    "user:",
    "SCOPE",
    scope.toUpperCase(),
    "SCHEMA",
    "name",
    "TAG",
  );
  await runAll(
    door,
    subject.keyspace,
    NAMES.map((name, i) => ["HSET", "user:" + i, "name", name]),
  );
  await until("the index", async () => {
    return fieldOf(await run(door, subject.keyspace, "FT.INFO", index), "indexing").text === "0";
  });
  const query = await recordCommand(subject, door, ["FT.SEARCH", index, "@name:{grace}", "NOCONTENT"]);
  guide.scene(`A query of the ${scope} index.`, query);
  const write = guide.scene(
    `A write under the ${scope} index.`,
    await recordCommand(subject, door, ["HSET", "user:10", "name", "donald"]),
  );
  return {
    scope,
    ranges: subject.ranges,
    hits: replyText(query.reply),
    asked: rangesWith(query, "evaluated"),
    written: rangesWith(write, "appended"),
  };
}

export const indexes = {
  id: "indexes",
  keyspaces: ["local-index", "global-index"],
  reading: "using/search.md",
  title: "A local and a global index",
  expect:
    "A local index is stored with its documents, so a write stays in one range, but a query must ask every range. A global " +
    "index is sharded by term, so a query asks few ranges, but a write becomes a transaction across ranges.",
  async run(guide) {
    const both = [];
    for (const scope of ["local", "global"]) {
      both.push(await tryScope(guide, scope));
      guide.figure(
        "The ranges that each command has used",
        touchedRanges(
          both.flatMap((one) => [
            [`Query, ${one.scope} index`, one.ranges, one.asked],
            [`Write, ${one.scope} index`, one.ranges, one.written],
          ]),
        ),
      );
    }
    const [local, global] = both;
    return {
      held:
        local.hits === global.hits &&
        local.asked.length === RANGES &&
        global.asked.length < RANGES &&
        global.written.length > local.written.length,
      text:
        `The queries answered "${local.hits}" and "${global.hits}". The local one asked ${count(local.asked.length, "range")}, and the global one ${global.asked.length}. ` +
        `The write changed ${count(local.written.length, "range")} under the local index, and ${global.written.length} under the global one.`,
    };
  },
};
