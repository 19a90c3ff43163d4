// The client-side cache of node-redis: it answers repeated reads, and drops what another client has changed.
const { BasicClientSideCache, BasicPooledClientSideCache } = require("redis");
const { cluster, error, nodeRedis, pause, repeat, say, tag } = require("./common");

const cache = new (cluster ? BasicPooledClientSideCache : BasicClientSideCache)();
Promise.all([nodeRedis(0, { RESP: 3, clientSideCache: cache }), nodeRedis(1)]).then(([reader, writer]) => {
  // The busy key changes during a kill. The quiet ones are cached before it and change after it.
  for (const [name, keys] of [["busy", 1], ["quiet", 8]]) {
    repeat(50, async (n) => {
      const key = `${tag}cache:${name}${n % keys}`;
      await writer.set(key, String(n));
      for (const end = Date.now() + 20000; await reader.get(key).catch(error) !== String(n); await pause(10)) {
        if (Date.now() > end) return say("wrong", key, "stays stale");
      }
      const hits = cache.stats().hitCount;
      await reader.get(key);
      if (cache.stats().hitCount > hits) say("ok", name);
    });
  }
});
