#!/usr/bin/env python3
"""Runs the commands and probes of the Helm chart as processes (pods.py), from the rendered manifests in test/data/helm.

It needs no Helm. run_helm.py compares those manifests with the chart. --full starts five pods in 24 orders (--rounds 120: in
all), updates six times, and adds the longer checks.
"""
import contextlib
import ctypes
import itertools
import os
import random
import re
import signal
import socket
import subprocess
import threading
import time

from harness.cluster import Failure, Skipped, expect, need_root, wait_for
from harness.resp import Client
from harness.runner import Runner
from harness.s3_mock import KEY_ID, REGION, Bucket
from harness.tls import Certs, context_for
from pods import PASSWORD, Release, kept_manifests, text_of

RUNNER = Runner(__doc__)


def connect(release, pod, context=None, login=(PASSWORD,)):
    client = Client(pod.port(6379), 30, pod.address)
    try:
        if context:
            client.file.close()
            client.socket = context.wrap_socket(client.socket, server_hostname=release.service)
            client.file = client.socket.makefile("rb")
        reply = client("AUTH", *login)
        expect(reply == b"OK", "AUTH at %s: %r" % (pod.name, reply))
    except (OSError, Failure):
        client.close()
        raise
    return client


class Writer(threading.Thread):
    """Counts up keys of all ranges through the Service, as a client does that sends a command again when its connection ends.

    Every reply must be the next number of its key. So an error, a lost write and a write that ran twice all fail."""

    def __init__(self, release, number, context):
        super().__init__(daemon=True)
        self.release, self.context, self.chance = release, context, random.Random(number)
        self.counts = {"writer%d:%d" % (number, i): 0 for i in range(64)}
        self.client, self.ending, self.failure, self.longest_wait = None, threading.Event(), None, 0.0

    def increment(self, key):
        for _ in range(10):
            try:
                pod = self.chance.choice([pod for pod in self.release.pods if pod.in_service])
                self.client = self.client or connect(self.release, pod, self.context)
                return self.client("INCR", key)
            except socket.timeout:
                raise
            except OSError:
                if self.client:
                    self.client.close()
                self.client = None
        raise Failure("ten connections in a row have ended")

    def wrong_results(self):
        return [self.failure] if self.failure else []

    def run(self):
        try:
            for key in itertools.cycle(self.counts):
                began = time.monotonic()
                reply = self.increment(key)
                self.longest_wait = max(self.longest_wait, time.monotonic() - began)
                expect(reply == self.counts[key] + 1, "INCR %s after %d: %r" % (key, self.counts[key], reply))
                self.counts[key] = reply
                if self.ending.wait(0.002):
                    return self.client.close()
        except (Failure, OSError, IndexError) as error:
            self.failure = error


@contextlib.contextmanager
def writes(release, context=None):
    writers = [Writer(release, number, context) for number in range(4)]
    for writer in writers:
        writer.start()
    try:
        wait_for(lambda: all(writer.failure or all(writer.counts.values()) for writer in writers), "a write of every key")
        yield
    finally:
        for writer in writers:
            writer.ending.set()
            writer.join()
    for writer in writers:
        expect(writer.failure is None, "a write has failed: %r" % writer.failure)
    counts = {key: count for writer in writers for key, count in writer.counts.items()}
    for pod in release.pods:
        with connect(release, pod, context) as client:
            expect(client.pipeline([("GET", key) for key in counts]) == [b"%d" % count for count in counts.values()], "the counts at " + pod.name)
    print("  %d writes, none failed; the longest took %.0f ms" % (sum(counts.values()), 1000 * max(writer.longest_wait for writer in writers)))


def expect_one_cluster(release):
    ids = {pod.admin("/v1/cluster")["id"] for pod in release.pods}
    founded = [found for pod in release.pods for found in re.findall(r"cluster (\w+) created", pod.log())]
    expect(len(ids) == 1 and founded == list(ids), "the pods are in the clusters %s, and have founded %s" % (ids, founded))
    for pod in release.pods:
        wait_for(lambda: pod.admin("/v1/cluster")["nodes"] == {"total": len(release.pods), "reachable": len(release.pods)}, "all members")
    return ids.pop()


