// What the JavaScript programs share. run_libraries.py describes their environment and the lines that they print.
const { setTimeout: pause } = require("timers/promises");
const Redis = require("ioredis");
const redis = require("redis");

const ports = process.env.PORTS.split(",").map(Number);
const cluster = process.env.CLIENT === "cluster";
const tag = process.env.TAG;
const host = "127.0.0.1";

const say = (...words) => console.log(words.join(" ").replaceAll("\n", " "));
const error = (cause) => say("error", cause?.message || cause);

// The plain clients 0 and 1 connect to different nodes.
function ioredis(i, options = {}) {
  const client = cluster ? new Redis.Cluster(ports.map((port) => ({ host, port })), { redisOptions: options })
                         : new Redis({ host, port: ports[i % ports.length], ...options });
  return client.on("error", error);
}

async function nodeRedis(i, options = {}) {
  const client = cluster ? redis.createCluster({ rootNodes: ports.map((port) => ({ socket: { host, port } })),
                                                 topologyRefreshOnReconnectionAttemptStrategy: 500, ...options })
                         : redis.createClient({ socket: { host, port: ports[i % ports.length] }, ...options });
  await client.on("error", error).connect();
  return client;
}

// An application's requests: one that fails is reported, and the next one comes. Errors elsewhere end the process.
async function repeat(milliseconds, request) {
  for (let n = 0; ; ++n) {
    await request(n).catch(error);
    await pause(milliseconds);
  }
}

const listen = (server) => new Promise((resolve) => {
  const listener = server.listen(0, host, () => resolve(`http://${host}:${listener.address().port}`));
});

const anyOf = (list) => list[Math.floor(Math.random() * list.length)];

module.exports = { anyOf, cluster, error, ioredis, listen, nodeRedis, pause, repeat, say, tag };
