#!/usr/bin/env python3
"""SELECT 0 to 15 on the default cluster: a number gets its keyspace at its first write, and is empty until then."""
import concurrent.futures
import contextlib

from harness.cluster import Cluster, Workspace, expect, info, wait_for
from harness.operations import call, get
from harness.resp import Client
from harness.runner import Runner
from keyspace_replies import answers

# Each read gets all of these. Most are wrong for it, and then the errors must be the same.
ARGUMENTS = ["", "k", "0", "k 0", "k f", "{t}a {t}b", "k 0 -1", "k - +", "k 0 -1 WITHSCORES", "k a b", "2 {t}a {t}b", "STREAMS k 0",
             "k FIELDS 1 f", "ENCODING k", "STREAM k", "0 MATCH * COUNT 5", "FILTER a=b", "- + FILTER a=b", "k BY {k}* GET #",
             "k FROMLONLAT 1 1 BYRADIUS 1 km", "0 SLOT 7"]


def selected(cluster: Cluster, node: int, number: int) -> Client:
    client: Client = cluster.nodes[node].client_connection()
    expect(client("SELECT", number) == b"OK", "SELECT %d" % number)
    return client


def numbers(cluster: Cluster) -> dict[str, int]:
    return {keyspace["name"]: keyspace["number"] for keyspace in get(cluster, "/v1/keyspaces") if keyspace["name"].startswith("db")}


def reads(workspace: Workspace) -> None:
    """A number without a keyspace answers as the empty `default` does."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2}).start()
    with selected(cluster, 1, 0) as empty, selected(cluster, 1, 5) as vacant:
        names = [row[0] for row in empty("COMMAND") if (b"readonly" in row[2] and not row[0].endswith((b"eval_ro", b"sha_ro", b"call_ro")))
                 or row[0] in (b"object", b"xinfo")]
        expect(len(names) > 80, "the reads: %s" % names)
        commands = [(name, *words.split()) for name in names if name != b"lolwut" for words in ARGUMENTS]
        commands += [("MEMORY", "USAGE", "k"), ("CLUSTER", "COUNTKEYSINSLOT", 7), ("CLUSTER", "GETKEYSINSLOT", 7, 1), ("FLUSHDB",),
                     ("FLUSHDB", "x"), ("MULTI",), ("GET", "k"), ("HGETALL", "k"), ("EXEC",), ("FLUSHALL",)]
        for protocol in (2, 3):
            empty("HELLO", protocol)
            vacant("HELLO", protocol)
            for command, wanted, got in zip(commands, empty.pipeline(commands), vacant.pipeline(commands), strict=True):
                expect(got == wanted, "%s answers %r, not %r" % (command, got, wanted))
        expect(b" db=5 " in vacant("CLIENT", "INFO") and b"db5" not in vacant("INFO", "keyspace"), "CLIENT INFO and INFO")
    expect(numbers(cluster) == {}, "reads have made keyspaces")


def first_writes(workspace: Workspace) -> None:
    """Concurrent first writes to an unused database number create one keyspace with the settings of `default`."""
    cluster = Cluster(workspace.path, settings={"cluster.ranges": 2}).start()
    expect(call(cluster.nodes[0], "PATCH", "/v1/keyspaces/default", {"compression": "zstd"})[0] == 200, "PATCH")
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        for number in range(1, 13):
            with contextlib.ExitStack() as stack:
                reader, *writers = (stack.enter_context(selected(cluster, (number + i) % 3, number)) for i in range(3))
                answers(reader, ("GET n", None))
                counts = [pool.submit(writer, "INCR", "n") for writer in writers]
                first = next(concurrent.futures.as_completed(counts)).result()
                expect(int(reader("GET", "n") or 0) >= first, "a stale read in %d" % number)
                expect(sorted(count.result() for count in counts) == [1, 2], "two first writes in %d" % number)
    expect(numbers(cluster) == {"db%d" % number: number for number in range(1, 13)}, "the keyspaces")
    made, default = (get(cluster, "/v1/keyspaces/" + name) for name in ("db1", "default"))
    for field in ("compression", "compaction", "ranges", "rebalancing", "replication_factor", "consensus", "durability", "sharding"):
        expect(made[field] == default[field], "%s of %s" % (field, made))

    with selected(cluster, 0, 13) as client:
        expect(client("EVAL", "return redis.call('INCR', 'any')", 0) == 1, "a script that names no key")
        answers(client, ("MOVE any 0", "MOVE cannot reach another keyspace"), ("COPY any {any}2 DB 14", "COPY cannot reach another keyspace"),
                ("COPY any {any}2 DB 13", 1), ("SWAPDB 0 13", "SWAPDB is not allowed"), ("MOVE any 16", "out of range"))
        expect("SELECT in a script cannot reach another keyspace" in client("EVAL", "redis.call('SELECT', 0)", 0), "SELECT in a script")

    # A cluster client is sent to no other node, whose connection may have another number.
    with selected(cluster, 1, 14) as client:
        client("READONLY")
        client("READWRITE")
        keys = "abcdefgh"
        expect(client.pipeline([("GET", key) for key in keys] + [("SET", key, 1) for key in keys]) == [None] * 8 + [b"OK"] * 8, "a cluster client")

    with selected(cluster, 1, 15) as tracked, selected(cluster, 2, 15) as writer:
        tracked("HELLO", 3)
        answers(tracked, ("CLIENT TRACKING ON", b"OK"), ("GET cached", None))
        answers(writer, ("SET cached 1", b"OK"))
        push = tracked.read()
        expect(push in ([b"invalidate", [b"cached"]], [b"invalidate", None]), "the invalidation of a key that was read before its keyspace existed")
    wait_for(lambda: any("db15" in info(node.client, "keyspace") for node in cluster.nodes), "the count of INFO")

    expect(call(cluster.nodes[0], "DELETE", "/v1/keyspaces/db2")[0] == 200, "DELETE")
    cluster.kill()
    cluster.start()
    cluster.nodes[0].kill()
    with selected(cluster, 2, 1) as client:
        answers(client, ("GET n", b"2"), ("SELECT 2", b"OK"), ("GET n", None), ("INCR n", 1))


def main() -> None:
    runner = Runner(__doc__)
    runner.check("reads", reads)
    runner.check("first_writes", first_writes)
    runner.finish()


if __name__ == "__main__":
    main()
