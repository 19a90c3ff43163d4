#!/usr/bin/env python3
"""Bounds of client connections: each with its answer, its counter, and everybody else served as before."""
import contextlib
import os
import signal
import socket
import time

from harness.cluster import Cluster, Node, client_fields, cpu_seconds, expect, expect_in_time, free_base, info, metrics, wait_for
from harness.operations import call
from harness.resp import Client, Error, encode
from harness.runner import Runner
from harness.stopwatch import Stopwatch
from raw_sockets import ended, take
from single_node import healthy, single_ready


def closed(node, reason):
    return metrics(node.admin)['cairn_resp_closed_connections_total{reason="%s"}' % reason]


def half_closed(workspace):
    """A client that has sent everything and says so gets all its answers, then the end."""
    with Stopwatch() as watch:
        node = single_ready(workspace)
        with Client(node.client) as client:
            client("SET", "k", b"x" * 1_000_000)
        with Client(node.client) as client:
            client.socket.sendall(encode("SET", "a", "b") + encode("GET", "a") + encode("GET", "k") * 30)
            client.socket.shutdown(socket.SHUT_WR)
            for i, wanted in enumerate([b"OK", b"b", *[b"x" * 1_000_000] * 30]):
                reply = client.read()
                # A node that has stood still refuses what such a client has left. run_standstill.py tests that.
                is_refused = watch.stalled() > 0 and isinstance(reply, Error) and "the client closed the connection" in reply
                expect(reply == wanted or is_refused, "answer %d for a client that sends no more: %.100r" % (i, reply))
            expect(ended(client.socket), "its end")
    wait_for(lambda: info(node.client, "clients")["connected_clients"] == "1", "the connection is gone")
    healthy(node)


def pings_are_fast(node, what):
    with Client(node.client) as client, Stopwatch() as watch:
        cpu_before = cpu_seconds(node.pid)
        for _ in range(50):
            expect(client("PING") == b"PONG", "PING beside %s" % what)
        spent = min(watch.seconds(), cpu_seconds(node.pid) - cpu_before)
        expect(spent < 0.5, "50 PINGs beside %s take %.2f s of the node's CPU time" % (what, spent))
        expect_in_time(watch.seconds(), 2, "50 PINGs beside %s were answered" % what)


def await_no_clients(node):
    """A socket thread may tell of a closed connection later than the next one is accepted."""
    wait_for(lambda: metrics(node.admin)["cairn_resp_connections"] == 0, "the end of all connections")


def max_clients(workspace):
    """A client beyond `client.max` gets an error and is disconnected, and CONFIG SET raises the limit."""
    node = single_ready(workspace, {"client.max": 5})
    await_no_clients(node)
    held = [Client(node.client) for _ in range(5)]
    for client in held:
        expect(client("PING") == b"PONG", "one of five")
    with Client(node.client) as sixth:
        expect(sixth.read() == "ERR max number of clients reached", "the sixth")
        expect(ended(sixth.socket), "the sixth stays connected")
    expect(metrics(node.admin)["cairn_resp_rejected_connections_total"] == 1, "the counter")
    expect(held[0]("CONFIG", "SET", "maxclients", "6") == b"OK", "more are allowed")
    with Client(node.client) as sixth:
        expect(sixth("PING") == b"PONG", "the sixth, now")
    for client in held:
        client.close()
    await_no_clients(node)
    healthy(node)


def few_descriptors(workspace):
    """As many clients as there are descriptors for; the log and INFO tell."""
    node = Node(workspace.sub("node"), free_base(), flags=["--bootstrap", "--initial-nodes", "1"])
    node.start(prefix=["prlimit", "--nofile=100:400"]).wait_ready()
    expect(info(node.client, "clients")["maxclients"] == "300", "maxclients: %s" % info(node.client, "clients"))
    with open(os.path.join(node.directory, "log")) as log:
        expect("client.max is 10000, but this process may have 400 descriptors: 300 clients at most" in log.read(), "the log")
    await_no_clients(node)
    held = [Client(node.client) for _ in range(300)]
    for client in held:
        expect(client("PING") == b"PONG", "one of 300")
    with Client(node.client) as more:
        expect(more.read() == "ERR max number of clients reached", "one more")
    expect(held[0]("SET", "a", "b") == b"OK", "SET")
    for client in held:
        client.close()
    await_no_clients(node)
    healthy(node)