def need_namespace():
    need_root("a mount namespace")
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True).returncode != 0:
        raise Skipped("it needs a mount namespace")


def wait_for_line(pod, text, since=0):
    wait_for(lambda: text in pod.log()[since:], "%s logs '%s'" % (pod.name, text), 30)


# ---- founding ----

def any_order(workspace):
    """Each pod runs before the next one starts. The first order begins with the two pods that must not found."""
    orders = list(itertools.permutations(range(5)))
    random.Random(1).shuffle(orders)
    orders.sort(key=lambda order: order != (4, 3, 2, 1, 0))
    for order in orders[:RUNNER.rounds(2, 24)]:
        with Release(workspace, kept_manifests("plain"), replicas=5) as release:
            release.pods[1].labels["topology.kubernetes.io/zone"] = "zone-b"
            for pod in (release.pods[number].start() for number in order):
                wait_for_line(pod, "clients on")
                expect(pod.probe("liveness")[0] == 200, "%s is alive" % pod.name)
            for pod in release.pods:
                pod.wait_ready()
            expect_one_cluster(release)
            expect(["--bootstrap" in pod.arguments() for pod in release.pods] == [True] * 3 + [False] * 2, "the pods that may found")
            if order == orders[0]:
                zones = {"host-0", "zone-b", "host-2", "host-3", "host-4"}
                wait_for(lambda: {node["zone"] for node in release.pods[0].admin("/v1/nodes")} == zones, "the zones", 20, 0.05)
        for pod in release.pods:
            pod.remove()


def lost_first_volume(workspace):
    """The first pod comes back empty while the others are up, down or silent. It may found a cluster, and must not."""
    with Release(workspace, kept_manifests("plain"), replicas=5 if RUNNER.arguments.full else 3) as release:
        release.start()
        first, *others = release.pods
        cluster = expect_one_cluster(release)
        with connect(release, first) as client:
            expect(client("SET", "kept", "yes") == b"OK", "SET")
        for state in ("up", "down", "silent") if RUNNER.arguments.full else ("down",):
            first.kill()
            first.lose_volume()
            for pod in others:
                if state == "down":
                    pod.kill()
                elif state == "silent":
                    pod.process.send_signal(signal.SIGSTOP)
            since = len(first.log())
            first.start()
            if state != "up":
                wait_for_line(first, "does not answer. This node creates a cluster when", since)
                expect(first.probe("readiness")[0] == 503 and first.probe("liveness")[0] == 200, "the probes of a pod that waits")
            for pod in others:
                if state == "down":
                    pod.start()
                elif state == "silent":
                    pod.process.send_signal(signal.SIGCONT)
            first.wait_ready()
            expect(first.admin("/v1/cluster")["nodes"]["total"] == len(release.pods), "a pod is ready only when its former self has left")
            for pod in others:
                pod.wait_ready()
            expect(expect_one_cluster(release) == cluster, "the cluster after the others were %s" % state)
            with connect(release, first) as client:
                expect(client("GET", "kept") == b"yes", "the key after the others were %s" % state)


# ---- updates and readiness ----

def update_under_writes(workspace):
    """Rolling updates under writes keep one cluster, also if a pod loses its volume."""
    with Release(workspace, kept_manifests("plain")) as release:
        release.start()
        with writes(release):
            for number in range(RUNNER.rounds(1, 6)):
                release.roll(emptied=release.pods[(number + 1) % 3])
        expect_one_cluster(release)


