"""One node with ten times as much data as its memory.budget. Values are 1 KB of random bytes."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Callable, Iterator, Sequence

from harness.cluster import Node, cpu_seconds, expect, metrics, wait_for
from harness.command_line import cairnd
from harness.operations import compact_all

from ..clients import CLIENTS, R, ask, seconds
from ..load_tool import LoadTool
from ..processes import status_mib, wait_quiet
from ..results import CAIRN, NO_URING, Figures
from ..run import Run
from ..servers import Servers
from ..standard.uring import FORBID

VALUE_BYTES = 1024
PIPELINE = 16
WARM_KEYS = 20_000  # So many fit into the block cache.
STEADY_READS, STEADY_WRITES = 10_000, 2_000  # a second
ZIPF = ("--zipf=0.99",)
PATIENCE = 1800  # seconds


def key_count(run: Run) -> int:
    return int(run.options.mib) * 10 * 1_000_000 // VALUE_BYTES


def address(node: Node) -> str:
    return f"--address=127.0.0.1:{node.admin}"


def finish(load: LoadTool, limit: float | None = PATIENCE) -> dict[str, float]:
    got = load.result(limit)
    expect(got["errors"] == 0 and got["nulls"] == 0, f"{got['nulls']} empty replies, {got['errors']} errors: {got['error']}")
    return dict(got)


def fill(node: Node, keys: int, *command: str) -> None:
    finish(LoadTool(node.client, command or ["SET", "key:__next_int__", "__value__"], 8, 0, 64, requests=keys))


def drop_from_page_cache(folder: pathlib.Path) -> None:
    for path in folder.glob("*.sst"):
        with contextlib.suppress(FileNotFoundError), path.open("rb", 0) as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


@contextlib.contextmanager
def out_of_page_cache(folder: pathlib.Path) -> Iterator[None]:
    """Drops the SSTables in `folder` from the page cache at the start, and then twice a second."""
    over = threading.Event()

    def keep_dropping() -> None:
        while not over.wait(0.5):
            drop_from_page_cache(folder)
    drop_from_page_cache(folder)
    with ThreadPoolExecutor(1) as threads:
        dropping = threads.submit(keep_dropping)
        try:
            yield
        finally:
            over.set()
            dropping.result()


def tables_of(node: Node) -> pathlib.Path:
    return pathlib.Path(node.directory, "data", "sst")


def device_bytes(pid: int) -> int:
    return int(re.findall(r"^read_bytes: (\d+)", pathlib.Path(f"/proc/{pid}/io").read_text(), re.M)[0])


def gets(node: Node, keys: int, length: float, pipeline: int = 1, rate: int = 0, options: Sequence[str] = (), writes: int = 0) -> Figures:
    """`writes` is the number of SETs a second beside the GETs."""
    with out_of_page_cache(tables_of(node)):
        if keys == WARM_KEYS:  # The block cache takes what is read twice.
            finish(LoadTool(node.client, ["GET", f"key:{R}"], CLIENTS, 0, PIPELINE, keys=keys, requests=10 * keys))
        writer = LoadTool(node.client, ["SET", f"key:{R}", "__value__"], 8, length, rate=writes, keys=keys) if writes else None
        spent, read = cpu_seconds(node.pid), device_bytes(node.pid)
        got = finish(LoadTool(node.client, [*options, "GET", f"key:{R}"], CLIENTS, length, pipeline, rate=rate, keys=keys))
        costs = {"cpu_us": 1e6 * (cpu_seconds(node.pid) - spent), "device_bytes": device_bytes(node.pid) - read}
        if writer:
            finish(writer)
    return {name: got[name] for name in ("rps", "p99_ms", "p9999_ms")} | {name: cost / got["operations"] for name, cost in costs.items()}


def fio_reads(file: pathlib.Path, length: float) -> Figures:
    """Random direct reads of 4 KiB, 64 at a time."""
    words = ["fio", "--name=reads", f"--filename={file}", "--readonly", "--rw=randread", "--bs=4k", "--direct=1", "--ioengine=io_uring",
             "--iodepth=64", "--norandommap", "--time_based", f"--runtime={round(1000 * length)}ms", "--output-format=json"]
    return {"rps": json.loads(subprocess.check_output(words, timeout=PATIENCE))["jobs"][0]["read"]["iops"]}


def db_bench(folder: pathlib.Path, run: Run, *options: str) -> str:
    words = ["db_bench", f"--db={folder}", f"--num={key_count(run)}", f"--value_size={VALUE_BYTES}", "--compression_type=lz4", "--compression_ratio=1",
             "--bloom_bits=10", f"--cache_size={run.options.mib << 19}", *options]
    return subprocess.run(words, capture_output=True, text=True, check=True, timeout=PATIENCE).stdout


def rocksdb_reads(folder: pathlib.Path, run: Run, writes: int = 0) -> Figures:
    """RocksDB's own benchmark has a thread for each client, direct reads, and no network."""
    said = db_bench(folder, run, "--use_existing_db", "--use_direct_reads", "--histogram", f"--threads={CLIENTS}", f"--duration={round(run.options.seconds)}",
                    "--benchmarks=" + ("readwhilewriting" if writes else "readrandom"), f"--benchmark_write_rate_limit={writes * VALUE_BYTES}")
    rate, p99, p9999 = (float(re.findall(pattern, said)[0]) for pattern in (r"(\d+) ops/sec\b", r"P99: ([\d.]+)", r"P99\.99: ([\d.]+)"))
    return {"rps": rate, "p99_ms": p99 / 1000, "p9999_ms": p9999 / 1000}


