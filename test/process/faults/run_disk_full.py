#!/usr/bin/env python3
"""One node's disk gets full: the others take the writes within two seconds, and it leads again once there is room. With one
more node down reads go on, and writes are refused with the reason. Nodes start without a free byte, and take writes
again once half of the keys are deleted; --full tries that on 128 MiB and 2 GiB, with one node and three. Disks are small tmpfs in
mount namespaces (needs root).
"""
import itertools
import json
import os
import random
import shutil
import subprocess
import time

from harness.cluster import expect, expect_in_time, http_get, info, metrics, wait_for
from harness.resp import Error
from harness.runner import Runner
from harness.small_disk import start
from harness.stopwatch import Stopwatch

VALUE = 16000
REGROWTH_PAUSE_S = 5  # kRegrowthPause in disk_keeper.cc


def said(node):
    return json.loads(http_get(node.admin, "/v1/cluster"))


def names(node):
    return [m["name"] for m in said(node)["messages"]]


def write_all(client, value, keys=64):
    return client.pipeline([("SET", "k%d" % i, value) for i in range(keys)])


def full_disk(workspace):
    """A node with a full disk gives up its leaderships and is reported, writes go on, and it leads again when it has space."""
    cluster, disks = start(workspace)
    full, other, third = cluster.nodes
    try:
        with other.client_connection() as client, Stopwatch() as watch:
            write_all(client, b"x" * 10000)
            disks[0].fill()
            # It is noticed by what needs space, which is nothing before enough was written.
            refused, last, began = [], None, time.monotonic()

            def unwell():
                nonlocal last
                now = watch.seconds()
                errors = [r for r in write_all(client, b"y" * 10000) if isinstance(r, Error)]
                expect(all(e.startswith("MISCONF") for e in errors), "replies: %s" % errors[:3])
                if errors:
                    refused.append(now)
                disks[0].fill()
                return metrics(full.admin)["cairn_disk_has_room"] == 0 and not cluster.ranges_led_by(full)
            wait_for(unwell, "a full disk, and its node to lead nothing", 90)
            end = time.monotonic() + 5
            while time.monotonic() < end:
                if any(isinstance(r, Error) for r in write_all(client, b"z" * 1000)):
                    refused.append(watch.seconds())
            took = refused[-1] - refused[0] if refused else 0
            print("  full after %.1f s of writes; refused for %.2f s" % (time.monotonic() - 5 - began, took))
            expect_in_time(took, 2, "the refusals of writes have ended")

            # The node may have made room again by a flush or a compaction. So the other program goes on taking what it
            # frees. Each round leaves the node less to free, and in the end it stays full.
            def report_of_full_disk(node):
                if not unwell():
                    return None
                report = said(node)
                return report if "disk_full" in [m["name"] for m in report["messages"]] else None
            for node in cluster.nodes:
                report = wait_for(lambda: report_of_full_disk(node), "node %d to say it" % node.number, 90)
                expect(report["status"] == "degraded" and not report["can_lose_one_more_node"], "node %d says: %s" % (node.number, report))

            disks[0].free()
            wait_for(lambda: cluster.ranges_led_by(full), "the node with room to lead again", 60)
            wait_for(lambda: all(said(n)["status"] == "ok" and said(n)["can_lose_one_more_node"] for n in cluster.nodes), "all to be well", 60)
            expect(all(r == b"OK" for r in write_all(client, b"end")), "writes in the end")
    finally:
        cluster.kill()
        for disk in disks:
            disk.close()


def reserve_file(disk):
    return os.path.join(os.path.dirname(disk.filler), "data", "RESERVE")


