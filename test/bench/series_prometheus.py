#!/usr/bin/env python3
"""Time series beside Prometheus. `remote-write` sends the same requests to one node of Cairn and to Prometheus as the
receiver, in turns. Cairn answers when the samples are durable; Prometheus does not wait for its disk.
"""
import argparse
import concurrent.futures
import http.client
import os
import random
import statistics
import sys
import time
from typing import Iterator

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import Cluster, Workspace, expect  # noqa: E402
from remote_storage import HEADERS, Prometheus, labels_of, nested, sample_of, snappy  # noqa: E402


def scrapes(options: argparse.Namespace) -> Iterator[list[list[bytes]]]:
    """Yields the requests of one turn after another, by sender. Each series has one sender, which keeps its order."""
    chance = random.Random(1)
    labels = [labels_of([("__name__", "http_requests_total_%d" % (n % 100)), ("code", "200"), ("handler", "/api/v1/things"),
                         ("instance", "host-%d.example:9100" % (n // 100)), ("job", "web")]) for n in range(options.series)]
    values = [0] * options.series
    time_ms = int(time.time() * 1000) - 3_000_000
    while True:
        senders: list[list[bytes]] = [[] for _ in range(options.senders)]
        for _ in range(options.scrapes):
            time_ms += 1000
            values = [value + chance.randrange(20) for value in values]
            series = [nested(1, packed + sample_of(time_ms, value)) for packed, value in zip(labels, values)]
            for number, at in enumerate(range(0, options.series, options.batch)):
                senders[number % options.senders].append(snappy(b"".join(series[at:at + options.batch])))
        yield senders


def seconds_to_send(port: int, path: str, senders: list[list[bytes]]) -> float:
    def send(bodies: list[bytes]) -> None:
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=30)
        for body in bodies:
            connection.request("POST", path, body, HEADERS)
            answer = connection.getresponse()
            text = answer.read()
            expect(answer.status == 204, "%s answers %d: %r" % (path, answer.status, text))
        connection.close()

    began = time.monotonic()
    with concurrent.futures.ThreadPoolExecutor(len(senders)) as pool:
        list(pool.map(send, senders))
    return time.monotonic() - began


def remote_write(options: argparse.Namespace, workspace: Workspace) -> None:
    cluster = Cluster(workspace.path, nodes=1).start()
    rates: dict[str, list[float]] = {"cairn": [], "prometheus": []}
    try:
        with Prometheus(workspace.sub("prometheus"), {}, ["--web.enable-remote-write-receiver"]) as peer:
            sides = [("cairn", cluster.nodes[0].admin, "/v1/keyspaces/default/prometheus/write"), ("prometheus", peer.port, "/api/v1/write")]
            for turn, senders in zip(range(options.turns + 1), scrapes(options)):
                for name, port, path in sides[::-1] if turn % 2 else sides:
                    rates[name].append(options.series * options.scrapes / seconds_to_send(port, path, senders))
    finally:
        cluster.kill()
    medians = {name: statistics.median(all_turns[1:]) for name, all_turns in rates.items()}  # the first turn makes the series
    for name, median in medians.items():
        print("remote-write %-10s %9.0f samples/s (%.0f to %.0f)" % (name, median, min(rates[name][1:]), max(rates[name][1:])))
    print("remote-write cairn / prometheus: %.2f" % (medians["cairn"] / medians["prometheus"]))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("section", choices=["remote-write"])
    for name, usual, meaning in (("series", 10000, "series"), ("scrapes", 30, "samples of each series in a turn"), ("turns", 5, "turns"),
                                 ("batch", 500, "samples of a request"), ("senders", 4, "connections")):
        parser.add_argument("--" + name, type=int, default=usual, help=meaning)
    workspace = Workspace("series-prometheus")
    remote_write(parser.parse_args(), workspace)


if __name__ == "__main__":
    main()
