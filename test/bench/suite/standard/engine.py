"""The storage engine beside RocksDB and LevelDB, through `cairn-bench engine`."""
import csv
import re
import subprocess
import tempfile
import time

from harness.cluster import expect

from ..programs import TOOLS
from ..results import CAIRN, Cell
from ..run import Run

ROCKSDB, LEVELDB = "RocksDB", "LevelDB"
ENGINES = {"cairn": CAIRN, "rocksdb": ROCKSDB, "leveldb": LEVELDB}
ROUNDS_MAX = 3
WORKLOADS = {
    "fillseq": "puts in order",
    "fillrandom": "puts in random order",
    "fillsync": "durable puts of one client",
    "fillsync16": "durable puts of 16 clients",
    "readrandom": "gets, with everything in the cache",
    "readmissing": "gets of absent keys",
    "readzipf": "gets by Zipf's law",
    "readzipf_tenth": "the same with a cache for a tenth",
    "readrandom_tenth": "gets, with a tenth in the cache and the rest in the page cache",
    "readwhilewriting": "gets during 50,000 puts a second",
    "readseq": "scans",
    "readreverse": "scans backwards",
    "seekrandom": "ten rows from a random key on",
}


def one_round(run: Run, directory: str, workloads: list[str], engines: list[str]) -> list[dict[str, str]]:
    done = subprocess.run([str(TOOLS / "cairn-bench"), "engine", "--dir", directory, "--keep-data", "--rounds", "1", "--keys", str(run.options.keys),
                           "--workloads", ",".join(workloads), "--engines", ",".join(engines)],
                          capture_output=True, text=True, timeout=run.seconds_left())
    expect(done.returncode == 0, "cairn-bench engine: " + done.stderr[-300:].strip())
    run.result.setting.update({ENGINES[name]: version for name, version in re.findall(r"^(\w+db) \(([\d.]+)", done.stderr, re.M)})
    return list(csv.DictReader(done.stdout.split("\n\n")[0].splitlines()))


def built_in() -> list[str]:
    """Asked for an engine that it lacks, the program names those that it has."""
    said = subprocess.run([str(TOOLS / "cairn-bench"), "engine", "--engines", "?"], capture_output=True, text=True).stderr
    return [name for name in said.partition("\n")[0].split() if name in ENGINES]


def engine(run: Run) -> None:
    """the storage engine vs. RocksDB and LevelDB; three rounds, or as many as the time allows"""
    workloads, engines = [name for name in WORKLOADS if run.wants(name)], built_in()
    run.programs.notes += [f"{side} is left out: cairn-bench was built without it" for name, side in ENGINES.items() if name not in engines]
    if not workloads:
        return
    cells: dict[str, Cell] = {}
    with tempfile.TemporaryDirectory(prefix="cairn-bench-engine-") as directory:
        for number in range(min(run.options.rounds, ROUNDS_MAX)):
            began = time.monotonic()
            for row in one_round(run, directory + "/engines", workloads, engines[number:] + engines[:number]):
                figures = {"rps": float(row["ops_per_s"]), "cpu_us": float(row["cpu_us_per_op"])}
                cells.setdefault(row["workload"], {}).setdefault(ENGINES[row["engine"]], []).append(figures)
            for name, cell in cells.items():
                run.keep(name, cell)
            if run.end - time.monotonic() < 1.2 * (time.monotonic() - began):
                run.programs.notes.append(f"the engines had time for {number + 1} of their rounds")
                break
