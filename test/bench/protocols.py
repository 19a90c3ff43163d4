#!/usr/bin/env python3
"""Compares the ways to replicate: one cluster of three nodes on this machine, one keyspace for each way, the same SETs.

  speed       64 clients; the keyspaces take turns. Messages, round trips and syncs are those of all nodes, per SET
  kills       kill -9 of one node after another, while all keyspaces take reads and writes
  neighbours  p99 of a Raft keyspace beside each other one, as a share of its p99 beside a second Raft keyspace"""
import argparse
import json
import os
import random
import subprocess
import sys
import time
from statistics import median
from typing import Any, Iterable

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "process"))
from cluster import BINARY, Cluster, Node, Workspace, expect, metrics  # noqa: E402
from load import Load, first_writes, key_in  # noqa: E402
from operations import create_keyspace, get, id_of, in_zones, wait_whole  # noqa: E402

LOAD_TOOL = os.path.join(os.path.dirname(BINARY), "cairn-client-load")
KEYSPACES: dict[str, dict[str, Any]] = {
    "raft": {},
    "multipaxos": {"consensus": "multipaxos"},
    "zab": {"consensus": "zab"},
    "raft-all": {"durability": "all"},
    "raft-semi-sync": {"durability": "semi-sync"},
    "raft-own-disk": {"durability": "own-disk"},
    "raft-memory": {"durability": "memory"},
    "quorum": {"consensus": "quorum"},
    "sites": {"consensus": "sites"},
}
NEIGHBOURS = ("raft", "multipaxos", "zab", "quorum", "sites")
CLIENTS = (22, 21, 21)
Figures = dict[str, dict[str, Any]]
Running = list["subprocess.Popen[str]"]


def start_sets(nodes: list[Node], name: str, seconds: float, rate: float = 0) -> Running:
    return [subprocess.Popen([LOAD_TOOL, "--port=%d" % node.client, "--clients=%d" % clients, "--seconds=%g" % seconds,
                              "--rate=%g" % (rate / len(nodes)), "SET", name + ":__rand_int__", "x" * 64], stdout=subprocess.PIPE, text=True)
            for node, clients in zip(nodes, CLIENTS)]


def end_sets(running: Running) -> dict[str, float]:
    each = [json.loads(load.communicate()[0].splitlines()[-1]) for load in running]
    expect(not any(r["errors"] for r in each), "a client got: %s" % {r["error"] for r in each})
    return {"sets_per_s": sum(r["rps"] for r in each), "p50_ms": median(r["p50_ms"] for r in each),
            "p99_ms": max(r["p99_ms"] for r in each), "max_ms": max(r["max_ms"] for r in each)}


def counts(cluster: Cluster, name: str) -> dict[str, float]:
    pages = [metrics(node.admin) for node in cluster.nodes]

    def total(metric: str) -> float:
        return float(sum(value for page in pages for series, value in page.items() if series.startswith(metric)))
    choices = KEYSPACES[name]
    commits = choices.get("consensus") not in ("quorum", "sites") and choices.get("durability") not in ("own-disk", "memory")
    waits = total("cairn_resp_forwarded_total") + total("cairn_convergent_rounds_total")
    return {"sets": total("cairn_resp_commands_total"), "messages": total("cairn_peer_frames_total"),
            "syncs": total("cairn_log_syncs_total"), "round_trips": waits + (total("cairn_log_writes_acked_total") if commits else 0)}


def in_turn(names: Iterable[str], number: int) -> list[str]:
    """Each round has another order: a keyspace leaves flushes and compactions to the one behind it."""
    order = sorted(names)
    random.Random(number).shuffle(order)
    return order


def speed(cluster: Cluster, options: argparse.Namespace, figures: Figures) -> None:
    rounds: list[Figures] = []
    for number in range(options.rounds):
        rounds.append({})
        for name in in_turn(KEYSPACES, number):
            before = counts(cluster, name)
            result = end_sets(start_sets(cluster.nodes, name, options.seconds))
            spent = {what: value - before[what] for what, value in counts(cluster, name).items()}
            rounds[-1][name] = {**result, **{what: spent[what] / spent["sets"] for what in ("messages", "round_trips", "syncs")}}
    for name in KEYSPACES:
        figures[name].update({what: median(r[name][what] for r in rounds) for what in rounds[0][name] if what != "max_ms"})
        figures[name]["to_raft"] = median(r[name]["sets_per_s"] / r["raft"]["sets_per_s"] for r in rounds)


def mixed_load(cluster: Cluster) -> Load:
    load = Load(cluster.ports(), keys=9001, lanes=13, rate=4500)
    names = [name for name in KEYSPACES if name != "raft-all"]  # its writes would hold up those behind them
    load.names = [b"%s:load-%d" % (names[i % len(names)].encode(), i) for i in range(len(load.names))]
    load.number = {name: i for i, name in enumerate(load.names)}
    return load


