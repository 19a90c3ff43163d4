"""Time series beside Debian's VictoriaMetrics, InfluxDB and Prometheus, which must be in PATH."""
import concurrent.futures
import csv
import http.client
import itertools
import json
import lzma
import math
import os
import random
import subprocess
import time
import urllib.parse
import urllib.request
from datetime import datetime, timezone
from pathlib import Path
from typing import Callable, Iterator

from harness.cluster import expect, free_base, http_request, metrics, wait_for
from harness.remote_storage import HEADERS, Prometheus, labels_of, nested, sample_of, snappy
from harness.resp import Client

from ..clients import R, milliseconds, pipe, seconds
from ..loads import Load
from ..programs import TOOLS
from ..results import CAIRN, REDIS_BENCHMARK, Figures
from ..run import Run

Series = dict[int, str]  # values by time
Requests = list[list[bytes]]  # by sender
SCRAPES, BATCH, SENDERS = 30, 500, 4  # samples of each series in a turn, samples of a request, and connections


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


def sets_of(run: Run) -> dict[str, list[Series]]:
    paths = {path.name.split(".")[0]: path for path in sorted(Path(run.options.data).glob("*.xz"))}
    names = run.options.sets.split(",") if run.options.sets else list(paths)
    expect(paths and set(names) <= set(paths), f"--data has the sets {sorted(paths)}")
    return {name: read_set(paths[name]) for name in names}


def post(port: int, path: str, body: str = "") -> str:
    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", body.encode(), timeout=120) as answer:
        return answer.read().decode()


