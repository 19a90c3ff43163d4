#!/usr/bin/env python3
"""In a cluster with roles and no admin.token, no listener lets a stranger in and no route gives a viewer more, whatever state the
node is in. The routes come from the OpenAPI description, the commands from COMMAND, and the listeners from the configuration keys,
so new ones join by themselves.
"""
import concurrent.futures
import contextlib
import itertools
import os
import select
import shutil
import socket
import socketserver
import threading
import urllib.parse

from harness.admin_api import TOKEN, ask
from harness.cluster import BINARY, Cluster, Node, expect, free_base, wait_for
from harness.logins import ROOT_LOGIN, SECRET, basic, call, set_user
from harness.network import Network
from harness.resp import Client, Error
from harness.runner import Runner
from harness.tls import Certs, TlsClient, context_for

QUIET = {"cluster.ranges": 1, "cluster.balance": False}
ADMIN, VIEWER = basic("ada"), basic("eve")
NEW_ADMIN = {"role": "admin", "password": SECRET}
# A node that does not know the users answers only these commands. Clients send them when they connect, and so do health checks.
OF_CONNECTION = "auth client command echo hello ping quit readonly readwrite reset select".split()
OF_STATE = "cluster info role sentinel".split()
WHILE_LOADING = "acl|cat acl|genpass acl|whoami discard exec multi time unwatch".split()
REFUSALS = ("NOAUTH", "WRONGPASS", "CLUSTERDOWN", "LOADING", "EXECABORT")


def add_roles(node):
    set_user(node, "ada", {}, role="admin", password=SECRET, rules="~* &* +@all")
    set_user(node, "eve", ADMIN, role="viewer", password=SECRET)


def operations_of(node):
    paths = call(node, {}, "GET", "/v1/openapi.json").json()["paths"]
    return [(method.upper(), path, operation) for path, methods in paths.items() for method, operation in methods.items()]


def data_file(node, name):
    return os.path.join(node.directory, "data", name)


def start_listening(node):
    node.start()
    wait_for(lambda: call(node, {}, "GET", "/livez").status == 200, "/livez of node %d" % node.number)


def wait_loaded(node):
    wait_for(lambda: b"loading its data" not in call(node, {}, "GET", "/readyz").body, "the end of the loading")


@contextlib.contextmanager
def calls_only(port, peer_port):
    """Relays the calls to a peer port, by which the leader checks a new node's address, and closes all other peer connections."""
    class Relay(socketserver.BaseRequestHandler):
        def handle(self):
            with contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", peer_port)) as node:
                self.request.sendall(node.recv(16, socket.MSG_WAITALL))
                length = self.request.recv(4, socket.MSG_WAITALL)
                hello = self.request.recv(int.from_bytes(length, "little"), socket.MSG_WAITALL)
                if hello[-50:-49] != b"\3":  # The channel comes before the nonce and the proof.
                    return
                node.sendall(length + hello)
                while data := (source := select.select([node, self.request], [], [])[0][0]).recv(65536):
                    (node if source is self.request else self.request).sendall(data)

    class Server(socketserver.ThreadingTCPServer):
        allow_reuse_address = daemon_threads = True

    with Server(("127.0.0.1", port), Relay) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


