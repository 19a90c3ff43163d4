#!/usr/bin/env python3
"""Client libraries list three nodes as their sentinels, and outlive the node that they use. That node is killed; with passwords
and TLS it is also drained and stopped. `own_port` lists the Sentinel ports, and the other checks the client ports.
If REDIS_PY names a Python with a later redis-py, that runs too.

--full kills the node of each library 20 times, and fails if a library pauses for longer than it may. A pause is the time
between two acknowledged writes, or between two jobs that a worker runs."""
import collections
import contextlib
import os
import random
import select
import statistics
import time

from harness.cluster import Cluster, Timeout, expect, wait_for
from harness.job_queues import MODULES, Application, Library, install_modules, node, worker_and_producer
from harness.operations import id_of, order
from harness.resp import Client
from harness.runner import Runner
from harness.tls import Certs, TlsClient, TlsCluster, context_for

PYTHON = ["/usr/bin/python3", "sentinel_app.py"]
LIBRARIES = [Library("redis-py", (), "write", [[*PYTHON, "redis-py"]]),
             Library("ioredis", (), "write", node("sentinel_app.js", "ioredis")),
             Library("node-redis", (), "write", node("sentinel_app.js", "node-redis")),
             Library("bullmq", (), "write", node("sentinel_app.js", "bullmq")),
             Library("celery", (), "write result", worker_and_producer(*PYTHON))]
# These run without passwords and TLS. Predis 1 sends no password to a sentinel.
PLAIN_LIBRARIES = [*(Library(name, (), "write", [["php", "sentinel_app.php", name]]) for name in ("predis", "predis-quick", "phpredis")),
                   Library("redis-rb", (), "write", [["ruby", "sentinel_app.rb"]]), Library("perl", (), "write", [["perl", "sentinel_app.pl"]])]
SETTINGS = {"client.close_if_indeterminate": True, "cluster.ranges": 3, "cluster.sentinel_names": "mymaster"}
PASSWORD, SENTINEL_PASSWORD = "of-the-data", "of-the-sentinels"
# These are the rules of docs/using/clients.md#sentinel.
SENTINEL_RULES = "-@all +@connection +sentinel +subscribe +psubscribe +unsubscribe +punsubscribe allchannels".split()
PAUSE_MAX = 2.0
PATIENCE = 40


