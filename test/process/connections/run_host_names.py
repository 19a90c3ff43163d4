#!/usr/bin/env python3
"""Nodes and the command line reach a name whose first address hangs, and a node listens on a name whose first address it lacks.
The command line names the host that it has dialled in the Host header.
The processes get an /etc/hosts of their own, which needs root.
"""
import contextlib
import http.client
import http.server
import json
import os
import socket
import subprocess
import threading

from harness.admin_api import TOKEN, Answer, ask, single
from harness.cluster import BINARY, Cluster, Node, Skipped, expect, free_base, need_root, wait_for
from harness.logins import ROOT_LOGIN, call
from harness.network import Namespace
from harness.runner import Runner
from harness.tls import Certs, context_for

SECRETS = {"admin.token": TOKEN, "peer.secret": "a-secret-of-some-length", "requirepass": "a-password-of-some-length", "cluster.ranges": 2}


def with_hosts(workspace, text):
    """Returns the prefix of a command that sees these lines as /etc/hosts."""
    need_root("a private /etc/hosts")
    path = os.path.join(workspace.path, "hosts")
    with open(path, "w") as file:
        file.write(text)
    return ["unshare", "-m", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"', path]


def hang_at(stack, port):
    """The kernel drops further attempts to connect to a listener whose queue is full."""
    try:
        stack.enter_context(socket.create_server(("::1", port), family=socket.AF_INET6, backlog=0))
    except OSError as error:
        raise Skipped("no IPv6 on loopback: %s" % error)
    stack.enter_context(socket.create_connection(("::1", port)))
    with contextlib.suppress(TimeoutError), socket.create_connection(("::1", port), 0.1):
        expect(False, "the address does not hang")


def first_address_hangs(workspace):
    """Peers and the command line reach a host whose first address hangs, and no secret from TLS is forwarded to it in plaintext."""
    prefix, certs = with_hosts(workspace, "::1 db.test\n127.0.0.1 db.test\n"), Certs(workspace.path)
    first, second = Cluster(workspace.path, 2, {**SECRETS, "tls.dir": certs.dir, "admin.tls": "accept"}).nodes
    second.flags = ["--join", "db.test:%d" % first.peer]
    with contextlib.ExitStack() as stack:
        for port in (first.peer, second.peer, first.admin):
            hang_at(stack, port)
        for node in (first, second):
            node.flags.append("--peer.advertise=db.test:%d" % node.peer)
            node.start(prefix)
        second.wait_ready()
        wait_for(lambda: call(first, ROOT_LOGIN, "POST", "/v1/probe?on=2").status == 200, "a probe through the second node")
        # The limit is below the 15 s for which the command line waits for a connection.
        done = subprocess.run([*prefix, BINARY, "node", "list", "--json", "--address", "db.test:%d" % first.admin], capture_output=True, timeout=12,
                              env={**os.environ, "CAIRN_ADMIN__TOKEN": TOKEN})
        expect(done.returncode == 0 and len(json.loads(done.stdout)) == 2, "the command line: %s" % done.stderr)
        # A peer with a name may be anywhere, so a secret that came with TLS does not go there without it.
        for method, path, change, status in (("PATCH", "config", {"requirepass": "another-password-of-some-length"}, 501),
                                             ("PATCH", "config", {"client.max": 500}, 200),
                                             ("PUT", "users/app", {"rules": "+get >a-password"}, 501), ("PUT", "users/app", {"rules": "+get"}, 201)):
            connection = http.client.HTTPSConnection("127.0.0.1", first.admin, context=context_for(certs.ca))
            connection.request(method, "/v1/%s?on=2" % path, json.dumps(change), {**ROOT_LOGIN, "Content-Type": "application/json"})
            answer = Answer(connection.getresponse())
            connection.close()
            expect(answer.status == status, "%s: %s" % (change, answer.body))


def listens_on_an_address_that_it_has(workspace):
    """A node listens on a host name although the machine lacks that name's first address."""
    prefix, network = with_hosts(workspace, "fd00::1 db.test\n127.0.0.1 db.test\n"), Namespace()
    # With this route the resolver puts the IPv6 address first, though the machine does not have it.
    network.run("ip", "address", "add", "fd00::2/64", "dev", "lo", "nodad")
    port = free_base()
    node = Node(workspace.sub("node"), port, 1, {**SECRETS, "admin.listen": "db.test:%d" % (port + 2000)}, ["--bootstrap", "--initial-nodes", "1"])
    node.start([*network.prefix, *prefix])
    with network.inside():
        node.wait_ready()
    network.end()


def host_header(workspace):
    """A proxy sees the name and the port of the address, and the node behind it accepts that name only from the command line."""
    prefix, node, seen = with_hosts(workspace, "127.0.0.1 db.test\n"), single(workspace, SECRETS), []

    class Proxy(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            seen.append(self.headers["host"])
            answer = ask(node.admin, "GET", self.path, None, dict(self.headers))
            self.send_response_only(answer.status)
            self.end_headers()
            self.wfile.write(answer.body)

    class Ipv6Server(http.server.HTTPServer):
        address_family = socket.AF_INET6

    network = Namespace()
    for kind, port, address, host in ((http.server.HTTPServer, 8080, "db.test:8080", "db.test:8080"), (http.server.HTTPServer, 80, "http://db.test", "db.test"),
                                      (http.server.HTTPServer, 8080, "127.0.0.1:8080", "127.0.0.1:8080"), (Ipv6Server, 8080, "http://[::1]:8080", "[::1]:8080"),
                                      (Ipv6Server, 80, "http://[::1]/", "[::1]"), (Ipv6Server, 8080, "[::1%1]:8080", "[::1]:8080")):
        with network.inside():
            proxy = kind(("::1" if kind is Ipv6Server else "127.0.0.1", port), Proxy)
        with proxy:
            threading.Thread(target=proxy.serve_forever, args=(0.01,), daemon=True).start()
            done = subprocess.run([*network.prefix, *prefix, BINARY, "node", "list", "--address", address], capture_output=True, timeout=30,
                                  env={**os.environ, "CAIRN_ADMIN__TOKEN": TOKEN})
            proxy.shutdown()
        expect(done.returncode == 0 and set(seen) == {host}, "%s has the Host %s: %s" % (address, seen, done.stderr))
        seen.clear()
    network.end()
    expect(call(node, {**ROOT_LOGIN, "Host": "db.test"}, "GET", "/v1/nodes").status == 421, "another client uses a name that is not in admin.hosts")


def main():
    runner = Runner(__doc__)
    for check in (first_address_hangs, listens_on_an_address_that_it_has, host_header):
        runner.check("host_names_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
