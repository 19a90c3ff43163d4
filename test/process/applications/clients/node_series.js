// node node_series.js plain|cluster PORT RESP: the time series of node-redis, as its users call them.
const assert = require('node:assert/strict');
const redis = require(process.env.CAIRN_NODE_MODULES + '/redis');

const [mode, port, resp] = process.argv.slice(2);
// Some replies are objects without a prototype.
const equal = (got, wanted) => assert.deepEqual(JSON.parse(JSON.stringify(got)), wanted);
const sample = (timestamp, value) => ({timestamp, value});

async function main() {
  const url = 'redis://127.0.0.1:' + port;
  const client = mode === 'cluster' ? redis.createCluster({rootNodes: [{url}], RESP: +resp}) : redis.createClient({url, RESP: +resp});
  await client.connect();
  const ts = client.ts, test = `js-${mode}-${resp}`, mine = 'test=' + test;
  const rooms = ['attic', 'cellar', 'hall', 'kitchen'].map(room => `${test}:${room}`), attic = rooms[0];
  for (const [floor, room] of rooms.entries()) {
    equal(await ts.create(room, {RETENTION: 1e9, ENCODING: 'COMPRESSED', DUPLICATE_POLICY: 'LAST', LABELS: {test, floor: String(floor % 2)}}), 'OK');
    for (let time = 10; time < 50; time += 10) equal(await ts.add(room, time, floor + time / 4), time);
  }
  equal(await ts.mAdd([{key: attic, ...sample(50, 1.5)}, {key: attic, ...sample(5, -2)}]), [50, 5]);
  equal(await ts.get(attic), sample(50, 1.5));
  equal(await ts.range(attic, '-', 10), [sample(5, -2), sample(10, 2.5)]);
  equal(await ts.revRange(attic, '-', '+', {COUNT: 2, AGGREGATION: {type: 'SUM', timeBucket: 25}}), [sample(50, 1.5), sample(25, 17.5)]);
  equal(await ts.del(attic, 0, 5), 1);
  equal(await ts.incrBy(attic, 2, {TIMESTAMP: 60}), 60);
  equal(await ts.alter(attic, {RETENTION: 1e8}), 'OK');
  const info = await ts.info(attic);
  equal([info.totalSamples, info.retentionTime, info.firstTimestamp, info.lastTimestamp, info.duplicatePolicy], [6, 1e8, 10, 60, 'last']);
  equal((await ts.infoDebug(attic)).keySelfName, attic);

  const hourly = `{${attic}}:avg`;
  await ts.create(hourly);
  equal(await ts.createRule(attic, hourly, 'AVG', 100), 'OK');
  for (const time of [110, 120, 200]) await ts.add(attic, time, time / 10);
  equal(await ts.range(hourly, '-', '+'), [sample(100, 11.5)]);
  equal(await ts.get(hourly, {LATEST: true}), sample(200, 20));
  equal(await ts.deleteRule(attic, hourly), 'OK');
  await assert.rejects(ts.add(hourly, 100, 7), /BLOCK/);

  equal(await ts.queryIndex([mine, 'floor=1']), [rooms[1], rooms[3]]);
  equal((await ts.mGetWithLabels([mine, 'floor=1']))[rooms[1]], {labels: {test, floor: '1'}, sample: sample(40, 11)});
  equal((await ts.mGetSelectedLabels(mine, ['floor', 'none']))[rooms[2]].labels, {floor: '0', none: null});
  equal(await ts.mRange(10, 10, mine), Object.fromEntries(rooms.map((room, floor) => [room, [sample(10, floor + 2.5)]])));
  const groups = await ts.mRevRangeWithLabelsGroupBy(10, 20, mine, {label: 'floor', REDUCE: 'SUM'});
  equal([groups['floor=1'].sources, groups['floor=1'].samples], [[rooms[1], rooms[3]], [sample(20, 14), sample(10, 9)]]);
  client.destroy();
  console.log('done');
}

main().catch(error => {
  console.error(error);
  process.exit(1);
});
