#!/usr/bin/env python3
"""Clients that send long pipelines, give up, fall silent or ask for much: nobody waits for them, and they get what is theirs."""
import socket
import threading

from harness.cluster import Demo, client_fields, cpu_seconds, expect, expect_in_time, info, wait_for
from harness.resp import Client, encode
from harness.runner import Runner
from harness.stopwatch import Stopwatch
from raw_sockets import ended
from single_node import healthy, single_ready

ROUNDS = 10


def long_pipelines(workspace):
    """More replies than the kernel takes at once, all asked for before the first is read."""
    node = single_ready(workspace)
    with Client(node.client) as client:
        client("SET", "k" * 600, b"x" * 4000)
    request, reply = encode("GET", "k" * 600) * 12_000, 12_000 * (4000 + len("$4000\r\n\r\n"))
    for number in range(ROUNDS):
        with socket.create_connection(("127.0.0.1", node.client), 10) as sock:
            sender = threading.Thread(target=sock.sendall, args=(request,), daemon=True)
            sender.start()
            wait_for(lambda: int(client_fields(node.client, sock)["obl"]) > 1_000_000, "replies that wait for their reader")
            got, buffer = 0, bytearray(8 << 20)
            while got < reply:
                try:
                    got += sock.recv_into(buffer)
                except TimeoutError:
                    expect(False, "round %d: nothing more after %d of %d bytes" % (number, got, reply))
            sender.join()
    healthy(node)


def one_way(port, data, limit=20.0):
    """What comes for `data` when the client says that nothing follows."""
    with socket.create_connection(("127.0.0.1", port), limit) as sock:
        sender = threading.Thread(target=lambda: (sock.sendall(data), sock.shutdown(socket.SHUT_WR)), daemon=True)
        sender.start()
        out = bytearray()
        while got := sock.recv(1 << 20):
            out += got
        sender.join()
        return bytes(out)


def closed_sides(workspace):
    """Through each node of three: whatever was sent before the end is run and answered, however long it is."""
    demo = Demo(workspace.sub("demo"))
    demo.wait_ready()
    for port in demo.ports():
        expect(one_way(port, b"SET a 1\r\nGET a\r\n") == b"+OK\r\n$1\r\n1\r\n", "two commands through %d" % port)
        sets = b"".join(encode("SET", "c%d" % i, "v%d" % i) for i in range(20_000))
        expect(one_way(port, sets) == b"+OK\r\n" * 20_000, "20,000 SETs through %d" % port)
        gets = b"".join(encode("GET", "c%d" % i) for i in range(20_000))
        values = b"".join(b"$%d\r\nv%d\r\n" % (len("v%d" % i), i) for i in range(20_000))
        expect(one_way(port, gets) == values, "20,000 GETs through %d" % port)
        # Each PUBLISH waits for the write before it. The cork sends the close with the commands.
        with socket.create_connection(("127.0.0.1", port), 10) as sock:
            sock.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            sock.sendall((encode("INCR", "unread%d" % port) + encode("PUBLISH", "news", "x")) * 50)
        with Client(port) as client:
            wait_for(lambda: client("GET", "unread%d" % port) == b"50", "the writes of a client that reads no reply")


def gone_clients(workspace):
    """What a client that has gone left behind a pause is not done after it, and the client is in no list."""
    node = single_ready(workspace)
    with Client(node.client) as client, Client(node.client) as other:
        client("SET", "k", "first")
        client("CLIENT", "PAUSE", "60000", "WRITE")
        waiting = [Client(node.client) for _ in range(20)]
        for one in waiting:
            one.socket.sendall(encode("SET", "k", "old") * 3)
        wait_for(lambda: info(node.client, "clients")["blocked_clients"] == "20", "clients that wait for the pause")
        for one in waiting[:10]:
            one.close()
        half = waiting[10]
        half.socket.shutdown(socket.SHUT_WR)
        expect(str(half.read()).startswith("ERR the client closed the connection"), "an answer for who only sends no more")
        for one in waiting[11:]:  # a reset
            one.socket.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, b"\1\0\0\0\0\0\0\0")
            one.close()
        half.close()
        wait_for(lambda: info(node.client, "clients")["connected_clients"] == "3", "the others are gone", 2)
        expect(info(node.client, "clients")["blocked_clients"] == "0", "nobody waits")
        client("CLIENT", "UNPAUSE")
        expect(other("GET", "k") == b"first", "a write of a client that had gone was done")
    healthy(node)


def stalled_uploads(workspace):
    """Clients that announce 31 MiB and stop: other large commands do not wait for them, and theirs go on when they do."""
    node = single_ready(workspace)
    size = 31 << 20
    value = b"x" * size
    whole = encode("SET", "stalled", value)
    stalled = [socket.create_connection(("127.0.0.1", node.client), 30) for _ in range(3)]
    for i, sock in enumerate(stalled):
        sock.sendall(whole[:100_000 + 10_000_000 * i])
    with Client(node.client, 30) as client:
        client("SET", "large", b"y" * (2 << 20))  # notices them
        for i in range(5):
            with Stopwatch() as watch:
                expect(client("SET", "large", b"y" * (2 << 20)) == b"OK", "a large command")
            expect_in_time(watch.seconds(), 2, "large command %d was answered" % i)  # A stalled upload is closed only after 10 s.
        for i, sock in enumerate(stalled):
            sock.sendall(whole[100_000 + 10_000_000 * i:])
            expect(sock.recv(100) == b"+OK\r\n", "upload %d, gone on with" % i)
            sock.close()
        expect(client("STRLEN", "stalled") == size, "its value")
    healthy(node)


def heavy_neighbours(workspace):
    """Pipelines of slow commands, and a command of very many keys: others are served in between."""
    node = single_ready(workspace)
    with Client(node.client, 60) as client:
        for start in range(0, 5000, 1000):
            client("HSET", "mid", *[word for i in range(start, start + 1000) for word in ("f%d" % i, "v")])
        keys = ["k%d" % i for i in range(200_000)]
        client.pipeline([("SET", key, "v") for key in keys[:1000]])
        heavy = (encode("HKEYS", "mid") * 3000, encode("MGET", *keys), encode("EXISTS", *keys) + encode("DEL", *keys))
        for number, data in enumerate(heavy):
            done = threading.Event()
            sock = socket.create_connection(("127.0.0.1", node.client), 60)
            sender = threading.Thread(target=lambda: (sock.sendall(data), sock.shutdown(socket.SHUT_WR)), daemon=True)
            reader = threading.Thread(target=lambda: (ended(sock, 60), done.set()), daemon=True)
            sender.start()
            reader.start()
            worst = rounds = 0
            with Stopwatch() as watch:
                while not done.is_set():
                    began, cpu_before = watch.seconds(), cpu_seconds(node.pid)
                    client("GET", "k1")
                    # The GET has waited only for the work that the node has done meanwhile. A busy machine adds the rest.
                    worst, rounds = max(worst, min(watch.seconds() - began, cpu_seconds(node.pid) - cpu_before)), rounds + 1
            sender.join()
            reader.join()
            sock.close()
            print("  heavy %d: %d commands beside it, the longest took %.0f ms" % (number, rounds, 1000 * worst), flush=True)
            expect(worst < 0.5, "another client waits for %.2f s of the node's CPU time" % worst)
        expect(client("EXISTS", *keys[:1000]) == 0 and client("HLEN", "mid") == 5000, "what they did")
    healthy(node)


def main():
    runner = Runner(__doc__)
    for check in (long_pipelines, closed_sides, gone_clients, stalled_uploads, heavy_neighbours):
        runner.check("connections_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
