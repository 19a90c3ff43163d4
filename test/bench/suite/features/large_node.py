"""What a node with a terabyte needs, at a smaller scale: much data for its memory, many tables, and moves beside clients."""
import pathlib
import re
import subprocess
import time
from functools import partial
from statistics import median
from typing import Callable, Mapping

from harness.cluster import Cluster, Node, cpu_seconds, expect, free_base, metrics, wait_for
from harness.command_line import cairnd
from harness.operations import call, get, id_of, join, post, rest

from ..clients import R, ask, seconds
from ..load_tool import LoadTool
from ..loads import BILLION
from ..processes import status_mib, wait_quiet
from ..results import BEFORE, CAIRN, Cell, Figures
from ..run import Run
from ..servers import DEFAULT_RANGES, pids_of
from .larger_than_memory import (PATIENCE, PIPELINE, STEADY_WRITES, VALUE_BYTES, WARM_KEYS, address, device_bytes, drop_from_page_cache, fill, finish,
                                 gets, out_of_page_cache, restart, tables_of)

SMALL_SHARE = 12  # The small node has this part of the keys.
INSERTS = 50_000  # of a turn
QUIET = 0.1  # A node with many ranges takes some of a processor even when it is idle.
MIB = 1 << 20
INDEXES = 'cairn_memory_bytes{subsystem="table_indexes"}'


def total(node: Node, name: str) -> float:
    """Returns the sum of a metric over its labels."""
    return float(sum(value for key, value in metrics(node.admin).items() if key.split("{")[0] == name))


def folder_bytes(folder: pathlib.Path) -> int:
    return sum(path.stat().st_size for path in folder.rglob("*") if path.is_file())


def cold_start(node: Node, binary: str | None = None) -> Figures:
    node.terminate(60)
    drop_from_page_cache(tables_of(node))
    took = seconds(lambda: node.start(binary=binary).wait_ready(PATIENCE))
    return {"seconds": took, "cpu_seconds": cpu_seconds(node.pid), "tables": len(list(tables_of(node).glob("*.sst")))}


def compare_starts(run: Run, node: Node) -> None:
    run.compare("cold start", {side: partial(cold_start, node, program) for side, program in run.programs.of(CAIRN, BEFORE).items()})
    if BEFORE in run.programs.paths:
        cold_start(node)


def kept_node(run: Run, name: str, keys: int, more: Mapping[str, object]) -> Node:
    """Starts a node in --folder, and loads it unless an earlier run has."""
    folder = pathlib.Path(run.options.folder or run.servers.folder(), name).absolute()
    (folder / "cairn.yaml").unlink(missing_ok=True)
    settings: dict[str, object] = {"memory.budget": f"{run.options.mib}MiB", **more}
    node = Node(str(folder), free_base(), settings=settings, flags=["--bootstrap", "--initial-nodes", "1"])
    run.servers.ending.callback(node.kill)
    node.start().wait_ready(PATIENCE)
    wait_for(lambda: call(node, "POST", "/v1/probe")[0] == 200, "the ranges", 180)
    if not ask(node.client, "EXISTS", f"key:{keys - 1:012}"):
        finish(LoadTool(node.client, ["SET", "key:__next_int__", "__value__"], 8, 0, 64, requests=keys), None)
    wait_quiet([node.pid], 2, QUIET, PATIENCE)
    return node


def peak_during(run: Run, node: Node, action: Callable[[], object]) -> Figures:
    pathlib.Path(f"/proc/{node.pid}/clear_refs").write_text("5")  # The kernel forgets the peak so far.
    spent = cpu_seconds(node.pid)
    took = seconds(action)
    return {"peak / budget": status_mib(node.pid, "VmHWM") / run.options.mib, "seconds": took, "cpu_seconds": cpu_seconds(node.pid) - spent}


def cold_gets(node: Node, keys: int, length: float) -> Figures:
    names = ("cairn_lsm_direct_reads_total", "cairn_lsm_runs_probed_total", "cairn_lsm_reads_total")
    before = [total(node, name) for name in names]
    figures = gets(node, keys, length)
    direct, searched, lookups = (total(node, name) - earlier for name, earlier in zip(names, before))
    return {name: figures[name] for name in ("rps", "cpu_us", "device_bytes")} | {"direct_reads": direct / lookups, "blocks": searched / lookups}


