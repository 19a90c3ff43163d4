const Redlock = require("redlock");
const { error, ioredis, pause, repeat, say, tag } = require("./common");

const patient = { retryCount: 1000, retryDelay: 30 };
const holders = new Set();

async function work(lock) {
  holders.add(lock);
  const now = Date.now();
  if ([...holders].filter(({ expiration }) => expiration > now).length > 1) say("wrong", "two hold the lock");
  await pause(20);
  holders.delete(lock);
}

for (const i of [0, 1]) {
  const redlock = new Redlock([ioredis(i)], { retryCount: 0, retryJitter: 20 }).on("clientError", error);
  repeat(60, async () => {
    const lock = await redlock.lockWithOptions([`${tag}redlock:a`, `${tag}redlock:b`], 3000, patient);
    await work(lock);
    await lock.extend(3000); // Redlock releases the lock if this gets an error, so nothing is done meanwhile
    await work(lock);
    await lock.unlock();
    say("ok", `holder${i}`);
  });
}
