"""A keyspace with a size limit: how well it keeps its size, how many reads it hits, and what that costs."""
import itertools
import random
import re
import time
from functools import partial
from statistics import mean

from harness.cluster import Cluster, expect, wait_for
from harness.resp import Client

from ..clients import CLIENTS, R, ask
from ..load_tool import KEYS, VALUE, LoadTool
from ..loads import BILLION, Load, repeat, strings
from ..results import CAIRN, Figures
from ..run import Run
from ..servers import target_of

KEY_WEIGHT = 16 + len("key:") + 12 + len(VALUE)  # A key of the loads counts so much towards a limit.
POPULATION = 20  # Requests ask for so many times the keys that fit.
BATCH = 100
NEW_KEYS = f"SET key:{R} {VALUE}"


def limit(port: int, size: int, policy: str) -> None:
    ask(port, "CONFIG", "SET", "maxmemory", size, "maxmemory-policy", policy)


def zipf_keys(population: int, count: int, seed: int) -> list[str]:
    """The chance of a key falls with its rank to the power of 0.99."""
    weights = list(itertools.accumulate(rank ** -0.99 for rank in range(1, population + 1)))
    return [f"key:{number:012}" for number in random.Random(seed).choices(range(population), cum_weights=weights, k=count)]


def hit_share(port: int, keys: list[str]) -> float:
    """Reads each key, and writes those that are missing."""
    misses = 0
    with Client(port, 60) as client:
        for at in range(0, len(keys), BATCH):
            batch = keys[at:at + BATCH]
            missing = [key for key, value in zip(batch, client.pipeline([("GET", key) for key in batch])) if value is None]
            expect(set(client.pipeline([("SET", key, VALUE) for key in missing])) <= {b"OK"}, "a SET is refused")
            misses += len(missing)
    return 1 - misses / len(keys)


def limit_redis_to_keys(port: int, keys: int) -> None:
    """Redis counts its tables and buffers too, so its limit is what it uses with that many keys."""
    with Client(port) as client:
        for at in range(0, keys, BATCH):
            client.pipeline([("SET", f"old:{number:012}", VALUE) for number in range(at, at + BATCH)])
    used = re.search(rb"used_memory:(\d+)", ask(port, "INFO", "memory"))
    assert used
    limit(port, int(used[1]), "allkeys-lru")
    ask(port, "FLUSHALL")


def hits(run: Run, keys: int) -> None:
    """Each of Cairn's caches gets room for the keys that Redis has kept."""
    redis = run.servers.redis().port
    limit_redis_to_keys(redis, keys)
    warming, measured = (zipf_keys(POPULATION * keys, count * keys, seed) for seed, count in enumerate((20, 10)))
    hit_share(redis, warming)
    theirs = [{"hits": hit_share(redis, measured), "keys": ask(redis, "DBSIZE")}]
    port = run.servers.cluster(1).ports()[0]

    def ours(policy: str) -> dict[str, list[Figures]]:
        ask(port, "FLUSHALL")
        limit(port, 0, "noeviction")  # The node forgets the uses of the keys.
        limit(port, int(theirs[0]["keys"]) * KEY_WEIGHT, policy)
        hit_share(port, warming)
        return {CAIRN: [{"hits": hit_share(port, measured), "keys": ask(port, "DBSIZE")}], "Redis' LRU": theirs}
    for name in ("LRU", "LFU"):
        run.cell(f"hits of {name}, Zipf 0.99", partial(ours, "allkeys-" + name.lower()))


def sizes_under_load(cluster: Cluster, keys: int, seconds: float, kills: bool) -> Figures:
    """DBSIZE counts exactly, and all keys have the same weight. With `kills` a node dies after a third of the time."""
    port, sizes = cluster.ports()[0], list[float]()
    written = LoadTool(port, NEW_KEYS.split(), CLIENTS, seconds, 16, keys=BILLION)
    began = time.monotonic()
    while written.process.poll() is None:
        if kills and time.monotonic() > began + seconds / 3:
            cluster.nodes[2].kill()
        sizes.append(ask(port, "DBSIZE") / keys)
        time.sleep(0.05)
    got = written.result(60)
    expect(got["errors"] == 0, got["error"])
    if kills:
        cluster.nodes[2].start().wait_ready()
        cluster.wait_caught_up()
    return {"lowest": min(sizes), "mean": mean(sizes), "highest": max(sizes), "times the limit written": got["operations"] / keys}


def hits_across_failover(cluster: Cluster, keys: int, policy: str) -> Figures:
    port, requests = cluster.ports()[0], zipf_keys(POPULATION * keys, 24 * keys, 3)
    ask(port, "FLUSHALL")
    limit(port, keys * KEY_WEIGHT, policy)
    hit_share(port, requests[:20 * keys])
    before = hit_share(port, requests[20 * keys:22 * keys])
    cluster.nodes[2].kill()
    after = hit_share(port, requests[22 * keys:])
    cluster.nodes[2].start().wait_ready()
    wait_for(lambda: cluster.ranges_led_by(cluster.nodes[2]), "the node leads again", 60)
    return {"after / before": after / before}


def three_nodes(run: Run, keys: int) -> None:
    cluster = run.servers.cluster()
    port = cluster.ports()[0]
    limit(port, KEYS * KEY_WEIGHT, "allkeys-lru")
    repeat(port, NEW_KEYS, 2 * KEYS)
    for name, kills in (("size / limit under load", False), ("size / limit across a failover", True)):
        run.repeat(name, partial(sizes_under_load, cluster, KEYS, 4 * run.options.seconds, kills))

    def once(policy: str) -> dict[str, list[Figures]]:
        return {CAIRN: [hits_across_failover(cluster, keys, policy)]}
    for name in ("LRU", "LFU"):
        run.cell(f"hits of {name} just after a failover", partial(once, "allkeys-" + name.lower()))


def speed(run: Run) -> None:
    """Redis keeps no files here, as is usual for a cache."""
    cairns = [target_of(run.servers.cluster(1)) for _ in range(2)]
    redises = [run.servers.redis() for _ in range(2)]
    for name, (limited, free) in ((CAIRN, cairns), ("Redis", redises)):
        limit(limited.port, 1 << 30, "allkeys-lfu")
        for server in (limited, free):
            strings(server.port)
        run.race(f"pipelined GETs, {name}", [(server, Load(side, f"GET key:{R}")) for server, side in ((limited, "LFU"), (free, "no policy"))], pipeline=16)
        limit(limited.port, 2 * KEYS * KEY_WEIGHT, "allkeys-lfu")
        repeat(limited.port, NEW_KEYS, 2 * KEYS)
        run.race(f"pipelined SETs, {name}", [(server, Load(side, NEW_KEYS, keys=BILLION)) for server, side in ((limited, "evicting"), (free, "no limit"))],
                 pipeline=16)


def cache(run: Run) -> None:
    """a keyspace with a size limit: its size under load, its hits vs. those of Redis, and the speed of GET and SET"""
    for part in (partial(hits, run, run.options.keys), partial(three_nodes, run, run.options.keys), partial(speed, run)):
        part()
        run.servers.end_servers()