def restart_together(workspace):
    """Pods that die together become ready again, and one without a majority is unready but alive."""
    with Release(workspace, kept_manifests("plain")) as release:
        release.start()
        for back in (release.pods, release.pods[1:]):
            for pod in release.pods:
                pod.kill()
            release.start(back)
        # Without a majority the last pod leaves the Service, but is not restarted. It comes back with the majority.
        _, second, last = release.pods
        second.kill()
        wait_for(lambda: "knows no leader" in last.probe("readiness")[1], "the last pod is not ready", 30, 0.05)
        expect(last.probe("liveness")[0] == 200, "the last pod is alive")
        second.start().wait_ready()
        last.wait_ready()
        expect(last.get("/readyz?caught_up=perhaps")[0] == 400 and last.get("/livez?loop=false")[0] == 200, "the values of the options")


def readiness_waits_for_copies(workspace):
    """Snapshots are slowed down, so a pod serves long before its copies are whole: once with its volume, and once without."""
    with Release(workspace, kept_manifests("plain")) as release:
        release.extra_environment["CAIRN_STORAGE__LOG_BUDGET_BYTES"] = "32MiB"
        release.start()
        first, _, last = release.pods
        chance = random.Random(1)
        for reason in ("behind their leaders", "which this node replaces"):
            first.execute("config", "set", "cluster.snapshot_bytes_per_second=64KiB")
            last.delete()
            if "replaces" in reason:
                last.lose_volume()
            else:
                behind = first.admin("/v1/ranges?key=big")["commit"]
                with connect(release, first) as client:
                    def log_is_cut():
                        expect(client("SET", "big", chance.randbytes(4 << 20)) == b"OK", "SET")
                        return first.admin("/v1/ranges?key=big")["log_first"] > behind + 2
                    wait_for(log_is_cut, "the log has lost what the stopped pod lacks", 60)
            last.start()
            wait_for(lambda: last.get("/readyz")[0] == 200, "the pod serves", 30)
            wait_for(lambda: reason in last.probe("readiness")[1], "the pod is not ready, for the reason '%s'" % reason, 30)
            first.execute("config", "set", "cluster.snapshot_bytes_per_second=0")
            last.wait_ready()
            ranges = last.admin("/v1/ranges?keyspace=default")
            expect(all(found["local"] and len(found["replicas"]) == 3 for found in ranges), "the copies of a pod that is ready")


def stays_ready_without_one_leader(workspace):
    """A range without a leader must not empty the Service. Here a range has two copies, and loses one."""
    with Release(workspace, kept_manifests("plain")) as release:
        release.start()
        release.pods[0].execute("keyspace", "create", "fragile", "--replication-factor", "2", "--ranges", "1")
        found, = wait_for(lambda: [one for one in release.pods[0].admin("/v1/ranges?keyspace=fragile") if one["leader"]], "the new range")
        holders = {replica["node"] for replica in found["replicas"]}
        survivor, victim = (pod for pod in release.pods if pod.admin("/v1/cluster")["node"] in holders)
        victim.kill()
        wait_for(lambda: survivor.admin("/v1/cluster")["ranges"]["leaderless"] == 1, "a leaderless range", 30)
        wait_for(lambda: survivor.get("/readyz")[0] == 200 and survivor.probe("readiness")[0] == 200, "ready with a leaderless range", 30)


def not_ready_while_stopping(workspace):
    """A pod whose peers stand still takes a while to stop, because it owes a client the reply to a write."""
    with Release(workspace, kept_manifests("plain")) as release:
        release.start()
        first, *others = release.pods
        with connect(release, first) as client:
            for pod in others:
                pod.process.send_signal(signal.SIGSTOP)
            client.send("SET", "a", 1)
            expect(first.probe("liveness")[0] == 200, "the pod is alive")
            first.process.terminate()
            wait_for(lambda: "the node is stopping" in first.probe("readiness")[1], "the pod says that it stops", 10, 0.001)