def scrub(node: Node) -> None:
    done = total(node, "cairn_lsm_scrubs_total")
    expect(call(node, "POST", "/v1/storage/scrub")[0] < 300, "the scrub is refused")
    wait_for(lambda: total(node, "cairn_lsm_scrubs_total") > done, "the end of the scrub", 86_400, 0.5)


def back_up(run: Run, node: Node, store: pathlib.Path) -> Figures:
    def is_done() -> bool:
        expect(backup.poll() in (None, 0), "the backup has failed")
        return backup.poll() == 0
    backup = run.servers.process([node.binary, "backup", "create", address(node)], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    figures = peak_during(run, node, lambda: wait_for(is_done, "the end of the backup", 86_400, 0.2))
    return figures | {"backup / SSTables": folder_bytes(store) / total(node, "cairn_lsm_sstable_bytes")}


def inserts(node: Node, budget_mib: int, binary: str, lacks_filters: bool) -> Figures:
    """The time ends when DBSIZE has answered, which waits for the lookups of the new keys."""
    flags, node.flags = node.flags, [*node.flags, f"--memory.budget={budget_mib}MiB", "--storage.memtable_budget_bytes=8MiB"]
    cold_start(node, binary)
    node.flags = flags
    keys = ask(node.client, "DBSIZE")
    wait_quiet([node.pid], 2, limit=PATIENCE)
    expect(("filters of its SSTables on disk" in cairnd("status", address(node))) == lacks_filters, "status does not tell of the filters as expected")
    with out_of_page_cache(tables_of(node)):
        spent, read, began = cpu_seconds(node.pid), device_bytes(node.pid), time.monotonic()
        got = finish(LoadTool(node.client, ["SET", f"new:{R}", "x" * 100], 8, 0, 64, keys=1000 * BILLION, requests=INSERTS))
        expect(ask(node.client, "DBSIZE") >= keys + INSERTS - 10, "keys are missing")
        return {"rps": INSERTS / (time.monotonic() - began), "replies a second": got["rps"], "cpu_us": 1e6 * (cpu_seconds(node.pid) - spent) / INSERTS,
                "device_bytes": (device_bytes(node.pid) - read) / INSERTS}


def large_node(run: Run) -> None:
    """one node with --keys of 1 KB under a memory.budget of --mib: start, cold GETs, peaks of memory, a backup, and inserts without filters"""
    keys, length, store = run.options.keys, run.options.seconds, run.servers.folder()
    settings = {"backup.stores": f"main={store}", "backup.bytes_per_second": 0, "storage.scrub_bytes_per_second": "1GiB", **DEFAULT_RANGES}
    node = kept_node(run, "large", keys, settings)
    table_bytes, index_bytes = total(node, "cairn_lsm_sstable_bytes"), metrics(node.admin)[INDEXES]
    run.record("size", {"GB": table_bytes / 1e9, "data / budget": table_bytes / MIB / run.options.mib, "table_indexes, %": 100 * index_bytes / table_bytes})
    compare_starts(run, node)
    if run.wants("cold GETs"):
        sides = {"large": (node, keys), "small": (kept_node(run, "small", keys // SMALL_SHARE, settings), keys // SMALL_SHARE)}
        for one, count in sides.values():
            restart(one, count)
        run.compare("cold GETs", {side: partial(cold_gets, one, count, length) for side, (one, count) in sides.items()})
        sides["small"][0].terminate(60)
    actions: dict[str, Callable[[], object]] = {
        "reads": partial(gets, node, keys, 5 * length, PIPELINE),
        "writes": lambda: finish(LoadTool(node.client, ["SET", f"key:{R}", "__value__"], 8, 0, 64, keys=keys, requests=keys // 30)),
        "a scrub": partial(scrub, node)}
    for name, action in actions.items():
        run.cell(f"memory during {name}", partial(lambda one: {CAIRN: [peak_during(run, node, one)]}, action))
    run.cell("memory during a backup", lambda: {CAIRN: [back_up(run, node, store)]})
    ample, short = round(3 * index_bytes / MIB), max(round(1.7 * index_bytes / MIB), 64)
    programs = run.programs.of(CAIRN, BEFORE)
    run.compare("inserts", {**{f"{side}, filters on disk": partial(inserts, node, short, program, True) for side, program in programs.items()},
                            f"{CAIRN}, all filters": partial(inserts, node, max(ample, 64), programs[CAIRN], False)})


def turn_counts(node: Node) -> dict[float, float]:
    """Returns for each bound in seconds how many turns of the range loop have taken no longer."""
    found = ((re.fullmatch(r'cairn_loop_turn_duration_seconds_bucket\{loop="range\w*",le="(.*)"\}', key), count) for key, count in metrics(node.admin).items())
    return {float(match[1]): count for match, count in found if match}


def loop_turns(node: Node, keys: int, length: float) -> Figures:
    """The longest turn is the upper bound of its bucket, and a bucket is half as wide as its bound."""
    before, spent = turn_counts(node), cpu_seconds(node.pid)
    got = finish(LoadTool(node.client, ["SET", f"key:{R}", "__value__"], 8, length, rate=STEADY_WRITES, keys=keys))
    turns = {bound: count - before[bound] for bound, count in turn_counts(node).items()}
    longest = min(bound for bound, count in turns.items() if count == max(turns.values()))
    return {"longest turn, ms": 1000 * longest, "longest wait, ms": got["max_ms"], "% of a core": 100 * (cpu_seconds(node.pid) - spent) / length}


def many_tables(run: Run) -> None:
    """the longest turn of the loop under writes with --keys of 1 KB in many ranges, vs. a node with 16 small ones, and the start"""
    many = kept_node(run, "many", run.options.keys, {"cluster.balance": False, "cluster.ranges": run.options.ranges})
    few = run.servers.cluster(1, {"cluster.balance": False}).nodes[0]
    run.compare(f"{STEADY_WRITES:,} SETs a second", {f"{run.options.ranges:,} ranges": partial(loop_turns, many, run.options.keys, run.options.seconds),
                                                     "16 ranges": partial(loop_turns, few, WARM_KEYS, run.options.seconds)})
    compare_starts(run, many)


def file_bytes_read(cluster: Cluster) -> int:
    return sum(int(re.findall(r"^rchar: (\d+)", pathlib.Path(f"/proc/{pid}/io").read_text(), re.M)[0]) for pid in pids_of(cluster))


def moves(run: Run) -> None:
    """GET while a range of --mib moves, vs. before, and the bytes that the nodes read for it"""
    settings = {"cluster.balance": False, "cluster.ranges": 1, "cluster.split_bytes": "1TiB"}
    cluster = run.servers.cluster(3, settings)
    first = cluster.nodes[0]
    fill(first, run.options.mib * MIB // VALUE_BYTES)
    cairnd("storage", "compact", "--node=all", address(first))
    join(cluster, settings)

    def p99_ms() -> float:
        return finish(LoadTool(first.client, ["GET", f"key:{R}"], 10, 1, rate=5000, keys=1000))["p99_ms"]

    def received() -> float:
        return float(sum(metrics(node.admin)['cairn_consensus_snapshot_bytes_total{direction="in"}'] for node in cluster.nodes))

    def rounds() -> Cell:
        cell: Cell = {"during a move": [], "before": []}
        for _ in range(run.options.rounds):
            wait_quiet(pids_of(cluster))
            cell["before"].append({"p99_ms": median(p99_ms() for _ in range(3))})
            now = cluster.range_of("key")
            holders = {replica["node"] for replica in now["replicas"]}
            source, target = max(holders - {now["leader"]["node"]}), min({id_of(node) for node in cluster.nodes} - holders)
            read, moved, began = file_bytes_read(cluster), received(), time.monotonic()
            expect(post(cluster, f"/v1/ranges/{now['id']}/move?from={source}&to={target}")[0] == 202, "the move is refused")
            windows = [p99_ms()]
            while get(cluster, "/v1/jobs"):
                expect(len(windows) < PATIENCE, "the move does not end")
                windows.append(p99_ms())
            moved = received() - moved
            cell["during a move"].append({"p99_ms": median(windows)})
            costs.append({"p99_ms of the worst second": max(windows), "MiB a second": moved / MIB / (time.monotonic() - began),
                          "bytes read / moved": (file_bytes_read(cluster) - read) / moved})
        return cell
    costs: list[Figures] = []
    rest(cluster)
    run.cell("GET", rounds)
    if costs:
        run.record("the move", *costs)
