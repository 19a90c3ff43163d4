#!/usr/bin/env python3
"""Ranges split, merge and move under load, and nodes join, drain, leave and are replaced. Clients see no error."""
import collections
import concurrent.futures
import contextlib
import glob
import http.client
import itertools
import os
import random
import shutil
import signal
import subprocess
import threading
import time
import types

from harness.browser import Browser
from harness.cluster import BadStatus, Cluster, expect, http_request, wait_for
from harness.history import check_history
from harness.load import Load
from harness.network import Network, NetworkLoad
from harness.operations import call, get, id_of, join, order, post, reshape_at_random, rest, wait_whole
from harness.runner import Runner

BY_HAND = {"cluster.balance": False}


def loaded(cluster):
    load = Load(cluster.ports(), rate=3000)
    load.start()
    wait_for(lambda: load.writes > 2000, "load")
    return load


def check_no_errors(load, cluster):
    check_history(load, cluster)
    load.stop()
    errors = load.indeterminate + load.refused + load.given_up
    expect(errors == 0, "%d commands of clients failed" % errors)


def check_with_redis_cli(node):
    done = subprocess.run(["redis-cli", "--cluster", "check", "127.0.0.1:%d" % node.client], capture_output=True, text=True, timeout=30)
    expect(done.returncode == 0 and "All 16384 slots covered" in done.stdout, "redis-cli --cluster check: " + done.stdout[-400:])


def held(cluster):
    return sorted(node["ranges_held"] for node in get(cluster, "/v1/nodes"))


def count_in_order(node, over):
    """Commands are always under way, and each reply tells the place of its command."""
    keys = ["order:%d:%d" % (node.number, i) for i in range(48)]
    with node.client_connection() as client:
        for sent in itertools.count(1):
            for key in keys:
                client.send("INCR", key)
            if sent > 4:
                replies = [client.read() for _ in keys]
                expect(replies == [sent - 4] * len(keys), "INCR number %d answers %s" % (sent - 4, replies))
                if over.is_set():
                    return len(keys)


def reshapes(workspace, count):
    """Random splits, merges, moves and transfers cause no client error and lose no key."""
    cluster = Cluster(workspace.path, settings=BY_HAND).start()
    join(cluster, BY_HAND)
    load = loaded(cluster)
    chance, granted = random.Random(1), collections.Counter()

    def enough():
        granted[reshape_at_random(cluster, chance)] += 1
        return all(granted[kind] >= count for kind in ("split", "merge", "move", "transfer"))
    with concurrent.futures.ThreadPoolExecutor() as pool:
        over = threading.Event()
        counters = [pool.submit(count_in_order, node, over) for node in cluster.nodes]
        try:
            wait_for(enough, "requests of every kind", 30 + count)
            rest(cluster)
        finally:
            over.set()
    print("  granted: %s" % {kind: number for kind, number in granted.items() if kind})
    check_no_errors(load, cluster)
    keys = sum(1 for acked in load.acked if acked) + sum(counter.result() for counter in counters)
    cluster.kill()
    cluster.start()
    for node in cluster.nodes:
        with node.client_connection() as client:
            expect(client("DBSIZE") == keys == len(client("KEYS", "*")), "the number of keys after a restart")


def refusals(workspace):
    """Impossible requests for ranges and nodes are refused with their reason, and decide nothing."""
    cluster = Cluster(workspace.path).start()
    wait_for(lambda: post(cluster, "/v1/ranges/1/split?dry_run=true")[0] == 200, "a dry run")
    for path, status, words in (("ranges/99/split", 404, "no range 99"), ("ranges/0/split", 409, "records of the cluster"),
                                ("ranges/1/split?slot=5000", 409, "1 to 1023"), ("ranges/1/split?slot=x", 400, "slot"),
                                ("ranges/16/merge", 409, "neighbour"), ("ranges/1/move?to=2", 400, "`from` is missing"),
                                ("ranges/1/move?from=1&to=2", 409, "already"), ("ranges/1/transfer?to=7", 404, "no node 7"),
                                ("nodes/2/decommission", 409, "add a node first"), ("nodes/2/drain?dry_run=maybe", 400, "dry_run")):
        def refused():
            code, problem = post(cluster, "/v1/" + path)
            if code != status or words not in problem["detail"]:
                raise ValueError("%d %s" % (code, problem))
            return True
        wait_for(refused, path, 5)

    def by_operator():
        return [decision["text"] for decision in get(cluster, "/v1/balancer/decisions") if decision["by"] == "operator"]
    expect(by_operator() == [], "a refused request has decided something")
    with cluster.nodes[0].client_connection() as client:
        expect(client("CLUSTER", "MEET", "127.0.0.1", cluster.nodes[1].client) == b"OK", "MEET of a member")
        expect("--join" in client("CLUSTER", "MEET", "127.0.0.1", 1), "MEET of a stranger")
        expect("Unknown node" in client("CLUSTER", "FORGET", "abc"), "FORGET of a stranger")
        wait_for(lambda: client("CLUSTER", "FAILOVER") == b"OK", "FAILOVER")
    expect(by_operator()[0].startswith("node 1 leads"), "FAILOVER begins a transfer")  # the planner may have gone on


