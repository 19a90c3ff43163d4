// A producer that waits for the result of each job.
const { Queue, QueueEvents, Worker } = require("bullmq");
const { error, ioredis, repeat, say, tag } = require("./common");

const options = (i) => ({ connection: ioredis(i, { maxRetriesPerRequest: null }), prefix: tag || undefined });
const queue = new Queue("doubles", options(0)).on("error", error);
// It reads from the first event on: the first job may end before its first read.
const events = new QueueEvents("doubles", { ...options(0), lastEventId: "0-0" }).on("error", error);
new Worker("doubles", async (job) => 2 * job.data.n, { ...options(1), runRetryDelay: 500 }).on("error", error);

repeat(50, async (n) => {
  const result = await (await queue.add("double", { n })).waitUntilFinished(events, 20000);
  say(result === 2 * n ? "ok" : "wrong", "result", result);
});
