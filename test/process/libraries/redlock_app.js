const Redlock = require("redlock");
const { error, ioredis, pause, repeat, say, tag } = require("./common");

let holder = null;
for (const i of [0, 1]) {
  const redlock = new Redlock([ioredis(i)], { retryCount: 200, retryDelay: 30, retryJitter: 20 }).on("clientError", error);
  repeat(60, async () => {
    const lock = await redlock.lock([`${tag}redlock:a`, `${tag}redlock:b`], 3000);
    if (lock.expiration <= Date.now()) return;
    if (holder?.expiration > Date.now()) say("wrong", "two hold the lock");
    holder = lock;
    try {
      await pause(30);
      await lock.extend(3000);
    } finally {
      await lock.unlock(); // sets the expiration to 0 before it sends
    }
    say("ok", `holder${i}`);
  });
}
