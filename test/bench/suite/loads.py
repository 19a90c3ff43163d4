"""The commands that are measured, and the data that they need."""
import dataclasses
import random
from typing import Callable

from harness.cluster import expect

from .clients import MILLION, R, ask, pipe
from .load_tool import KEYS, VALUE, LoadTool

BILLION = 1000 * MILLION
SOME = 100_000  # items of a collection that is not the large sorted set
PENDING = 500_000
SAME = "{__same_int__}"


def repeat(port: int, command: str, count: int, keys: int = BILLION) -> None:
    """Outside of the measured time."""
    got = LoadTool(port, command.split(), 4, 0, 100, keys=keys, requests=count).result(120)
    expect(got["errors"] == 0, f"{command.split()[0]}: {got['error']}")


def fill(port: int, command: str, key: str, count: int, first: int = 0) -> None:
    """Adds members whose names are the numbers from `first` on, with the 12 digits that the load programs use."""
    rng, end = random.Random(1), first + count

    def score() -> list[float]:
        if command == "GEOADD":
            return [rng.uniform(5, 15), rng.uniform(45, 55)]
        return [rng.randrange(BILLION)] if command == "ZADD" else []
    pipe(port, ([command, key, *(word for i in range(at, min(at + 500, end)) for word in (*score(), f"{i:012}"))] for at in range(first, end, 500)))


def strings(port: int, prefix: str = "") -> None:
    repeat(port, f"SET {prefix}key:{R} {VALUE}", 5 * KEYS, KEYS)  # That leaves out one key in 150.


def hashes(port: int) -> None:
    repeat(port, f"HSET hash:{R} field {VALUE}", 5 * KEYS, KEYS)


def sorted_set(port: int) -> None:
    fill(port, "ZADD", "zset", MILLION)


def collections(port: int) -> None:
    for command, key in (("RPUSH", "list"), ("SADD", "set"), ("GEOADD", "places")):
        fill(port, command, key, SOME)


def streams(port: int) -> None:
    for key in ("stream", "pending"):
        ask(port, "XGROUP", "CREATE", key, "g", 0, "MKSTREAM")
    repeat(port, "XADD pending 0-* f v", PENDING)
    pipe(port, ["XREADGROUP GROUP g c COUNT 500 STREAMS pending >".split()] * (PENDING // 500))


def nothing(_port: int) -> None:
    pass


def unread(port: int) -> int:
    group = ask(port, "XINFO", "GROUPS", "stream")[0]
    return int(group[group.index(b"lag") + 1])


@dataclasses.dataclass(frozen=True)
class Stock:
    """What a command takes its items from."""
    left: Callable[[int], int]  # by port
    supply: str  # a command that adds one
    floor: int = SOME  # about so many are left after a turn

    def provide(self, port: int, requests: int) -> None:
        if (lacking := self.floor + requests - self.left(port)) > 0:
            repeat(port, self.supply, lacking)

    def check(self, port: int) -> None:
        expect(self.left(port) > 0, "the load has run dry")


@dataclasses.dataclass(frozen=True)
class Load:
    name: str
    command: str  # Quotes are the shell's. INDEX becomes one number below `keys` for a whole round: a rank may not have leading zeros
    data: Callable[[int], None] = nothing  # Neighbours with the same data and `writes` share their servers.
    writes: bool = True
    keys: int = KEYS
    pipelines: tuple[int, ...] = (16,)
    stock: Stock | None = None
    most: int = 3 * MILLION  # requests of a turn
    may_miss: bool = False  # Otherwise a turn fails if more than a tenth of its replies are null.


SET = Load("SET", f"SET key:{R} {VALUE}", pipelines=(1, 16))
GET = Load("GET", f"GET key:{R}", strings, writes=False, pipelines=(1, 16))
LPUSH = Load("LPUSH", "LPUSH list xxx")
SADD = Load("SADD", f"SADD set {R}", keys=BILLION)
XADD = Load("XADD", "XADD stream * f xxx")
ZADD = Load("ZADD", f"ZADD zset {R} new{R}", sorted_set, keys=BILLION, most=40_000)  # All its turns add less than half.
COMMON = (
    Load("INCR", f"INCR counter:{R}"),
    Load("HSET", f"HSET hash:{R} field {VALUE}"),
    LPUSH,
    Load("RPOP", "RPOP list", stock=Stock(lambda port: ask(port, "LLEN", "list"), LPUSH.command)),
    SADD,
    XADD,
    Load("PFADD", f"PFADD sketch {R}", keys=BILLION),
)
SORTED = (
    Load("ZINCRBY", f"ZINCRBY zset 1000 {R}", sorted_set, keys=MILLION),
    ZADD,
    Load("ZPOPMIN", "ZPOPMIN zset", sorted_set, stock=Stock(lambda port: ask(port, "ZCARD", "zset"), ZADD.command, MILLION), most=ZADD.most),
    Load("ZRANK", f"ZRANK zset {R}", sorted_set, writes=False, keys=MILLION),
    Load("ZRANGE", "ZRANGE zset INDEX INDEX", sorted_set, writes=False, keys=MILLION),
)
MORE = (
    Load("SETEX", f"SETEX key:{R} 3600 {VALUE}", strings),
    Load("EXPIRE", f"EXPIRE key:{R} 3600", strings),
    Load("MULTI of 5 writes", f"MULTI ; SET {SAME}a {VALUE} ; INCR {SAME}b ; HSET {SAME}c f {VALUE} ; SET {SAME}d {VALUE} ; INCR {SAME}e ; EXEC",
         strings),
    Load("MGET of 10", "MGET" + f" key:{R}" * 10, strings, writes=False),
    Load("SCAN", "SCAN __cursor__", strings, writes=False),
    Load("HGET", f"HGET hash:{R} field", hashes, writes=False),
    Load("LINDEX", "LINDEX list INDEX", collections, writes=False, keys=SOME),
    Load("SRANDMEMBER", "SRANDMEMBER set", collections, writes=False),
    Load("GEOSEARCH", f"GEOSEARCH places FROMMEMBER {R} BYRADIUS 5 km", collections, writes=False, keys=SOME),
    Load("SPOP", "SPOP set", stock=Stock(lambda port: ask(port, "SCARD", "set"), SADD.command), most=SOME),
    Load("XADD with MAXLEN", "XADD capped MAXLEN ~ 1000 * f xxx"),
    Load("XREADGROUP", "XREADGROUP GROUP g c COUNT 1 STREAMS stream >", streams, stock=Stock(unread, XADD.command), most=SOME),
    Load("XACK", f"XACK pending g 0-{R}", streams, keys=PENDING, most=PENDING // 25),  # Most entries stay pending.
)