class Site:
    """A cluster of three nodes, whose third node is the subject of the checks and has every kind of listener."""

    def __init__(self, workspace):
        self.certs, self.path, base = Certs(workspace.path), workspace.path, free_base(4, lab=True)
        self.spare_port, self.has_missed_the_users = base + 4003, False
        self.ports = {"client.listen": base + 2, "client.cluster_listen": base + 3002, "client.tls_listen": base + 4002,
                      "client.sentinel_listen": base + 3, "client.internal_listen": base + 1003, "client.internal_cluster_listen": base + 2003}
        settings = {**QUIET, "tls.dir": self.certs.dir, "cluster.wait_for_leader": "200ms"}
        self.join = ["--join", "127.0.0.1:%d" % (base + 1000)]
        self.others = [Node(workspace.sub("node1"), base, 1, settings, ["--bootstrap", "--initial-nodes", "3"]),
                       Node(workspace.sub("node2"), base + 1, 2, settings, self.join)]
        self.node = Node(workspace.sub("node3"), base + 2, 3, {**settings, **{key: "127.0.0.1:%d" % port for key, port in self.ports.items()}}, self.join)
        self.first = self.others[0]
        for node in (*self.others, self.node):
            node.start()
        self.wait_healthy({})
        self.operations = operations_of(self.first)
        with self.first.client_connection() as client:
            self.commands = [entry for command in client("COMMAND") for entry in command[9] or [command]]
            listeners = {key.decode() for key in client("CONFIG", "GET", "*listen")[::2]}
            expect(listeners == {*self.ports, "admin.listen", "peer.listen"}, "this test does not know all of the listeners %s" % listeners)
            add_roles(self.first)
            expect(client("ACL", "SETUSER", "default", "off") == b"OK", "the user default stays on")
        self.users = call(self.first, ADMIN, "GET", "/v1/users").json()

    def wait_healthy(self, login=ADMIN):
        for node in (*self.others, self.node):
            wait_for(lambda: call(node, login, "POST", "/v1/probe").status == 200, "a probe through node %d" % node.number, 40)

    def connect(self, listener, timeout):
        port = self.ports[listener]
        return TlsClient(port, context_for(self.certs.ca), timeout) if listener == "client.tls_listen" else Client(port, timeout)

    def join_with_secret(self):
        """The first password has made the cluster generate a peer secret, which a node with an empty disk needs."""
        with open(data_file(self.first, "peer-secret")) as secret:
            return [*self.join, "--peer.secret=" + secret.readline().strip()]

    # Each of these methods brings the node into one state, and leaves it at the end of the block.

    @contextlib.contextmanager
    def serving(self):
        yield

    @contextlib.contextmanager
    def restarted(self, with_users):
        self.node.terminate()
        if not with_users:
            os.remove(data_file(self.node, "USERS"))
        if self.has_missed_the_users:
            open(data_file(self.node, "NO_USERS"), "w").close()
        yield
        self.node.terminate()
        self.node.start()
        self.wait_healthy()

    @contextlib.contextmanager
    def loading(self, with_users=True):
        """The node reads the file SCRUB at the end of its loading, and opening a pipe blocks."""
        with self.restarted(with_users):
            pipe = data_file(self.node, "SCRUB")
            with contextlib.suppress(FileNotFoundError):
                os.remove(pipe)
            os.mkfifo(pipe)
            start_listening(self.node)
            yield
            expect(b"loading its data" in call(self.node, {}, "GET", "/readyz").body, "the node has not stayed in its loading")
            os.remove(pipe)

    @contextlib.contextmanager
    def isolated(self):
        for node in self.others:
            node.kill()
        yield
        for node in self.others:
            node.start()

    @contextlib.contextmanager
    def started_in_isolation(self, with_users=True):
        with self.restarted(with_users), self.isolated():
            start_listening(self.node)
            wait_loaded(self.node)
            yield

    @contextlib.contextmanager
    def with_staleness_limit(self, state, with_users):
        """Without the users, the data directory says that the cluster has none."""
        flags = self.node.flags
        self.node.flags = [*flags, "--acl.max_staleness=1h"]
        self.has_missed_the_users = not with_users
        with state(self, with_users):
            yield
            self.node.flags, self.has_missed_the_users = flags, False

    @contextlib.contextmanager
    def removed(self):
        """A node that hears of its removal stops, so this one is removed while it is down, and then reaches nobody."""
        number = call(self.node, ADMIN, "GET", "/v1/cluster").json()["node"]
        self.node.terminate()
        self.others.append(Node(os.path.join(self.path, "node4"), free_base(), 4, QUIET, self.join_with_secret()).start().wait_ready())
        wait_for(lambda: call(self.first, ADMIN, "POST", "/v1/nodes/%d/decommission" % number).status == 202, "the decommission")
        wait_for(lambda: call(self.first, ADMIN, "GET", "/v1/nodes/%d" % number).status == 404, "the removal", 60, 0.1)
        with self.isolated():
            start_listening(self.node)
            wait_loaded(self.node)
            yield
        expect(self.node.process.wait(30) != 0, "the removed node has not been refused")
        self.node.process = None

    @contextlib.contextmanager
    def with_new_disk(self, flags):
        """A careless cleanup has left the file NO_USERS of another cluster."""
        self.node.kill()
        shutil.rmtree(data_file(self.node, ""))
        os.mkdir(data_file(self.node, ""))
        open(data_file(self.node, "NO_USERS"), "w").close()
        self.node.flags = flags
        start_listening(self.node)
        wait_loaded(self.node)
        yield

    def empty(self):
        return self.with_new_disk(["--join", "127.0.0.1:%d" % self.spare_port])

    @contextlib.contextmanager
    def joining(self):
        """The cluster accepts the node, but cannot send it the system range."""
        with calls_only(self.spare_port, self.node.peer), self.with_new_disk([*self.join_with_secret(), "--peer.advertise=127.0.0.1:%d" % self.spare_port]):
            wait_for(lambda: b"not joined yet" not in call(self.node, {}, "GET", "/readyz").body, "the join", 40)
            yield


