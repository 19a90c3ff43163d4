#!/usr/bin/env python3
"""Nodes with three socket threads: checks of their own, and then the other tests of clients, limits and TLS once more.

If CAIRND names a build with ThreadSanitizer, each of its reports fails a check."""
import concurrent.futures
import contextlib
import glob
import os
import random
import socket
import struct
import subprocess
import sys
import threading

from harness.cluster import ROOT, client_fields, expect, info, metrics, wait_for
from harness.resp import Client, encode
from harness.runner import Runner
from harness.tls import TlsClient, context_for
from harness.tls_node import one_node
from raw_sockets import take
from single_node import healthy, single_ready

THREADS = 3
MIB = 1 << 20
# The script, and the part of a name that chooses its checks.
SHORT = [("limits", ""), ("connections", ""), ("start_stop", ""), ("tls", "tls_connections"), ("tls", "tls_while_loading"),
         ("memory_budget", "do_not_read"), ("memory_budget", "paused_subscribers"), ("messages", "deaf_subscriber")]
FULL = [*((name, "") for name in ("limits", "connections", "start_stop", "tls", "clients", "cluster_port", "blocking", "messages", "export")),
        ("memory_budget", "do_not_read"), ("memory_budget", "paused_subscribers")]


def of_threads(node, name):
    found = metrics(node.admin)
    return [found['cairn_socket_thread_%s{thread="%d"}' % (name, number)] for number in range(THREADS)]


def spread(workspace):
    """A connection goes to the thread that has the fewest, with and without TLS."""
    certs, node = one_node(workspace)
    context = context_for(certs.ca)
    wait_for(lambda: of_threads(node, "connections") == [0] * THREADS, "the end of earlier connections")
    clients = [TlsClient(node.tls, context) if number % 2 else Client(node.client) for number in range(9)]
    expect([client("PING") for client in clients] == [b"PONG"] * 9, "PING")
    expect(of_threads(node, "connections") == [3, 3, 3], "nine connections: %s" % of_threads(node, "connections"))
    before = of_threads(node, "busy_seconds_total")
    for _ in range(200):
        clients[0]("PING")
    worked = sorted(after - earlier for after, earlier in zip(of_threads(node, "busy_seconds_total"), before))
    expect(worked[2] > 2 * worked[1], "one client keeps one thread busy, and the others sleep: %s" % worked)
    for client in clients[:4]:
        client.close()
    wait_for(lambda: sum(of_threads(node, "connections")) == 5, "closed connections leave their threads")
    clients += [Client(node.client) for _ in range(4)]
    wait_for(lambda: of_threads(node, "connections") == [3, 3, 3], "new connections fill the gaps")
    expect(info(node.client)["io_threads_active"] == "1", "INFO")
    expect(clients[-1]("CONFIG", "GET", "io-threads") == [b"io-threads", b"%d" % (THREADS + 1)], "CONFIG GET")


def resets_and_kills(workspace, rounds):
    """Connections end in the middle of large replies, and new ones get their descriptors. Nobody gets another's bytes."""
    certs, node = one_node(workspace)
    context = context_for(certs.ca)

    def victim(seed):
        rng = random.Random(seed)
        key, value = "large%d" % seed, rng.randbytes(2 * MIB)
        replies = (b"$%d\r\n%s\r\n" % (len(value), value)) * 4
        with Client(node.client, 60) as killer:
            killer("SET", key, value)
            for _ in range(rounds):
                with TlsClient(node.tls, context) if rng.random() < 0.7 else Client(node.client) as client:
                    number, size = client("CLIENT", "ID"), rng.randrange(1, 3 * MIB)
                    client.socket.sendall(encode("GET", key) * 4)
                    expect(take(client.socket, size) == replies[:size], "the beginning of the replies")
                    ending = rng.choice(("reset", "kill", "both"))
                    if ending != "reset":
                        killer.send("CLIENT", "KILL", "ID", number)
                    if ending == "kill":
                        expect(killer.read() == 1, "CLIENT KILL")
                        with contextlib.suppress(ConnectionError):
                            while data := client.socket.recv(MIB):
                                expect(data == replies[size:size + len(data)], "the bytes before the end")
                                size += len(data)
                    client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
                if ending == "both":
                    expect(killer.read() in (0, 1), "CLIENT KILL beside a reset")

    def sockets_of_node():
        return len(os.listdir("/proc/%d/fd" % node.pid))
    before = sockets_of_node()
    with concurrent.futures.ThreadPoolExecutor(4) as pool:
        list(pool.map(victim, range(4)))
    wait_for(lambda: of_threads(node, "connections") == [0] * THREADS, "all connections have ended")
    wait_for(lambda: sockets_of_node() < before + rounds, "their descriptors are closed")  # Some files may be new.
    healthy(node)


