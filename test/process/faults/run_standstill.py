#!/usr/bin/env python3
"""A node that has stood still runs no write whose client has closed its side meanwhile, and serves the clients that still wait.

The clients close only their sending side. A node cannot tell that from a full close, and the test can read the verdict."""
import contextlib
import signal
import socket
import time

from harness.cluster import Cluster, expect, process_state, wait_for
from harness.operations import create_keyspace, get
from harness.resp import Client, encode
from harness.runner import Runner
from harness.tls import TlsClient, context_for
from harness.tls_node import one_node

STANDSTILL_S = 0.7  # A node notices half a second.
REFUSAL = "ERR the client closed the connection before the command could run"


@contextlib.contextmanager
def standing_still(node):
    node.process.send_signal(signal.SIGSTOP)
    wait_for(lambda: process_state(node.pid) == "T", "the node stops")
    yield
    began = time.monotonic()
    wait_for(lambda: time.monotonic() - began >= STANDSTILL_S, "the length of the standstill")
    node.process.send_signal(signal.SIGCONT)


def send_and_close(client, *commands):
    client.socket.sendall(b"".join(encode(*command) for command in commands))
    socket.socket.shutdown(client.socket, socket.SHUT_WR)  # The method of a TLS socket would end the decryption too.


def expect_refusal(client, what):
    reply = client.read()
    expect(str(reply).startswith(REFUSAL), "%s is answered with %r" % (what, reply))


def own_clients(workspace, threads):
    """Writes of clients that have disconnected while their node stood still are not applied, and waiting clients are served."""
    certs, node = one_node(workspace, {"runtime.socket_threads": threads})
    plain, secured = Client(node.client), TlsClient(node.tls, context_for(certs.ca))
    in_transaction, patient = Client(node.client), Client(node.client)
    expect([client("PING") for client in (plain, secured, patient)] == [b"PONG"] * 3, "PING")
    expect(in_transaction.pipeline([("MULTI",), ("SET", "queued", "old")]) == [b"OK", b"QUEUED"], "MULTI")
    with standing_still(node):
        unaccepted = Client(node.client)
        send_and_close(plain, *[("SET", "plain", "x" * 100)] * 300)  # These take several reads.
        send_and_close(secured, ("SET", "secured", "old"))
        send_and_close(unaccepted, ("MSET", "unaccepted", "old", "other", "old"))
        send_and_close(in_transaction, ("EXEC",))
        patient.send("SET", "patient", "new")
    for _ in range(300):
        expect_refusal(plain, "a write")
    expect_refusal(secured, "a write with TLS")
    expect_refusal(unaccepted, "a write on a new connection")
    expect_refusal(in_transaction, "EXEC")
    expect(patient.read() == b"OK", "a client that has waited is not served")
    expect(patient("KEYS", "*") == [b"patient"], "a refused write was applied")
    send_and_close(patient, ("INCR", "later"))
    expect(patient.read() == 1, "a client that closes its side after the standstill is not served")


def forwarded(workspace):
    """The range has one copy, so the node that stands still remains its leader."""
    cluster = Cluster(workspace.path, settings={"cluster.wait_for_leader": "30s"}).start()
    create_keyspace(cluster, name="single", number=20, ranges=1, replication_factor=1)
    leader = wait_for(lambda: get(cluster, "/v1/ranges?keyspace=single")[0]["leader"], "a leader")
    still = next(node for node in cluster.nodes if leader["client_addr"].endswith(":%d" % node.client))
    origin = next(node for node in cluster.nodes if node is not still)
    leaving, patient = origin.client_connection(30), origin.client_connection(30)
    for client in leaving, patient:
        expect(client.pipeline([("SELECT", 20), ("SET", "key", "first")]) == [b"OK", b"OK"], "a write through another node")
    with standing_still(still):
        send_and_close(leaving, ("SET", "key", "given up"))
        patient.send("INCR", "counter")
    expect_refusal(leaving, "a forwarded write")
    expect(patient.read() == 1, "a client that has waited is not served")
    expect(patient.pipeline([("GET", "key"), ("GET", "counter")]) == [b"first", b"1"], "the values")


def main():
    runner = Runner(__doc__)
    runner.check("standstill_own_clients", lambda workspace: own_clients(workspace, 0))
    runner.check("standstill_socket_threads", lambda workspace: own_clients(workspace, 2))
    runner.check("standstill_forwarded", forwarded)
    runner.finish()


if __name__ == "__main__":
    main()
