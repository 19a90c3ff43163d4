// socketio_app.js classic|sharded ioredis|node-redis: two servers with one browser each.
const { createServer } = require("http");
const { createAdapter, createShardedAdapter } = require("@socket.io/redis-adapter");
const { Server } = require("socket.io");
const { io: connect } = require("socket.io-client");
const { ioredis, listen, nodeRedis, repeat, say, tag } = require("./common");

const [kind, library] = process.argv.slice(2);

async function server(i) {
  // Until it is ready, a cluster client of ioredis takes its seeds for the nodes, and the adapter asks these.
  const ready = (connection) => new Promise((resolve) => connection.once("ready", () => resolve(connection)));
  const client = () => (library === "ioredis" ? ready(ioredis(i)) : nodeRedis(i));
  const [publisher, subscriber] = await Promise.all([client(), client()]);
  // The tag only puts the channels on the node that is killed.
  const adapter = kind === "sharded" ? createShardedAdapter(publisher, subscriber, { channelPrefix: `${tag}sharded` })
                                     : createAdapter(publisher, subscriber, { key: `${tag}${library}` });
  const http = createServer();
  const io = new Server(http, { adapter }).on("connection", (socket) => socket.join("room"));
  // The adapter does not wait for its subscriptions, and a request that comes before them is never answered.
  if (kind !== "sharded") await subscriber.subscribe(`${tag}behind`, () => {});
  const browser = connect(await listen(http), { transports: ["websocket"], forceNew: true });
  browser.on("news", (from, to) => from !== i && say("ok", `${to}${i}`));
  await new Promise((resolve) => browser.once("connect", resolve));
  return io;
}

Promise.all([0, 1].map(server)).then((servers) => servers.forEach((io, i) => {
  repeat(50, async () => {
    io.emit("news", i, "all");
    io.to("room").emit("news", i, "room");
  });
  repeat(100, async () => {
    const { length } = await io.fetchSockets();
    if (length === 2) say("ok", `fetch${i}`);
    if (length > 2) say("wrong", "fetchSockets found", length);
  });
}));
