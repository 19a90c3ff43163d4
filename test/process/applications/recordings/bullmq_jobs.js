const { Queue, QueueEvents, Worker } = require("bullmq");
const connection = { url: process.env.REDIS_URL };
Error.stackTraceLimit = 0; // keeps paths out of the recording

(async () => {
  const queue = new Queue("jobs", { connection });
  await queue.add("a", {});
  await queue.add("b", {}, { priority: 1, removeOnComplete: true });
  await queue.add("flaky", {}, { attempts: 2, backoff: 500 });
  await queue.add("delayed", {}, { delay: 3000 });
  const worker = new Worker("jobs", async (job) => {
    console.log("ran", job.name);
    if (job.name === "flaky" && !job.attemptsMade) throw new Error("once");
  }, { connection });
  const events = new QueueEvents("jobs", { connection, lastEventId: "0" });
  let left = 4;
  events.on("completed", () => --left || [worker, events, queue].forEach((part) => part.close()));
})();