def shrink(workspace):
    """A decommissioned pod ends, also on its old volume, and joins again with an empty one."""
    with Release(workspace, kept_manifests("plain"), replicas=4) as release:
        release.start()
        first, last = release.pods[0], release.pods[-1]
        first.execute("node", "decommission", str(last.admin("/v1/cluster")["node"]), "--yes")
        expect(last.process.wait(30) == 0, "the removed pod ends")
        since = len(last.log())
        last.start().process.wait(30)
        expect("has been removed" in last.log()[since:], "the removed pod ends again on its old volume")
        first.execute("status", "--wait", "60")
        last.lose_volume()
        release.start([last])
        expect_one_cluster(release)


def check_before_upgrade(workspace):
    """The kept manifests have three replicas, so their Job judges a way down from four pods."""
    need_namespace()
    with Release(workspace, kept_manifests("plain"), replicas=4, real_names=True) as release:
        config, running = release.manifests["Job", "cairn-check"]["spec"]["template"]["spec"]["containers"][0]["env"]
        release.run_job("cairn-check")  # before the install
        right = config["value"]
        config["value"] += "\nlog.level: lound"
        release.run_job("cairn-check", "log.level")
        config["value"], running["value"] = right, "4"
        release.run_job("cairn-check", "no node reports")
        running["value"] = "0"
        release.start()
        release.run_job("cairn-check", "cairn-3 is a member")
        first, last = release.pods[0], release.pods[-1]
        first.execute("node", "decommission", str(last.admin("/v1/cluster")["node"]), "--yes")
        wait_for(lambda: all(len(pod.admin("/v1/nodes")) == 3 for pod in release.pods[:3]), "all nodes know of the removal")
        release.run_job("cairn-check")
        for pod in release.pods:
            pod.kill()
        release.run_job("cairn-check", "no node reports")


def hung_loop(workspace):
    """ptrace holds the main thread, which runs the range loop, while the other threads go on."""
    seize, interrupt, detach = 0x4206, 0x4207, 17
    with Release(workspace, kept_manifests("plain")) as release:
        release.start()
        pod, ptrace = release.pods[0], ctypes.CDLL(None).ptrace
        if ptrace(seize, pod.process.pid, None, None) != 0:
            raise Skipped("ptrace is not allowed here")
        expect(ptrace(interrupt, pod.process.pid, None, None) == 0, "ptrace")
        os.waitpid(pod.process.pid, 0)
        began = time.monotonic()
        wait_for(lambda: pod.probe("liveness")[0] == 503, "the liveness probe fails", 60, 0.2)
        took = time.monotonic() - began
        expect(took > 25 and pod.get("/livez")[0] == 200, "the liveness probe has failed after %.0f s" % took)
        print("  the liveness probe failed after %.1f s" % took)
        ptrace(detach, pod.process.pid, None, None)
        wait_for(lambda: pod.probe("liveness")[0] == 200, "the liveness probe passes again")


# ---- TLS, users and backups ----

@contextlib.contextmanager
def secure_release(workspace, real_names=False):
    certs, of_store = Certs(workspace.path), Certs(workspace.path, "store")
    bucket = Bucket("secret-of-the-store", (of_store.file("node.crt"), of_store.file("node.key")))
    with Release(workspace, kept_manifests("secure"), real_names=real_names) as release, bucket:
        release.issue_certificate(certs)
        release.replacements["https://s3.example.com/bucket"] = bucket.url
        credentials = "[main]\naws_access_key_id = %s\naws_secret_access_key = %s\nregion = %s\n" % (KEY_ID, bucket.secret, REGION)
        release.secrets.update({"cairn-users": {"users.acl": "user app on >password-of-the-app ~app:* +get +set\n"},
                                "cairn-s3": {"credentials": credentials}, "cairn-s3-ca": {"ca.crt": text_of(of_store.ca)},
                                "cairn-backup-key": {"backup.key": "5a" * 32}})
        try:
            yield release, certs, bucket
        finally:
            bucket.shutdown()