def kills(cluster: Cluster, options: argparse.Namespace, figures: Figures) -> None:
    load = mixed_load(cluster)
    gaps: dict[str, list[float]] = {name: [] for name in KEYSPACES}
    longest = 0.0
    load.start()
    for number in range(options.kills):
        victim = cluster.nodes[number % 3]
        living = [node for node in cluster.nodes if node is not victim]
        wait_whole(cluster, spare=False)
        time.sleep(1)  # a node votes for nobody in the first 400 ms of its life
        owner = id_of(victim)
        owned = [r for r in get(cluster, "/v1/ranges?limit=1000") if r["keyspace"] in KEYSPACES and r["advertised_owner"] == owner]
        keys = {r["keyspace"]: key_in(r["slots"][0], r["slots"][1], r["keyspace"] + ":gap") for r in owned}
        del keys["raft-all"]  # it takes no write until the node is back
        steady = start_sets(living, "quorum", 1.0, 500)
        time.sleep(0.4)
        began = time.monotonic()
        assert victim.process is not None
        victim.process.kill()
        load.down.add(victim.client)
        times, missing = first_writes([node.client for node in living], list(keys.values()), 20, began, 0.05)
        expect(not missing, "no write to %s" % missing)
        for name, key in keys.items():
            gaps[name].append(1000 * times[key])
        longest = max(longest, end_sets(steady)["max_ms"])
        victim.kill()
        victim.start()
        cluster.wait_ready()
        load.down.discard(victim.client)
    expect(load.quiesce(), "commands without an answer")
    wait_whole(cluster, spare=False)
    lost = max((load.verify(port)[0] for port in cluster.ports()), key=len)
    load.stop()
    for name in filter(gaps.get, KEYSPACES):
        figures[name].update(first_write_ms=median(gaps[name]), lost=sum(text.startswith(name + ":") for text in lost),
                             stale=sum(text.startswith(name + ":") for text in load.stale))
    figures["quorum"]["longest_wait_ms"] = longest


def neighbours(cluster: Cluster, options: argparse.Namespace, figures: Figures) -> None:
    rate = end_sets(start_sets(cluster.nodes, "raft", options.seconds))["sets_per_s"] / 10
    p99: dict[str, list[float]] = {name: [] for name in NEIGHBOURS}
    for number in range(options.rounds):
        for name in in_turn(NEIGHBOURS, number):
            beside = start_sets(cluster.nodes, name, options.seconds, rate)
            p99[name].append(end_sets(start_sets(cluster.nodes, "default", options.seconds, rate))["p99_ms"])
            end_sets(beside)
    for name in NEIGHBOURS:
        figures[name]["raft_p99_beside"] = median(own / raft for own, raft in zip(p99[name], p99["raft"]))


def table(figures: Figures) -> str:
    columns = [("sets_per_s", "SET/s", ",.0f"), ("to_raft", "to Raft", ".2f"), ("p50_ms", "p50 ms", ".2f"), ("p99_ms", "p99 ms", ".2f"),
               ("messages", "messages", ".2f"), ("round_trips", "round trips", ".2f"), ("syncs", "syncs", ".3f"),
               ("first_write_ms", "first write ms", ".0f"), ("lost", "lost", "d"), ("stale", "stale", "d"),
               ("raft_p99_beside", "Raft's p99 beside it", ".2f")]
    rows = [["keyspace"] + [heading for _, heading, _ in columns], ["---"] * (len(columns) + 1)]
    rows += [[name] + [format(own[field], form) if own.get(field) is not None else "" for field, _, form in columns] for name, own in figures.items()]
    return "\n".join("| %s |" % " | ".join(row) for row in rows)


def main() -> None:
    parts = {"speed": speed, "kills": kills, "neighbours": neighbours}
    parser = argparse.ArgumentParser(prog="cairn-bench protocols", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", choices=parts)
    parser.add_argument("--rounds", type=int, default=45, help="figures are medians of so many")
    parser.add_argument("--seconds", type=float, default=0.5, help="of one round of one keyspace")
    parser.add_argument("--kills", type=int, default=20)
    parser.add_argument("--json", type=argparse.FileType("w"), metavar="FILE", help="for the page /protocols of the console")
    options = parser.parse_args()
    if min(options.rounds, options.seconds, options.kills) <= 0:
        parser.error("--rounds, --seconds and --kills are above 0")
    workspace = Workspace("protocols")
    cluster = Cluster(workspace.path)
    figures: Figures = {name: {} for name in KEYSPACES}
    try:
        in_zones(cluster, ["a", "b", "c"])
        for name, choices in KEYSPACES.items():
            create_keyspace(cluster, name=name, prefixes=[name + ":"], rebalancing="fixed", **choices)
        wait_whole(cluster, spare=False)
        for part, measure in parts.items():
            if options.only in (None, part):
                measure(cluster, options, figures)
    finally:
        cluster.kill()
    print(table(figures))
    if "longest_wait_ms" in figures["quorum"]:
        print("longest wait of a write to quorum through a living node, in all kills: %.0f ms" % figures["quorum"]["longest_wait_ms"])
    if options.json:
        setting = "Three nodes and 64 clients on one machine with %d cores and one disk. SET of 64 bytes. Medians of %d rounds and %d kills."
        rows = [{"name": name, **{what: value and round(value, 6) for what, value in own.items()}} for name, own in figures.items()]
        options.json.write('{"setting": %s, "protocols": [\n%s\n]}\n' % (
            json.dumps(setting % (os.cpu_count() or 0, options.rounds, options.kills)), ",\n".join(map(json.dumps, rows))))


if __name__ == "__main__":
    main()
