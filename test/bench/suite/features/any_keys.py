"""What commands on keys of several ranges cost, and what a command costs on a node that does not lead its key."""
import gc
import itertools
import json
import pathlib
import selectors
import shlex
import time
from functools import partial
from statistics import mean
from typing import Callable

from harness.cluster import Cluster, Node, expect
from harness.lab import Lab
from harness.operations import create_keyspace, order
from harness.resp import Client, Error, encode

from .. import loads
from ..clients import CLIENTS, R, checked, highest_during, milliseconds, pipe
from ..load_tool import VALUE
from ..loads import SAME, Load
from ..results import BEFORE, CAIRN, CLIENT_LOAD, Cell, Figures
from ..run import Run
from ..servers import follower_of, target_of

# Two keys drawn by chance lie in two ranges, but for one pair in as many as there are ranges.
KEY_PAIRS = {"two ranges": (f"a:{R}", f"b:{R}"), "a tag": (f"{SAME}a", f"{SAME}b")}
MONEY = """redis.call('SET', KEYS[1], (redis.call('GET', KEYS[1]) or 0) - ARGV[1])
redis.call('SET', KEYS[2], (redis.call('GET', KEYS[2]) or 0) + ARGV[1])"""
SIDEKIQ_PUSH = f"MULTI ; SADD queues default ; LPUSH queue:default {VALUE} ; EXEC"
SINGLES = (f"SET {{one}}key:{R} {VALUE}", f"GET {{one}}key:{R}", f"INCR {{one}}counter:{R}")
# A missing key ends this script with an error, so no run can guess the next key.
SUM = "local s = 0 for i = 1, ARGV[1] do s = s + cjson.decode(redis.call('GET', 'order:' .. i)).total end return s"
COUNT = "redis.call('INCR', KEYS[2]) return redis.call('INCR', KEYS[1])"
# Each run takes its next keys from the counter that it finds, so rivals collide on keys that nobody has declared.
CHASE = "local at = ARGV[1] for i = 1, 3 do at = redis.call('INCR', 'chased:' .. at % 8) end return at"
CHASING_CLIENTS = 24
HOT_CLIENTS, HOT_WARM_SECONDS, HOT_SECONDS = 200, 0.3, 1.0
MSET_KEYS = 10_000


def any_keys(run: Run) -> None:
    """MSET, a script, EXEC and MGET on keys of several ranges, vs. keys that lie together"""
    cluster = run.servers.cluster()
    msets = [(target_of(cluster), Load(side, f"MSET {a} {VALUE} {b} {VALUE}")) for side, (a, b) in KEY_PAIRS.items()]
    run.race("MSET of one client", msets, clients=1, figure="p50_ms")
    run.race("MSET of 50 clients", msets)
    run.race("script that moves money", [(target_of(cluster), Load(side, f"EVAL {shlex.quote(MONEY)} 2 money:{a} money:{b} 5", may_miss=True))
                                         for side, (a, b) in KEY_PAIRS.items()])
    expect(cluster.range_of("queues")["id"] != cluster.range_of("queue:default")["id"], "the hot keys lie in one range")
    sides = {"two ranges": cluster, "whole": run.servers.cluster(3, {"cluster.sharding": "whole"})}
    run.race("EXEC on two hot keys", [(target_of(one, one.leader_of("queue:default")), Load(side, SIDEKIQ_PUSH)) for side, one in sides.items()])
    for nodes, name in ((1, "MGET of 10 on one node"), (3, "MGET of 10 on three nodes")):
        run.servers.end_servers()
        targets = {"atomic": run.servers.cairn(nodes)[0], "in parts": run.servers.cairn(nodes, {"cluster.cross_range": "parts"})[0]}
        for target in targets.values():
            loads.strings(target.port)
        run.race(name, [(target, Load(side, "MGET" + f" key:{R}" * 10)) for side, target in targets.items()])


