// sentinel_app.js ioredis|node-redis|bullmq
// Finds its node through SENTINEL. With CA it uses TLS, PASSWORD, and the user `sentinel` for its sentinels.
const fs = require("fs");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");
const { createSentinel } = require("redis");
const { error, repeat, say } = require("./common");

const library = process.argv[2];
const name = "mymaster";
const sentinels = process.env.PORTS.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const { CA, PASSWORD: password, SENTINEL_PASSWORD: sentinelPassword } = process.env;
const tls = CA && { ca: fs.readFileSync(CA) };

function ioredis(options) {
  const secure = tls && { tls, sentinelTLS: tls, enableTLSForSentinelMode: true, password, sentinelUsername: "sentinel", sentinelPassword };
  return new Redis({ name, sentinels: [...sentinels], connectionName: library, ...secure, ...options }).on("error", error);
}

function count(client) {
  let last = 0;
  repeat(20, async () => {
    const value = await client.incr(library);
    say(...(value > last ? ["ok", "write"] : ["wrong", "the counter went from", last, "to", value]));
    last = value;
  });
}

const programs = {
  ioredis: () => count(ioredis({ failoverDetector: true })),

  async "node-redis"() {
    const socket = tls && { tls: true, ...tls };
    const client = createSentinel({ name, sentinelRootNodes: sentinels, nodeClientOptions: { name: library, socket, password },
                                    sentinelClientOptions: tls ? { socket, username: "sentinel", password: sentinelPassword } : {} });
    await client.on("error", error).connect();
    count(client);
  },

  bullmq() {
    const options = () => ({ connection: ioredis({ maxRetriesPerRequest: null }) });
    const queue = new Queue("jobs", options()).on("error", error);
    const work = async (job) => { say("ran", "job", job.data); say("ok", "write"); };
    // A job whose worker lost a reply stalls. These limits return it to the queue within seconds instead of a minute.
    new Worker("jobs", work, { ...options(), lockDuration: 4000, stalledInterval: 500, maxStalledCount: 100 }).on("error", error);
    repeat(50, async (n) => {
      await queue.add("job", n, { removeOnComplete: true });
      say("sent", "job", n);
    });
  },
};
programs[library]();