def grows(workspace):
    """A cluster grows from one node to three under load, and then has all keys without its first node."""
    settings = {"cluster.split_bytes": "1MiB", "cluster.ranges": 2, "storage.compression": "none"}
    cluster = Cluster(workspace.path, nodes=1, settings=settings).start()
    with cluster.nodes[0].client_connection() as client:
        client.pipeline([("SET", "k%d" % i, "v" * 1000) for i in range(3000)])
    wait_for(lambda: len(cluster.ranges()) == 4, "splits by size")
    load = loaded(cluster)
    join(cluster, settings)
    join(cluster, settings)
    wait_whole(cluster)
    check_no_errors(load, cluster)
    cluster.nodes[0].kill()
    with cluster.nodes[1].client_connection() as client:
        expect(len(client("KEYS", "k*")) == 3000, "the keys without the first node")


def joins_and_leaves(workspace):
    """A new node gets its share of replicas and a forgotten one leaves for good, without a client error."""
    settings = {"cluster.follow_clients": False}  # On a slow machine the load pipelines, and gathering leaders moves replicas.
    cluster = Cluster(workspace.path, 3, settings).start()
    first, second, third = cluster.nodes
    load = Load([first.client, third.client], rate=3000)
    load.start()
    join(cluster, settings)
    wait_for(lambda: held(cluster) == [12] * 4, "a fair share", 30)
    wait_whole(cluster)
    check_with_redis_cli(first)
    expect(any("of its keyspace" in decision["text"] for decision in get(cluster, "/v1/balancer/decisions")), "no move is explained")
    leaving = id_of(second)
    with second.client_connection() as itself, first.client_connection() as other:
        expect(other("CLUSTER", "FORGET", itself("CLUSTER", "MYID")) == b"OK", "FORGET")
    expect(second.process.wait(30) == 0, "the exit code of a node that has left")
    job = get(cluster, "/v1/jobs/decommission-%d" % leaving)
    expect(job["state"] == "done" and job["progress"]["done"] == 12, "the job: %s" % job)
    ended_ms = 1000 * time.time()
    wait_for(lambda: (get(cluster, "/v1/cluster/history")["latest"] or {}).get("at_ms", 0) > ended_ms, "a point of the history after that")
    missing = [point["missing"] for point in get(cluster, "/v1/cluster/history?span=5m")["points"]]
    expect(not any(missing), "a node that has joined or left in order counts as missing: %s" % missing)
    second.start()
    wait_for(lambda: not second.running() and "removed from the cluster" in second.tail(20), "a removed node ends again")
    cluster.nodes.remove(second)
    wait_whole(cluster)
    check_with_redis_cli(first)
    check_no_errors(load, cluster)