def query_buffer(workspace):
    """A client whose command exceeds `client.query_buffer_bytes` is disconnected."""
    node = single_ready(workspace, {"client.query_buffer_bytes": "1MiB"})
    with Client(node.client) as client:
        expect(client("SET", "k", b"x" * 1_000_000) == b"OK", "a command below the limit")
        try:
            client.socket.sendall(encode("SET", "k", b"x" * 3_000_000))
        except OSError:
            pass
        expect(ended(client.socket), "a command above the query buffer")
    wait_for(lambda: closed(node, "query_buffer") == 1, "the counter")
    healthy(node)


def hard_output(workspace):
    """A client that does not read is throttled, and is disconnected only when one reply exceeds the hard output limit."""
    node = single_ready(workspace, {"client.output_hard_bytes": "4MiB"})
    with Client(node.client) as client:
        client("SET", "k", b"x" * 1_000_000)
        # Reading along is fine, however much it is.
        for _ in range(10):
            expect(client.pipeline([("GET", "k")] * 3) == [b"x" * 1_000_000] * 3, "30 MB, read as they come")
    # Who does not read waits with his commands.
    deaf = socket.create_connection(("127.0.0.1", node.client), 10)
    deaf.sendall(encode("GET", "k") * 400)
    wait_for(lambda: client_fields(node.client, deaf)["qbuf"] != "0", "commands of a deaf client that wait")
    pings_are_fast(node, "a deaf client")
    fields = client_fields(node.client, deaf)
    expect(int(fields["obl"]) < 2_500_000 and int(fields["tot-mem"]) < 3_000_000, "a deaf client takes %r" % fields)
    expect(closed(node, "output_buffer") == 0, "the deaf client was closed")
    for i in range(400):
        expect(take(deaf, 1_000_012)[-2:] == b"\r\n", "reply %d of a client that reads after all" % i)
    # One reply above the limit.
    deaf.sendall(encode("MGET", *["k"] * 20))
    wait_for(lambda: closed(node, "output_buffer") == 1, "a client that does not read is closed")
    pings_are_fast(node, "a deaf client")
    expect(ended(deaf), "its connection")
    expect(info(node.client, "stats")["client_output_buffer_limit_disconnections"] == "1", "INFO")
    healthy(node)


def reads_on_behind_blocked_output(workspace):
    """A client sends everything before it reads. The node stops reading at a paused write, and goes on though its replies cannot leave."""
    node, value = single_ready(workspace), b"x" * (16 << 20)
    with Client(node.client, 60) as client, Client(node.client) as operator:
        expect(client.pipeline([("SET", "large", value), ("CLIENT", "PAUSE", 300_000, "WRITE")]) == [b"OK"] * 2, "the pause")
        commands = memoryview(encode("GET", "large") + encode("SET", "small", 1) + encode("SET", "a", value) + encode("SET", "b", value))
        client.socket.settimeout(1)
        with contextlib.suppress(TimeoutError):
            while commands:
                commands = commands[client.socket.send(commands):]
        expect(len(commands) > 0 and operator("CLIENT", "UNPAUSE") == b"OK", "the node has read all commands")
        client.socket.settimeout(60)
        client.socket.sendall(commands)
        expect([client.read() for _ in range(4)] == [value, b"OK", b"OK", b"OK"], "the replies")
    healthy(node)


def deaf_through_another(workspace):
    """A client that reads nothing and asks a node that does not lead its key for 1 GB: that node holds little of it."""
    cluster = Cluster(workspace.sub("cluster"), 3).start()
    with Client(cluster.nodes[0].client) as client:
        client("SET", "k", b"x" * 1_000_000)
    leader = cluster.leader_of("k")
    node = next(n for n in cluster.nodes if n is not leader)
    deaf = socket.create_connection(("127.0.0.1", node.client), 10)
    deaf.sendall(encode("GET", "k") * 1000)
    wait_for(lambda: int(client_fields(node.client, deaf)["obl"]) > 900_000, "replies that nobody reads")
    pings_are_fast(node, "a deaf client")
    fields = client_fields(node.client, deaf)
    expect(int(fields["tot-mem"]) < 16_000_000, "a deaf client takes %r" % fields)
    for i in range(1000):
        expect(take(deaf, 1_000_012)[-2:] == b"\r\n", "reply %d of a client that reads after all" % i)
    healthy(node)
    cluster.kill()