class Clients:
    """The applications of all libraries. `connect` makes a connection of the test to a node."""

    def __init__(self, stack, directory, cluster, port_of, connect, variables, libraries):
        self.cluster, self.port_of, self.connect, self.password = cluster, port_of, connect, variables.get("PASSWORD")
        environment = {**os.environ, "NODE_PATH": os.path.join(MODULES, "node_modules"), "CLIENT": "sentinel", "TAG": "",
                       "PORTS": ",".join(str(port_of(member)) for member in cluster.nodes), **variables}
        self.applications = {library.name: Application(library, directory, environment) for library in libraries}
        for application in self.applications.values():
            stack.callback(application.stop)
        self.await_progress()

    def await_progress(self, disturb=lambda: None, listeners=()):
        """Calls `disturb`, and waits until all `listeners` have a message and every feature has then worked three more times.
        Returns the longest pause of each library."""
        for application in self.applications.values():
            application.read()
        last = {name: (application.done["write"], time.monotonic()) for name, application in self.applications.items()}
        disturb()
        before, pauses = {}, collections.defaultdict(float)

        def idle():
            names = ["the listener at %d" % listener.port for listener in listeners if not select.select([listener.socket], [], [], 0)[0]]
            if names:
                before.clear()
            for name, application in self.applications.items():
                application.read()
                now, (writes, since) = time.monotonic(), last[name]
                if application.done["write"] > writes:
                    pauses[name] = max(pauses[name], now - since)
                    last[name] = application.done["write"], now
                done = before.setdefault(name, application.done.copy())
                names += [name for feature in application.library.features.split() if application.done[feature] < done[feature] + 3]
            return names
        try:
            wait_for(lambda: not idle(), "progress", PATIENCE)
        except Timeout:
            raise Timeout("no progress of %s within %d s" % (idle(), PATIENCE)) from None
        return pauses

    def node_of(self, name):
        """The node at which a library writes. Celery names no connection, but only its worker sends BRPOP."""
        def look():
            with self.connect(next(member for member in self.cluster.nodes if member.running())) as client:
                lines = [dict(field.split("=", 1) for field in line.split(" ")) for line in client("CLIENT", "LIST").decode().splitlines()]
            ports = {line["laddr"].rsplit(":", 1)[1] for line in lines if (line["cmd"] == "brpop" if name == "celery" else line["name"] == name)}
            return next((member for member in self.cluster.nodes if str(self.port_of(member)) in ports), None)
        return wait_for(look, "a connection of " + name)

    def take_away(self, victim, how):
        """If the victim is the master, every other node sends a subscriber, such as Jedis, to the new one. Returns the pauses."""
        others = [member for member in self.cluster.nodes if member is not victim]
        with contextlib.ExitStack() as stack:
            listeners = [stack.enter_context(Client(member.client)) for member in others]
            for listener in listeners:
                if self.password:
                    listener("AUTH", self.password)
                listener("SUBSCRIBE", "+switch-master")
            self.await_progress()
            if victim is not self.agreed_master():
                return self.await_progress(how)
            pauses = self.await_progress(how, listeners)
            master = self.agreed_master()
            for listener in listeners:
                message = listener.read()[2].decode()
                expect(message == "mymaster 127.0.0.1 %d 127.0.0.1 %d" % (victim.client, master.client), "+switch-master says " + message)
        return pauses

    def allow_errors(self):
        for application in self.applications.values():
            application.kills += 1

    def agreed_master(self):
        def named_by(member):
            with self.connect(member) as client:
                return client("SENTINEL", "get-master-addr-by-name", "mymaster")

        def look():
            running = [member for member in self.cluster.nodes if member.running()]
            answers = [named_by(member) for member in running]
            return next((member for member in running if answers == [[b"127.0.0.1", b"%d" % self.port_of(member)]] * len(running)), None)
        return wait_for(look, "all sentinels name the same master")

    def restart(self, victim):
        victim.start().wait_ready(PATIENCE)
        expect(self.agreed_master() is not victim, "the master moved back to node %d" % victim.number)
        wait_for(lambda: all(r["leader"] for r in self.cluster.ranges(victim)), "all ranges have leaders")

    def outlive_kills(self, kills, bounded):
        """Kills nodes until each library has lost its own one so often."""
        self.allow_errors()
        pauses = {name: [] for name in self.applications}
        while len(pauses[name := min(pauses, key=lambda name: len(pauses[name]))]) < kills:
            nodes = {name: self.node_of(name) for name in pauses}
            victim = nodes[name]
            for other, pause in self.take_away(victim, victim.kill).items():
                if nodes[other] is victim:
                    pauses[other].append(pause)
            self.restart(victim)
        for name, own in pauses.items():
            print("  %s: %d kills of its node, median pause %.2f s, longest %.2f s" % (name, len(own), statistics.median(own), max(own)), flush=True)
        if queue := self.applications.get("bullmq"):
            due = set(queue.sent)
            wait_for(lambda: queue.read() or due <= queue.ran, "BullMQ runs every job that was acknowledged", PATIENCE)
        slow = [name for name, own in pauses.items() if max(own) > PAUSE_MAX]
        expect(not bounded or not slow, "%s paused for more than %g s" % (slow, PAUSE_MAX))


def outlive_without_tls(workspace, cluster, variables, libraries, kills, bounded):
    with contextlib.ExitStack() as stack:
        clients = Clients(stack, workspace.path, cluster, lambda member: member.client, lambda member: Client(member.client), variables, libraries)
        clients.outlive_kills(kills, bounded)


def plain(workspace, kills, bounded, libraries=LIBRARIES):
    """Sentinel clients without TLS or a password keep working when their master is killed."""
    outlive_without_tls(workspace, Cluster(workspace.path, 3, SETTINGS).start(), {}, libraries, kills, bounded)


def other_languages(workspace, kills, bounded):
    """These libraries run apart, because Celery's worker falls behind its producer beside so many processes."""
    plain(workspace, kills, bounded, PLAIN_LIBRARIES)


def own_port(workspace, kills, bounded):
    """No master is named in the configuration, so the client ports refuse SENTINEL MASTERS, as Redis Insight needs it."""
    certs = Certs(workspace.path)
    cluster = TlsCluster(workspace.path, 3, {**SETTINGS, "tls.dir": certs.dir, "cluster.sentinel_names": "", "client.cluster_listen": "off"})
    ports = [member.client + 3000 for member in cluster.nodes]
    for member, port in zip(cluster.nodes, ports):
        member.write({"client.sentinel_listen": "127.0.0.1:%d" % port})
    first = cluster.start().nodes[0]
    with Client(first.client) as client:
        expect("lists no masters" in client("SENTINEL", "MASTERS") and b"redis_mode:sentinel" not in client("INFO"), "the client port is no sentinel")
    for client, master in ((Client(ports[0]), first.client), (TlsClient(ports[0], context_for(certs.ca)), first.tls)):
        with client:
            # StackExchange.Redis asks these three.
            expect(b"redis_mode:sentinel" in client("INFO", "server") and client("SENTINEL", "MASTERS")[0][5] == b"%d" % master, "the Sentinel port")
            wait_for(lambda: sorted(int(other[5]) for other in client("SENTINEL", "SENTINELS", "mymaster")) == ports[1:], "the other Sentinel ports")
            expect("Sentinel port" in client("GET", "a"), "the Sentinel port has data")
    libraries = [library for library in LIBRARIES + PLAIN_LIBRARIES if library.name != "celery"]  # Celery asks through redis-py.
    outlive_without_tls(workspace, cluster, {"PORTS": ",".join(map(str, ports))}, libraries, kills, bounded)


