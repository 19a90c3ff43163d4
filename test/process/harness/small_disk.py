"""Clusters whose nodes each have a small disk of their own (needs root)."""
import json
import os
import subprocess

from harness.cluster import FIXED_LEADERS, Cluster, expect, need_root, wait_for

DISK = 200 << 20


class SmallDisk:
    """A tmpfs that only the processes started with `prefix` see; a process that waits keeps it."""

    def __init__(self, path, size=DISK):
        self.path = path
        need_root("a small disk")
        self.keeper = subprocess.Popen(["unshare", "-m", "sh", "-c", "mount -t tmpfs -o size=%d none '%s' && echo mounted && exec cat" % (size, path)],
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


def start(workspace, nodes=3, size=DISK, settings=None):
    disks = [SmallDisk(workspace.sub("disk%d" % i), size) for i in range(nodes)]
    if settings is None:
        settings = {"storage.memtable_bytes": 1 << 20, "storage.log_budget_bytes": 64 << 20}
    cluster = Cluster(workspace.path, nodes, {**settings, **FIXED_LEADERS})  # A node must lead again once it has space.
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
