// The experiment in which keys in the order of time meet three ways to shard: by range, by hash, and by both.
import { holding, make } from "/console/page.js";
import { count } from "/console/text.js";
import { callAny, healthyRanges, rangeOfKey, run, runningNodes, until } from "./cluster.js";
import { factList, panel, percent, wholePercent } from "./figures.js";
import { rangesWith, recordCommand } from "./recording.js";

const RANGES = 4;
const SENSORS = [..."abcdefghijkl"];
const minutes = (from, to) => Array.from({ length: to - from }, (_, i) => "10:" + String(from + i).padStart(2, "0"));
const PAST = minutes(0, 12),
  NEWEST = minutes(12, 16);

const byTime = (time, sensor) => `${time}/${sensor}`;
// `scan` asks for the readings from 10:10 on, and `finds` is their number.
const WAYS = [
  {
    sharding: "range",
    name: "By range",
    keyOf: byTime,
    scan: ["CAIRN.RANGE", "10:10", "10:20"],
    scanned: "all sensors since 10:10",
    finds: 6 * SENSORS.length,
  },
  {
    sharding: "hash",
    name: "By hash",
    keyOf: byTime,
    scan: ["KEYS", "10:1*"],
    scanned: "all sensors since 10:10",
    finds: 6 * SENSORS.length,
  },
  {
    sharding: "compound",
    name: "Compound",
    keyOf: (time, sensor) => `{${sensor}}${time}`,
    scan: ["CAIRN.RANGE", "{a}10:10", "{a}10:20"],
    scanned: "one sensor since 10:10",
    finds: 6,
  },
];

const keysOf = (way, times) => times.flatMap((time) => SENSORS.map((sensor) => way.keyOf(time, sensor)));
const write = (keyspace, keys) =>
  until("a write", () => run(runningNodes()[0], keyspace, "MSET", ...keys.flatMap((key) => [key, "21.5"])));

// An ordered keyspace begins as one range. This cuts it into equal parts of the past, as the planner would.
async function splitEvenly(keyspace) {
  for (let part = 1; part < RANGES; ++part) {
    const key = PAST[(part * PAST.length) / RANGES];
    await until("a split", async () => {
      const { id } = await rangeOfKey(keyspace, key);
      return callAny("POST", `/v1/ranges/${id}/split?key=${encodeURIComponent(key)}`);
    });
    await healthyRanges(keyspace, (ranges) => ranges.length > part);
  }
}

async function trySharding(guide, way) {
  const isOrdered = way.sharding === "range";
  const choices = { sharding: way.sharding, rebalancing: "fixed", ...(!isOrdered && { ranges: RANGES }) };
  const subject = await guide.keyspace("by-" + way.sharding, choices),
    { keyspace } = subject;
  guide.doing(`Writing the readings of ${SENSORS.length} sensors into ${keyspace}`);
  await write(keyspace, keysOf(way, PAST));
  if (isOrdered) await splitEvenly(keyspace);
  const startOf = (range) => (isOrdered ? range.keys[0] : String(range.slots[0]).padStart(5, "0"));
  const ranges = (await healthyRanges(keyspace)).toSorted((one, other) => (startOf(one) < startOf(other) ? -1 : 1));
  const newest = keysOf(way, NEWEST),
    homes = [];
  await write(keyspace, newest);
  for (const key of newest) homes.push((await until("the range of a key", () => rangeOfKey(keyspace, key))).id);
  const scan = await recordCommand({ ...subject, ranges: ranges.map(({ id }) => id) }, runningNodes()[0], way.scan);
  const found = scan.reply.items?.length ?? 0;
  if (found) scan.reply = { type: "status", text: count(found, "key") };
  guide.scene(`${way.name}: a scan of ${way.scanned}.`, scan);
  const asked = rangesWith(scan, "evaluated");
  const rows = ranges.map((range) => ({
    range,
    writes: homes.filter((id) => id === range.id).length,
    asked: asked.includes(range.id),
  }));
  return {
    ...way,
    rows,
    found,
    asked: asked.length,
    hottest: Math.max(...rows.map((row) => row.writes)) / homes.length,
  };
}

function rangeRow({ range, writes, asked }) {
  const bar = make("i");
  bar.style.width = percent(writes / (NEWEST.length * SENSORS.length));
  const bounds = range.keys
    ? "from " + (decodeURIComponent(range.keys[0]) || "start")
    : "slots " + range.slots[0] + "+";
  const item = holding(
    "li",
    "",
    make("small", "", bounds),
    holding("div", "", bar, make("b", "", writes)),
    make("em", asked ? "is-asked" : "", asked ? "asked" : "–"),
  );
  item.dataset.range = range.id;
  return item;
}

const shardingPanel = ({ sharding, name, keyOf, rows, hottest, asked, scanned }) =>
  panel(
    "sharding-" + sharding,
    name,
    "keys like " + keyOf("10:12", "a"),
    holding(
      "ul",
      "shares",
      holding("li", "heads", make("small", "", "range"), make("small", "", "new writes"), make("small", "", "scan")),
      ...rows.map(rangeRow),
    ),
    factList({ "Hottest range": wholePercent(hottest), "A scan asks": `${asked} of ${rows.length}` }),
    make("p", "aside", `The scan reads ${scanned}.`),
  );

export const shardings = {
  id: "shardings",
  keyspaces: WAYS.map((way) => "by-" + way.sharding),
  reading: "using/keyspaces.md#choose-a-sharding",
  title: "Range or hash",
  expect:
    "Sensors write keys in the order of time. Sharded by range, all new keys go to the last range, which gets hot, but " +
    "a scan asks only that one. A hash spreads the writes, but a scan must ask every range. Compound keys hash the " +
    "sensor and keep its times in order: writes spread, and a scan of one sensor asks one range.",
  async run(guide) {
    const tried = [];
    for (const way of WAYS) {
      tried.push(await trySharding(guide, way));
      guide.figure(
        "Where the newest writes go, and which ranges a scan asks",
        holding("div", "panels three", ...tried.map(shardingPanel)),
      );
    }
    const [range, hash, compound] = tried;
    return {
      held:
        tried.every(({ found, finds }) => found === finds) &&
        range.hottest === 1 &&
        Math.max(hash.hottest, compound.hottest) <= 0.5 &&
        [range.asked, hash.asked, compound.asked].join() === [1, RANGES, 1].join(),
      text: tried
        .map(
          ({ name, hottest, asked }) =>
            `${name}: the hottest range took ${wholePercent(hottest)} of the new writes, and the scan asked ${asked} of ${RANGES} ranges.`,
        )
        .join(" "),
    };
  },
};
