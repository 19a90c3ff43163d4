"""What secondary indexes cost, on three nodes, and on one beside RediSearch."""
import functools
import os
import time
from typing import Any, Callable, Sequence

from harness.cluster import cpu_seconds, expect, wait_for
from harness.resp import Client

from ..clients import R, ask, checked, milliseconds, pipe, seconds
from ..load_tool import LoadTool
from ..loads import BILLION, Load
from ..processes import wait_quiet
from ..results import CAIRN, REDIS_7, Cell, Figures
from ..run import Run
from ..servers import RedisTarget

SCHEMA = ("SCHEMA", "mail", "TAG", "team", "TAG", "age", "NUMERIC")
SCOPES = {"local": (), "global": ("SCOPE", "GLOBAL"), "async": ("SCOPE", "GLOBAL", "ASYNC")}
GET = Load("GET", f"GET plain:{R}", may_miss=True)
NOTE = "x" * 40
HITS = 10
DIMENSIONS, VECTOR_QUERIES, COMPARED_QUERIES = 384, 10, 3
REDISEARCH = os.environ.get("REDISEARCH", "/usr/lib/redis/modules/redisearch.so")  # Debian's redis-redisearch puts it there.
CITIES, PRICES, SEARCHES = 5, 10_000, 50
# The first four match a fifth of the documents.
FIRST_PAGES = {"a tag": ("@city:{c1}",), "a word": ("w1",), "an interval": ("@price:[2000 3999]",), "a tag, sorted": ("@city:{c1}", "SORTBY", "price"),
               "a tag and a word": ("@city:{c1} w1",), "a rare tag": ("@team:{t7}",)}


def fill(port: int, prefix: str, count: int) -> None:
    pipe(port, (["HSET", f"{prefix}:{n:012}", "mail", f"{n:012}", "team", f"{n // HITS:012}", "age", n % 90, "name", "Ada", "note", NOTE]
                for n in range(count)))


def create(port: int, name: str, *scope: str) -> None:
    """The index covers the keys that begin with its name."""
    ask(port, "FT.CREATE", name, "PREFIX", 1, name + ":", *scope, *SCHEMA)


def is_built(port: int, name: str) -> bool:
    info = ask(port, "FT.INFO", name)
    return all(int(info[info.index(figure) + 1]) == 0 for figure in (b"indexing", b"lag_ms"))


def await_index(port: int, name: str) -> None:
    wait_for(lambda: is_built(port, name), "the index " + name, 300, 0.2)


def backfill(run: Run, port: int, name: str) -> None:
    def gets() -> list[Figures]:
        got = LoadTool(port, GET.command.split(), 10, 3 * run.options.seconds, rate=5000).result(600)
        expect(got["errors"] == 0, got["error"])
        return [{"p99_ms": got["p99_ms"]}]

    def beside_before() -> Cell:
        during = gets()
        expect(not is_built(port, name), "the backfill has ended before the measurement; give more --keys or fewer --seconds")
        return {"during a backfill": during, "before": before}
    before, began = gets(), time.monotonic()
    create(port, name)
    run.cell("GET", beside_before)
    await_index(port, name)
    run.record("backfill", {"seconds": time.monotonic() - began})


