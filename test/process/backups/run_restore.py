#!/usr/bin/env python3
"""Copies of data directories: a restore drill beside the running cluster, and an old directory in the place of a newer one."""
import json
import os
import re
import shutil
import threading
import time

from harness.cluster import Cluster, Node, expect, free_base, http_get, http_request, wait_for
from harness.recovery import restore
from harness.resp import Client
from harness.runner import Runner


def stop(nodes):
    for node in nodes:
        node.process.terminate()
    for node in nodes:
        node.process.wait(15)


def copy_data(node, directory):
    shutil.copytree(os.path.join(node.directory, "data"), os.path.join(directory, "data"))


def ended(node, limit=15.0):
    """Exit code and last words of a node that has to stop by itself."""
    return node.process.wait(limit), node.tail()


class Watch:
    """Writes to every node again and again; collects whatever is not OK."""

    def __init__(self, nodes):
        self.nodes, self.over, self.bad, self.writes = nodes, False, [], 0
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        clients = [Client(node.client) for node in self.nodes]
        while not self.over:
            for i, client in enumerate(clients):
                answer = client("SET", "w%d" % (self.writes % 100), self.writes)
                if answer != b"OK":
                    self.bad.append("node %d: %s" % (i + 1, answer))
                self.writes += 1
            time.sleep(0.01)

    def end(self):
        self.over = True
        self.thread.join()

    def check(self):
        expect(self.writes > 100 and not self.bad, "production during the drill: %d writes, %s" % (self.writes, self.bad[:3]))


def addresses(node):
    return [n[key] for n in json.loads(http_get(node.admin, "/v1/nodes")) for key in ("client_addr", "peer_addr")]


def beside(workspace):
    """Stop all, copy all, start again; then the copies run beside the original."""
    production = Cluster(workspace.sub("production"))
    production.start()
    with Client(production.nodes[0].client) as client:
        expect(client("SET", "who", "production") == b"OK", "SET")
    for node in production.nodes:
        busy = restore(node.directory, "drill")
        expect(busy.returncode == 3 and "in use" in busy.stderr, "restore of a running node: %s" % busy)
    base = free_base(3)
    first = "127.0.0.1:%d" % (base + 1000)
    copies = [Node(workspace.sub("copy%d" % (i + 1)), base + i, i + 1) for i in range(3)]
    stop(production.nodes)
    for node, copy in zip(production.nodes, copies):
        copy_data(node, copy.directory)
    for node in production.nodes:
        node.start()
    production.wait_ready()
    known = addresses(production.nodes[0])
    watch = Watch(production.nodes)
    try:
        for copy in copies:  # forgotten: cairnd restore
            copy.start()
        for copy in copies:
            code, words = ended(copy)
            expect(code == 3 and "cairnd restore" in words, "a copy that was not restored: %s %s" % (code, words))
        expect(addresses(production.nodes[1]) == known, "the addresses of production")

        for copy in copies:
            for expected in ("is now", "was already"):
                done = restore(copy.directory, "drill")
                expect(done.returncode == 0 and expected in done.stdout, "restore: %s" % done)
        for copy in copies:
            copy.flags = ["--join", first] if copy is not copies[0] else []
            copy.start()
        for copy in copies:
            copy.wait_ready()
        with Client(copies[2].client) as client:
            expect(client("GET", "who") == b"production", "what the copy holds")
            expect(client("SET", "who", "copy") == b"OK", "a write to the copy")
        own = ["127.0.0.1:%d" % port for copy in copies for port in (copy.client, copy.peer)]
        wait_for(lambda: all(sorted(addresses(copy)) == sorted(own) for copy in copies), "the copy's own addresses in group 0")
        for node in production.nodes:
            expect(addresses(node) == known and http_request(node.admin, "GET", "/readyz")[0] == 200, "production beside the copy")
        stop(copies)
        for copy in copies:  # now it knows itself
            copy.flags = []
            copy.start()
        for copy in copies:
            copy.wait_ready()
        stop(copies)
    finally:
        watch.end()
    watch.check()
    with Client(production.nodes[2].client) as client:
        expect(client("GET", "who") == b"production", "production after the drill")
    stop(production.nodes)
    for node in production.nodes:
        node.start()
    production.wait_ready()


def older(workspace):
    """Yesterday's directory of one node is put back alone."""
    cluster = Cluster(workspace.sub("cluster"))
    cluster.start()
    node = cluster.nodes[2]
    stop([node])
    old = workspace.sub("old")
    copy_data(node, old)
    node.start()
    cluster.wait_ready()
    with open(os.path.join(node.directory, "data", "IDENTITY")) as identity:
        number = re.search(r"^node (\d+)$", identity.read(), re.M).group(1)

    def told(other):
        with open(os.path.join(other.directory, "data", "PEERS")) as peers:
            return "life %s 2 " % number in peers.read()
    wait_for(lambda: all(told(other) for other in cluster.nodes[:2]), "the others know its life")
    stop([node])
    shutil.rmtree(os.path.join(node.directory, "data"))
    shutil.copytree(os.path.join(old, "data"), os.path.join(node.directory, "data"))
    for attempt in range(3):
        code, words = ended(node.start())
        expect(code == 2 and "older copy" in words and "cairnd restore" in words, "start %d of the old directory: %s %s" % (attempt + 1, code, words))
    with open(os.path.join(cluster.nodes[0].directory, "log")) as log:
        expect("node %s was started from an older copy" % number in log.read(), "the log of another node")
    # What the message says to do.
    shutil.rmtree(os.path.join(node.directory, "data"))
    node.start().wait_ready()


def main():
    runner = Runner(__doc__)
    runner.check("restore_beside", beside)
    runner.check("restore_older", older)
    runner.finish()


if __name__ == "__main__":
    main()