def sends_before_reading(workspace, mib):
    """A client sends everything before it reads. It is served while its replies fit, and then waits without a loss."""
    node = single_ready(workspace)
    value = random.Random(1).randbytes(MIB // 16)
    with Client(node.client, 60) as client:
        for _ in range(mib):
            client.socket.sendall(encode("EXISTS", value[:1024]) * 1024)
        expect(take(client.socket, mib * 4096) == b":0\r\n" * 1024 * mib, "the replies to %d MiB of commands" % mib)
        count = 16 * 200  # The node stops reading at 64 MiB of replies, and the kernel's buffers may take as much again.
        sender = threading.Thread(target=client.socket.sendall, args=(encode("ECHO", value) * count,), daemon=True)
        sender.start()
        wait_for(lambda: int(client_fields(node.client, client.socket)["omem"]) >= 64 * MIB, "replies that wait for their reader", 60)
        held = int(client_fields(node.client, client.socket)["omem"])
        expect(held < 66 * MIB, "the node holds %d bytes of replies" % held)
        expect(sender.is_alive(), "the node has read all commands")
        expect(all(client.read() == value for _ in range(count)), "the replies")
        sender.join()
    healthy(node)


def late_subscribers(workspace):
    """The output of a subscriber that reads late has thousands of pieces, of which a thread gets some at a time."""
    certs, node = one_node(workspace)
    rng = random.Random(1)
    messages = [rng.randbytes(rng.choice((10, 5000, 9000))) for _ in range(3000)]
    with Client(node.client) as plain, TlsClient(node.tls, context_for(certs.ca)) as secured, Client(node.client, 60) as publisher:
        for subscriber in (plain, secured):
            subscriber("SUBSCRIBE", "news")
        expect(publisher.pipeline([("PUBLISH", "news", message) for message in messages]) == [2] * len(messages), "PUBLISH")
        for subscriber in (plain, secured):
            expect([subscriber.read()[2] for _ in messages] == messages, "all messages, in their order")


def stops_behind_tls_reply(workspace):
    """SIGTERM comes while most of a reply is unsent. The client gets all of it, and then the closing alert of TLS."""
    certs, node = one_node(workspace)
    value = random.Random(1).randbytes(8 * MIB)
    with TlsClient(node.tls, context_for(certs.ca)) as client:
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        client("SET", "large", value)
        client.send("GET", "large")
        wait_for(lambda: int(client_fields(node.client, client.socket)["omem"]) > MIB, "a reply that waits for its reader")
        node.process.terminate()
        wait_for(lambda: "stopping" in node.log(), "the node begins to stop")
        client.socket.suppress_ragged_eofs = False
        expect(client.read() == value and client.file.read() == b"", "the reply and the end")
    expect(node.process.wait(20) == 0, "the exit code")


def other_test(name, only):
    """Another process test also passes with socket threads."""
    script, = glob.glob(os.path.join(ROOT, "test", "process", "*", "run_%s.py" % name))
    # That check needs other people's programs.
    done = subprocess.run([sys.executable, script, "--only", only, "--without", "libraries"], capture_output=True, text=True, timeout=1800)
    failures = [line for line in done.stdout.splitlines() if line.startswith(("FAIL", "TIMEOUT"))]
    expect(done.returncode == 0, " | ".join(failures) or done.stderr[-500:])


def main():
    runner = Runner(__doc__)
    os.environ["CAIRN_RUNTIME__SOCKET_THREADS"] = str(THREADS)
    sanitizer_options = os.environ.get("TSAN_OPTIONS", "")

    def check(name, function):
        def without_races(workspace):
            os.environ["TSAN_OPTIONS"] = "%s:log_path=%s/race" % (sanitizer_options, workspace.path)
            function(workspace)
            expect(not glob.glob(workspace.path + "/race.*"), "ThreadSanitizer has written a report")
        runner.check("threads_" + name, without_races)
    full = runner.arguments.full
    check("spread", spread)
    check("resets_and_kills", lambda workspace: resets_and_kills(workspace, 300 if full else 30))
    check("sends_before_reading", lambda workspace: sends_before_reading(workspace, 1024 if full else 32))
    check("late_subscribers", late_subscribers)
    check("stops_behind_tls_reply", stops_behind_tls_reply)
    for name, only in FULL if full else SHORT:
        check("with_" + (only or name), lambda _workspace: other_test(name, only))
    runner.finish()


if __name__ == "__main__":
    main()