def start_peer(run: Run, words: list[str], port: int, health: str, **environment: str) -> "subprocess.Popen[str]":
    process = run.servers.process(words, env=os.environ | environment, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    wait_for(lambda: http_request(port, "GET", health)[0] < 300, words[0], 30, 0.1)
    return process


def load(client: Client, key: str, series: Series) -> None:
    client("TS.CREATE", key)
    samples = sorted(series.items())
    for at in range(0, len(samples), 1000):
        replies = client("TS.MADD", *[word for ms, value in samples[at:at + 1000] for word in (key, ms, value)])
        expect(all(isinstance(reply, int) for reply in replies), f"TS.MADD: {replies[:3]}")


def bytes_of(files: Iterator[Path]) -> int:
    return sum(file.stat().st_size for file in files if file.is_file())


def codecs(run: Run) -> None:
    """the bytes a sample and the speed of both codecs, as `cairn-bench series` prints them"""
    folder, sets = run.servers.folder(), sets_of(run)
    for name, found in sets.items():
        (folder / f"{name}.txt").write_text("".join("#\n" + "".join(f"{ms} {value}\n" for ms, value in series.items()) for series in found))
    subprocess.run([TOOLS / "cairn-bench", "series", *(folder / f"{name}.txt" for name in sets)], check=True)


def sstable_bytes(run: Run, named: dict[str, Series]) -> int:
    cluster = run.servers.cluster(1)
    node = cluster.nodes[0]
    with node.client_connection() as client:
        for key, series in named.items():
            load(client, key, series)
    expect(http_request(node.admin, "POST", "/v1/storage/flush")[0] < 300, "the flush is refused")
    wait_for(lambda: metrics(node.admin)["cairn_lsm_flushes_total"] >= len(cluster.ranges()), "the flushes")
    node.terminate()
    return bytes_of(Path(node.directory).rglob("*.sst"))


def victoria_bytes(run: Run, named: dict[str, Series]) -> int:
    """Its index does not count."""
    port, folder = free_base(), run.servers.folder()
    peer = start_peer(run, ["victoria-metrics", f"-httpListenAddr=127.0.0.1:{port}", f"-storageDataPath={folder}", "-retentionPeriod=100y"], port, "/health")
    for key, series in named.items():
        post(port, "/api/v1/import/prometheus", "".join(f"{key} {value} {ms}\n" for ms, value in sorted(series.items())))
    post(port, "/internal/force_flush")
    post(port, "/internal/force_merge")
    wait_for(lambda: "vm_active_force_merges 0" in post(port, "/metrics"), "the merge", 120, 1)
    peer.terminate()
    peer.wait()
    return bytes_of((folder / "data").rglob("*.bin"))


def files(run: Run) -> None:
    """the bytes of SSTables, vs. the data files of VictoriaMetrics"""
    named = {f"{name}_{i}": series for name, found in sets_of(run).items() for i, series in enumerate(found)}
    samples = sum(map(len, named.values()))
    run.compare(f"{samples:,} samples", {CAIRN: lambda: {"bytes a sample": sstable_bytes(run, named) / samples},
                                         "VictoriaMetrics": lambda: {"bytes a sample": victoria_bytes(run, named) / samples}})


def add(run: Run) -> None:
    """TS.ADD on 10,000 series vs. SET, on one node"""
    target, keys = run.servers.cairn(1)[0], 10_000
    pipe(target.port, (["TS.CREATE", f"series:{i:012}", "DUPLICATE_POLICY", "LAST"] for i in range(keys)))
    run.race("pipeline 16", [(target, Load("TS.ADD", f"TS.ADD series:{R} * {R}", keys=keys)), (target, Load("SET", f"SET key:{R} {R}", keys=keys))],
             pipeline=16, generator=REDIS_BENCHMARK)


def influx_with(run: Run, series: Series) -> Callable[[], float]:
    """Starts InfluxDB with the series in its files. Returns the query for the average."""
    port, folder = free_base(2), run.servers.folder()
    settings = {"REPORTING_DISABLED": "true", "MONITOR_STORE_ENABLED": "false", "BIND_ADDRESS": f"127.0.0.1:{port + 1}",
                "HTTP_BIND_ADDRESS": f"127.0.0.1:{port}", "META_DIR": f"{folder}/meta", "DATA_DIR": f"{folder}/data",
                "DATA_WAL_DIR": f"{folder}/wal", "DATA_CACHE_SNAPSHOT_WRITE_COLD_DURATION": "1s"}
    start_peer(run, ["influxd", "run", "-config", os.devnull], port, "/ping", **{"INFLUXDB_" + name: value for name, value in settings.items()})

    def query(text: str) -> str:
        return post(port, "/query?" + urllib.parse.urlencode({"db": "bench", "q": text}))
    query("CREATE DATABASE bench")
    lines = [f"load value={value} {ms}" for ms, value in series.items()]
    for at in range(0, len(lines), 50_000):
        post(port, "/write?db=bench&precision=ms", "\n".join(lines[at:at + 50_000]))
    wait_for(lambda: bytes_of((folder / "wal").rglob("*.wal")) == 0, "InfluxDB's files", 60, 0.5)
    return lambda: json.loads(query("SELECT mean(value) FROM load"))["results"][0]["series"][0]["values"][0][1]


def average(run: Run) -> None:
    """the average of many samples, vs. InfluxDB"""
    series = {1_600_000_000_000 + 1000 * i: f"{50 + 20 * math.sin(i / 500) + i * 7919 % 13 / 10:.2f}" for i in range(run.options.keys)}
    mean = sum(map(float, series.values())) / len(series)
    influx, client = influx_with(run, series), run.servers.cluster(1).nodes[0].client_connection()
    load(client, "load", series)

    def timed(query: Callable[[], float]) -> Figures:
        return {"ms": milliseconds(lambda: expect(math.isclose(query(), mean), "an average is wrong"))}
    run.compare("average", {CAIRN: lambda: timed(lambda: float(client("TS.RANGE", "load", "-", "+", "AGGREGATION", "avg", 1 << 60)[0][1])),
                            "InfluxDB": lambda: timed(influx)})


def scrapes(count: int) -> Iterator[Requests]:
    """Yields the requests of one turn after another. Each series has one sender, which keeps its order."""
    chance, values = random.Random(1), [0] * count
    labels = [labels_of([("__name__", f"http_requests_total_{n % 100}"), ("code", "200"), ("handler", "/api/v1/things"),
                         ("instance", f"host-{n // 100}.example:9100"), ("job", "web")]) for n in range(count)]
    time_ms = int(time.time() * 1000) - 3_000_000
    while True:
        senders: Requests = [[] for _ in range(SENDERS)]
        for _ in range(SCRAPES):
            time_ms += 1000
            values = [value + chance.randrange(20) for value in values]
            series = [nested(1, packed + sample_of(time_ms, value)) for packed, value in zip(labels, values)]
            for number, at in enumerate(range(0, count, BATCH)):
                senders[number % SENDERS].append(snappy(b"".join(series[at:at + BATCH])))
        yield senders


def send_all(port: int, path: str, senders: Requests) -> None:
    def send(bodies: list[bytes]) -> None:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        for body in bodies:
            connection.request("POST", path, body, HEADERS)
            answer = connection.getresponse()
            text = answer.read()
            expect(answer.status == 204, f"{path} answers {answer.status}: {text!r}")
        connection.close()
    with concurrent.futures.ThreadPoolExecutor(len(senders)) as pool:
        list(pool.map(send, senders))


def remote_write(run: Run) -> None:
    """remote write of many series to one node, vs. Prometheus as the receiver, which does not wait for its disk"""
    node = run.servers.cluster(1).nodes[0]
    peer = run.servers.ending.enter_context(Prometheus(run.servers.folder(), {}, ["--web.enable-remote-write-receiver"]))

    def side(port: int, path: str, turns: Iterator[Requests]) -> Callable[[], Figures]:
        send_all(port, path, next(turns))  # The first turn makes the series, and does not count.
        return lambda: {"samples a second": run.options.keys * SCRAPES / seconds(send_all, port, path, next(turns))}
    ours, theirs = itertools.tee(scrapes(run.options.keys))
    run.compare("remote write", {CAIRN: side(node.admin, "/v1/keyspaces/default/prometheus/write", ours),
                                 "Prometheus": side(peer.port, "/api/v1/write", theirs)})
