#!/usr/bin/env python3
"""The level of a cluster rises only when every node runs this build, and then keeps the released build out.
CAIRND_RELEASED names a cairnd of commit 82ce15c."""
import os

from cluster import BINARY, Cluster, Node, Runner, expect, free_base, wait_for
from load import Load
from operations import get, join, order, wait_whole
from run_failover import check_history

RELEASED = os.environ.get("CAIRND_RELEASED")


def ask(node, *argv):
    with node.client_connection() as client:
        return client(*argv)


def has_level(node):
    with open(os.path.join(node.directory, "data", "IDENTITY")) as identity:
        return "level 6\n" in identity.read()


def upgrade(workspace):
    cluster = Cluster(workspace.path, binary=RELEASED).start()
    first, second, third = cluster.nodes
    ask(first, "SET", "old", "value")
    load = Load(cluster.ports(), rate=3000)
    load.start()

    def errors_since(what):
        """Error replies since the last call. Commands whose connection ended without a reply are printed only."""
        writes = load.writes
        wait_for(lambda: load.writes > writes + 1000, "load")
        expect(load.quiesce(), "commands without an answer")
        errors = load.indeterminate + load.refused
        print("  %s: %d INDETERMINATE, %d refused, %d without a reply" % (what, load.indeterminate, load.refused, load.given_up))
        load.indeterminate = load.refused = load.given_up = 0
        load.resume()
        wait_for(lambda: load.writes > writes + 1500, "load")
        return errors

    def replace(node, binary):
        expect(errors_since("a node has started") == 0, "errors while no node stopped")
        load.down.add(node.client)
        released = node.binary == RELEASED
        node.terminate()
        errors = errors_since("the released build has stopped" if released else "this build has stopped")
        expect(errors == 0 or released, "errors when this build stopped")
        node.binary = binary
        node.start(["env", "CAIRN_CLUSTER__UPGRADE_DELAY=0s"] if binary == BINARY else [])
        cluster.wait_ready()
        load.down.discard(node.client)

    for node, binary in ((first, BINARY), (second, BINARY), (second, RELEASED), (third, BINARY)):
        replace(node, binary)
        reply = ask(first, "LPUSH", "list", "a")
        expect("all nodes have run the new version" in str(reply), "LPUSH in a mixed cluster: %r" % reply)
    replace(second, BINARY)
    wait_for(lambda: all(map(has_level, cluster.nodes)), "level 6 on all nodes")
    expect([ask(node, "LPUSH", "list", "a") for node in cluster.nodes] == [1, 2, 3], "LPUSH at level 6")
    expect(ask(third, "GET", "old") == b"value", "the released build's key")
    join(cluster)
    wait_for(lambda: all(node["ranges_held"] == 12 for node in get(cluster, "/v1/nodes")), "a share for a fourth node", 60)
    order(cluster, "/v1/ranges/1/split")
    order(cluster, "/v1/ranges/2/merge")
    wait_whole(cluster)
    expect(errors_since("level 6, a join, a split and a merge") == 0, "errors after the last stop")
    check_history(load, cluster)
    load.stop()

    third.terminate()
    expect(third.start(binary=RELEASED).process.wait(20) != 0, "the released build starts on a directory of level 6")
    third.start(binary=BINARY).wait_ready()
    late = Node(workspace.sub("late"), free_base(), 5, flags=["--join", "127.0.0.1:%d" % first.peer], binary=RELEASED).start()
    expect(late.process.wait(20) != 0 and "newer version" in late.tail(), "the released build joins: " + late.tail())


def new_cluster(workspace):
    cluster = Cluster(workspace.path).start()
    expect([ask(node, "LPUSH", "list", "a") for node in cluster.nodes] == [1, 2, 3], "LPUSH in a new cluster")
    wait_for(lambda: all(map(has_level, cluster.nodes)), "level 6 on all nodes")


def main():
    runner = Runner(__doc__)
    runner.check("level_of_new_cluster", new_cluster)
    if RELEASED:
        runner.check("upgrade", upgrade)
    else:
        print("SKIP upgrade: CAIRND_RELEASED is not set")
    runner.finish()


if __name__ == "__main__":
    main()
