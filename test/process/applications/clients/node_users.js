// node node_users.js PORT USER PASSWORD : ioredis and node-redis log in by name, each as a plain client and as a cluster client.
const [port, username, password] = [+process.argv[2], process.argv[3], process.argv[4]];
const host = '127.0.0.1';
const Redis = require(process.env.CAIRN_NODE_MODULES + '/ioredis');
const redis = require(process.env.CAIRN_NODE_MODULES + '/redis');

async function use(name, client) {
  const keys = Array.from({length: 10}, (_, i) => `${username}:${name}-${i}`);
  await Promise.all(keys.map(key => client.set(key, key)));
  const values = await Promise.all(keys.map(key => client.get(key)));
  const denial = await client.get('other').catch(error => error.message);
  if (values.join() !== keys.join() || !/^NOPERM/.test(denial)) throw new Error(`${name}: ${values} ${denial}`);
}

async function main() {
  await use('ioredis', new Redis({host, port, username, password}));
  await use('ioredis-cluster', new Redis.Cluster([{host, port}], {redisOptions: {username, password}}));
  const url = `redis://${host}:${port}`;
  await use('node-redis', await redis.createClient({url, username, password}).connect());
  const cluster = redis.createCluster({rootNodes: [{url}], defaults: {username, password}});
  await cluster.connect();
  await use('node-redis-cluster', cluster);
}

main().then(() => process.exit(0), error => {
  console.log(error);
  process.exit(1);
});