def across_keyspaces(run: Run) -> None:
    """CPU time of a transfer between keys of two keyspaces, vs. two ranges of one keyspace"""
    # Both sides use two ranges, whose leaders are on the same node.
    cluster = run.servers.cluster(3, {"cluster.ranges": 2, "cluster.balance": False})
    create_keyspace(cluster, name="other", ranges=1, prefixes=["other:"])
    expect(cluster.range_of("{a}")["id"] != cluster.range_of("{b}")["id"], "the tags lie in one range")
    for row in (cluster.range_of(key) for key in ("{a}", "{b}", "other:")):
        if row["leader"]["node"] != 1:
            order(cluster, f"/v1/ranges/{row['id']}/transfer?to=1")
    for name, command in (("script", f"EVAL {shlex.quote(MONEY)} 2 %s %s 5"), ("MULTI", "MULTI ; DECRBY %s 5 ; INCRBY %s 5 ; EXEC")):
        sides = {"two keyspaces": f"other:{{b}}{R}", "two ranges": f"plain:{{b}}{R}"}
        run.race(name, [(target_of(cluster), Load(side, command % (f"{{a}}{R}", key), may_miss=True)) for side, key in sides.items()], figure="cpu_us")


def undeclared_keys(client: Client, keys: int) -> Figures:
    return {"ms": milliseconds(lambda: expect(checked(client, "EVAL", SUM, 0, keys) == 5 * keys, "the script's sum is wrong"))}


def waits_of_rivals(cluster: Cluster, requests: list[bytes]) -> list[float]:
    """The clients are spread over the nodes. Each sends its next script when it has the reply to the last one."""
    clients = [Client(port, 120) for port in itertools.islice(itertools.cycle(cluster.ports()), len(requests))]
    sent: dict[int, float] = {}
    waits: list[float] = []
    with selectors.DefaultSelector() as selector:
        counts_from = time.monotonic() + HOT_WARM_SECONDS
        for i, client in enumerate(clients):
            selector.register(client.socket, selectors.EVENT_READ, i)
            sent[i] = time.monotonic()
            client.socket.sendall(requests[i])
        while sent:
            ready = selector.select(60)
            expect(ready, "no client gets a reply")
            for key, _ in ready:
                reply, now, began = clients[key.data].read(), time.monotonic(), sent.pop(key.data)
                expect(isinstance(reply, int), f"the script answers {reply!r}")
                if began >= counts_from:
                    waits.append(1000 * (now - began))
                if now < counts_from + HOT_SECONDS:
                    sent[key.data] = now
                    clients[key.data].socket.sendall(requests[key.data])
    for client in clients:
        client.close()
    return waits


def rivals(cluster: Cluster, requests: list[bytes], rounds: int) -> Cell:
    waits = [waits_of_rivals(cluster, requests) for _ in range(rounds)]
    return {"longest wait": [{"ms": max(one)} for one in waits], "mean": [{"ms": mean(one)} for one in waits]}


def large_mset(cluster: Cluster, prefix: str) -> Figures:
    """Finds the most processor time that the node's event loop uses during one PING of another client."""
    node = cluster.leader_of("{user}")  # With a tag the work is that of the key's leader, so that node is the origin on both sides.
    request = encode("MSET", *(word for i in range(MSET_KEYS) for word in (f"{prefix}{i}", "v" * 50)))
    loop_statistics = pathlib.Path(f"/proc/{node.pid}/task/{node.pid}/schedstat")
    with node.client_connection(120) as client, node.client_connection(120) as other:
        def used_during_ping() -> float:
            before = int(loop_statistics.read_text().split()[0])
            other("PING")
            return (int(loop_statistics.read_text().split()[0]) - before) / 1e6

        def mset() -> None:
            client.socket.sendall(request)
            expect(client.read() == b"OK", "MSET fails")
            client("DBSIZE")  # It waits until every range has the effects.
        return highest_during(mset, {"ms": used_during_ping}, 0.0002)