def dies_for_good(workspace):
    """A dead node's replicas are replaced, and a node that has lost its disk rejoins as a new one."""
    settings = {"cluster.replace_after": "2s"}
    cluster = Cluster(workspace.path, nodes=4, settings=settings).start()
    load = loaded(cluster)
    victim = cluster.nodes.pop()
    http_request(victim.admin, "POST", "/v1/storage/flush")
    dead, began = id_of(victim), time.monotonic()
    victim.kill()
    load.down.add(victim.client)
    wait_for(lambda: held(cluster) == [0, 16, 16, 16], "full copies", 40)
    print("  full copies %.1f s after the kill, with cluster.replace_after 2s" % (time.monotonic() - began))
    order(cluster, "/v1/nodes/%d/decommission" % dead)
    wait_whole(cluster)
    for manifest in glob.glob(os.path.join(victim.directory, "data", "shard-0", "MANIFEST-*")):
        os.remove(manifest)
    expect(victim.start().process.wait(20) != 0 and "removed from the cluster" in victim.tail(), "a damaged node that was removed")

    lost = cluster.nodes[2]
    lost.kill()
    shutil.rmtree(os.path.join(lost.directory, "data"))
    lost.start().wait_ready()
    wait_for(lambda: len(get(cluster, "/v1/nodes")) == 3 and id_of(lost) == 5, "a new node in place of the lost one", 40)
    wait_whole(cluster)
    check_history(load, cluster)
    load.stop()


def under_faults(workspace, count):
    """Kills, pauses and cuts at any moment of the requests."""
    network, chance = Network(workspace.path, nodes=4).start(), random.Random()
    load, granted = NetworkLoad(network, rate=3000), collections.Counter()
    load.start()

    def reshape_through(nodes, seconds):
        end = time.monotonic() + seconds

        def over():
            with contextlib.suppress(OSError, http.client.HTTPException, BadStatus):
                granted[reshape_at_random(types.SimpleNamespace(nodes=nodes), chance)] += 1
            return time.monotonic() > end
        wait_for(over, "the end of the requests", seconds + 30, 0.03)
    for fault in count * ["kill", "pause", "isolate", "unheard", "deaf", "one link", "halves"]:
        victim, *others = nodes = chance.sample(network.nodes, 4)
        reshape_through(nodes, chance.uniform(0.2, 0.6))
        if fault in ("kill", "pause"):
            victim.kill() if fault == "kill" else victim.process.send_signal(signal.SIGSTOP)
            load.down.add(victim.client)
        sides = {"kill": ([], []), "pause": ([], []), "one link": ([victim], others[-1:]), "halves": (nodes[:2], nodes[2:])}
        for here, there in itertools.product(*sides.get(fault, ([victim], others))):
            if fault != "deaf":
                network.cut(here, there)
            if fault != "unheard":
                network.cut(there, here)
        reshape_through(others, chance.uniform(0.3, 1.5))
        network.heal()
        victim.start() if fault == "kill" else victim.process.send_signal(signal.SIGCONT)
        victim.wait_ready()
        load.down.discard(victim.client)
    wait_whole(network, 120)
    print("  granted: %s" % {kind: number for kind, number in granted.items() if kind})
    check_history(load, network)
    load.stop()


def console(workspace):
    """The console asks before it splits a range, shows the result, and cannot send a refused request."""
    cluster = Cluster(workspace.path, settings=BY_HAND).start()
    wait_for(lambda: http_request(cluster.nodes[0].admin, "POST", "/v1/ranges/3/split?dry_run=true")[0] == 200, "a healthy range")
    load, browser = loaded(cluster), Browser(workspace.path)

    def click(label, words):
        browser.click("[aria-label='%s']" % label)
        browser.until("document.getElementById('asker-text').innerText.includes('%s')" % words, "what would happen")
    try:
        browser.open("http://127.0.0.1:%d/#nodes" % cluster.nodes[0].admin)
        click("Decommission node 2", "add a node first")
        expect(browser.value("document.getElementById('asker-yes').disabled"), "a refused request can be sent")
        browser.click("#asker-no")
        browser.click("[data-shows=ranges]")
        browser.click("[aria-label='Actions for range 3']")
        click("Split range 3", "new range 17")
        expect(len(cluster.ranges()) == 16, "it has split before the second click")
        browser.click("#asker-yes")
        browser.until("document.querySelectorAll('#slots i').length === 17", "the new range")
        browser.click("[data-shows=jobs]")
        browser.until("document.getElementById('decisions').innerText.includes('Range 3 gives slots')", "the decision")
        browser.click("[data-shows=ranges]")
        browser.until("document.getElementById('heat-sub').innerText.includes('hottest')", "the heat map")
        expect(call(cluster.nodes[0], "POST", "/v1/keyspaces", {"name": "sorted", "sharding": "range"})[0] == 201, "a keyspace")
        browser.until("document.getElementById('keyspace').options.length === 3", "a choice of keyspaces")
        browser.enter("#keyspace", "sorted")
        browser.until("document.querySelector('#slots i').title.startsWith('keys ')", "the range of the ordered keyspace")
        browser.screenshot(os.path.join(os.environ.get("CAIRN_SCREENSHOTS") or workspace.path, "console-placement.png"))
    finally:
        browser.close()
        load.stop()


