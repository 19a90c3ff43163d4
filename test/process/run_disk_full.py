#!/usr/bin/env python3
"""One node's disk gets full: the others take the writes within two seconds, and it leads again once there is room. With one
more node down reads go on, and writes are refused with the reason. Disks are small tmpfs in mount namespaces (needs root).
"""
import json
import os
import subprocess
import time

from cluster import Cluster, Runner, expect, http_get, metrics, need_root, wait_for
from resp import Error

DISK = 200 << 20


class SmallDisk:
    """A tmpfs that only the processes started with `prefix` see; a process that waits keeps it."""

    def __init__(self, path):
        self.path = path
        need_root("a small disk")
        self.keeper = subprocess.Popen(["unshare", "-m", "sh", "-c", "mount -t tmpfs -o size=%d none '%s' && echo mounted && exec cat" % (DISK, path)],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        expect(self.keeper.stdout.readline().strip() == "mounted", "no tmpfs: this test needs root")
        self.prefix = ["nsenter", "-t", str(self.keeper.pid), "-m"]
        self.filler = "/proc/%d/root%s/filler" % (self.keeper.pid, path)

    def fill(self):
        """Up to the last byte, again and again while the node gives some back."""
        with open(self.filler, "ab") as out:
            while True:
                room = os.statvfs(os.path.dirname(self.filler))
                free = room.f_bavail * room.f_frsize
                if free == 0:
                    return
                try:
                    os.posix_fallocate(out.fileno(), os.fstat(out.fileno()).st_size, free)
                except OSError:  # the node was quicker
                    return

    def free(self):
        os.unlink(self.filler)

    def close(self):
        self.keeper.stdin.close()
        self.keeper.wait(10)


def said(node):
    return json.loads(http_get(node.admin, "/v1/cluster"))


def names(node):
    return [m["name"] for m in said(node)["messages"]]


def write_all(client, value, keys=64):
    return client.pipeline([("SET", "k%d" % i, value) for i in range(keys)])


def start(workspace):
    disks = [SmallDisk(workspace.sub("disk%d" % i)) for i in range(3)]
    cluster = Cluster(workspace.path, settings={"storage.memtable_bytes": 1 << 20, "storage.log_budget_bytes": 64 << 20})
    for node, disk in zip(cluster.nodes, disks):
        node.kill()
        with open(node.file) as f:
            text = f.read().replace('data_dir: "data"', "data_dir: %s" % json.dumps(os.path.join(disk.path, "data")))
        with open(node.file, "w") as f:
            f.write(text)
        node.start(prefix=disk.prefix)
    cluster.wait_ready()
    wait_for(lambda: all(cluster.ranges_led_by(node) for node in cluster.nodes), "every node to lead something")
    return cluster, disks


def full_disk(workspace):
    cluster, disks = start(workspace)
    full, other, third = cluster.nodes
    try:
        with other.client_connection() as client:
            write_all(client, b"x" * 10000)
            disks[0].fill()
            # It is noticed by what needs space, which is nothing before enough was written.
            refused, last, began = [], None, time.monotonic()

            def unwell():
                nonlocal last
                now = time.monotonic()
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
                    refused.append(time.monotonic())
            took = refused[-1] - refused[0] if refused else 0
            print("  full after %.1f s of writes; refused for %.2f s" % (time.monotonic() - 5 - began, took))
            expect(took < 2, "writes were refused for %.2f s" % took)
            for node in cluster.nodes:
                wait_for(lambda: "disk_full" in names(node), "node %d to say it" % node.number)
                expect(said(node)["status"] == "degraded" and not said(node)["can_lose_one_more_node"], "node %d says: %s" % (node.number, said(node)))

            disks[0].free()
            wait_for(lambda: cluster.ranges_led_by(full), "the node with room to lead again", 60)
            wait_for(lambda: all(said(n)["status"] == "ok" and said(n)["can_lose_one_more_node"] for n in cluster.nodes), "all to be well", 60)
            expect(all(r == b"OK" for r in write_all(client, b"end")), "writes in the end")
    finally:
        cluster.kill()
        for disk in disks:
            disk.close()


def full_disk_and_a_node_down(workspace):
    cluster, disks = start(workspace)
    full, other, third = cluster.nodes
    try:
        with other.client_connection(30) as client:
            def unwell():
                expect(all(r == b"OK" or r.startswith("MISCONF") for r in write_all(client, b"x" * 3000)), "replies")
                disks[0].fill()
                return metrics(full.admin)["cairn_disk_has_room"] == 0 and not cluster.ranges_led_by(full)
            wait_for(unwell, "a full disk, and its node to lead nothing", 90)
            expect(all(r == b"OK" for r in write_all(client, b"kept")), "writes with one full disk")
            third.kill()
            wait_for(lambda: "writes_refused" in names(other) and "writes_refused" in names(full), "the message")
            expect(said(other)["status"] == "failing", "the state: %s" % said(other))
            wait_for(lambda: all(r == b"kept" for r in client.pipeline([("GET", "k%d" % i) for i in range(64)])), "reads to go on")
            began = time.monotonic()
            replies = write_all(client, b"lost")
            expect(all(isinstance(r, Error) and r.startswith("MISCONF the disk") for r in replies), "writes: %s" % replies[:3])
            expect(time.monotonic() - began < 1, "the refusal took %.1f s" % (time.monotonic() - began))
            disks[0].free()
            wait_for(lambda: all(r == b"OK" for r in write_all(client, b"back")), "writes once there is room", 60)
    finally:
        cluster.kill()
        for disk in disks:
            disk.close()


def main():
    runner = Runner(__doc__)
    for check in (full_disk, full_disk_and_a_node_down):
        runner.check(check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
