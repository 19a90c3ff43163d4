#!/usr/bin/env python3
"""The files of one of three nodes are damaged while it is down: a bit in the log, the log's end, a byte of the manifest, an
SSTable. It starts again, under load, and a little later another node is killed. Every range goes on, and nothing is lost."""
import glob
import os
import time

from harness.admin_api import ask
from harness.cluster import Cluster, expect, wait_for
from harness.health import well
from harness.history import check_history
from harness.load import Load, first_writes, key_in
from harness.log_files import log_batches
from harness.runner import Runner

SETTINGS = {"cluster.ranges": 6, "storage.memtable_bytes": "256KiB"}


def newest(node, pattern):
    files = glob.glob(os.path.join(node.directory, "data", pattern))
    expect(files, "there is no %s" % pattern)
    return max(files, key=os.path.getmtime)


def flip(path, at):
    with open(path, "r+b") as file:
        file.seek(at)
        byte = file.read(1)
        file.seek(at)
        file.write(bytes([byte[0] ^ 0x04]))


def log_bit(node):
    batches = log_batches(node)
    middle = batches[len(batches) // 2]
    flip(middle.path, middle.offset + middle.length // 2)


def log_end(node):
    last = log_batches(node)[-1]
    os.truncate(last.path, max(0, last.offset + last.length - 44_000))


def manifest_byte(node):
    path = newest(node, "shard-0/MANIFEST-*")
    flip(path, os.path.getsize(path) // 2)


def sstable(node):
    path = newest(node, "sst/*.sst")
    for at in range(0, os.path.getsize(path), 4096):
        flip(path, at)


def damage(workspace, how, pause):
    """A node whose files are corrupted is repaired well enough to form a majority when another node is killed."""
    cluster = Cluster(workspace.path, settings=SETTINGS).start()
    first, damaged, killed = cluster.nodes
    load = Load(cluster.ports())
    load.start()
    wait_for(lambda: load.writes > 15000, "15,000 acknowledged writes", 30)
    expect(ask(damaged.admin, "POST", "/v1/storage/flush").status == 200, "a flush")
    mark = load.writes
    wait_for(lambda: load.writes > mark + 3000, "writes behind the flush", 30)
    damaged.kill()
    load.down.add(damaged.client)
    how(damaged)
    began = time.monotonic()
    damaged.start()
    damaged.wait_ready(30)
    load.down.discard(damaged.client)
    wait_for(lambda: well(first), "every copy to be whole", 30, 0.05)
    whole = time.monotonic() - began
    time.sleep(max(0.0, began + pause - time.monotonic()))
    led = cluster.ranges_led_by(killed)
    killed.process.kill()
    load.down.add(killed.client)
    keys = [key_in(*r["slots"], "after") for r in cluster.ranges(first)]
    times, missing = first_writes([first.client, damaged.client], keys, 20)
    expect(not missing, "ranges that take no writes: %s" % missing)
    print("  whole after %.1f s; node 3 with %d ranges killed: all %d ranges take writes after %.2f s" %
          (whole, len(led), len(keys), max(times.values())), flush=True)
    mark = load.writes
    wait_for(lambda: load.writes > mark + 3000, "load through the two nodes left", 30)
    killed.process.wait()
    killed.start()
    cluster.wait_ready()
    load.down.discard(killed.client)
    cluster.wait_caught_up()
    check_history(load, cluster)
    load.stop()
    cluster.kill()


def main():
    runner = Runner(__doc__)
    pause = 30 if runner.arguments.full else 0  # seconds from the damaged node's start to the other one's end
    for how in (log_bit, log_end, manifest_byte, sstable):
        runner.check("damage_" + how.__name__, lambda workspace, how=how: damage(workspace, how, pause))
    runner.finish()


if __name__ == "__main__":
    main()