def comes_together(workspace):
    """Named ranges stay while commands cross them. Once their floor is lowered they merge, and every node keeps a slot."""
    cluster = Cluster(workspace.path).start()
    first, numbers = cluster.nodes[0], itertools.count()
    with first.client_connection() as client:
        def crossing_until(condition):
            number = next(numbers)
            expect(client("MSET", "jobs:mail:a%d" % number, 1, "jobs:mail:b%d" % number, 2) == b"OK", "an MSET fails")
            return condition()

        def advice():
            return next((note for note in get(cluster, "/v1/cluster")["notes"] if note["name"] == "ranges_cross"), None)

        note = wait_for(lambda: crossing_until(advice), "the advice to lower the floor")
        expect("jobs:mail:" in str(note) and "--ranges-min 1" in note["hint"] and len(cluster.ranges()) == 16, str(note))
        status, keyspace, _ = call(first, "PATCH", "/v1/keyspaces/default", {"ranges_min": 1})
        expect((status, keyspace["ranges_min"]) == (200, 1), str(keyspace))
        wait_for(lambda: crossing_until(lambda: len(cluster.ranges()) == 1), "one range")
        expect(client("DBSIZE") == 2 * next(numbers), "the merged range has all keys")
        wait_for(lambda: len({entry[2][1] for entry in client("CLUSTER", "SLOTS")}) == 3, "every node in the slot map")
    expect(call(first, "PATCH", "/v1/keyspaces/default", {"ranges_min": 4})[0] == 200, "the floor is raised")
    wait_for(lambda: len(cluster.ranges()) == 4, "splits up to the floor")


def floors(workspace):
    """Each keyspace gets the minimum number of ranges that its creation implies, and a changed `cluster.sharding` is only logged."""
    cluster = Cluster(workspace.path, 1, {"cluster.ranges": None}).start()
    node = cluster.nodes[0]
    for body, floor in (({}, 1), ({"ranges": 16}, 16), ({"ranges": 4, "ranges_min": 2}, 2), ({"consensus": "quorum", "ranges": 1}, None)):
        status, keyspace, _ = call(node, "POST", "/v1/keyspaces", {"name": "k%s" % floor, "number": 100 + (floor or 0), **body})
        expect((status, keyspace["ranges_min"]) == (201, floor), "%s gives %s" % (body, keyspace))
    for body in ({"sharding": "whole"}, {"consensus": "quorum"}):
        expect(call(node, "POST", "/v1/keyspaces", {"name": "refused", "ranges_min": 2, **body})[0] == 400, "a floor with %s" % body)
    with node.client_connection() as client:
        client.pipeline([("SELECT", 3), ("SET", "k", 1)])
    for name in ("default", "db3"):
        keyspace = get(cluster, "/v1/keyspaces/" + name)
        expect((keyspace["ranges"], keyspace["ranges_min"]) == (16, 1), str(keyspace))
    node.terminate()
    node.flags.append("--cluster.sharding=whole")
    node.start().wait_ready()
    wait_for(lambda: "`cluster.sharding` counts only when a cluster is created" in node.tail(200), "a word on the changed setting")


def main():
    runner = Runner(__doc__)
    runner.check("reshapes", lambda w: reshapes(w, runner.rounds(8, 50)))
    runner.check("refusals", refusals)
    runner.check("grows", grows)
    runner.check("comes_together", comes_together)
    runner.check("floors", floors)
    runner.check("joins_and_leaves", joins_and_leaves)
    runner.check("dies_for_good", dies_for_good)
    runner.check("under_faults", lambda w: under_faults(w, runner.rounds(1, 10)))
    runner.check("console", console)
    runner.finish()


if __name__ == "__main__":
    main()