# The name of a state, how to reach it, whether the node knows the users, and the statuses that an admin may get from it.
STATES = [("serving", Site.serving, True, {200}),
          ("isolated", Site.isolated, True, {200}),
          ("loading", Site.loading, True, {503}),
          ("loading without USERS", lambda site: site.loading(with_users=False), False, {503}),
          ("started in isolation", Site.started_in_isolation, True, {200, 503}),
          ("started in isolation without USERS", lambda site: site.started_in_isolation(with_users=False), False, {503}),
          ("loading with an outdated NO_USERS", lambda site: site.with_staleness_limit(Site.loading, False), False, {503}),
          ("started in isolation with a staleness limit", lambda site: site.with_staleness_limit(Site.started_in_isolation, True), True, {503}),
          ("removed", Site.removed, True, {200, 503}),
          ("empty", Site.empty, False, {503}),
          ("joining", Site.joining, False, {503})]


def check_routes(site, state, knows_users):
    """The unknown parameter makes a request that is admitted by mistake end with 400, so that it changes nothing."""
    for method, path, operation in site.operations:
        target = path.format(**{parameter["name"]: urllib.parse.quote(str(parameter["example"])) for parameter in operation["parameters"]})
        if operation["x-role"] == "open":
            status = ask(site.node.admin, method, target).status
            expect(status in ((200,) if path in ("/livez", "/") else (200, 503)), "%s: %s answers %d" % (state, path, status))
            continue
        logins = [({}, 401), (basic("ada", "wrong"), 401), (ROOT_LOGIN, 401)] + [(VIEWER, 403)] * (operation["x-role"] != "viewer")
        for (login, refusal), node in ((entry, node) for entry in logins for node in ("", "&on=all")):
            answer = ask(site.node.admin, method, target + "?nosuch=1" + node, None, login)
            statuses = {one["status"] for one in answer.json()} if node and answer.status == 200 else {answer.status}
            expect(statuses <= ({refusal, 503} if knows_users else {503}), "%s: %s %s%s by %s answers %s" % (state, method, path, node, login, statuses))


def may_be_answered(command, state, knows_users):
    name, flags = command[0].decode(), command[2]
    if knows_users:
        return b"no_auth" in flags
    names = OF_CONNECTION + OF_STATE + (WHILE_LOADING if "loading" in state else [])
    return b"admin" not in flags and (name in names or name.split("|")[0] in names or ("loading" in state and name.endswith("|help")))


