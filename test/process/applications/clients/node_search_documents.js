// node node_search_documents.js PACKAGE PORT: one release of node-redis searches hashes and JSON documents.
const assert = require('node:assert/strict');
const redis = require(process.env.CAIRN_NODE_MODULES + '/' + process.argv[2]);

// Some replies are objects without a prototype.
const equal = (got, wanted) => assert.deepEqual(JSON.parse(JSON.stringify(got)), wanted);
const blob = numbers => Buffer.from(new Float32Array(numbers).buffer);
const HUTS = {
  'hut:1': {name: 'Old stone hut', beds: 12, look: [1, 0]},
  'hut:2': {name: 'Stone bridge inn', beds: 40, look: [0, 2]},
  'hut:3': {name: 'North ridge hut', beds: 8, look: [3, 0]},
};

async function search(client, on) {
  const ft = client.ft, isJson = on === 'JSON', path = name => (isJson ? '$.' : '') + name;
  await ft.create('huts', {[path('name')]: {type: 'TEXT', AS: 'name'}, [path('beds')]: {type: 'NUMERIC', AS: 'beds'}},
    {ON: on, PREFIX: 'hut:', FILTER: '@beds > 0'});
  await ft.alter('huts', {[path('look')]: {type: 'VECTOR', AS: 'look', ALGORITHM: 'HNSW', TYPE: 'FLOAT32', DIM: 2, DISTANCE_METRIC: 'L2'}});
  await ft.aliasAdd('lodging', 'huts');
  for (const [key, hut] of Object.entries(HUTS)) await (isJson ? client.json.set(key, '$', hut) : client.hSet(key, {...hut, look: blob(hut.look)}));
  let info = await ft.info('lodging');
  equal(+(info.numDocs ?? info.num_docs), 3);
  while (+info.indexing) info = await ft.info('lodging');
  equal([info.indexName ?? info.index_name, +(info.numDocs ?? info.num_docs), +(info.percentIndexed ?? info.percent_indexed)], ['huts', 3, 1]);
  equal(info.attributes.map(field => field.type), ['TEXT', 'NUMERIC', 'VECTOR']);

  const found = await ft.search('lodging', 'stone @beds:[20 50]');
  equal([found.total, found.documents[0].id, found.documents[0].value.name], [1, 'hut:2', HUTS['hut:2'].name]);
  if (isJson) equal(found.documents[0].value, HUTS['hut:2']);
  const near = await ft.search('huts', 'hut=>[KNN 2 @look $look AS far]', {PARAMS: {look: blob([4, 0])}, SORTBY: 'far', RETURN: ['far'], DIALECT: 2});
  equal(near.documents, [{id: 'hut:3', value: {far: '1'}}, {id: 'hut:1', value: {far: '9'}}]);

  const first = await ft.aggregateWithCursor('huts', '*', {LOAD: ['@beds'], COUNT: 2});
  const second = await ft.cursorRead('huts', first.cursor);
  equal([first.results, second.results, second.cursor], [[{beds: '12'}, {beds: '40'}], [{beds: '8'}], 0]);
  equal(await ft.cursorDel('huts', (await ft.aggregateWithCursor('huts', '*', {COUNT: 1})).cursor), 'OK');
  await ft.aliasUpdate('lodging', 'huts');
  await client.sendCommand(['FT.ALIASDEL', 'lodging']);  // aliasDel() of version 4 sends a word too many.
  await ft.dropIndex('huts', {DD: true});
  equal(await client.exists(Object.keys(HUTS)), 0);
}

async function main() {
  const client = await redis.createClient({url: 'redis://127.0.0.1:' + process.argv[3]}).connect();
  for (const on of ['HASH', 'JSON']) await search(client, on);
  await client.quit();
  console.log('done');
}

main().catch(error => {
  console.error(error);
  process.exit(1);
});