def tls_users_and_backups(workspace):
    """The chart's job imports the users and sets a backup schedule in a release with TLS and encrypted backups."""
    with secure_release(workspace) as (release, certs, bucket):
        for pod in release.pods:
            pod.start()
        release.run_job()  # Helm starts it before the pods are ready.
        for pod in release.pods:
            pod.wait_ready()
        release.run_job()  # And again after each upgrade.
        with connect(release, release.pods[0], context_for(certs.ca), ("app", "password-of-the-app")) as client:
            expect(client("SET", "app:a", 1) == b"OK" and str(client("SET", "a", 1)).startswith("NOPERM"), "the imported user")
        expect(release.pods[0].get("/v1/cluster")[0] in (400, 403, 426), "the admin API without TLS")
        wait_for(lambda: release.pods[1].ask("backup", "list"), "the schedule's first backup", 60, 0.2)
        expect(bucket.objects and not any(b"app:a" in data for data in bucket.objects.values()), "the bucket")
        status = release.pods[1].execute("backup", "status")
        expect("6h" in status and "30d" in status, "the schedule: %s" % status)


def restore_after_disaster(workspace):
    """These are the steps of the manual: all volumes are lost, and a new release has a store of its own beside the old one."""
    with secure_release(workspace) as (release, certs, bucket):
        first, context = release.pods[0], context_for(certs.ca)
        release.start()
        with connect(release, first, context) as client:
            expect(client("SET", "app:a", "kept") == client("ACL", "SETUSER", "later", "on", ">password-of-later", "+get", "~*") == b"OK", "the writes")
        first.execute("backup", "create")
        for pod in release.pods:
            pod.kill()
            pod.lose_volume()
        release.replacements["main=%s/cairn" % bucket.url] = 'new=%s/second","main=%s/cairn' % (bucket.url, bucket.url)
        credentials = release.secrets["cairn-s3"]
        credentials["credentials"] += credentials["credentials"].replace("[main]", "[new]")
        release.start()
        first.execute("backup", "restore", "latest", "--store", "main", "--users")
        release.run_job()
        with connect(release, release.pods[1], context, ("later", "password-of-later")) as client:
            expect(client("GET", "app:a") == b"kept", "the restored key")


def renewed_certificate(workspace):
    """Nodes look at their files every ten seconds."""
    with secure_release(workspace) as (release, certs, _):
        context = context_for(certs.ca)

        def shown(pod):
            with connect(release, pod, context) as client:
                return client.socket.getpeercert()["serialNumber"]
        release.start()
        old = shown(release.pods[0])
        with writes(release, context):
            release.issue_certificate(certs)
            for pod in release.pods:
                pod.mount_volumes()
            wait_for(lambda: all(shown(pod) != old for pod in release.pods), "all pods show the new certificate", 40, 0.5)


def dns_names(workspace):
    """The pods keep their names, do not resolve before their first start, and get a new address at each start."""
    need_namespace()
    with secure_release(workspace, real_names=True) as (release, certs, _):
        for pod in release.pods:
            wait_for_line(pod.start(), "clients on")
        for pod in release.pods:
            pod.wait_ready()
        release.run_job()
        release.run_job("cairn-check")
        with writes(release, context_for(certs.ca)):
            release.roll(emptied=release.pods[1])
        # The status would warn of a certificate that lacks an advertised name.
        release.pods[0].execute("status", "--wait", "60")
        with connect(release, release.pods[0], context_for(certs.ca)) as client:
            named = {(row[2][0].decode(), row[2][1]) for row in client("CLUSTER", "SLOTS")}
        expect(named and named <= {("%s.%s" % (pod.name, release.domain), pod.port(9379)) for pod in release.pods}, "the slot map: %s" % named)


def main():
    short = [any_order, lost_first_volume, update_under_writes, restart_together, stays_ready_without_one_leader,
             not_ready_while_stopping, check_before_upgrade, tls_users_and_backups]
    long = [readiness_waits_for_copies, dns_names, renewed_certificate, shrink, hung_loop, restore_after_disaster]
    for check in short + (long if RUNNER.arguments.full else []):
        RUNNER.check("helm_" + check.__name__, check)
    RUNNER.finish()


if __name__ == "__main__":
    main()