def only(names: Sequence[str], measure: Callable[[], Figures]) -> Figures:
    figures = measure()
    return {name: figures[name] for name in names}


def restart(node: Node, keys: int, prefix: Sequence[str] = ()) -> None:
    """Then reads for as long as a node takes to find out that the page cache is of no use."""
    node.terminate()
    node.start(prefix).wait_ready(180)
    wait_quiet([node.pid])
    wait_for(lambda: gets(node, keys, 2, PIPELINE) and metrics(node.admin)["cairn_lsm_direct_reads_total"], "direct reads", PATIENCE)


def cold(run: Run) -> None:
    """GETs of values that are in no cache, vs. warm ones, fio and RocksDB; --mib is the memory.budget"""
    keys, length, folder = key_count(run), run.options.seconds, run.servers.folder()
    # The warm keys have a node of their own, because reading them would teach the other one that its page cache is of use.
    node, warm = (run.servers.cluster(1, {"memory.budget": f"{run.options.mib}MiB", "cluster.balance": False}).nodes[0] for _ in range(2))
    for one, count in ((node, keys), (warm, WARM_KEYS)):
        fill(one, count)
        compact_all(one, PATIENCE)
    fio: dict[str, Callable[[], Figures]] = {}
    if shutil.which("fio"):
        subprocess.run(["fio", "--name=fill", f"--filename={folder}/fio", f"--size={keys * VALUE_BYTES}", "--rw=write", "--bs=4m", "--direct=1"],
                       stdout=subprocess.DEVNULL, check=True)
        fio["fio"] = partial(fio_reads, folder / "fio", length)
    else:
        run.programs.notes.append("fio is left out: it is not installed")

    uniform, rates, tails = partial(gets, node, keys, length), ("rps", "cpu_us"), ("rps", "p99_ms", "p9999_ms")
    for side, prefix in ((NO_URING, FORBID), (CAIRN, ())):
        if run.wants(side):
            restart(node, keys, prefix)
            run.compare(f"{side}, uniform", {"cold": partial(only, rates, uniform), "warm": partial(only, rates, partial(gets, warm, WARM_KEYS, length))})
            run.compare(f"{side}, pipelined", {"cold": partial(only, ["rps"], partial(uniform, PIPELINE)), **fio})
    for name, options in (("uniform", ()), ("Zipf", ZIPF)):
        run.repeat(f"{CAIRN}, {name} at full speed", partial(uniform, options=options))
        steady = partial(uniform, rate=STEADY_READS, options=options)
        run.compare(f"{CAIRN}, {name} at {STEADY_READS:,} a second", {
            f"during {STEADY_WRITES:,} SETs": partial(only, tails[1:], partial(steady, writes=STEADY_WRITES)), "alone": partial(only, tails[1:], steady)})
    if not shutil.which("db_bench"):
        run.programs.notes.append("RocksDB is left out: db_bench is not installed")
    elif run.wants(f"{CAIRN} and RocksDB"):
        db_bench(folder / "rocksdb", run, "--benchmarks=fillseq,waitforcompaction", "--disable_wal")
        for name, writes in (("alone", 0), (f"during {STEADY_WRITES:,} SETs", STEADY_WRITES)):
            run.compare(f"{CAIRN} and RocksDB, {name}", {CAIRN: partial(only, tails, partial(uniform, writes=writes)),
                                                         "RocksDB": partial(rocksdb_reads, folder / "rocksdb", run, writes)})


