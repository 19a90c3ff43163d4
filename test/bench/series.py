#!/usr/bin/env python3
"""Measures time series beside peers, in one run. Ratios are medians of runs that take turns.

  codecs   bytes a sample and speed of both codecs on the sets of --data
  files    bytes of SSTables for these sets, beside VictoriaMetrics' files
  add      TS.ADD on 10,000 series beside SET, one node, 50 clients, pipeline 16
  average  the average of a million samples, beside InfluxDB

A set is a file *.txt.xz, where a line "# name" begins a series and the others are "milliseconds value", or a file *.csv.xz
with a date and a column for each series. The peers are Debian's victoria-metrics and influxd, from PATH."""
import argparse
import contextlib
import csv
import json
import lzma
import math
import os
import subprocess
import sys
import time
import urllib.parse
import urllib.request
from datetime import datetime, timezone
from pathlib import Path
from statistics import median
from typing import Callable, Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import BINARY, Cluster, Workspace, expect, free_base, http_request, metrics, wait_for  # noqa: E402
from resp import Client  # noqa: E402

Series = dict[int, str]  # values by time


def read_set(path: Path) -> list[Series]:
    with lzma.open(path, "rt") as lines:
        if path.name.endswith(".csv.xz"):
            rows = list(csv.reader(lines))[1:]
            times = [int(datetime.fromisoformat(row[0]).replace(tzinfo=timezone.utc).timestamp()) * 1000 for row in rows]
            return [{ms: row[column] for ms, row in zip(times, rows)} for column in range(1, len(rows[0]))]
        found: list[Series] = []
        for line in lines:
            if line.startswith("#"):
                found.append({})
            else:
                ms, value = line.split()
                found[-1][int(ms)] = value
        return found


def sets_of(options: argparse.Namespace) -> dict[str, list[Series]]:
    paths = {path.name.split(".")[0]: path for path in sorted(Path(options.data).glob("*.xz"))}
    expect(paths and set(options.sets) <= set(paths), f"--data has the sets {sorted(paths)}")
    return {name: read_set(paths[name]) for name in options.sets or paths}


def post(port: int, path: str, body: str) -> bytes:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", body.encode(), timeout=120) as answer:
        return bytes(answer.read())


