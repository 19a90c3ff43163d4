// node node_om.js PORT HASH|JSON: Redis OM, on the release of node-redis that it brings along.
const assert = require('node:assert/strict');
const home = process.env.CAIRN_NODE_MODULES + '/redis-om';
const {EntityId, Repository, Schema} = require(home);
const redis = require(require.resolve('redis', {paths: [home]}));

const FIELDS = {
  name: {type: 'string'}, story: {type: 'text'}, beds: {type: 'number', sortable: true}, open: {type: 'boolean'},
  built: {type: 'date', sortable: true}, place: {type: 'point'}, offers: {type: 'string[]'},
};
const point = (longitude, latitude) => ({longitude, latitude});
const LODGES = {
  a: {name: 'Stone-Hut No. 1', story: 'An old hut of grey stone', beds: 12, open: true, built: new Date('1901-05-01'), place: point(11, 47), offers: ['soup', 'dry room']},
  b: {name: 'Bridge Inn', story: 'The stone bridge is old', beds: 40, open: true, built: new Date('1975-01-01'), place: point(11.01, 47), offers: ['soup', 'beer']},
  c: {name: 'Ridge Hut', story: 'High on the north ridge', beds: 8, open: false, built: new Date('2010-09-01'), place: point(12, 46), offers: []},
};

async function main() {
  const client = await redis.createClient({url: 'redis://127.0.0.1:' + process.argv[2]}).connect();
  const settings = process.argv[3] === 'HASH' ? {dataStructure: 'HASH'} : undefined;  // JSON is its default.
  const repository = fields => new Repository(new Schema('lodge', fields, settings), client);
  const lodges = repository(FIELDS), where = field => lodges.search().where(field);
  const finds = async (search, ids) => assert.equal((await search.return.all()).map(lodge => lodge[EntityId]).join(''), ids, search.query);
  await repository({name: FIELDS.name}).createIndex();
  for (const [id, lodge] of Object.entries(LODGES)) await lodges.save(id, lodge);
  await lodges.createIndex(); // another schema: it drops the index, and makes it again
  await lodges.createIndex();

  assert.deepEqual(await where('name').equals('Stone-Hut No. 1').return.first(), await lodges.fetch('a'));
  assert.equal(await lodges.search().return.count(), 3);
  await finds(where('name').equals('*hut'), 'c');
  await finds(where('name').equals('*idge*'), 'bc');
  await finds(where('name').does.not.equal('Bridge Inn'), 'ac');
  await finds(where('beds').between(8, 12).and('open').is.true(), 'a');
  await finds(where('beds').gt(12).or(search => search.where('open').false().and('beds').lt(10)), 'bc');
  await finds(where('built').before(new Date('1980-01-01')).sortDescending('built'), 'ba');
  await finds(where('offers').containsOneOf('dry room', 'beer'), 'ab');
  await finds(where('story').matches('old stone'), 'ab');
  await finds(where('story').matches('nor*'), 'c');
  await finds(where('story').matchesExactly('stone bridge'), 'b');
  await finds(where('place').inRadius(circle => circle.origin(11, 47).radius(5).kilometers), 'ab');
  await finds(lodges.searchRaw('@beds:[40 40]'), 'b');
  assert.deepEqual(await lodges.search().sortAscending('beds').return.allIds({pageSize: 2}), ['c', 'a', 'b']);
  assert.equal(await lodges.search().return.maxId('beds'), 'b');

  await lodges.save({...await lodges.fetch('c'), open: true});
  await lodges.remove('a');
  await finds(where('open').true(), 'bc');
  await lodges.remove('b', 'c');
  await lodges.dropIndex();
  await lodges.dropIndex();
  await client.quit();
  console.log('done');
}

main().catch(error => {
  console.error(error);
  process.exit(1);
});