def local_indexes(run: Run) -> None:
    target = run.servers.cairn(3, {"cluster.balance": False})[0]
    sizes = {"large": run.options.keys, "small": run.options.keys // 10}
    for name, count in sizes.items():
        fill(target.port, name, count)
    create(target.port, "small")
    await_index(target.port, "small")
    wait_quiet(target.pids, 2, 0.15)  # The work that the load has left would slow the GETs before the backfill.
    backfill(run, target.port, "large")
    large, small = ((target, Load(f"{count:,} documents", f"FT.SEARCH {name} @team:{{{R}}}", keys=count // HITS)) for name, count in sizes.items())
    run.race(f"query with {HITS} hits vs. GET", [large, (target, GET)], clients=1, figure="p50_ms")
    run.race(f"query with {HITS} hits by size", [large, small], clients=1, figure="p50_ms")
    create(target.port, "indexed")
    await_index(target.port, "indexed")
    run.race("HSET of three indexed fields", [(target, Load(prefix, f"HSET {prefix}:{R} mail {R} team {R} age {R} name Ada note {NOTE}", keys=BILLION))
                                              for prefix in ("indexed", "unindexed")])


def scopes(run: Run) -> None:
    target, count = run.servers.cairn(3, {"cluster.balance": False, "cluster.ranges": 64})[0], run.options.keys // 10
    for name, scope in SCOPES.items():
        fill(target.port, name, count)
        create(target.port, name, *scope)
        await_index(target.port, name)
    run.race("query with one hit", [(target, Load(name, f"FT.SEARCH {name} @mail:{{{R}}}", keys=count)) for name in ("global", "local")])
    for scope_name in ("global", "async"):
        run.race(f"write of a term, {scope_name}", [(target, Load(name, f"HSET {name}:{R} mail m{R}", keys=count)) for name in (scope_name, "local")])


def indexes(run: Run) -> None:
    """queries and writes with local and global indexes of documents, and GET during a backfill"""
    local_indexes(run)
    run.servers.end_servers()
    scopes(run)


def json_indexes(run: Run) -> None:
    """indexed writes and queries of JSON documents vs. those of hashes"""
    def document(mail: str, team: str, age: object) -> str:
        return f'{{"mail":"{mail}","team":"{team}","age":{age},"name":"Ada","note":"{NOTE}"}}'
    target, count = run.servers.cairn(3, {"cluster.balance": False})[0], run.options.keys
    fill(target.port, "hash", count)
    pipe(target.port, (["JSON.SET", f"json:{n:012}", "$", document(f"{n:012}", f"{n // HITS:012}", n % 90)] for n in range(count)))
    create(target.port, "hash")
    ask(target.port, *"FT.CREATE json ON JSON PREFIX 1 json: SCHEMA $.mail AS mail TAG $.team AS team TAG $.age AS age NUMERIC".split())
    for name in ("json", "hash"):
        await_index(target.port, name)
    run.race(f"query with {HITS} hits", [(target, Load(name, f"FT.SEARCH {name} @team:{{{R}}}", keys=count // HITS)) for name in ("json", "hash")])
    # A number of JSON cannot begin with the zeros of the load's numbers.
    writes = {"json": f"JSON.SET json:{R} $ '{document(R, R, '1' + R)}'", "hash": f"HSET hash:{R} mail {R} team {R} age 1{R} name Ada note {NOTE}"}
    run.race("write of three indexed fields", [(target, Load(name, command, keys=BILLION)) for name, command in writes.items()])


def search(run: Run) -> None:
    """the first 10 of many hits on one node vs. RediSearch, and the time until an index is built"""
    def create_shop(port: int, name: str) -> None:
        ask(port, "FT.CREATE", name, "SCHEMA", "city", "TAG", "team", "TAG", "price", "NUMERIC", "SORTABLE", "title", "TEXT")

    def fields(n: int) -> list[object]:
        return ["city", f"c{n % CITIES}", "team", f"t{n // HITS}", "price", n * 7919 % PRICES, "title", f"item w{n // CITIES % CITIES} n{n % 1000}"]

    def query_until_built(name: str) -> None:
        wait_for(lambda: ask(cairn.port, "FT.SEARCH", name, "@team:{t7}") and is_built(cairn.port, name), "the index " + name, 300, 0.1)

    def first_page(target: RedisTarget, query: Sequence[str]) -> Figures:
        with Client(target.port, 600) as client:
            before = cpu_seconds(*target.pids)
            times = sorted(milliseconds(checked, client, "FT.SEARCH", "shop", *query, "LIMIT", 0, HITS) for _ in range(SEARCHES))
            return {"processor_ms": 1000 * (cpu_seconds(*target.pids) - before) / SEARCHES, "p50_ms": times[SEARCHES // 2]}
    cairn = run.servers.cairn(1)[0]
    sides = {CAIRN: cairn}
    creation = seconds(create_shop, cairn.port, "shop")
    pipe(cairn.port, (["HSET", f"item:{n}", *fields(n)] for n in range(run.options.keys)))
    run.record("an index before its documents", {"create_seconds": creation, "seconds_after_load": seconds(query_until_built, "shop")})
    if REDIS_7 in run.programs.paths and os.path.exists(REDISEARCH):
        peer = sides["RediSearch"] = run.servers.redis("--loadmodule", REDISEARCH)
        create_shop(peer.port, "shop")
        pipe(peer.port, (["FT.ADD", "shop", f"item:{n}", 1, "FIELDS", *fields(n)] for n in range(run.options.keys)))  # Version 1 does not follow HSET.
    else:
        run.programs.notes.append(f"RediSearch is left out: it needs redis-server and {REDISEARCH}")
    wait_quiet(cairn.pids)
    for name, query in FIRST_PAGES.items():
        totals = {side: ask(target.port, "FT.SEARCH", "shop", *query)[0] for side, target in sides.items()}
        expect(len(set(totals.values())) == 1, f"{name}: the numbers of hits differ: {totals}")
        run.compare(f"{name}, {totals[CAIRN]:,} hits", {side: functools.partial(first_page, target, query) for side, target in sides.items()})
    run.record("an index after its documents", {"seconds": seconds(create_shop, cairn.port, "later") + seconds(query_until_built, "later")})


def vectors(run: Run) -> None:
    """exact KNN of vectors with a passage of text each: its hits and its CPU time vs. those of NumPy on one thread"""
    os.environ["OPENBLAS_NUM_THREADS"] = "1"
    import numpy  # Only this section needs it.

    def nearest(metric: str, point: Any) -> list[bytes]:
        query = ("FT.SEARCH", metric, f"*=>[KNN {HITS} @v $point]", "RETURN", 1, "text", "PARAMS", 2, "point", point.tobytes())
        return list(ask(port, *query)[1::2])

    def nearest_by_numpy(metric: str, point: Any) -> list[bytes]:
        rows, point = stored.astype(numpy.float64), point.astype(numpy.float64)
        norms = numpy.linalg.norm(rows, axis=1) * numpy.linalg.norm(point)
        distances = {"L2": lambda: ((rows - point) ** 2).sum(axis=1), "IP": lambda: 1 - rows @ point, "COSINE": lambda: 1 - rows @ point / norms}
        return [b"v:%d" % n for n in numpy.argsort(distances[metric]())[:HITS]]

    def processor_ms(pids: Sequence[int], query: Callable[[Any], object]) -> Figures:
        before = cpu_seconds(*pids)
        for point in points:
            query(point)
        return {"processor_ms": 1000 * (cpu_seconds(*pids) - before) / len(points)}

    def scan() -> Figures:
        """One product of the matrix is the least that any metric needs. Without a fast BLAS, einsum is the faster way."""
        products: list[Callable[[Any], Any]] = [stored.dot, functools.partial(numpy.einsum, "ij,j->i", stored)]
        ways = [processor_ms([os.getpid()], lambda point: numpy.argpartition(product(point), HITS)) for product in products]
        return min(ways, key=lambda figures: figures["processor_ms"])
    target, chance = run.servers.cairn(3, {"cluster.balance": False})[0], numpy.random.default_rng(1)
    stored, points = (chance.standard_normal((count, DIMENSIONS), dtype=numpy.float32) for count in (run.options.keys, VECTOR_QUERIES))
    words, port = [f"word{n}" for n in range(30)], target.port
    pipe(port, (["HSET", f"v:{n}", "v", vector.tobytes(), "text", " ".join(words[n % 20:][:10] * 15)] for n, vector in enumerate(stored)))
    for metric in ("COSINE", "L2", "IP"):
        if not run.wants(f"{metric}: KNN vs. NumPy"):
            continue
        ask(port, "FT.CREATE", metric, "SCHEMA", "text", "TEXT", "v", "VECTOR", "FLAT", 6, "TYPE", "FLOAT32", "DIM", DIMENSIONS, "DISTANCE_METRIC", metric)
        await_index(port, metric)
        wait_quiet(target.pids)
        before = cpu_seconds(*target.pids)
        nearest(metric, points[0])
        run.record(f"{metric}: the first query", {"processor_ms": 1000 * (cpu_seconds(*target.pids) - before)})
        equal = sum(nearest(metric, point) == nearest_by_numpy(metric, point) for point in points[:COMPARED_QUERIES])
        expect(equal == COMPARED_QUERIES, f"{metric}: only {equal} of {COMPARED_QUERIES} queries have the hits of NumPy")
        run.record(f"{metric}: hits vs. NumPy's", {"equal_queries": equal, "queries": COMPARED_QUERIES})
        knn = functools.partial(processor_ms, target.pids, functools.partial(nearest, metric))
        run.compare(f"{metric}: KNN vs. NumPy", {"KNN": knn, "NumPy": scan})
