#!/usr/bin/env python3
"""The slot map names a port of its own. Debian's phpredis, redis-rb and redis-py count every key once as cluster clients, and
so does redis-cli beside them. A node starts whatever has become of that port, and addresses behind NAT stay as they are."""
import json
import os
import re
import socket
import subprocess

from harness.client_programs import cli, line_of, node_modules, run
from harness.cluster import Cluster, Demo, Node, expect, free_base, wait_for
from harness.operations import id_of, order
from harness.resp import Client
from harness.runner import Runner

CLIENTS = os.path.join(os.path.dirname(os.path.abspath(__file__)), "clients")
KEYS = 60
OFFSET = 3000
EXIT_IN_USE = 3


def map_ports(port):
    with Client(port) as client:
        return {row[2][1] for row in client("CLUSTER", "SLOTS")}


def libraries(workspace):
    """Cluster clients in Python, PHP and Ruby count and list each key once, and so does a plain client beside them."""
    demo = Demo(workspace.sub("demo"))
    demo.wait_ready()
    expect(map_ports(demo.port) == {port + OFFSET for port in demo.ports()}, "the ports of the slot map")
    cli(demo.port, "config", "set", "notify-keyspace-events", "E$")
    for interpreter, program in (("/usr/bin/python3", "count_keys.py"), ("php", "count_keys.php"), ("ruby", "count_keys.rb")):
        for seed in (demo.port, demo.port + 1 + OFFSET):
            cli(demo.port, "flushall")
            code, output = run(interpreter, os.path.join(CLIENTS, program), str(seed))
            expect(code == 0 and json.loads(output) == [KEYS] * 3, "DBSIZE, KEYS and SCAN of %s: %s" % (program, output[-400:]))
        for port in demo.ports():
            counts = [int(cli(port, "dbsize")), len(cli(port, "keys", "*").split()), len(cli(port, "--scan").split())]
            expect(counts == [KEYS] * 3, "redis-cli beside %s counts %s" % (program, counts))
    expect("%d keys in 3 masters" % KEYS in run("redis-cli", "--cluster", "info", "127.0.0.1:%d" % demo.port)[1], "--cluster info")


def shard_libraries(workspace, library):
    """A subscriber gets each message once after its slot has moved, and can still unsubscribe."""
    cluster = Cluster(workspace.path, 3).start()
    seed = cluster.nodes[0].client

    def owner():
        with Client(seed) as client:
            slot = client("CLUSTER", "KEYSLOT", "news")
            port = next(row[2][1] for row in client("CLUSTER", "SLOTS") if row[0] <= slot <= row[1])
        return next(node for node in cluster.nodes if node.client + OFFSET == port)

    def subscribed_ports():
        return re.findall(r"laddr=\S+:(\d+) .* ssub=1", cli(seed, "client", "list"))
    with subprocess.Popen(["node", os.path.join(CLIENTS, "node_shard_channel.js"), library, str(seed)], text=True, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, env={**os.environ, "NODE_PATH": node_modules()}) as subscriber:
        line_of(subscriber, "ready")
        old = owner()
        order(cluster, "/v1/nodes/%d/drain" % id_of(old))
        wait_for(lambda: owner() is not old and subscribed_ports() == [str(owner().client + OFFSET)], "one subscription, on the new owner")
        wait_for(lambda: cli(seed, "spublish", "news", "first") != "0", "the publisher knows of the subscription")
        cli(seed, "spublish", "news", "last")
        expect(line_of(subscriber, "heard") == "first,last", "each message arrives once")
        wait_for(lambda: not subscribed_ports(), "the end of the subscription")


def taken_ports(workspace):
    """A stranger has the port of the first node. The third node serves plain clients on the port of the second."""
    cluster = Cluster(workspace.path, 3)
    first, second, third = cluster.nodes
    third = cluster.nodes[2] = Node(workspace.sub("neighbour"), second.client + OFFSET, 3, flags=third.flags, peer=third.peer,
                                    admin=third.admin)

    def shares():
        sizes = []
        for port in map_ports(first.client) - {first.client + OFFSET}:
            with Client(port) as client:
                sizes.append(client("DBSIZE"))
        return len(sizes) == 3 and sum(sizes) == KEYS and map_ports(first.client)

    with socket.create_server(("127.0.0.1", first.client + OFFSET)):
        first.start()
        second.start()
        wait_for(lambda: "joined cluster" in second.tail(50), "the second node joins")
        third.start()
        cluster.wait_ready()
        with Client(first.client) as client:
            client.pipeline([["SET", "user:%d" % i, i] for i in range(KEYS)])
        ports = wait_for(shares, "three cluster ports")
    cluster.kill()
    cluster.start()
    expect(wait_for(shares, "three cluster ports after a restart") == ports, "the ports have changed")


def settings(workspace):
    """The slot map names the port that the cluster port's settings ask for, and a taken port stops the start."""
    base = free_base(3)
    node = Node(workspace.path, base, flags=["--bootstrap"])

    def restart(port, *flags):
        node.kill()
        node.flags = ["--bootstrap", *flags]
        node.start().wait_ready()
        wait_for(lambda: map_ports(base) == {port}, "port %d in the map with %s" % (port, flags))

    restart(base + 1, "--client.advertise=127.0.0.1:%d" % (base + 1))
    expect("no cluster port" in node.tail(50), "the log of a node behind NAT: " + node.tail())
    restart(base + OFFSET)
    named = "--client.cluster_listen=127.0.0.1:%d" % (base + 2)
    restart(base + 1, named, "--client.cluster_advertise=127.0.0.1:%d" % (base + 1))
    expect(cli(base + 2, "ping") == "PONG", "the port that the configuration names")
    restart(base, "--client.cluster_listen=off")
    node.kill()
    node.flags = [named]
    with socket.create_server(("127.0.0.1", base + 2)):
        expect(node.start().process.wait(10) == EXIT_IN_USE, "a named port is taken: " + node.tail())


def main():
    runner = Runner(__doc__)
    runner.check("libraries", libraries)
    for library in ("ioredis", "redis"):
        runner.check("shard-libraries-" + library, lambda workspace: shard_libraries(workspace, library))
    runner.check("taken-ports", taken_ports)
    runner.check("settings", settings)
    runner.finish()


if __name__ == "__main__":
    main()
