"""What an application pays when its keyspace has grown from one range to many.

Each side is a cluster of three nodes, with plain clients on all of them. No key has a hash tag."""
import pathlib
import random
import shlex
import subprocess
from functools import partial
from typing import Callable, NamedTuple, Sequence

from harness.cluster import Cluster, cpu_seconds, expect, http_request
from harness.job_queues import install_modules
from harness.lab import Lab

from ..clients import R, ask, pipe
from ..load_tool import VALUE, LoadTool
from ..results import Cell, Figures
from ..run import Run
from ..servers import FOLLOWING, pids_of
from ..turns import PATIENCE, wait_for_rest
from .any_keys import MONEY, SIDEKIQ_PUSH
from .job_queues import outcome, start_queue
from .larger_than_memory import drop_from_page_cache

KEYS = 20_000
CLIENTS_OF_A_NODE = 11
ONE_WAY_MS = 5
# The cluster places its leaders as it does by default, but sooner. The warm-up gives it time for that.
PLACING: dict[str, object] = {**FOLLOWING, "cluster.follow_clients_time": "4s"}
WARM_SECONDS = 12
COLD_VALUE_BYTES = 600  # The data is then twelve times as large as the block cache.
SMALL_CACHES: dict[str, object] = {"storage.block_cache_bytes": "1MiB", "storage.hot_row_bytes": 0}


class Row(NamedTuple):
    command: str
    beside: str = ""  # A third as many clients send this meanwhile. Their operations do not count.
    spoils: int = 0  # The keys that it deletes, or brings into memory. Its turn ends after it has named half as many as there are.


def transfer_to(account: str) -> str:
    return f"EVAL {shlex.quote(MONEY)} 2 account:{R} {account} 1"


TRANSFER = Row(transfer_to(f"account:{R}"))
HOT_WRITES = {
    "transfer to a hot account": Row(transfer_to("account:hot")),
    "push and pop of Sidekiq": Row(f"{SIDEKIQ_PUSH} ; BRPOP queue:critical queue:default queue:low 5"),
}
HOT_ROWS = {"MGET of 10 with a hot key": Row("MGET hot" + f" key:{R}" * 9, "INCR hot"), **HOT_WRITES}
# The deletions come last, because the other rows need the keys.
COST_ROWS = {
    "SET": Row(f"SET key:{R} {VALUE}"),
    "MGET of 10": Row("MGET" + f" key:{R}" * 10),
    "MGET of 100": Row("MGET" + f" key:{R}" * 100),
    "MSET of 10": Row("MSET" + f" key:{R} {VALUE}" * 10),
    "EXEC on three keys": Row(f"MULTI ; HSET user:{R} seen 1 ; INCR views:{R} ; SADD tags:{R} new ; EXEC"),
    "transfer": TRANSFER,
    **HOT_WRITES,
    "DEL of 10": Row("DEL" + f" key:{R}" * 10, spoils=10),
    "DEL of 100": Row("DEL" + f" key:{R}" * 100, spoils=100),
}
COLD_ROWS = {
    "MGET of 10": Row(COST_ROWS["MGET of 10"].command, spoils=10),
    "MSET of 10": Row(COST_ROWS["MSET of 10"].command, spoils=10),
}


def side_name(ranges: int) -> str:
    return "1 range" if ranges == 1 else f"{ranges} ranges"


def range_counts(run: Run, *fewer: int) -> list[int]:
    expect(run.options.ranges > max(fewer), f"--ranges must be above {max(fewer)}")
    return [run.options.ranges, *fewer]


def start_clients(run: Run, ports: Sequence[int], command: str, seconds: float, clients: int = CLIENTS_OF_A_NODE, requests: int = 0) -> list[LoadTool]:
    tools = [LoadTool(port, shlex.split(command), clients, seconds, keys=KEYS, requests=requests) for port in ports]
    for tool in tools:
        run.servers.ending.callback(tool.process.kill)
    return tools


def finish_clients(tools: Sequence[LoadTool], seconds: float) -> Figures:
    results = [tool.result(seconds + PATIENCE) for tool in tools]
    for result in results:
        expect(result["errors"] == 0, result["error"])
    return {figure: sum(result[figure] for result in results) for figure in ("operations", "rps")}


