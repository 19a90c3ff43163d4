"""Further patterns from applications. Each runs at its usual size and at ten times that, to show costs that grow faster than in Redis."""
from collections.abc import Callable

from .catalog import Step, Workload, fill

UNLOCK = "return(redis.call('GET',KEYS[1])==ARGV[1])and(redis.call('DEL',KEYS[1]))"


def locks(held: int) -> Workload:
    return Workload(held, [fill(held, "SET lock<n> other PX 600000"),
                           Step("lock and unlock", 6000, f"SET free<i> <i> NX PX 30000; EVAL {UNLOCK} 1 free<i> <i>"),
                           Step("failed attempt", 20_000, "SET lock<k> <i> NX PX 30000")])


def completion(words: int) -> Workload:
    return Workload(1, [fill(words // 100, "ZADD words 100*[0 <1000000000+r1000000000>]"),
                        Step("ZRANGEBYLEX", 5000, "ZRANGEBYLEX words (<1000+r1000> + LIMIT 0 10")])


def counters(fields: int) -> Workload:
    return Workload(50, [fill(50, f"HSET day<n> {fields}*[page<j> 1]"), Step("HINCRBY", 20_000, f"HINCRBY day<k> page<r{fields}> 1"),
                         Step("HMGET", 5000, f"HMGET day<k> 10*[page<r{fields}>]"), Step("HGETALL", 200_000 // fields, "HGETALL day<k>", 1)])


def reliable_queue(running: int) -> Workload:
    """A job is acknowledged when `running` later ones have begun. As in most libraries, the search for it begins at the newest."""
    take = "LPUSH {q}waiting job<i>; LMOVE {q}waiting {q}active RIGHT LEFT"
    return Workload(1, [Step("", running, take, running, 1), Step("job", 2000, f"{take}; LREM {{q}}active 1 job<i+-{running}>", 1)])


def followers(members: int) -> Workload:
    count = 250_000 // members
    return Workload(20, [fill(20, f"SADD {{f}}<n> {members}*[user:<j+j+j+j+r4>]"),
                         Step("SINTERCARD", count, "SINTERCARD 2 {f}<r10> {f}<10+r10>", 1), Step("SDIFF", count, "SDIFF {f}<r10> {f}<10+r10>", 1),
                         Step("SMISMEMBER", 3000, f"SMISMEMBER {{f}}<k> 20*[user:<r{4 * members}>]")])


def pages(items: int) -> Workload:
    return Workload(items - 20, [fill(items // 100, "ZADD posts 100*[<r1000000> post<i>-<j>]"),
                                 Step("ZREVRANGE", 3000, "ZREVRANGE posts <k> <k+19> WITHSCORES"),
                                 Step("ZCOUNT", 3000, "ZCOUNT posts <r500000> <500000+r500000>")])


def sorting(members: int) -> Workload:
    return Workload(20, [fill(20, f"SADD ids<n> {members}*[<r1000000000>]"), Step("SORT", 100_000 // members, "SORT ids<k> LIMIT 0 20 DESC", 1)])


def field_expiry(fields: int) -> Workload:
    return Workload(1000, [fill(1000, f"HSETEX user<n> EX 3600 FIELDS {fields} {fields}*[session<j> <t50>]"),
                           Step("HGETEX", 6000, f"HGETEX user<k> EX 3600 FIELDS 1 session<r{fields}>"),
                           Step("HGETALL", 30_000 // fields, "HGETALL user<k>")])


def rebuilt_hash(fields: int) -> Workload:
    count = 50_000 // fields
    return Workload(5, [Step("HSET and RENAME", count, f"HSET {{r}}new<i> {fields}*[sku<j> <t30>]; RENAME {{r}}new<i> {{r}}prices<n>", 1, 1),
                        Step("COPY", count, "COPY {r}prices<n> {r}copy<n> REPLACE", 1, 1)])


def log_shipping(lines: int) -> Workload:
    return Workload(1, [Step("RPUSH and LPOP", 100_000 // lines, f"RPUSH log {lines}*[<t200>]; LPOP log {lines}", 1, 1)])


def cohorts(size: int) -> Workload:
    return Workload(7, [fill(7, f"SET {{b}}<n> <b{size}>"),
                        Step("BITOP and BITCOUNT", 20_000_000 // size, "BITOP AND {b}week 7*[{b}<j>]; BITCOUNT {b}week", 1, 1)])


SHAPES: dict[str, tuple[Callable[[int], Workload], int]] = {
    "locks": (locks, 2000), "completion": (completion, 20_000), "counters": (counters, 200), "reliable queue": (reliable_queue, 50),
    "followers": (followers, 500), "pages": (pages, 10_000), "sorting": (sorting, 200), "field expiry": (field_expiry, 10),
    "rebuilt hash": (rebuilt_hash, 500), "log shipping": (log_shipping, 100), "cohorts": (cohorts, 125_000),
}
USES = {f"{name} of {size:,}": shape(size) for name, (shape, usual) in SHAPES.items() for size in (usual, 10 * usual)}