def secure(workspace, kills, bounded):
    """Sentinel clients with TLS and passwords keep working when their master is drained or killed."""
    certs = Certs(workspace.path)
    cluster = TlsCluster(workspace.path, 3, {**SETTINGS, "tls.dir": certs.dir, "requirepass": PASSWORD}).start()

    def connect(member):
        client = TlsClient(member.tls, context_for(certs.ca))
        client("AUTH", PASSWORD)
        return client
    with connect(cluster.nodes[0]) as client:
        expect(client("ACL", "SETUSER", "sentinel", "on", ">" + SENTINEL_PASSWORD, *SENTINEL_RULES) == b"OK", "the user of the sentinels")
    with Client(cluster.nodes[0].client) as client:
        expect(client("SENTINEL", "MASTERS").startswith("NOAUTH"), "SENTINEL without a password")
    with contextlib.ExitStack() as stack:
        # redis-py reads all authorities of the machine for every connection, and Celery makes dozens. That would be most of its pause.
        variables = {"CA": certs.ca, "SSL_CERT_FILE": certs.ca, "PASSWORD": PASSWORD, "SENTINEL_PASSWORD": SENTINEL_PASSWORD}
        clients = Clients(stack, workspace.path, cluster, lambda member: member.tls, connect, variables, LIBRARIES)
        drain(clients)
        clients.outlive_kills(kills, bounded)


def drain(clients):
    """No application sees an error while its node is drained. A client that listens to its sentinels leaves at once, and the
    others when the node stops."""
    victim = clients.node_of("ioredis")
    path = "/v1/nodes/%d" % id_of(victim)
    clients.take_away(victim, lambda: order(clients.cluster, path + "/drain"))
    wait_for(lambda: clients.node_of("ioredis") is not victim, "ioredis follows +switch-master")
    clients.allow_errors()
    clients.take_away(victim, victim.terminate)
    order(clients.cluster, path + "/resume")
    clients.restart(victim)


def random_sentinel(workspace, seconds):
    """Asks like Redisson, which takes each new answer for a failover. The master is killed, and starts again."""
    cluster, chance, named = Cluster(workspace.path, 3, SETTINGS).start(), random.Random(1), []

    def ask():
        with Client(chance.choice([member for member in cluster.nodes if member.running()]).client) as client:
            if address := client("SENTINEL", "get-master-addr-by-name", "mymaster"):
                named.append(int(address[1]))

    def changes_after_asking():
        start = time.monotonic()
        wait_for(lambda: ask() or time.monotonic() - start > seconds, "the end of the questions", seconds + PATIENCE)
        return sum(before != after for before, after in zip(named, named[1:]))
    expect(changes_after_asking() == 0, "a healthy cluster changed its master")
    master = next(member for member in cluster.nodes if member.client == named[-1])
    master.kill()
    expect(changes_after_asking() == 1, "the master did not change exactly once")
    master.start().wait_ready(PATIENCE)
    expect(changes_after_asking() == 1, "the master changed again when the former one returned")
    print("  %d answers, with one change of master" % len(named), flush=True)


def main():
    runner = Runner(__doc__)
    install_modules()
    for check in (plain, other_languages, own_port, secure):
        runner.check("sentinel_" + check.__name__, lambda workspace: check(workspace, runner.rounds(1, 20), runner.arguments.full))
    runner.check("sentinel_random", lambda workspace: random_sentinel(workspace, runner.rounds(3, 60)))
    runner.check_with("REDIS_PY", "sentinel_later_redis_py", lambda workspace, python: plain(
        workspace, runner.rounds(1, 20), runner.arguments.full, [LIBRARIES[0]._replace(commands=[[python, *PYTHON[1:], "redis-py"]])]))
    runner.finish()


if __name__ == "__main__":
    main()
