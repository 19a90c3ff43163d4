#!/usr/bin/env python3
"""What clients see while a node loads its data, when it is stopped, and when nobody reads its log."""
import contextlib
import fcntl
import json
import os
import signal
import subprocess
import threading
import time

from harness.cluster import BINARY, Node, expect, expect_in_time, free_base, http_request, wait_for, write_config
from harness.resp import Client, Error, encode
from harness.runner import Runner

LOADING = "LOADING cairn is loading the dataset in memory"


def connect(port, limit=10.0):
    return wait_for(lambda: Client(port), "it listens", limit, 0.0005)


def loading(workspace):
    """300 MB are in the log when the node is killed."""
    node = Node(workspace.sub("node"), free_base(), flags=["--bootstrap"],
                settings={"storage.memtable_budget_bytes": 512 << 20, "storage.memtable_bytes": 512 << 20, "requirepass": "secret-word",
                          "cluster.wait_for_leader": "0s"})  # LOADING comes at once
    node.start().wait_ready()
    with Client(node.client) as client:
        client("AUTH", "secret-word")
        for i in range(30):
            expect(client.pipeline([("SET", "k%d" % (10 * i + j), bytes([65 + j]) * 1000000) for j in range(10)]) == [b"OK"] * 10, "SET")
    node.kill()
    node.start()
    began = time.monotonic()
    client = connect(node.client)
    first = client.pipeline([("GET", "k1"), ("HELLO", "3", "AUTH", "default", "secret-word", "SETNAME", "early"), ("GET", "k1"), ("PING",),
                             ("SELECT", "0"), ("INFO", "persistence"), ("NOSUCH",), ("SET", "a")])
    expect(str(first[0]).startswith("NOAUTH"), "before AUTH: %.200s" % first[0])
    expect(first[2] == LOADING and first[3] == LOADING and first[4] == b"OK", "while it loads: %.200s" % first[2:5])
    expect(b"loading:1" in first[5] and str(first[6]).startswith("ERR unknown") and "number of arguments" in first[7], "INFO and errors: %.200s" % first[5:])
    expect(http_request(node.admin, "GET", "/livez")[0] == 200, "/livez")
    status, text = http_request(node.admin, "GET", "/readyz")
    expect(status == 503 and "loading" in json.loads(text)["detail"], "/readyz: %d %s" % (status, text))
    expect(http_request(node.admin, "GET", "/v1/cluster")[0] == 503 and http_request(node.admin, "GET", "/")[0] == 200, "the API and its page")
    client.pipeline([("MULTI",), ("SET", "{t}x", "1")])
    half = encode("SET", "{t}half", "done")
    client.socket.sendall(half[:9])

    # The same connection goes on when the node is there.
    asked = connect(node.client)
    asked("AUTH", "secret-word")

    def served():
        answer = asked("GET", "k7")
        early = isinstance(answer, Error) and (answer == LOADING or answer.startswith("CLUSTERDOWN"))
        expect(early or not isinstance(answer, Error), "GET: %.200s" % answer)
        return not early and answer
    value = wait_for(served, "the node answers", 30, 0.02)
    print("  loaded after %.2f s" % (time.monotonic() - began))
    expect(value == b"H" * 1000000, "the value")
    node.wait_ready()
    client.socket.sendall(half[9:])
    expect(client.read() == b"QUEUED" and client("EXEC") == [b"OK", b"OK"], "a transaction that began before")
    expect(client("CLIENT", "GETNAME") == b"early" and client("MGET", "{t}x", "{t}half") == [b"1", b"done"], "what the connection is")
    expect(client("HELLO")[b"proto"] == 3, "its protocol")
    node.wait_ready()

    # SIGTERM does not wait for the end of it.
    node.kill()
    node.start()
    wait_for(lambda: http_request(node.admin, "GET", "/livez")[0] == 200, "it lives", 10, 0.001)
    code, took = node.terminate()
    expect(code == 0, "SIGTERM while it loads: exit code %d" % code)
    expect_in_time(took, 5, "SIGTERM has ended the loading node")


