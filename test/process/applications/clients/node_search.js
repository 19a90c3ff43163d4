// node node_search.js plain|cluster PORT RESP: the search of node-redis, as its users call it.
const assert = require('node:assert/strict');
const redis = require(process.env.CAIRN_NODE_MODULES + '/redis');

const [mode, port, resp] = process.argv.slice(2);
// Some replies are objects without a prototype.
const equal = (got, wanted) => assert.deepEqual(JSON.parse(JSON.stringify(got)), wanted);
const HUTS = {
  'hut:1': {name: 'Old stone hut', kind: 'hut,open', beds: '12', place: '11.0,47.0'},
  'hut:2': {name: 'Stone bridge inn', kind: 'inn,open', beds: '40', place: '11.01,47.0'},
  'hut:3': {name: 'Hut of the north ridge', kind: 'hut', beds: '8', place: '12.0,46.0'},
};

async function main() {
  const url = 'redis://127.0.0.1:' + port;
  const client = mode === 'cluster' ? redis.createCluster({rootNodes: [{url}], RESP: +resp}) : redis.createClient({url, RESP: +resp});
  await client.connect();
  const ft = client.ft, keys = async (query, options) => (await ft.searchNoContent('huts', query, options)).documents;
  const create = () => ft.create('huts', {
    name: {type: 'TEXT', WEIGHT: 2}, kind: {type: 'TAG', SEPARATOR: ',', INDEXMISSING: true}, beds: {type: 'NUMERIC', SORTABLE: true}, place: 'GEO',
  }, {ON: 'HASH', PREFIX: 'hut:'});
  await assert.rejects(ft.dropIndex('huts'), {message: 'Unknown Index name'});
  equal(await create(), 'OK');
  await assert.rejects(create(), /Index already exists/);
  for (const [key, hut] of Object.entries(HUTS)) await client.hSet(key, hut);
  equal(await ft._list(), ['huts']);
  const info = await ft.info('huts');
  equal([info.index_name, +info.num_docs, info.index_definition.prefixes, info.attributes.map(field => field.type)],
    ['huts', 3, ['hut:'], ['TEXT', 'TAG', 'NUMERIC', 'GEO']]);

  const found = await ft.search('huts', 'stone');
  equal([found.total, found.documents], [2, ['hut:1', 'hut:2'].map(id => ({id, value: HUTS[id]}))]);
  const page = await ft.search('huts', '*', {SORTBY: {BY: 'beds', DIRECTION: 'DESC'}, LIMIT: {from: 1, size: 1}, RETURN: ['beds']});
  equal([page.total, page.documents], [3, [{id: 'hut:1', value: {beds: '12'}}]]);
  equal(await keys('@beds:[$low +inf] @kind:{$kind}', {PARAMS: {low: 10, kind: 'hut'}}), ['hut:1']);
  equal(await keys('@place:[11 47 5 km] -ismissing(@kind)'), ['hut:1', 'hut:2']);
  equal(await keys('"north ridge" | brid*', {INKEYS: ['hut:1', 'hut:3']}), ['hut:3']);
  await assert.rejects(ft.search('huts', 'stone', {HIGHLIGHT: true}), /does not support/);

  const groups = await ft.aggregate('huts', '*', {LOAD: ['@beds'], STEPS: [
    {type: 'APPLY', expression: '@beds > 10', AS: 'large'},
    {type: 'GROUPBY', properties: '@large', REDUCE: [{type: 'COUNT', AS: 'huts'}, {type: 'AVG', property: '@beds', AS: 'mean'}]},
    {type: 'SORTBY', BY: {BY: '@huts', DIRECTION: 'DESC'}, MAX: 5},
  ]});
  equal([groups.total, groups.results], [2, [{large: '1', huts: '2', mean: '26'}, {large: '0', huts: '1', mean: '8'}]]);
  equal(await ft.tagVals('huts', 'kind'), ['hut', 'inn', 'open']);
  assert.match(await ft.explain('huts', 'stone @beds:[1 5]'), /stone/);
  equal(await ft.dropIndex('huts', {DD: true}), 'OK');
  equal(await client.exists('hut:1'), 0);
  client.destroy();
  console.log('done');
}

main().catch(error => {
  console.error(error);
  process.exit(1);
});