def run_row(run: Run, ports: Sequence[int], row: Row) -> Figures:
    seconds = run.options.seconds
    beside = start_clients(run, ports, row.beside, seconds, CLIENTS_OF_A_NODE // 3) if row.beside else []
    requests = KEYS // 2 // row.spoils // len(ports) if row.spoils else 0
    figures = finish_clients(start_clients(run, ports, row.command, seconds, requests=requests), seconds)
    finish_clients(beside, seconds)
    expect(figures["rps"] > 0, "no operation has ended in time: give more --seconds")
    return figures


def store_keys(port: int) -> None:
    pipe(port, (("SET", f"key:{number:012}", VALUE) for number in range(KEYS)))


def keep_leaders(ports: Sequence[int]) -> None:
    """A cluster is idle during the turns of the others, and must not move its leaders because of that."""
    for port in ports:
        for setting in ("cluster.balance", "cluster.follow_clients"):
            ask(port, "CONFIG", "SET", setting, "false")


def warm_up(run: Run, sides: Sequence[Sequence[int]]) -> None:
    for ports in sides:
        store_keys(ports[0])
    finish_clients([tool for ports in sides for tool in start_clients(run, ports, TRANSFER.command, WARM_SECONDS, 1)], WARM_SECONDS)
    for ports in sides:
        keep_leaders(ports)


def start_clusters(run: Run, counts: Sequence[int], settings: dict[str, object] = PLACING) -> dict[int, Cluster]:
    return {ranges: run.servers.cluster(3, {**settings, "cluster.ranges": ranges}) for ranges in counts}


def check_ranges(clusters: dict[int, Cluster]) -> None:
    for ranges, cluster in clusters.items():
        led = [len(cluster.ranges_led_by(node)) for node in cluster.nodes]
        print(f"  the nodes with {side_name(ranges)} lead {led}", flush=True)
        expect(len(cluster.ranges()) == ranges, f"the cluster with {side_name(ranges)} has split or merged")


def compare_costs(run: Run, settings: dict[str, object], rows: dict[str, Row], renew_keys: Callable[[Cluster], None]) -> None:
    clusters = start_clusters(run, range_counts(run, 1), settings)
    warm_up(run, [cluster.ports() for cluster in clusters.values()])
    check_ranges(clusters)

    def cost(cluster: Cluster, row: Row) -> Figures:
        pids = pids_of(cluster)
        if row.spoils:
            renew_keys(cluster)
        wait_for_rest(pids)
        before = cpu_seconds(*pids)
        figures = run_row(run, cluster.ports(), row)
        wait_for_rest(pids)
        return {"cpu_us": 1e6 * (cpu_seconds(*pids) - before) / figures["operations"], "rps": figures["rps"]}
    for name, row in rows.items():
        run.compare(name, {side_name(ranges): partial(cost, cluster, row) for ranges, cluster in clusters.items()})


def costs(run: Run) -> None:
    """the CPU time of three nodes for multi-key commands and for transactions on a hot key, with many ranges vs. one"""
    compare_costs(run, PLACING, COST_ROWS, lambda cluster: store_keys(cluster.ports()[0]))


def store_cold_keys(cluster: Cluster) -> None:
    values = random.Random(1)
    pipe(cluster.ports()[0], (("SET", f"key:{number:012}", values.randbytes(COLD_VALUE_BYTES // 2).hex()) for number in range(KEYS)))
    for node in cluster.nodes:
        expect(http_request(node.admin, "POST", "/v1/storage/flush", PATIENCE)[0] < 300, f"node {node.number} does not flush")
    wait_for_rest(pids_of(cluster))
    for node in cluster.nodes:
        for folder in {path.parent for path in pathlib.Path(node.directory).rglob("*.sst")}:
            drop_from_page_cache(folder)


def cold_costs(run: Run) -> None:
    """the CPU time of three nodes for multi-key commands whose keys are in no cache, with many ranges vs. one"""
    compare_costs(run, {**PLACING, **SMALL_CACHES}, COLD_ROWS, store_cold_keys)


def start_bullmq(run: Run, ports: Sequence[int], seconds: float) -> "subprocess.Popen[str]":
    return start_queue(run, "BullMQ", ports[0], seconds, *ports[1:])


def finished_jobs(process: "subprocess.Popen[str]") -> float:
    counts = outcome(process)
    expect(not any(counts[harm] for harm in ("errors", "lost", "twice")), f"the queue has suffered: {counts}")
    return counts["jobs"]


def job_rate(run: Run, ports: Sequence[int]) -> Figures:
    return {"jobs a second": finished_jobs(start_bullmq(run, ports, run.options.seconds)) / run.options.seconds}


def hot_keys(run: Run) -> None:
    """the throughput on a hot key with a round trip of 10 ms between the nodes, with many ranges vs. one"""
    install_modules()
    labs = {}
    for ranges in range_counts(run, 1):
        settings = [f"--{key}={str(value).lower()}" for key, value in PLACING.items()]
        labs[ranges] = lab = Lab(str(run.servers.folder()), *settings, f"--cluster.ranges={ranges}")
        run.servers.ending.callback(lab.stop)
        lab.wait_well()
        lab("delay", ONE_WAY_MS)
    warm_up(run, [lab.ports() for lab in labs.values()])

    def rate(lab: Lab, row: Row) -> Figures:
        return {"rps": run_row(run, lab.ports(), row)["rps"]}
    for name, row in HOT_ROWS.items():
        run.compare(name, {side_name(ranges): partial(rate, lab, row) for ranges, lab in labs.items()})
    run.compare("jobs of BullMQ", {side_name(ranges): partial(job_rate, run, lab.ports()) for ranges, lab in labs.items()})


def queue(run: Run) -> None:
    """the jobs a second of BullMQ with 30 workers on three nodes, with many ranges and with two vs. one"""
    install_modules()
    clusters = start_clusters(run, range_counts(run, 2, 1))
    for process in [start_bullmq(run, cluster.ports(), WARM_SECONDS) for cluster in clusters.values()]:
        finished_jobs(process)
    for cluster in clusters.values():
        keep_leaders(cluster.ports())
    check_ranges(clusters)
    rates: Cell = run.turns.alternate({side_name(ranges): partial(job_rate, run, cluster.ports()) for ranges, cluster in clusters.items()})
    for name in map(side_name, (2, run.options.ranges)):
        run.cell(f"BullMQ on {name}", {side: rates[side] for side in (name, side_name(1))}.copy)
