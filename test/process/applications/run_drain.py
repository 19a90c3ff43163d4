#!/usr/bin/env python3
"""Every node is drained, restarted and resumed while redis-py, ioredis and node-redis write, in cluster mode and behind a
TCP proxy. A client repeats a command once if its connection ends without a reply. No command fails.

The cluster client of redis-py 4 is left out: it can raise TypeError in itself when it reads the slot map anew.
PYTHONPATH may name a newer one."""
import contextlib
import json
import os
import re
import select
import socket
import socketserver
import subprocess
import threading

from harness.client_programs import CLIENTS, line_of, node_modules, run
from harness.cluster import BINARY, Cluster, expect, wait_for
from harness.operations import get, id_of, order, wait_whole
from harness.runner import Runner

LIBRARIES = {"redis-py": ["/usr/bin/python3", os.path.join(CLIENTS, "redis_py_client.py")],
             "ioredis": ["node", os.path.join(CLIENTS, "node_client.js"), "ioredis"],
             "node-redis": ["node", os.path.join(CLIENTS, "node_client.js"), "redis"]}
COUNTERS = {"redis-py": "py-count-0", "ioredis": "ioredis-count-0", "node-redis": "redis-count-0"}  # each holds its client's writes


def redis_py_major():
    return int(subprocess.check_output(["/usr/bin/python3", "-c", "import redis; print(redis.VERSION[0])"]))


def start_proxy(ports):
    """To the first of the ports that accepts."""
    def connect():
        for port in ports:
            with contextlib.suppress(OSError):
                return socket.create_connection(("127.0.0.1", port))
        raise ConnectionRefusedError

    class Pump(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), connect() as node:
                other = {node: self.request, self.request: node}
                while True:
                    source = select.select(list(other), [], [])[0][0]
                    if not (data := source.recv(1 << 16)):
                        return
                    other[source].sendall(data)
    proxy = socketserver.ThreadingTCPServer(("127.0.0.1", 0), Pump)
    proxy.daemon_threads = True
    threading.Thread(target=proxy.serve_forever, daemon=True).start()
    return proxy.server_address[1]


def wait_for_writes(node, libraries):
    """Until each client has written all its 32 keys twice. A cluster client learns new leaders only from its own commands."""
    with node.client_connection() as client:
        def counts():
            return [int(client("GET", COUNTERS[name]) or 0) for name in libraries]
        before = counts()
        wait_for(lambda: all(now >= then + 96 for now, then in zip(counts(), before)), "writes of every client")


def restart(cluster, node, libraries):
    number, other = id_of(node), next(other for other in cluster.nodes if other is not node)
    order(cluster, "/v1/nodes/%d/drain" % number)
    wait_for(lambda: not get(cluster, "/v1/ranges?leader=%d" % number), "a node that leads nothing")
    wait_for(lambda: re.search(r"^%d +drained " % number, run(BINARY, "status", "--config", other.file)[1], re.M), "the status")
    wait_for_writes(other, libraries)
    expect(node.terminate()[0] == 0, "the exit code")
    wait_for_writes(other, libraries)
    node.start().wait_ready()
    order(cluster, "/v1/nodes/%d/resume" % number)
    wait_whole(cluster)
    wait_for(lambda: cluster.ranges_led_by(node), "leaderships on the node")


def rolling_restart(workspace, mode, rounds):
    """No command of a client library fails while the nodes are restarted one after another."""
    cluster = Cluster(workspace.path).start()
    ports = cluster.ports() if mode == "cluster" else [start_proxy(cluster.ports())]
    environment = {**os.environ, "CAIRN_NODE_MODULES": node_modules()}
    clients = {name: subprocess.Popen([*command, mode, *map(str, ports)], stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                      text=True, env=environment)
               for name, command in LIBRARIES.items() if (name, mode) != ("redis-py", "cluster") or redis_py_major() > 4}
    try:
        for client in clients.values():
            line_of(client, "ready")
        for node in rounds * cluster.nodes:
            restart(cluster, node, clients)
        failed = 0
        for name, client in clients.items():
            client.stdin.close()
            result = json.loads(line_of(client, "done"))
            print("  %s: %s" % (name, result))
            failed += result["failed"]
        expect(failed == 0, "%d commands failed" % failed)
    finally:
        for client in clients.values():
            client.kill()
            client.wait()


def main():
    runner = Runner(__doc__)
    for mode in ("cluster", "plain"):
        runner.check("rolling_restart_" + mode, lambda w, mode=mode: rolling_restart(w, mode, runner.rounds(1, 10)))
    runner.finish()


if __name__ == "__main__":
    main()