def scan_all(node: Node, keys: int) -> None:
    found = subprocess.run(["redis-cli", "-p", str(node.client), "--scan"], capture_output=True, check=True).stdout.count(b"\n")
    expect(found == keys, f"SCAN has found {found} of {keys} keys")


def search(node: Node, documents: int) -> None:
    def last_page(_: int) -> None:
        page = ask(node.client, "FT.SEARCH", "posts", "*", "SORTBY", "at", "LIMIT", documents - 10, 10)
        expect(page[0] == documents and len(page) == 21, "the last page is wrong")
    with ThreadPoolExecutor(8) as threads:
        list(threads.map(last_page, range(8)))


def budget_steps(run: Run, servers: Servers, ranges: int) -> Figures:
    store, keys = servers.folder(), key_count(run)
    documents = keys // 50
    settings = {"memory.budget": f"{run.options.mib}MiB", "cluster.ranges": ranges, "cluster.balance": False, "backup.stores": f"main={store}",
                "backup.bytes_per_second": 0}
    peaks: dict[str, float] = {}

    def step(name: str, node: Node, *actions: Callable[[], object]) -> None:
        pathlib.Path(f"/proc/{node.pid}/clear_refs").write_text("5")  # The kernel forgets the peak so far.
        took = sum(map(seconds, actions))
        peaks[name] = status_mib(node.pid, "VmHWM") / run.options.mib
        parts = (f"{key.split(chr(34))[1]} {size / 2**20:.0f}" for key, size in metrics(node.admin).items()
                 if key.startswith("cairn_memory_bytes{") and size >= 2**20)
        print(f"    {ranges} ranges, {name}: {peaks[name]:.2f} in {took:.0f} s; then, in MiB: {', '.join(parts)}", flush=True)
    node = servers.cluster(1, settings).nodes[0]
    ask(node.client, "FT.CREATE", "posts", "PREFIX", 1, "post:", "SCHEMA", "at", "NUMERIC", "SORTABLE")
    post = ("HSET", "post:__next_int__", "at", "__next_int__", "body", "__value__")
    step("load", node, partial(fill, node, keys - documents), partial(fill, node, documents, *post))
    step("compact", node, partial(compact_all, node, PATIENCE))
    step("scan", node, partial(scan_all, node, keys), partial(gets, node, keys - documents, 3, PIPELINE))
    step("search", node, partial(search, node, documents))
    step("back up", node, partial(cairnd, "backup", "create", address(node)))
    node.kill()
    shutil.rmtree(node.directory)
    node = servers.cluster(1, settings).nodes[0]
    step("restore", node, partial(cairnd, "backup", "restore", address(node)))
    expect(ask(node.client, "DBSIZE") == keys, "keys are missing after the restore")
    return peaks


def memory_budget(run: Run) -> None:
    """the peak of resident memory vs. a memory.budget of --mib, while ten times as much is loaded, compacted, scanned, searched, saved and restored"""
    def peaks(ranges: int) -> Figures:
        with Servers() as servers:
            return budget_steps(run, servers, ranges)
    for ranges in (16, 1000):
        run.repeat(f"{ranges} ranges", partial(peaks, ranges))
