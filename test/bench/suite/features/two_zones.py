"""What a primary and a standby zone cost: the latency of writes, the lag, a switchover and a promotion."""
import itertools
import secrets
import time
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from statistics import median
from typing import Any, Callable

from harness.cluster import Cluster, Node, metrics, slot_of, wait_for
from harness.command_line import cairnd_at
from harness.lab import Lab
from harness.operations import call
from harness.resp import Error

from ..clients import checked, milliseconds
from ..results import Figures
from ..run import Run

ROUND_TRIP_MS, WRITES_PER_SECOND, BATCH, PROBES, RANGES, MANY_RANGES = 40, 5000, 10, 41, 16, 1000
KEYS = [f"k{i}" for i in range(1000)]


def key_of_each_range(ranges: int) -> list[str]:
    keys = {slot_of(f"r{i}"): f"r{i}" for i in range(50_000)}
    return [next(keys[slot] for slot in range(16384 * i // ranges, 16384) if slot in keys) for i in range(ranges)]


class TwoZones:
    """A lab with two nodes in each zone. East is the primary."""

    def __init__(self, run: Run) -> None:
        run.servers.end_servers()
        self.run = run
        self.lab = Lab(str(run.servers.folder()), "--sites", "east,west", f"--cluster.ranges={RANGES}", "--cluster.follow_clients=false", nodes=4)
        run.servers.ending.callback(self.lab.stop)
        self.lab.wait_well()
        nodes = [Node(str(run.servers.folder()), self.lab.port + i, i + 1) for i in range(4)]
        self.east, self.west = nodes[0::2], nodes[1::2]
        self.name_primary("east,west")

    def get(self, path: str) -> Any:
        return call(self.west[0], "GET", path)[1]

    def name_primary(self, zones: str) -> None:
        def has_settled() -> bool:
            status = self.get("/v1/cluster")
            return status["status"] == "ok" and "leader_zones_unmet" not in str(status["notes"]) and not self.get("/v1/jobs")
        cairnd_at(self.west[0], "keyspace", "set", "default", "--leader-zones", zones)
        wait_for(has_settled, "the placement", self.run.seconds_left(), 0.2)

    def delay(self) -> None:
        self.lab("delay", ROUND_TRIP_MS // 2, "east", "west")

    def write_during(self, work: Callable[[], Figures]) -> Figures:
        """Increments keys through east at a fixed rate. After a stall, the writes that are due go in one pipeline."""
        keys, sent, errors, longest = itertools.cycle(KEYS), 0, 0, 0.0
        with ThreadPoolExecutor(1) as pool, self.east[0].client_connection() as client:
            began, result = time.monotonic(), pool.submit(work)
            while not result.done():
                time.sleep(max(0, began + sent / WRITES_PER_SECOND - time.monotonic()))
                now = time.monotonic()
                count = min(max(BATCH, int((now - began) * WRITES_PER_SECOND) - sent), len(KEYS))
                errors += sum(isinstance(reply, Error) for reply in client.pipeline([("INCR", next(keys)) for _ in range(count)]))
                sent, longest = sent + count, max(longest, time.monotonic() - now)
            rate = sent / (time.monotonic() - began)
            stored = sum(int(value or 0) for value in client.pipeline([("GET", key) for key in KEYS]))
        return {**result.result(), "writes per second": rate, "longest wait, ms": 1000 * longest, "errors": errors, "lost": sent - errors - stored}


def write_latency(run: Run) -> Figures:
    zones = TwoZones(run)
    keys = key_of_each_range(RANGES)
    rounds: dict[bool, list[list[float]]] = {False: [], True: []}
    with zones.east[0].client_connection() as client:
        for is_far in (False, True) * 5:  # Taking turns spreads the machine's other load over both.
            if is_far:
                zones.delay()
            rounds[is_far] += [[milliseconds(checked, client, "SET", key, "v" * 64) for key in keys] for _ in range(PROBES)]
            zones.lab("heal")
    near, far = ([median(times) for times in zip(*side)] for side in rounds.values())
    return {"SET without a delay, ms": median(near), "SET, ms": median(far), "worst range's ratio": max(b / a for a, b in zip(near, far))}


def lag_under_load(run: Run) -> Figures:
    def watch() -> Figures:
        lags = []
        for _ in range(int(4 * run.options.seconds)):
            time.sleep(0.25)
            lags.append(metrics(zones.east[0].admin).get("cairn_standby_lag_seconds", float("inf")))
        return {"median lag, s": median(lags), "highest lag, s": max(lags)}
    zones = TwoZones(run)
    zones.delay()
    return zones.write_during(watch)


def switchover(run: Run) -> Figures:
    zones = TwoZones(run)
    zones.delay()
    return zones.write_during(lambda: {"seconds": milliseconds(zones.name_primary, "west,east") / 1000})


def promotion(run: Run, has_token: bool) -> Figures:
    """Without a token, each request of the command has to decide whether it can wait for news of the first users."""
    run.servers.end_servers()
    token = secrets.token_hex()
    settings: dict[str, Any] = {"cluster.ranges": MANY_RANGES, "cluster.moves_per_node": 16}
    if has_token:
        settings["admin.token"] = token
    cluster = Cluster(str(run.servers.folder()), 4, settings)
    run.servers.ending.callback(cluster.kill)
    for node, zone in zip(cluster.nodes, ("west", "west", "east", "east")):
        node.flags.append(f"--cluster.zone={zone}")
        node.start()
    cairnd = partial(cairnd_at, cluster.nodes[0], **({"CAIRN_ADMIN__TOKEN": token} if has_token else {}))
    cairnd("status", "--wait", 50)
    cairnd("keyspace", "set", "default", "--leader-zones", "east,west")
    wait_for(lambda: cairnd("status", code=None).startswith("ok"), "the placement", run.seconds_left(), 1)
    writes = [("SET", key, "v") for key in key_of_each_range(MANY_RANGES)]
    for node in cluster.nodes[2:]:
        node.kill()
    time.sleep(3)  # The survivors notice the loss.
    began = time.monotonic()
    cairnd("recover", "--lost-zone", "east", "--yes")
    with cluster.nodes[0].client_connection(60) as client:
        wait_for(lambda: set(client.pipeline(writes)) == {b"OK"}, "a write to every range", 60)
    return {"ranges": MANY_RANGES, "seconds until all take writes": time.monotonic() - began}


def primary_and_standby(run: Run) -> None:
    """two zones with a round trip of 40 ms: write latency, the lag over --seconds, a switchover under load, and a promotion"""
    for name, row in (("write latency", write_latency), ("lag", lag_under_load), ("switchover", switchover)):
        run.repeat(name, partial(row, run))
    run.repeat("promotion", partial(promotion, run, True))
    run.repeat("promotion without admin.token", partial(promotion, run, False))