class Counter(threading.Thread):
    """Sends INCR with up to 500 replies outstanding, until the connection ends."""

    def __init__(self, port, key):
        super().__init__()
        self.client, self.key, self.replies, self.bad, self.end = Client(port), key, 0, [], None
        self.start()

    def wrong_results(self):
        return self.bad

    def run(self):
        sender = threading.Thread(target=self.send)
        sender.start()
        try:
            while True:
                answer = self.client.read()
                if isinstance(answer, Error):
                    self.bad.append(answer)
                else:
                    self.replies = answer
        except ConnectionResetError as error:
            self.end = error
        except ConnectionError:
            self.end = "orderly"
        sender.join()

    def send(self):
        request, sent = encode("INCR", self.key) * 20, 0
        try:
            while self.end is None:
                if sent - self.replies < 500:
                    self.client.socket.sendall(request)
                    sent += 20
                time.sleep(0.001)
        except OSError:
            pass


def stopping(workspace):
    """Every reply of a command that was run arrives; then the connection ends, and is not reset."""
    node = Node(workspace.sub("node"), free_base(), flags=["--bootstrap"])
    node.start().wait_ready()
    counters = [Counter(node.client, "c%d" % i) for i in range(8)]
    idle = Client(node.client)
    expect(idle("PING") == b"PONG", "PING")
    wait_for(lambda: all(c.replies > 200 for c in counters), "they count")
    code, took = node.terminate()
    expect(code == 0, "SIGTERM: exit code %d" % code)
    expect_in_time(took, 5, "SIGTERM has ended the node")
    for counter in counters:
        counter.join(10)
        expect(counter.end == "orderly" and not counter.bad, "%s ended with %r %s" % (counter.key, counter.end, counter.bad[:2]))
    expect(idle.socket.recv(10) == b"", "an idle connection")
    node.start().wait_ready()
    with Client(node.client) as client:
        for counter in counters:
            value = int(client("GET", counter.key))
            expect(value == counter.replies, "%s is %d, the last reply was %d" % (counter.key, value, counter.replies))
    print("  stopped after %.2f s" % took)


def log_reader(workspace):
    """Standard error is a pipe. Its reader first pauses, then reads again, and then ends."""
    node = Node(workspace.sub("node"), free_base())
    settings = {"data_dir": "data", "client.listen": "127.0.0.1:%d" % node.client, "peer.listen": "127.0.0.1:%d" % node.peer,
                "admin.listen": "127.0.0.1:%d" % node.admin}
    write_config(node.file, settings)
    reader, writer = os.pipe()
    fcntl.fcntl(writer, fcntl.F_SETPIPE_SZ, 4096)
    os.set_blocking(reader, False)
    node.process = subprocess.Popen([BINARY, "start", "--config", node.file, "--bootstrap"], stdout=subprocess.DEVNULL, stderr=writer)
    os.close(writer)
    limits, log = iter(range(100, 10_000)), bytearray()

    def make_it_log():
        limit = next(limits)
        write_config(node.file + ".new", {**settings, "client.max": limit})
        os.replace(node.file + ".new", node.file)
        node.process.send_signal(signal.SIGHUP)
        wait_for(lambda: client("CONFIG", "GET", "maxclients")[1] == b"%d" % limit, "a reload", pause=0.001)

    def tells_the_loss():
        with contextlib.suppress(BlockingIOError):
            log.extend(os.read(reader, 1 << 16))
        make_it_log()
        return b"log lines were lost" in log

    try:
        client = node.wait_ready().client_connection()
        for _ in range(100):
            make_it_log()
        wait_for(tells_the_loss, "a line about the lost ones")
        os.close(reader)
        for _ in range(3):
            make_it_log()
        expect(client("SET", "k", "v") == b"OK" and node.terminate()[0] == 0, "the node does not outlive the reader of its log")
    finally:
        node.kill()


def main():
    runner = Runner(__doc__)
    runner.check("loading", loading)
    runner.check("stopping", stopping)
    runner.check("log_reader", log_reader)
    runner.finish()


if __name__ == "__main__":
    main()
