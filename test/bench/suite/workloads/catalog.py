"""The workloads. They were chosen to find Cairn's weak spots, not to represent an average application."""
import dataclasses
import enum
from typing import Any


class Kind(enum.Enum):
    PLAIN = enum.auto()
    COLD = enum.auto()  # Cairn restarts with almost no cache, and its files are dropped from the page cache.
    RECONNECT = enum.auto()  # Each operation opens a connection.
    SCAN = enum.auto()  # The operations are the keys that one whole SCAN returns.
    EXPIRE = enum.auto()  # The step lasts until no key is left.


@dataclasses.dataclass
class Step:
    """A step without a name only prepares data. templates.py explains `template`."""
    name: str
    count: int
    template: str
    pipeline: int = 16
    flushes: int = 0  # Cairn flushes its memtables so often during the step, the last time at its end.
    kind: Kind = Kind.PLAIN


@dataclasses.dataclass
class Workload:
    keys: int
    steps: list[Step]
    skew: float = 0
    nodes: int = 1
    settings: dict[str, Any] = dataclasses.field(default_factory=dict)


def fill(count: int, template: str, flushes: int = 1) -> Step:
    return Step("", count, template, flushes=flushes)


def cold(template: str) -> Step:
    return Step("cold read", 1024, template, kind=Kind.COLD)


def aging(count: int, template: str, times: int = 3) -> list[Step]:
    """Cost must not grow with age, so the operation is measured again after many more of its kind and several flushes."""
    return [Step("new", count, template), fill(times * count, template, 6), Step("aged", count, template)]


def mix(*shares: tuple[int, str]) -> str:
    return "|".join(template for share, template in shares for _ in range(share))


def hset(key: str, fields: int = 10, size: int = 100) -> str:
    return f"HSET {key} {fields}*[field<j> <t{size}>]"


def string_cache(key_bytes: int, value_bytes: int, skew: float, sets: int, deletes: int, gets: int) -> Workload:
    prefix = "k" * (key_bytes - 5)
    requests = mix((sets, f"SET {prefix}<k> <t{value_bytes}> EX 3600"), (deletes, f"DEL {prefix}<k>"), (gets, f"GET {prefix}<k>"))
    return Workload(20_000, [fill(20_000, f"SET {prefix}<n> <t{value_bytes}> EX 3600"), Step("mix", 30_000, requests)], skew)


def large_values(size: int) -> Workload:
    keys, pipeline = 100_000_000 // size, 16 if size < 50_000 else 1
    steps = [Step("", keys, f"SET v<n> <t{size}>", pipeline, 1), Step("SET", keys, f"SET v<k> <t{size}>", pipeline, 1),
             Step("GET", keys, "GET v<k>", pipeline), Step("EXISTS", max(keys, 500), "EXISTS v<k>"), Step("SCAN", keys, "", kind=Kind.SCAN)]
    return Workload(keys, steps, settings={"memory.budget": "128MiB"})


