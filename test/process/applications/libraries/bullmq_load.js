// bullmq_load.js ADDS QUEUE SECONDS: ten workers keep a queue busy, while a producer adds ADDS jobs at a time. It prints the counts that
// scripts/bench reads. If PORT lists several ports, separated by commas, each gets ten workers and a producer of the same queue.
const { Queue, Worker } = require("bullmq");

const [adds, name, seconds] = [Number(process.argv[2]), process.argv[3], Number(process.argv[4])];
const connections = process.env.PORT.split(",").map((port) => ({ host: "127.0.0.1", port: Number(port) }));
const runs = [];
let added = 0, done = 0, errors = 0;

(async () => {
  const queues = connections.map((connection) => new Queue(name, { connection }));
  const work = async (job) => { runs[job.data.n] = (runs[job.data.n] || 0) + 1; };
  const workers = connections.map((connection) => new Worker(name, work, { connection, concurrency: 10 }));
  const fail = (error) => { errors++; console.error(error.message); };
  for (const worker of workers) worker.on("completed", () => done++).on("failed", (_, error) => fail(error)).on("error", fail);
  const rest = () => new Promise((resolve) => setTimeout(resolve, 5));
  await Promise.all(workers.map((worker) => worker.waitUntilReady()));
  const end = Date.now() + 1000 * seconds;
  await Promise.all(queues.map(async (queue) => {
    while (Date.now() < end) {
      if (added - done > 200) { await rest(); continue; }
      await Promise.all(Array.from({ length: adds }, () => queue.add("job", { n: added++ }, { removeOnComplete: 100 }).catch(fail)));
    }
  }));
  const inTime = done;
  while (done < added && Date.now() < end + 40000) await rest();
  const lost = added - runs.filter(Boolean).length;
  console.log(JSON.stringify({ jobs: inTime, errors, lost, twice: runs.filter((count) => count > 1).length }));
  process.exit(0);
})();
