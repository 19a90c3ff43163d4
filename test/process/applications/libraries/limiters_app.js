// rate-limiter-flexible on ioredis, and express-rate-limit with rate-limit-redis on node-redis; two instances of each.
const express = require("express");
const { rateLimit } = require("express-rate-limit");
const { RedisStore } = require("rate-limit-redis");
const { RateLimiterRedis, RateLimiterRes } = require("rate-limiter-flexible");
const { anyOf, cluster, error, ioredis, listen, nodeRedis, pause, repeat, say } = require("./common");

const LIMIT = 3;

function flexible(i) {
  const limiter = new RateLimiterRedis({ storeClient: ioredis(i), points: LIMIT, duration: 3600 });
  return (user) => limiter.consume(user).then(() => true, (no) => (no instanceof RateLimiterRes ? false : Promise.reject(no)));
}

// rate-limit-redis keeps the outcome of SCRIPT LOAD for good, also if a lost connection has failed it.
async function retryingLoads(command, send) {
  for (;;) {
    try {
      return await send();
    } catch (cause) {
      if (command[0] !== "SCRIPT") throw cause;
      error(cause);
      await pause(100);
    }
  }
}

async function middleware(i) {
  const client = await nodeRedis(i);
  const store = new RedisStore(cluster
    ? { sendCommandCluster: ({ key, isReadOnly, command }) => retryingLoads(command, () => client.sendCommand(key, isReadOnly, command)) }
    : { sendCommand: (...command) => retryingLoads(command, () => client.sendCommand(command)) });
  const url = await listen(express()
    .use(rateLimit({ store, limit: LIMIT, windowMs: 3600000, keyGenerator: (request) => request.path }))
    .use((request, response) => response.end())
    // eslint-disable-next-line no-unused-vars -- Express knows a handler of errors by its four parameters.
    .use((cause, request, response, next) => response.status(500).end(cause.message)));
  return async (user) => {
    const response = await fetch(`${url}/${user}`);
    const text = await response.text();
    if (response.status === 500) throw new Error(text);
    return response.ok;
  };
}

function load(name, instances) {
  const passed = [];
  async function ask(user, i) {
    if (await instances[i % 2](`u${user}`).catch(error) && ++passed[user] > LIMIT) say("wrong", name, "let too many through");
  }
  repeat(100, async (user) => {
    passed[user] = 0;
    await Promise.all([0, 1, 2, 3].map((i) => ask(user, i)));
    if (passed[user] === LIMIT) say("ok", name);
    await ask(anyOf([...passed.keys()]), user);
  });
}

load("flexible", [0, 1].map(flexible));
Promise.all([0, 1].map(middleware)).then((instances) => load("express", instances));
