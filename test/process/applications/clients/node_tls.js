// node node_tls.js CA PORT : ioredis and node-redis over TLS, each as a plain client and as a cluster client.
const ca = require('fs').readFileSync(process.argv[2]);
const port = +process.argv[3];
const host = '127.0.0.1';
const Redis = require(process.env.CAIRN_NODE_MODULES + '/ioredis');
const redis = require(process.env.CAIRN_NODE_MODULES + '/redis');

async function use(name, client, nodes) {
  const keys = Array.from({length: 40}, (_, i) => `${name}-${i}`);
  await Promise.all(keys.map(key => client.set(key, key)));
  const values = await Promise.all(keys.map(key => client.get(key)));
  if (values.join() !== keys.join()) throw new Error(`${name}: ${values}`);
  console.log(name, nodes());
}

async function main() {
  await use('ioredis', new Redis({host, port, tls: {ca}}), () => 1);
  const cluster = new Redis.Cluster([{host, port}], {redisOptions: {tls: {ca}}});
  await use('ioredis-cluster', cluster, () => cluster.nodes('master').length);
  const url = `rediss://${host}:${port}`;
  await use('node-redis', await redis.createClient({url, socket: {ca}}).connect(), () => 1);
  const other = redis.createCluster({rootNodes: [{url}], defaults: {socket: {tls: true, ca}}});
  await other.connect();
  await use('node-redis-cluster', other, () => other.masters.length);
}

main().then(() => process.exit(0), error => {
  console.log(error);
  process.exit(1);
});