def soft_output(workspace):
    """Above the soft output limit, a client that does not read is disconnected after the set time, and a slow reader is not."""
    node = single_ready(workspace, {"client.output_soft_bytes": "2MiB", "client.output_soft_time": "1s"})
    with Client(node.client) as client:
        client("SET", "k", b"x" * 1_000_000)
    deaf = socket.create_connection(("127.0.0.1", node.client), 10)
    slow = socket.create_connection(("127.0.0.1", node.client), 10)
    began, taken = time.monotonic(), 0
    for sock in (deaf, slow):
        sock.sendall(encode("MGET", *["k"] * 25))
    while closed(node, "output_buffer") == 0:
        expect_in_time(time.monotonic() - began, 10, "the deaf client is still connected")
        while taken < min(23_000_000, 10_000_000 * (time.monotonic() - began)):  # slow, but faster than the limit asks for
            data = slow.recv(65536)
            expect(data, "the slow client was closed after %d bytes" % taken)
            taken += len(data)
        pings_are_fast(node, "a slow and a deaf client")
    expect(time.monotonic() - began >= 0.9, "closed after %.2f s" % (time.monotonic() - began))
    expect(ended(deaf), "the deaf client")
    want = len(b"*25\r\n") + 25 * (1_000_000 + len(b"$1000000\r\n\r\n"))
    slow.settimeout(10)
    while taken < want:
        data = slow.recv(1 << 20)
        expect(data, "the slow client was closed after %d of %d bytes" % (taken, want))
        taken += len(data)
    healthy(node)


def before_login(workspace):
    """Before its login, a connection has small limits on input, output and time."""
    node = single_ready(workspace, {"requirepass": "secret"})
    for sent, wanted in ((b"*11\r\n", "ERR Protocol error: unauthenticated multibulk length"),
                         (b"*2\r\n$4\r\nAUTH\r\n$16385\r\n", "ERR Protocol error: unauthenticated bulk length")):
        with Client(node.client) as client:
            client.socket.sendall(sent)
            expect(client.read() == wanted, "%r" % sent)
            expect(ended(client.socket), "open after %r" % sent)
    with Client(node.client) as client:
        client.socket.sendall(b"*2\r\n$4\r\nAUTH\r\n$16384\r\n" + b"x" * 16384 + b"\r\n")
        expect(str(client.read()).startswith("WRONGPASS"), "a password of 16 KiB")
    # Nobody fills memory with errors that he does not read.
    deaf = socket.create_connection(("127.0.0.1", node.client), 10)
    deaf.settimeout(1)
    try:
        for _ in range(400):
            deaf.sendall(b"PING\r\n" * 2000)
    except OSError:
        pass
    wait_for(lambda: closed(node, "output_buffer") == 1, "a stranger who does not read is closed")
    logged_in = Client(node.client)
    expect(logged_in("AUTH", "secret") == b"OK", "AUTH")
    # The short timeout begins only here, because a slow node needs more than a second to fill the deaf client's socket.
    expect(logged_in("CONFIG", "SET", "client.login_timeout", "1s") == b"OK", "a shorter timeout")
    with Stopwatch() as watch:
        idle = socket.create_connection(("127.0.0.1", node.client), 10)
        expect(ended(idle, 5), "a stranger who says nothing")
    expect(watch.seconds() + watch.stalled() > 0.5, "it was closed after only %.2f s" % watch.seconds())
    expect_in_time(watch.seconds(), 3, "it was closed")
    expect(closed(node, "login") >= 1, "the counter")
    expect(logged_in("PING") == b"PONG", "who has logged in stays")
    # A new password is asked of new connections; who is in stays in.
    expect(logged_in("CONFIG", "SET", "requirepass", "other") == b"OK" and logged_in("PING") == b"PONG", "a new password")
    with Client(node.client) as client:
        expect(str(client("AUTH", "secret")).startswith("WRONGPASS") and client("AUTH", "other") == b"OK", "old and new password")


def idle(workspace):
    """`timeout` disconnects a silent client, and keeps an active one."""
    node = single_ready(workspace)
    with Client(node.client) as quiet, Client(node.client) as busy:
        expect(busy("CONFIG", "SET", "timeout", "3") == b"OK", "timeout")  # A stall of the machine silences both clients.
        ends = time.monotonic() + 12
        quiet.socket.setblocking(False)
        gone = False
        while not gone and time.monotonic() < ends:
            expect(busy("PING") == b"PONG", "who talks stays")
            try:
                gone = quiet.socket.recv(10) == b""
            except BlockingIOError:
                pass
            except OSError:
                gone = True
        expect(gone, "who is silent is disconnected")
        expect(busy("CONFIG", "SET", "timeout", "0") == b"OK", "off again")
    expect(closed(node, "idle") == 1, "the counter")
    healthy(node)