def full_disk_and_a_node_down(workspace):
    """Another program takes all free space and half of the reserve, so the node stays full and can still log.

    Filling the disk again and again would take a random amount. Too little lets writes resume. Too much leaves the node no space
    for the first entry of a new leader, and then one working replica of three cannot serve reads."""
    cluster, disks = start(workspace)
    full, other, third = cluster.nodes
    try:
        disks[0].fill()
        os.truncate(reserve_file(disks[0]), os.path.getsize(reserve_file(disks[0])) // 2)
        disks[0].fill()
        with other.client_connection(30) as client:
            def unwell():
                if metrics(full.admin)["cairn_disk_has_room"] == 1:
                    expect(all(r == b"OK" or r.startswith("MISCONF") for r in write_all(client, b"x" * 3000)), "replies")
                return metrics(full.admin)["cairn_disk_has_room"] == 0 and not cluster.ranges_led_by(full)
            wait_for(unwell, "a full disk, and its node to lead nothing", 90)
            expect(all(r == b"OK" for r in write_all(client, b"kept")), "writes with one full disk")
            third.kill()
            wait_for(lambda: "writes_refused" in names(other) and "writes_refused" in names(full), "the message")
            expect(said(other)["status"] == "failing", "the state: %s" % said(other))

            def reads_go_on():
                replies = set(client.pipeline([("GET", "k%d" % i) for i in range(64)]))
                expect(all(isinstance(r, Error) for r in replies - {b"kept"}), "a stale read or a lost write: %.300s" % replies)
                return replies == {b"kept"}
            wait_for(reads_go_on, "reads to go on")
            with Stopwatch() as watch:
                replies = write_all(client, b"lost")
            expect(all(isinstance(r, Error) and r.startswith("MISCONF the disk") for r in replies), "writes: %s" % replies[:3])
            expect_in_time(watch.seconds(), 2, "the refusal has come")  # A wait for a leader would take 5 s.
            disks[0].free()
            wait_for(lambda: all(r == b"OK" for r in write_all(client, b"back")), "writes once there is room", 60)
    finally:
        cluster.kill()
        for disk in disks:
            disk.close()


def fill_with_keys(client, most, prefix="key"):
    """Writes values that do not compress until one is refused. Returns the keys that were acknowledged."""
    keys, value = [], random.Random(1).randbytes(VALUE * 200)
    for first in range(0, most, 100):
        numbers = range(first, first + 100)
        replies = client.pipeline([("SET", "%s:%d" % (prefix, n), value[n * 7919 % (VALUE * 199):n * 7919 % (VALUE * 199) + VALUE]) for n in numbers])
        keys += ["%s:%d" % (prefix, n) for n, reply in zip(numbers, replies) if reply == b"OK"]
        expect(all(r == b"OK" or r.startswith("MISCONF") for r in replies), "replies: %s" % set(replies))
        if replies[-1] != b"OK":
            break
    return keys


def in_batches(client, command, keys):
    return [reply for at in range(0, len(keys), 500) for reply in client.pipeline([(command, key) for key in keys[at:at + 500]])]


def restart_without_space(node, disk):
    node.kill()
    disk.fill()
    node.start(prefix=disk.prefix)
    node.wait_ready()


def wait_for_reserve(disk):
    """Waits until the reserve has taken back the space of finished flushes, or holds enough for a compaction anyway.

    A program that takes the space of each flush that a kill interrupts can use up the reserve. Writes then resume only when
    that program frees space (docs/operating/hardware.md). quick_restarts checks that the node still starts in that case."""
    reserve, first_seen = reserve_file(disk), {}

    # The node's target for the reserve depends on its tables. A size that outlasts the pause in its growth is that target.
    def is_restored():
        size, now = os.path.getsize(reserve), time.monotonic()
        return shutil.disk_usage(reserve).free < 256 << 10 or size >= 7 << 20 or now > first_seen.setdefault(size, now) + REGROWTH_PAUSE_S + 1
    wait_for(is_restored, "the reserve to grow again")


def quick_restarts(workspace):
    """Another program fills the disk during compactions. The node then gets no time to shorten its log between its starts."""
    cluster, disks = start(workspace, 1, 128 << 20, {"storage.compression": "none"})
    node = cluster.nodes[0]
    try:
        with node.client_connection(60) as client:
            keys, rounds = fill_with_keys(client, (64 << 20) // VALUE), itertools.count()

            def is_full():
                disks[0].fill()
                return isinstance(client("SET", "more:%d" % next(rounds), os.urandom(VALUE)), Error) and "disk_full" in names(node)
            wait_for(is_full, "the disk to be full", 120, 0)
        for _ in range(10):
            restart_without_space(node, disks[0])
        with node.client_connection(60) as client:
            expect(in_batches(client, "STRLEN", keys) == [VALUE] * len(keys), "keys are missing after the starts")
    finally:
        cluster.kill()
        disks[0].close()


def way_out(workspace, nodes, size, foreign, strict):
    """No client writes between the first write that is taken again and the end, so a full follower has to find its own way out."""
    cluster, disks = start(workspace, nodes, size, {"storage.compression": "none"})
    first = cluster.nodes[0]
    try:
        with first.client_connection(60) as client:
            keys = fill_with_keys(client, size // VALUE // (2 if foreign else 1))
            share = max(int(info(node.client, "persistence")["disk_tables"]) for node in cluster.nodes) / size
            held, rounds = len(keys) * VALUE / size, itertools.count()
            if strict and not foreign:
                expect(share >= (0.6 if size < 1 << 30 else 0.75), "the first write is refused with tables of %.2f of the disk" % share)

            # The first refusal may pass, when compactions have lagged. What the disk holds in the end does not depend on that.
            def is_full():
                if foreign:
                    for disk in disks:
                        disk.fill()
                    refuses = isinstance(client("SET", "more:%d" % next(rounds), os.urandom(VALUE)), Error)
                    return refuses and {"disk_full", "disk_low"} & set(names(first))
                if len(keys) * VALUE >= 0.6 * size and {"disk_full", "disk_low"} & set(names(first)):
                    return True
                keys.extend(fill_with_keys(client, size // VALUE, "more%d" % next(rounds)))
                return False
            wait_for(is_full, "the disks to be full, and status to say so", 120, 0 if foreign else 0.1)
        for _ in range(10):
            if foreign:
                wait_for_reserve(disks[0])
            restart_without_space(first, disks[0])
            with first.client_connection(60) as client:
                expect(in_batches(client, "STRLEN", keys) == [VALUE] * len(keys), "keys are missing after a start")
        with first.client_connection(60) as client:
            expect(set(in_batches(client, "DEL", keys[::2])) == {1}, "a deletion has failed")
            began = time.monotonic()
            wait_for(lambda: all(r == b"OK" for r in write_all(client, b"1")), "writes to go on", 60, 0.1)
            resumed = time.monotonic() - began
            wait_for(lambda: all(said(node)["status"] == "ok" for node in cluster.nodes), "all to be well", 180, 0.2)
            expect(in_batches(client, "STRLEN", keys[1::2]) == [VALUE] * len(keys[1::2]), "keys are missing in the end")
        print("  %stables took %.2f of the disk, values %.2f; writes resume %.1f s after the deletions, and all is well after %.1f s" %
              ("another program fills the disk; " * foreign, share, held, resumed, time.monotonic() - began))
    finally:
        cluster.kill()
        for disk in disks:
            disk.close()


def never_without_space(workspace, written):
    """A node that is alone on its disk meets no ENOSPC: neither as a cache, nor when it fills the disk."""
    cluster, disks = start(workspace, 1, 128 << 20, {})
    node, trace = cluster.nodes[0], os.path.join(workspace.path, "failed-calls")
    tracer = subprocess.Popen(["strace", "-f", "-Z", "-o", trace, "-e", "trace=write,pwrite64,pwritev2,writev,fallocate,ftruncate,openat",
                               "-p", str(node.pid)], stderr=subprocess.PIPE)
    try:
        expect(b"attached" in tracer.stderr.readline(), "strace does not attach")
        with node.client_connection(60) as client:
            expect(client("CONFIG", "SET", "maxmemory", "10mb", "maxmemory-policy", "allkeys-lru") == b"OK", "CONFIG SET")
            expect(len(fill_with_keys(client, written // VALUE)) >= written // VALUE, "a cache of 10 MiB has refused a write")
            expect(client("CONFIG", "SET", "maxmemory", "0") == b"OK", "CONFIG SET")
            keys = fill_with_keys(client, (128 << 20) // VALUE)
            in_batches(client, "DEL", keys[::2])
            wait_for(lambda: client("SET", "probe", 1) == b"OK", "writes to go on", 60, 0.1)
    finally:
        cluster.kill()
        tracer.wait(10)
        disks[0].close()
    with open(trace) as lines:
        failed = [line for line in lines if "ENOSPC" in line]
    expect(not failed, "%d calls found no space, first %s" % (len(failed), failed[:1]))


def main():
    runner = Runner(__doc__)
    for check in (full_disk, full_disk_and_a_node_down, quick_restarts):
        runner.check(check.__name__, check)
    cases = itertools.product((1, 3), (128, 2048), (False, True)) if runner.arguments.full else [(1, 128, True), (3, 128, False)]
    for nodes, mebibytes, foreign in cases:
        runner.check("way_out_%d_%d_%s" % (nodes, mebibytes, "foreign" if foreign else "clients"),
                     lambda workspace: way_out(workspace, nodes, mebibytes << 20, foreign, runner.arguments.full))
    runner.check("never_without_space", lambda workspace: never_without_space(workspace, runner.rounds(50, 1000) * 10 ** 6))
    runner.finish()


if __name__ == "__main__":
    main()