def across_ranges(run: Run) -> None:
    """a script with undeclared keys, the waits on hot keys, and how long a large MSET holds the event loop"""
    gc.disable()  # A pause of the client would count as a wait.
    run.servers.ending.callback(gc.enable)
    cluster = run.servers.cluster(3, {"cluster.ranges": 16})
    pipe(cluster.ports()[0], (("SET", f"order:{i}", json.dumps({"total": 5})) for i in range(1, 3001)))
    with cluster.nodes[0].client_connection(120) as client:
        run.compare("script with undeclared keys", {f"{keys:,}": partial(undeclared_keys, client, keys) for keys in (3000, 1000)})
    on_hot_key = [encode("EVAL", COUNT, 2, "hot", f"own:{i}") for i in range(HOT_CLIENTS)]
    run.cell(f"hot key of {HOT_CLIENTS} clients", lambda: rivals(cluster, on_hot_key, run.options.rounds))
    chasing = [encode("EVAL", CHASE, 0, i) for i in range(CHASING_CLIENTS)]
    run.cell(f"undeclared hot keys of {CHASING_CLIENTS} clients", lambda: rivals(cluster, chasing, run.options.rounds))
    run.compare(f"MSET of {MSET_KEYS:,} keys holds the loop",
                {"no tag": lambda: large_mset(cluster, "user:"), "a tag": lambda: large_mset(cluster, "{user}:")})
    expect(len(cluster.ranges()) == 16, "the ranges have changed")


def forwarded(run: Run) -> None:
    """SET, GET and INCR on three nodes vs. an older build, at the leader and through another node"""
    expect(BEFORE in run.programs.paths, "name the older cairnd with --before")
    # Two starts of one binary differ by their order, so there are two pairs of clusters, and each build starts first in one of them.
    pairs = [{side: run.servers.cluster(3, {"cluster.balance": False}, run.programs.paths[side]) for side in order}
             for order in ((CAIRN, BEFORE), (BEFORE, CAIRN))]
    for cluster, _ in run.servers.clusters:
        loads.strings(cluster.leader_of("{one}").client, "{one}")
    entries: dict[str, Callable[[Cluster, str], Node]] = {"at the leader": Cluster.leader_of, "forwarded": follower_of}

    def on_both_pairs(entry: str, command: str, pipeline: int) -> Cell:
        first, second = (run.turns.race([(target_of(one, entries[entry](one, "{one}")), Load(side, command)) for side, one in pair.items()],
                                        CLIENTS, pipeline, "rps", CLIENT_LOAD) for pair in pairs)
        return {side: first[side] + second[side] for side in first}
    for entry, command, pipeline in itertools.product(entries, SINGLES, (1, 16)):
        run.cell(f"{command.split()[0]} {entry}, pipeline {pipeline}", partial(on_both_pairs, entry, command, pipeline))


def pipeline_pairs(run: Run) -> None:
    """pairs of GET and INCR on one key in one pipeline, through another node vs. the leader, with nodes 1 ms apart"""
    lab = Lab(str(run.servers.folder()), "--cluster.balance=false")  # The leader must not follow the client.
    run.servers.ending.callback(lab.stop)
    lab.wait_well()
    lab("delay", 1)
    leader = lab.leader(1)

    def through(node: int) -> Figures:
        replies: list[object] = []
        with Client(lab.port + node - 1, 100) as client:
            took = milliseconds(lambda: replies.extend(client.pipeline([("GET", "k"), ("INCR", "k")] * run.options.keys)))
        errors = [reply for reply in replies if isinstance(reply, Error)]
        expect(not errors, f"{len(errors)} errors: {errors[:1]}")
        return {"ms": took}
    run.compare("pairs", {"another node": lambda: through(leader % 3 + 1), "the leader": lambda: through(leader)})
    expect(lab.leader(1) == leader, "the leader has changed")
