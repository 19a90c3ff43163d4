#!/usr/bin/env python3
"""Passwords and the peer secret are changed while the cluster serves; who has neither is refused, and that is logged."""
import os
import signal
import socket
import subprocess

from harness.busy_client import BusyClient, advance_all, stop_all
from harness.cluster import BINARY, Cluster, Demo, Node, expect, free_base, http_get, wait_for, write_config
from harness.resp import Client
from harness.runner import Runner

WORDS = ["first-peer-word", "second-peer-word", "first-client-word", "second-client-word"]
OLD_PEER, NEW_PEER, OLD_CLIENT, NEW_CLIENT = WORDS


class Visitor(BusyClient):
    """Connects, logs in with its password, writes, reads and goes."""

    def __init__(self, port, word):
        self.word = word
        super().__init__(port, self.visit, reconnects=True)

    def visit(self, client, number):
        key, value = "%d:%d" % (self.port, number % 500), str(number).encode()
        replies = client.pipeline([("AUTH", self.word), ("SET", key, value), ("GET", key)])
        expect(replies == [b"OK", b"OK", value], "with %s: %s" % (self.word, replies))


def log_of(node):
    with open(os.path.join(node.directory, "log"), errors="replace") as f:
        return f.read()


def secrets(peer, client, second_peer=None, second_client=None):
    settings = {"peer.secret": peer, "requirepass": client}
    if second_peer:
        settings.update({"peer.secret_second": second_peer, "requirepass_second": second_client})
    return settings


def rotation(workspace):
    """The peer secret and the client password are rotated under load without an error, and no output shows them."""
    cluster = Cluster(workspace.path, settings=secrets(OLD_PEER, OLD_CLIENT)).start()
    steady, single = cluster.nodes[:2], cluster.nodes[2]
    visitors = [Visitor(node.client, OLD_CLIENT) for node in steady * 2]

    def visited():
        advance_all(visitors, 20, "visits")

    def rewrite(node, settings):
        write_config(node.file, {"data_dir": "data", "log.file": "log", "client.listen": "127.0.0.1:%d" % node.client,
                                 "peer.listen": "127.0.0.1:%d" % node.peer, "admin.listen": "127.0.0.1:%d" % node.admin, **settings})

    def reload(*settings):
        for node in steady:
            before = log_of(node).count("configuration reloaded")
            rewrite(node, secrets(*settings))
            node.process.send_signal(signal.SIGHUP)
            wait_for(lambda: log_of(node).count("configuration reloaded") > before, "node %d reloads" % node.number)
        visited()

    def restart():
        cluster.wait_caught_up()
        code, _ = single.terminate(20)
        expect(code == 0, "node 3 ended with %d" % code)
        single.start()
        cluster.wait_ready()
        visited()

    reload(OLD_PEER, OLD_CLIENT, NEW_PEER, NEW_CLIENT)  # both are accepted
    for visitor in visitors[:2]:
        visitor.word = NEW_CLIENT
    rewrite(single, secrets(NEW_PEER, NEW_CLIENT))
    restart()                                           # a node that knows only the new one
    for visitor in visitors:
        visitor.word = NEW_CLIENT
    reload(NEW_PEER, NEW_CLIENT, OLD_PEER, OLD_CLIENT)  # the new one is offered
    reload(NEW_PEER, NEW_CLIENT)                        # the old one goes
    restart()
    errors = stop_all(visitors)
    print("  %d visits" % sum(v.done for v in visitors))
    expect(not errors, "%d errors: %s" % (len(errors), errors[:3]))
    for node in steady:
        with Client(node.client) as client:
            expect(str(client("AUTH", OLD_CLIENT)).startswith("WRONGPASS"), "the old password still opens node %d" % node.number)
            client("AUTH", NEW_CLIENT)
            shown = [str(client("CONFIG", "GET", "*")), str(client("INFO", "everything"))]
        shown += [log_of(node), http_get(node.admin, "/v1/config"), http_get(node.admin, "/metrics"),
                  subprocess.run([BINARY, "config", "show", node.file], capture_output=True, text=True, timeout=10).stdout]
        found = [(word, i) for i, text in enumerate(shown) for word in WORDS if word in text]
        expect(not found, "secrets are shown: %s" % found)


def knock(node, greeting):
    """A connection to the peer port that says `greeting`, and is refused."""
    with socket.create_connection(("127.0.0.1", node.peer), 5) as s:
        expect(len(s.recv(16, socket.MSG_WAITALL)) == 16, "a nonce")
        s.sendall(greeting)
        try:
            expect(s.recv(1) == b"", "an answer to a stranger")
        except ConnectionResetError:
            pass


def refusals(workspace):
    """Repeated peer connections with a wrong secret or protocol are logged once for each cause."""
    node = Node(workspace.sub("node"), free_base(), flags=["--bootstrap"], settings={"peer.secret": OLD_PEER})
    node.start().wait_ready()
    hello = b"CRN2" + bytes(60)
    for _ in range(20):
        knock(node, len(hello).to_bytes(4, "little") + hello)
        knock(node, b"GET / HTTP/1.1\r\nHost: localhost\r\n\r\n")
    lines = [line.split("Z ", 1)[1] for line in log_of(node).splitlines() if "refused" in line]
    expect(lines == ["warning a peer connection from 127.0.0.1 was refused: %s" % why for why in ("another peer.secret", "not a Cairn node")],
           "the log says %s" % lines)


def arguments(workspace):
    """Secrets that are given as flags hold, and ps does not show them."""
    flags = ["--bootstrap", "--requirepass=" + OLD_CLIENT, "--peer.secret", OLD_PEER, "--admin.token=" + NEW_CLIENT]
    node = Node(workspace.path, free_base(), flags=flags).start().wait_ready()
    with open("/proc/%d/cmdline" % node.process.pid) as f:
        shown = f.read()
    expect("--bootstrap" in shown and not any(word in shown for word in WORDS), "ps shows %r" % shown)
    with node.client_connection() as client:
        expect(client("AUTH", OLD_CLIENT) == b"OK", "the password of the flag")


def demo_arguments(workspace):
    """The demo writes the secrets of its flags into a directory that only its owner can read."""
    demo = Demo(workspace.path, 1, ["--admin.token=" + NEW_CLIENT])
    demo.wait_ready()
    expect(os.stat(os.path.join(workspace.path, "node1")).st_mode & 0o077 == 0, "others can read the node's configuration")
    demo.stop()


def main():
    runner = Runner(__doc__)
    runner.check("secrets_rotation", rotation)
    runner.check("secrets_refusals", refusals)
    runner.check("secrets_arguments", arguments)
    runner.check("secrets_demo_arguments", demo_arguments)
    runner.finish()


if __name__ == "__main__":
    main()
