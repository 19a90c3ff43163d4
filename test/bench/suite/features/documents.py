"""JSON documents and Bloom filters, beside the plain commands that do a similar job."""
import json
import shlex
from typing import Any

from harness.cluster import expect, metrics

from ..clients import R, ask, pipe, rate
from ..loads import BILLION, Load
from ..processes import wait_quiet
from ..results import REDIS_BENCHMARK, Figures
from ..run import Run
from ..servers import target_of

KEYS = 10_000


def item(number: int) -> dict[str, Any]:
    return {"id": number, "name": f"item {number:06}", "price": 12.5, "sold": 0, "tags": ["new", "small"], "note": "x" * 40}


def text_of(document: object) -> str:
    return json.dumps(document, separators=(",", ":"))


def documents(run: Run) -> None:
    """JSON.SET and JSON.GET of 1 KiB vs. SET and GET, and NUMINCRBY in 1 MiB vs. 4 KiB, on one node"""
    cluster = run.servers.cluster(1)
    target = target_of(cluster)
    text = text_of({"order": 1, "paid": True, "items": [item(i) for i in range(8)]})
    pipe(target.port, (words for i in range(KEYS) for words in (["JSON.SET", f"json:{i:012}", "$", text], ["SET", f"text:{i:012}", text])))
    pairs = {"JSON.SET": (f"JSON.SET json:{R} $ {shlex.quote(text)}", f"SET text:{R} {shlex.quote(text)}"),
             "JSON.GET": (f"JSON.GET json:{R} $", f"GET text:{R}")}
    for name, commands in pairs.items():
        run.race(name, [(target, Load(command.split()[0], command, keys=KEYS)) for command in commands], pipeline=16, generator=REDIS_BENCHMARK)

    def increment(key: str, path: str) -> Figures:
        wait_quiet(target.pids)
        return {"us": 1e6 / rate(target.port, f"JSON.NUMINCRBY {key} {path} 1", 20_000)}

    def written() -> float:
        return metrics(cluster.nodes[0].admin)["cairn_log_written_bytes_total"]

    def logged(path: str, size: int) -> Figures:
        """Each command has a write of the log to itself, with its padding. In a pipeline they would share their rows."""
        before = written()
        for _ in range(200):
            ask(target.port, "JSON.NUMINCRBY", "large", path, 1)
        return {"log bytes / size": (written() - before) / 200 / size}
    shapes = {"an array": (lambda count: [item(i) for i in range(count)], "$.items[-1].sold"),
              "a wide object, last member": (lambda count: {f"k{count - 1 - i}": item(i) for i in range(count)}, "$.items.k0.sold")}
    for name, (make, path) in shapes.items():
        large = text_of({"items": make(8192)})
        for key, content in (("large", large), ("small", text_of({"items": make(32)}))):
            expect(ask(target.port, "JSON.SET", key, "$", content) == b"OK", "JSON.SET of " + key)
        run.compare(f"NUMINCRBY in {name}", {"1 MiB": lambda: increment("large", path), "4 KiB": lambda: increment("small", path)})
        run.record(f"its log in {name}", logged(path, len(large)))


def bloom(run: Run) -> None:
    """BF.ADD vs. SADD, and the false hits of full filters vs. the promised rate, on one node"""
    target, count = run.servers.cairn(1)[0], run.options.keys
    ask(target.port, "BF.RESERVE", "filter", 0.01, 10_000_000)
    run.race("pipeline 16", [(target, Load("BF.ADD", f"BF.ADD filter {R}", keys=BILLION)), (target, Load("SADD", f"SADD set {R}", keys=BILLION))],
             pipeline=16, generator=REDIS_BENCHMARK)

    def hits(command: str, first: int) -> int:
        return sum(sum(ask(target.port, command, "full", *range(at, at + 1000))) for at in range(first, first + count, 1000))
    for name, promised, words in (("one layer", 0.01, [count, "NONSCALING"]), ("one layer", 0.001, [count, "NONSCALING"]), ("grown from 100", 0.01, [100])):
        ask(target.port, "DEL", "full")
        ask(target.port, "BF.RESERVE", "full", promised, *words)
        hits("BF.MADD", 0)
        expect(hits("BF.MEXISTS", 0) == count, "the filter has forgotten an item")
        run.record(f"{name}, {promised}", {"false hits / promised": hits("BF.MEXISTS", count) / count / promised})