def bitmap(size: int, keys: int, writes: int) -> Workload:
    return Workload(keys, [fill(keys, f"SET b<n> <b{size}>"), Step("GETBIT", 10_000, f"GETBIT b<k> <r{8 * size}>"),
                           Step("SETBIT", writes, f"SETBIT b<k> <r{8 * size}> 1"), Step("BITCOUNT", 250_000_000 // size, "BITCOUNT b<k>", 1)])


def eviction(keys: int, store: str) -> Workload:
    return Workload(keys, [fill(1, "CONFIG SET maxmemory 16mb maxmemory-policy allkeys-lru"), fill(keys, store), *aging(keys // 2, store, 2)])


def expiry(keys: int, store: str) -> Workload:
    return Workload(keys, [fill(keys, store), Step("all keys", keys, "PEXPIRE c<n> 500", 64, 1, Kind.EXPIRE)])


def collections(keys: int, create: str, read: str, change: str, *more: Step) -> Workload:
    reads = max(keys // 2, 3000)
    return Workload(keys, [Step("create", keys, create, flushes=1), Step("read", reads, read), *more, Step("change", 8000, change),
                           fill(16_000, change, 6), Step("aged read", reads, read), cold(read)])


def hashes(keys: int, fields: int, size: int) -> Workload:
    return collections(keys, hset("c<n>", fields, size), "HGETALL c<k>", f"HSET c<k> field<r{fields}> <t{size}>")


def sets(keys: int, members: int) -> Workload:
    member = f"<10000+r{2 * members}>"
    return collections(keys, f"SADD c<n> {members}*[<10000+j+j+r2>]", "SMEMBERS c<k>", f"SADD c<k> {member}; SREM c<k> {member}",
                       Step("SISMEMBER", 20_000, f"SISMEMBER c<k> {member}"))


def sorted_sets(keys: int, members: int) -> Workload:
    return collections(keys, f"ZADD c<n> {members}*[<r1000000> user:<j>]", "ZRANGEBYSCORE c<k> 0 +inf LIMIT 0 100", f"ZADD c<k> <r1000000> user:<r{members}>")


def rate_limiter(keys: int, window: int) -> Workload:
    request = f"ZREMRANGEBYSCORE c<k> 0 <i+-{keys * window}>; ZADD c<k> <i> <1700000000000+i>-<r1000000>; ZCARD c<k>; EXPIRE c<k> 600"
    return Workload(keys, [fill(keys * window, request), *aging(6000, request)])


def records() -> Workload:
    """The steps follow the mixes A to F of the Yahoo! Cloud Serving Benchmark."""
    insert, read, update = hset("c<i>") + "; ZADD index <i> c<i>", "HGETALL c<k>", "HSET c<k> field<r10> <t100>"
    scan = "ZRANGEBYSCORE index <k> +inf LIMIT 0 50; 50*[HGETALL c<k+j> ;]"
    return Workload(10_000, [
        Step("insert", 10_000, insert, flushes=1), Step("A", 10_000, mix((1, read), (1, update))), Step("B", 10_000, mix((19, read), (1, update))),
        Step("C", 10_000, read), Step("D", 10_000, mix((19, read), (1, insert))), Step("E", 250, mix((19, scan), (1, insert)), 1),
        Step("F", 10_000, mix((1, read), (1, f"{read}; {update}"))), fill(30_000, "HSET c<r10000> field<r10> <t100>", 7),
        Step("aged C", 10_000, read), cold("HGETALL c<r10000>")], skew=0.99)


MGET = "MGET 100*[c<r10000>]"
SAVE_OBJECT = f"DEL c<k>; {hset('c<k>')}; EXPIRE c<k> 3600"
XADD = "XADD c<n> MAXLEN ~ 1000 * 3*[field<j> <t20>]"
SCHEDULE = "ZADD jobs <i+r10000> <t400><i>"

WORKLOADS = {
    "write-heavy cache": string_cache(44, 1030, 0.3, sets=4, deletes=0, gets=1),
    "read-heavy cache": string_cache(96, 414, 1.3, sets=3, deletes=5, gets=15),
    "values of 4 KB": large_values(4000),
    "values of 100 KB": large_values(100_000),
    "values of 1 MB": large_values(1_000_000),
    "sessions of 20 KB": Workload(2000, [fill(2000, "SET c<n> <t20000> EX 1800"), Step("GET and EXPIRE", 6000, "GET c<k>; EXPIRE c<k> 1800")]),
    "bitmaps of 125 KB": bitmap(125_000, keys=30, writes=3000),
    "bitmaps of 1 MB": bitmap(1_000_000, keys=4, writes=512),
    "bitmaps of 12.5 MB": bitmap(12_500_000, keys=1, writes=3000),
    "logs of 200 KB": Workload(50, [fill(50, "SET c<n> <t200000>"), Step("APPEND", 1024, "APPEND c<k> <t100>")]),
    "HyperLogLogs": Workload(50, [fill(50, "PFADD {h}<n> 3000*[<r1000000>]"), Step("PFADD", 4000, "PFADD {h}<k> <r1000000000>"),
                                  Step("PFCOUNT", 2000, "PFCOUNT {h}<k>"), Step("PFCOUNT of 7", 300, "PFCOUNT 7*[{h}<r50>]")]),
    "eviction of strings": eviction(18_000, "SET c<i> <t1000>"),
    "eviction of hashes": eviction(12_000, hset("c<i>")),
    "expiry of strings": expiry(50_000, "SET c<n> <t100>"),
    "expiry of hashes": expiry(20_000, hset("c<n>", 5)),
    "short connections": Workload(1000, [fill(1000, "SET c<n> <t200>"), Step("GET", 3000, "GET c<k>", 1, kind=Kind.RECONNECT)]),
    "100 keys on three nodes": Workload(10_000, [
        fill(10_000, "SET c<n> <t100>"), Step("MGET", 600, MGET, 1), Step("MGET and SET", 600, MGET + "; SET c<k> <t100>", 1),
        Step("MSET", 150, "MSET 100*[c<r10000> <t100>]", 1)], nodes=3),
    "records": records(),
    "hashes of 10": hashes(20_000, 10, 20),
    "hashes of 50": hashes(2000, 50, 100),
    "hashes below six newer runs": Workload(16_000, [
        fill(16_000, hset("c<i>")), fill(2400, hset("c<i>"), 3), fill(600, hset("c<i>"), 3), Step("read", 5000, "HGETALL c<k>"),
        cold("HGETALL c<k>")], settings={"storage.compaction_scale": 1024}),
    "replaced objects": Workload(5000, [fill(10_000, SAVE_OBJECT), *aging(5000, SAVE_OBJECT), Step("aged read", 10_000, "HGETALL c<k>")]),
    "sets of 20": sets(10_000, 20),
    "sets of 100": sets(2000, 100),
    "sorted sets of 10": sorted_sets(10_000, 10),
    "sorted sets of 100": sorted_sets(1500, 100),
    "capped lists": collections(1000, "LPUSH c<n> 100*[<t50>]", "LRANGE c<k> 0 99", "LPUSH c<k> <t50>; LTRIM c<k> 0 99"),
    "capped streams": Workload(20, [fill(20_000, XADD), *aging(8000, XADD, 2), Step("XRANGE", 1500, "XRANGE c<k> - + COUNT 100")]),
    "algebra of 1000 members": Workload(20, [
        fill(20, "SADD {a}s<n> 1000*[user:<j+j+j+j+r4>]; ZADD {a}z<n> 1000*[<r1000000> user:<j+j+j+j+r4>]"),
        Step("SINTER", 500, "SINTER {a}s<r10> {a}s<10+r10>", 1), Step("SUNIONSTORE", 50, "SUNIONSTORE {a}u<n> {a}s<r10> {a}s<10+r10>", 1),
        Step("ZUNIONSTORE", 50, "ZUNIONSTORE {a}v<n> 2 {a}z<r10> {a}z<10+r10>", 1)]),
    "rate limits of 10": rate_limiter(1000, 10),
    "rate limits of 100": rate_limiter(150, 100),
    "delayed jobs": Workload(1, [fill(10_000, SCHEDULE), *aging(4000, SCHEDULE + "; ZRANGEBYSCORE jobs -inf +inf LIMIT 0 1; ZPOPMIN jobs")]),
    "short queue": Workload(1, aging(8000, "LPUSH jobs <t1500>; RPOP jobs", 5)),
    "leaderboard": Workload(1, aging(6000, "ZADD top <i+r500> <r5000>; ZREMRANGEBYRANK top 0 -501; ZREVRANGE top 0 9")),
}