def keepalive(workspace):
    """Client sockets get the interval of `client.tcp_keepalive`."""
    node = single_ready(workspace, {"client.tcp_keepalive": "77s"})
    with Client(node.client) as client:
        client("PING")
        sent = os.popen("ss -Htno state established '( sport = :%d )'" % node.client).read()
        expect("timer:(keepalive,1min1" in sent or "timer:(keepalive,1min" in sent, "no keepalive of 77 s: %s" % sent)


def client_pause(workspace):
    """CLIENT PAUSE WRITE delays writes, and lets reads go on."""
    node = single_ready(workspace)
    with Client(node.client) as admin, Client(node.client) as writer:
        began = time.monotonic()
        expect(admin("CLIENT", "PAUSE", "600", "WRITE") == b"OK", "PAUSE")
        expect(writer("GET", "a") is None, "reads go on")
        expect(writer("SET", "a", "1") == b"OK" and time.monotonic() - began > 0.5, "a write waits")
    healthy(node)


def client_kill(workspace):
    """CLIENT KILL closes a connection, and the metrics count it."""
    node = single_ready(workspace)
    with Client(node.client) as admin, Client(node.client) as victim:
        number = victim("CLIENT", "ID")
        expect(admin("CLIENT", "KILL", "ID", str(number)) == 1, "KILL")
        expect(ended(victim.socket), "the victim")
        expect(closed(node, "killed") == 1, "the counter")
    healthy(node)


def http(workspace):
    """An HTTP request on the client port closes the connection before any command in its body runs."""
    node = single_ready(workspace)
    for text in (b"POST / HTTP/1.1\r\nHost: x\r\n\r\nSET evil 1\r\n", b"GET / HTTP/1.1\r\nHost: x\r\n\r\nSET evil 1\r\n",
                 b"host: x\r\nSET evil 1\r\n", b"*1\r\n$4\r\nPOST\r\n*3\r\n$3\r\nSET\r\n$4\r\nevil\r\n$1\r\n1\r\n"):
        with socket.create_connection(("127.0.0.1", node.client), 5) as s:
            s.sendall(text)
            expect(ended(s, 5), "open after %r" % text)
    with Client(node.client) as client:
        expect(client("GET", "evil") is None, "a command of a web page was run")
    healthy(node)


def reload(workspace):
    """SIGHUP and CONFIG SET apply all changes or none, and CONFIG REWRITE writes the node's own settings and keeps the comments."""
    node = single_ready(workspace, {"client.max": 100})
    with open(node.file) as f:
        text = f.read()
    with Client(node.client) as client:
        def value(name):
            return client("CONFIG", "GET", name)[1]
        with open(node.file, "w") as f:
            f.write("# kept\n" + text.replace("100", "200"))
        os.kill(node.pid, signal.SIGHUP)
        wait_for(lambda: value("maxclients") == b"200", "the new value after SIGHUP")
        with open(node.file, "w") as f:
            f.write(text.replace("100", "lots"))
        os.kill(node.pid, signal.SIGHUP)
        wait_for(lambda: "not reloaded" in node.tail(20), "a line in the log")
        expect(value("maxclients") == b"200", "a wrong file changed something")
        with open(node.file, "w") as f:
            f.write("# kept\n" + text)
        expect(isinstance(client("CONFIG", "SET", "maxclients", "300", "timeout", "x"), Error), "half a CONFIG SET")
        expect(value("maxclients") == b"200", "all or nothing")
        expect(client("CONFIG", "SET", "slowlog-max-len", "5") == b"OK", "CONFIG SET")
        expect(call(node, "PATCH", "/v1/config?scope=node", {"client.max": 300})[0] == 200, "a setting of this node")
        expect(client("CONFIG", "REWRITE") == b"OK", "CONFIG REWRITE")
    with open(node.file) as f:
        text = f.read()
    expect(text.startswith("# kept\n") and "max: 300" in text and "max_len" not in text, "the file: %s" % text)
    node.terminate()
    node.start()
    node.wait_ready()
    with Client(node.client) as client:
        expect(client("CONFIG", "GET", "maxclients", "slowlog-max-len") in ([b"maxclients", b"300", b"slowlog-max-len", b"5"],), "after a restart")
    healthy(node)


def main():
    runner = Runner(__doc__)
    for check in (max_clients, few_descriptors, query_buffer, half_closed, hard_output, deaf_through_another, soft_output,
                  reads_on_behind_blocked_output, before_login, idle, keepalive, client_pause, client_kill, http, reload):
        runner.check(check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