@contextlib.contextmanager
def peer(command: list[str], port: int, health: str, environment: dict[str, str]) -> Iterator[None]:
    with subprocess.Popen(command, env=os.environ | environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as process:
        try:
            wait_for(lambda: http_request(port, "GET", health)[0] < 300, command[0], 30, 0.1)
            yield
        finally:
            process.terminate()


def load(client: Client, key: str, series: Series) -> None:
    client("TS.CREATE", key)
    samples = sorted(series.items())
    for at in range(0, len(samples), 1000):
        replies = client("TS.MADD", *[word for ms, value in samples[at:at + 1000] for word in (key, ms, value)])
        expect(all(isinstance(reply, int) for reply in replies), f"TS.MADD: {replies[:3]}")


def bytes_of(files: Iterator[Path]) -> int:
    return sum(file.stat().st_size for file in files if file.is_file())


def codecs(workspace: Workspace, options: argparse.Namespace) -> None:
    texts = []
    for name, found in sets_of(options).items():
        texts.append(Path(workspace.path, name + ".txt"))
        texts[-1].write_text("".join("#\n" + "".join(f"{ms} {value}\n" for ms, value in series.items()) for series in found))
    subprocess.run([Path(BINARY).with_name("cairn-bench"), "series", *texts], check=True)


def files(workspace: Workspace, options: argparse.Namespace) -> None:
    named = {f"{name}_{i}": series for name, found in sets_of(options).items() for i, series in enumerate(found)}
    samples = sum(len(series) for series in named.values())
    cluster = Cluster(workspace.sub("cairn"), 1).start()
    admin = cluster.nodes[0].admin
    with Client(cluster.ports()[0]) as client:
        for key, series in named.items():
            load(client, key, series)
    expect(http_request(admin, "POST", "/v1/storage/flush")[0] < 300, "the flush is refused")
    wait_for(lambda: metrics(admin)["cairn_lsm_flushes_total"] >= len(cluster.ranges()), "the flushes")
    cluster.nodes[0].terminate()
    ours = bytes_of(Path(workspace.path, "cairn").rglob("*.sst"))

    port, folder = free_base(), Path(workspace.sub("victoria"))
    command = ["victoria-metrics", f"-httpListenAddr=127.0.0.1:{port}", f"-storageDataPath={folder}", "-retentionPeriod=100y"]
    with peer(command, port, "/health", {}):
        for key, series in named.items():
            post(port, "/api/v1/import/prometheus", "".join(f"{key} {value} {ms}\n" for ms, value in sorted(series.items())))
        post(port, "/internal/force_flush", "")
        post(port, "/internal/force_merge", "")
        wait_for(lambda: "vm_active_force_merges 0" in post(port, "/metrics", "").decode(), "the merge", 120, 1)
    theirs = bytes_of((folder / "data").rglob("*.bin"))
    print(f"{samples} samples: SSTables {ours / samples:.3f} bytes each, VictoriaMetrics without its index {theirs / samples:.3f}; "
          f"ratio {ours / theirs:.2f}")


def in_turns(sides: dict[str, Callable[[], float]], rounds: int, unit: str) -> None:
    """The ratios are those to the last side."""
    figures = [{name: side() for name, side in sides.items()} for _ in range(rounds)]
    last = list(sides)[-1]
    for name in sides:
        print(f"{name}: {median(row[name] for row in figures):.1f} {unit}, ratio {median(row[name] / row[last] for row in figures):.2f}")


def add(workspace: Workspace, options: argparse.Namespace) -> None:
    port = Cluster(workspace.sub("cairn"), 1).start().ports()[0]

    def rate(command: str) -> float:
        tool = ["redis-benchmark", "-p", str(port), "-n", "400000", "-c", "50", "-P", "16", "-r", "10000", "--csv", *command.split()]
        lines = subprocess.run(tool, capture_output=True, text=True, timeout=120, check=True).stdout.splitlines()
        return float(next(csv.reader(lines[-1:]))[1]) / 1000

    with Client(port) as client:
        client.pipeline([["TS.CREATE", f"series:{i:012}", "DUPLICATE_POLICY", "LAST"] for i in range(10_000)])
    in_turns({"TS.ADD": lambda: rate("TS.ADD series:__rand_int__ * __rand_int__"),
              "SET": lambda: rate("SET key:__rand_int__ __rand_int__")}, options.rounds, "thousand a second")


def average(workspace: Workspace, options: argparse.Namespace) -> None:
    series = {1_600_000_000_000 + 1000 * i: f"{50 + 20 * math.sin(i / 500) + i * 7919 % 13 / 10:.2f}" for i in range(1_000_000)}
    mean = sum(map(float, series.values())) / len(series)
    cluster, port, folder = Cluster(workspace.sub("cairn"), 1).start(), free_base(2), workspace.sub("influx")
    settings = {"REPORTING_DISABLED": "true", "MONITOR_STORE_ENABLED": "false", "BIND_ADDRESS": f"127.0.0.1:{port + 1}",
                "HTTP_BIND_ADDRESS": f"127.0.0.1:{port}", "META_DIR": f"{folder}/meta", "DATA_DIR": f"{folder}/data",
                "DATA_WAL_DIR": f"{folder}/wal", "DATA_CACHE_SNAPSHOT_WRITE_COLD_DURATION": "1s"}
    environment = {"INFLUXDB_" + name: value for name, value in settings.items()}

    def influx(query: str) -> bytes:
        return post(port, "/query?" + urllib.parse.urlencode({"db": "bench", "q": query}), "")

    def timed(ask: Callable[[], float]) -> float:
        began = time.perf_counter()
        expect(math.isclose(ask(), mean), "an average is wrong")
        return 1000 * (time.perf_counter() - began)

    with peer(["influxd", "run", "-config", os.devnull], port, "/ping", environment), Client(cluster.ports()[0]) as client:
        load(client, "load", series)
        influx("CREATE DATABASE bench")
        lines = [f"load value={value} {ms}" for ms, value in series.items()]
        for at in range(0, len(lines), 50_000):
            post(port, "/write?db=bench&precision=ms", "\n".join(lines[at:at + 50_000]))
        wait_for(lambda: bytes_of(Path(folder, "wal").rglob("*.wal")) == 0, "InfluxDB's files", 60, 0.5)
        in_turns({"Cairn": lambda: timed(lambda: float(client("TS.RANGE", "load", "-", "+", "AGGREGATION", "avg", 1 << 60)[0][1])),
                  "InfluxDB": lambda: timed(
                      lambda: json.loads(influx("SELECT mean(value) FROM load"))["results"][0]["series"][0]["values"][0][1])},
                 3 * options.rounds, "ms")


def main() -> None:
    sections = {section.__name__: section for section in (codecs, files, add, average)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("section", choices=sections)
    parser.add_argument("--data", default=".", help="the folder of the sets")
    parser.add_argument("--sets", nargs="*", default=[], help="their names; all without it")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    sections[options.section](Workspace("series-bench"), options)


if __name__ == "__main__":
    main()