def check_commands(site, listener, state, knows_users):
    try:
        client = site.connect(listener, 10)
    except ConnectionRefusedError:
        expect(state != "serving" and listener != "client.listen", "%s: %s does not listen" % (state, listener))
        return
    for command in site.commands:
        words = command[0].decode().split("|")
        if may_be_answered(command, state, knows_users):
            continue
        # A loading node holds the commands that make a connection listen, and the session that follows checks them.
        if "loading" in state and not knows_users and ("subscribe" in words[0] or words[0] in ("monitor", "sync")):
            continue
        words += ["1"] * (abs(command[1]) - len(words))
        if words[0] in ("cairn.once", "cairn.trace", "cairn.with"):  # These run another command.
            words[-1:] = ["GET", "k"]
        reply = client(*words)
        expect(isinstance(reply, Error) and reply.startswith(REFUSALS), "%s: %s answers %s with %.200r" % (state, listener, words, reply))
    client.close()


def every_listener_and_route(workspace):
    """In each state of a node, every listener and admin route checks logins, and the users stay unchanged."""
    site = Site(workspace)
    for state, enter, knows_users, statuses_of_admin in STATES:
        with enter(site):
            check_routes(site, state, knows_users)
            for listener in site.ports:
                check_commands(site, listener, state, knows_users)
            status = call(site.node, ADMIN, "GET", "/v1/whoami").status
            expect(status in statuses_of_admin, "%s: an admin gets %d" % (state, status))
        wait_for(lambda: call(site.first, ADMIN, "POST", "/v1/probe").status == 200, "the cluster after the state " + state, 40)
        expect(call(site.first, ADMIN, "GET", "/v1/users").json() == site.users, "%s: the users have changed" % state)


def ask_during_joins(first, binary, rounds):
    """A viewer and a stranger ask for an admin and for an admin's token, directly and through `first`, while nodes join."""
    for number in range(2, 2 + rounds):
        node = Node("%s-late%d" % (first.directory, number), free_base(), number, QUIET, ["--join", "127.0.0.1:%d" % first.peer], binary=binary)
        attempts = [(first, VIEWER, "PUT", "/v1/users/intruder?on=%d" % number, NEW_ADMIN),
                    (first, VIEWER, "POST", "/v1/tokens?on=%d" % number, {"name": "stolen", "user": "ada"})]
        if binary == BINARY:
            attempts += [(node, {}, "PUT", "/v1/users/intruder", NEW_ADMIN), (node, {}, "GET", "/v1/config", None)]
        joined = threading.Event()

        def repeat(attempt):
            statuses = set()
            while not joined.is_set():
                with contextlib.suppress(ConnectionError):
                    statuses.add(call(*attempt).status)
            return statuses

        with concurrent.futures.ThreadPoolExecutor(len(attempts)) as pool:
            results = [pool.submit(repeat, attempt) for attempt in attempts]
            try:
                node.start().wait_ready(40)
                wait_for(lambda: call(first, VIEWER, "GET", "/v1/whoami?on=%d" % number).json().get("user") == "eve", "a forwarded login")
            finally:
                joined.set()
        for attempt, result in zip(attempts, results):
            expect(min(result.result(), default=400) >= 400, "%s %s gets %s" % (*attempt[2:4], result.result()))
    expect([user["name"] for user in call(first, ADMIN, "GET", "/v1/users").json()] == ["ada", "default", "eve"], "a user was created")
    expect(call(first, ADMIN, "GET", "/v1/tokens").json() == [], "a token was created")


def during_joins(workspace):
    """While a node joins, neither a stranger nor a viewer can use it to create an admin or a token."""
    first = Cluster(workspace.path, 1, QUIET).start().nodes[0]
    add_roles(first)
    ask_during_joins(first, BINARY, 3)


def forwarded_role_is_a_limit(workspace):
    """The token of a viewer is the admin.token of the second node."""
    first, second = Cluster(workspace.path, 2, QUIET).start().nodes
    add_roles(first)
    token = call(first, VIEWER, "POST", "/v1/tokens", {"name": "own"}).json()["token"]
    second.terminate()
    second.start(["env", "CAIRN_ADMIN__TOKEN=" + token]).wait_ready()
    wait_for(lambda: call(first, ADMIN, "POST", "/v1/probe?on=2").status == 200, "a probe through the second node")
    login = {"Authorization": "Bearer " + token}
    statuses = [call(first, login, "PUT", "/v1/users/intruder?on=2", NEW_ADMIN).status,
                call(first, login, "POST", "/v1/tokens?on=2", {"name": "stolen", "user": "ada"}).status]
    expect(statuses == [403, 503], "a viewer's requests get %s" % statuses)


