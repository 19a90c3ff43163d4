const { FlowProducer, Queue, QueueEvents, Worker } = require("bullmq");
const { error, ioredis, pause, repeat, say, tag } = require("./common");

const options = (i) => ({ connection: ioredis(i, { maxRetriesPerRequest: null }), prefix: tag || undefined });
const queue = new Queue("jobs", options(0)).on("error", error);
const flows = new FlowProducer(options(0)).on("error", error);
const events = new QueueEvents("jobs", options(1)).on("error", error);

async function work(job) {
  if (job.name === "retried" && !job.attemptsMade) throw new Error("once");
  if (job.name === "delayed" && Date.now() < job.timestamp + 300) say("wrong", "a delayed job ran early");
  if (job.name === "flow") {
    const values = Object.values(await job.getChildrenValues());
    if (values.join() !== [job.data, job.data].join()) say("wrong", "the children of", job.data, "gave", values);
  }
  say("ran", job.name, job.data);
  return job.data;
}

// A job whose worker lost a reply stalls. These limits return it to the queue within seconds instead of a minute.
const recovery = process.env.STOCK ? {} : { lockDuration: 2000, stalledInterval: 1000, maxStalledCount: 100, runRetryDelay: 500 };
for (const i of [0, 1]) new Worker("jobs", work, { ...options(i), ...recovery, concurrency: 2 }).on("error", error);

async function priorities(n) {
  const own = new Queue(`order${n}`, shared).on("error", error);
  const worker = new Worker(own.name, null, { ...shared, skipStalledCheck: true }).on("error", error);
  try {
    await own.addBulk([3, 1, 2].map((priority) => ({ name: "p", opts: { priority, jobId: `p${priority}` } })));
    const order = [];
    for (let i = 0; i < 3; ++i) order.push((await worker.getNextJob("token", { block: false }))?.opts.priority);
    // A fetch that the client sent twice skips a job.
    const seen = order.filter(Boolean);
    if (seen.join() !== [...seen].sort().join()) say("wrong", "the order of priorities is", order);
    if (seen.length === 3) say("ok", "priority");
  } finally {
    await Promise.all([worker.close(true), own.close()]);
  }
}

const shared = options(0);
const kinds = { plain: {}, delayed: { delay: 300 }, retried: { attempts: 3, backoff: 100 } };
events.on("completed", ({ returnvalue }) => say(returnvalue > 0 ? "ok" : "wrong", "events", returnvalue));
repeat(500, priorities);
repeat(100, async (n) => {
  for (const [kind, opts] of Object.entries(kinds)) {
    await queue.add(kind, n + 1, opts);
    say("sent", kind, n + 1);
  }
  const job = (name) => ({ name, queueName: "jobs", data: n + 1, opts: { attempts: 3 } });
  await flows.add({ ...job("flow"), children: [job("child"), job("child")] });
  say("sent", "flow", n + 1);
  while (await queue.getWaitingCount() > 2) await pause(50);
});
