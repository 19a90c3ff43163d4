#!/usr/bin/env python3
"""Measures scripts and messages. Ratios are medians of runs that take turns.

  scripts   "delete if mine" and a rate limiter beside redis-server with appendfsync always, one node, 50 clients
  endless   other clients while a script loops, and the time of SCRIPT KILL, three nodes
  fanout    deliveries a second to 1,000 subscribers on three nodes, without and with a deaf one"""
import argparse
import os
import select
import socket
import subprocess
import sys
import time
from statistics import median, quantiles

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from beside_redis import redis_port  # noqa: E402
from cluster import client_fields, expect, wait_for  # noqa: E402
from data_types import MILLION, R, ask, cairn, milliseconds, rate  # noqa: E402
from resp import Client, encode  # noqa: E402

UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end"
LIMIT = """local count = redis.call('incr', KEYS[1])
           if count == 1 then redis.call('pexpire', KEYS[1], ARGV[1]) end
           return {count, redis.call('pttl', KEYS[1])}"""


def scripts(options: argparse.Namespace) -> None:
    with redis_port() as theirs, cairn() as cluster:
        ports = [cluster.ports()[0], theirs]
        ask(theirs, "CONFIG", "SET", "appendonly", "yes", "appendfsync", "always", "auto-aof-rewrite-percentage", 0)
        for name, text, words in (("delete if mine", UNLOCK, f"lock:{R} mine"), ("rate limiter", LIMIT, f"user:{R} 60000")):
            for pipeline, count in ((1, 20_000), (16, 80_000)):
                def run(port: int) -> float:
                    sha = ask(port, "SCRIPT", "LOAD", text).decode()
                    if text == UNLOCK:  # most calls find their lock
                        rate(port, f"SET lock:{R} mine", 5 * count, 100, 2 * count)
                    return rate(port, f"EVALSHA {sha} 1 {words}", count, pipeline, 2 * count if text == UNLOCK else MILLION // 10)
                runs = [[run(port) for port in ports] for _ in range(options.rounds)]
                ours, redis, ratio = map(median, zip(*((a, b, a / b) for a, b in runs)))
                print(f"{name}, pipeline {pipeline}: Cairn {ours:.0f}, Redis {redis:.0f}, ratio {ratio:.2f}", flush=True)


def endless(options: argparse.Namespace) -> None:
    with cairn(3) as cluster:
        cluster.wait_caught_up()
        looping, other = (cluster.leader_of("{k}").client_connection(60) for _ in range(2))

        def p99(*argv: object) -> float:
            return quantiles((milliseconds(other, *argv) for _ in range(2000)), n=100)[98]
        runs, terms = [], [r["term"] for r in cluster.ranges()]
        for _ in range(options.rounds):
            alone = p99("SET", "{k}other", 1)
            looping.send("EVAL", "while true do end", 1, "{k}")
            runs.append((p99("GET", "{k}other"), p99("SET", "{k}other", 1), alone,
                         milliseconds(lambda: (other("SCRIPT", "KILL"), expect("killed" in looping.read(), "it is killed")))))
        print("p99 of GET %.2f ms, of SET %.2f ms (%.2f ms without the script); SCRIPT KILL %.1f ms" % tuple(map(median, zip(*runs))))
        print("elections: %d" % (sum(r["term"] for r in cluster.ranges()) - sum(terms)))


def deliveries_per_second(port: int, listeners: list[socket.socket], count: int, message: str) -> float:
    expected = len(listeners) * count * len(encode("message", "c", message))
    by_number, space = {s.fileno(): s for s in listeners}, bytearray(1 << 20)
    with select.epoll() as ready:
        for s in listeners:
            ready.register(s, select.EPOLLIN)
        began = time.perf_counter()
        with subprocess.Popen(["redis-benchmark", "-p", str(port), "-c", "50", "-n", str(count), "PUBLISH", "c", message],
                              stdout=subprocess.DEVNULL):
            while expected > 0:
                events = ready.poll(10)
                expect(events, "messages are missing")
                for number, _ in events:
                    got = by_number[number].recv_into(space)
                    expect(got, "a subscriber was closed")
                    expected -= got
            return len(listeners) * count / (time.perf_counter() - began)


def fanout(options: argparse.Namespace) -> None:
    def subscribers(ports: list[int], count: int = 1000) -> list[socket.socket]:
        clients = [Client(ports[i % len(ports)]) for i in range(count)]
        for client in clients:
            client("SUBSCRIBE", "c")
        return [client.socket for client in clients]
    with redis_port() as theirs, cairn(3) as cluster:
        ports = cluster.ports()
        listeners, reference, runs = subscribers(ports), subscribers([theirs]), []
        for _ in range(options.rounds):
            runs.append([deliveries_per_second(port, them, 3000, "x" * 64) for port, them in ((ports[0], listeners), (theirs, reference))])
            with Client(ports[1]) as deaf:
                deaf("SUBSCRIBE", "c", "deaf")
                ask(ports[0], "PUBLISH", "deaf", "x" * (20 << 20))  # fills its socket
                wait_for(lambda: int(client_fields(ports[1], deaf.socket)["omem"]) > 8 << 20, "the deaf one is behind")
                runs[-1].append(deliveries_per_second(ports[0], listeners, 3000, "x" * 64))
        print("deliveries a second: Cairn %d, one Redis %d, ratio %.2f; with a deaf subscriber %.2f of that"
              % tuple(map(median, zip(*((a, b, a / b, c / a) for a, b, c in runs)))))


def main() -> None:
    sections = {section.__name__: section for section in (scripts, endless, fanout)}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("sections", nargs="+", choices=sections)
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    for name in options.sections:
        sections[name](options)


if __name__ == "__main__":
    main()