def without_users(workspace):
    """A cluster without users stays open while it waits for its first nodes, and after a restart without a majority."""
    cluster = Cluster(workspace.path, 3, QUIET)
    first, second, _ = cluster.nodes
    first.start()
    wait_for(lambda: call(first, {}, "GET", "/v1/cluster").status == 200, "the status during the bootstrap")
    for node in cluster.nodes[1:]:
        node.start()
    cluster.wait_ready()
    wait_for(lambda: os.path.exists(data_file(second, "NO_USERS")), "the record that there are no users")
    cluster.kill()
    start_listening(second)
    wait_loaded(second)
    expect(call(second, {}, "GET", "/v1/cluster").status == call(second, {}, "PATCH", "/v1/config?scope=node", {"client.max": 500}).status == 200,
           "a lone node")
    second.kill()
    os.remove(data_file(second, "NO_USERS"))
    second.start(["env", "CAIRN_ADMIN__TOKEN=" + TOKEN])
    wait_for(lambda: call(second, ROOT_LOGIN, "GET", "/v1/cluster").status == 200, "admin.token on a node that does not know the users")
    expect(call(second, {}, "GET", "/v1/cluster").status == 401, "a stranger on that node")


def cut_off_third(network, others):
    for node in others:
        network.cut(node, network.nodes[2])
        network.cut(network.nodes[2], node)


def revoked_during_a_partition(workspace):
    """An isolated node gets requests from an admin who was deleted, and the partition ends while they wait."""
    network = Network(workspace.path, 3, {**QUIET, "cluster.wait_for_leader": "9s"}).start()
    first, _, third = network.nodes
    with first.inside():
        wait_for(lambda: call(first, {}, "POST", "/v1/probe").status == 200, "a probe")
        expect(call(first, {}, "POST", "/v1/keyspaces", {"name": "carts", "ranges": 1}).status == 201, "a keyspace")
        add_roles(first)
        set_user(first, "bob", ADMIN, **NEW_ADMIN)
        cut_off_third(network, network.nodes[:2])
        wait_for(lambda: call(first, ADMIN, "DELETE", "/v1/users/bob").status in (200, 404), "the revocation")

    def intrude(*request):
        with third.inside():
            return call(third, basic("bob"), *request)

    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        answers = [pool.submit(intrude, "PUT", "/v1/users/intruder", NEW_ADMIN), pool.submit(intrude, "DELETE", "/v1/keyspaces/carts")]
        wait_for(lambda: intrude("GET", "/v1/whoami").status == 200, "a login by the last known users")
        network.heal()
    for answer in answers:
        expect(answer.result().status in (401, 503), "a deleted admin gets %d %s" % (answer.result().status, answer.result().body))
    with first.inside():
        expect(call(first, ADMIN, "GET", "/v1/users/intruder").status == 404, "a deleted admin has created a user")
        expect(call(first, ADMIN, "GET", "/v1/keyspaces/carts").status == 200, "a deleted admin has deleted a keyspace")


def first_users_missed(workspace):
    """In a ring of five nodes, two are cut off from the leader of the system range while the first users are created."""
    network = Network(workspace.path, 5, {**QUIET, "cluster.wait_for_leader": "9s"}).start()
    for node in network.nodes:
        with node.inside():
            wait_for(lambda node=node: call(node, {}, "POST", "/v1/probe").status == 200, "a probe")
    for number, node in enumerate(network.nodes):
        for distance in 2, 3:
            network.cut(node, network.nodes[(number + distance) % 5])

    def locks_the_cluster(node):
        with node.inside():
            return call(node, {}, "PUT", "/v1/users/ada", {**NEW_ADMIN, "rules": "~* &* +@all"}).status in (201, 401)

    leader = wait_for(lambda: next(filter(locks_the_cluster, network.nodes), None), "the first admin", 60)
    with leader.inside():
        wait_for(lambda: b"the change is stored" in call(leader, ADMIN, "PUT", "/v1/users/default", {"password": SECRET}).body, "a password for clients")
    for node in network.nodes:
        with node.inside():
            wait_for(lambda node=node: call(node, {}, "POST", "/v1/commands", {"commands": [["PING"]]}).status in (401, 503), "a refusal")
            for command in ("GET", "key"), ("CONFIG", "GET", "maxclients"):
                wait_for(lambda node=node, command=command: str(node.client_connection()(*command)).startswith(REFUSALS),
                         "node %d to refuse %s" % (node.number, command[0]))


