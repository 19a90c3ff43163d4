// node node_shard_channel.js ioredis|redis PORT: subscribes a cluster client to the shard channel `news`. At the message
// `last` it unsubscribes and prints all messages. It ends when its standard input does.
const [library, port] = process.argv.slice(2);
const heard = [];

async function hear(message, unsubscribe) {
  heard.push(message);
  if (message !== 'last') return;
  await unsubscribe();
  console.log('heard ' + heard);
}

async function subscribe() {
  if (library === 'ioredis') {
    const {Cluster} = require('ioredis');
    const client = new Cluster([{host: '127.0.0.1', port: +port}], {shardedSubscribers: true});
    client.on('smessage', (channel, message) => hear(message, () => client.sunsubscribe(channel)));
    return client.ssubscribe('news');
  }
  const client = require('redis').createCluster({rootNodes: [{url: 'redis://127.0.0.1:' + port}]});
  await client.connect();
  return client.sSubscribe('news', message => hear(message, () => client.sUnsubscribe('news')));
}

process.stdin.on('end', () => process.exit(0)).resume();
subscribe().then(() => console.log('ready'));