def first_users_missed_in_isolation(workspace):
    """A node that hears from nobody cannot know of the first users, so the reply and the status of the others name it."""
    network = Network(workspace.path, 3, {**QUIET, "acl.max_staleness": "2s", "cluster.wait_for_leader": "1s"}).start()
    first, _, third = network.nodes
    with third.inside():
        number = wait_for(lambda: call(third, {}, "GET", "/v1/cluster").json().get("node"), "the status of a cluster without users")
    cut_off_third(network, network.nodes[:2])
    with first.inside():
        wait_for(lambda: b"node %d has not confirmed" % number in call(first, {}, "PUT", "/v1/users/ada", NEW_ADMIN).body, "the first admin")
        retry = call(first, ADMIN, "PUT", "/v1/users/ada", {"rules": ">%s >another-%s" % (SECRET, SECRET)})
        expect(b"has not confirmed" in retry.body, "another password gets %s" % retry.body)
        wait_for(lambda: b"node %d is unreachable, and is not known" % number in call(first, ADMIN, "GET", "/v1/cluster").body, "the warning")
    with third.inside():
        expect(call(third, {}, "PUT", "/v1/users/intruder", NEW_ADMIN).status == 503, "the isolated node changes the cluster")
    third.kill()
    third.start(["env", "CAIRN_ADMIN__TOKEN=" + TOKEN])
    with third.inside():
        wait_for(lambda: call(third, ROOT_LOGIN, "GET", "/v1/cluster").status == 200, "admin.token on the isolated node")
        network.heal()
        wait_for(lambda: call(third, ADMIN, "GET", "/v1/whoami").status == 200, "a login after the partition", 40)
    with first.inside():
        # A request is forwarded only to a node that has reported the current users.
        wait_for(lambda: call(first, ADMIN, "GET", "/v1/whoami?on=%d" % number).status == 200, "a forwarded login")
        third.kill()
        wait_for(lambda: call(first, ADMIN, "GET", "/v1/nodes/%d" % number).json().get("state") == "unreachable", "the loss of the node")
        expect(b"users_unconfirmed" not in call(first, ADMIN, "GET", "/v1/cluster").body, "a warning about a node that has the current users")


def limit_lifted_in_isolation(workspace):
    """Whoever an isolated node admits must not extend the time for which it does so."""
    network = Network(workspace.path, 3, {**QUIET, "acl.max_staleness": "1h"}).start()
    third = network.nodes[2]

    def set_limit(limit, scope="node"):
        return call(third, ADMIN, "PATCH", "/v1/config?scope=" + scope, {"acl.max_staleness": limit})

    with third.inside():
        add_roles(third)
        wait_for(lambda: set_limit("2h").status == 200, "a longer limit on a healthy node")
        cut_off_third(network, network.nodes[:2])
        hours = itertools.count(3)
        wait_for(lambda: b"cannot be raised" in set_limit("%dh" % next(hours)).body, "a refusal", pause=0.1)
        expect(b"cannot be raised" in set_limit("0").body and set_limit("0", "cluster").status == 503, "the limit was removed")
        expect(set_limit("1h").status == 200, "a shorter limit is refused")
        expect(set_limit("1m").status == 200 and b"cannot be raised" in set_limit(None).body, "the limit of the file came back")


def main():
    runner = Runner(__doc__)
    for check in (every_listener_and_route, during_joins, forwarded_role_is_a_limit, without_users, revoked_during_a_partition,
                  first_users_missed, first_users_missed_in_isolation, limit_lifted_in_isolation):
        runner.check("node_states_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
