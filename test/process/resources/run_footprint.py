#!/usr/bin/env python3
"""What three nodes take of disk and memory: little while they are empty, every part of it is named, and what a load took is
given back.
"""
import os

from harness.cluster import Cluster, expect, info, metrics, wait_for
from harness.runner import Runner

MIB = 1 << 20
MEMORY_OF_THREE = 70e6


def on_disk(directory):
    return sum(os.stat(os.path.join(path, name)).st_blocks * 512 for path, _, names in os.walk(directory) for name in names)


def parts(node, name):
    return {key.split('"')[1]: value for key, value in metrics(node.admin).items() if key.startswith(name + "{")}


def resident(node, kind):
    with open("/proc/%d/status" % node.pid) as status:
        return 1024 * next(int(line.split()[1]) for line in status if line.startswith(kind + ":"))


def empty_nodes(workspace):
    """Three empty nodes stay within their bounds on disk and memory."""
    cluster = Cluster(workspace.path).start()
    disk = sum(on_disk(os.path.join(node.directory, "data")) for node in cluster.nodes)
    # The nodes share the pages of the binary and its libraries, so these count once.
    memory = sum(resident(node, "RssAnon") for node in cluster.nodes) + max(resident(node, "RssFile") for node in cluster.nodes)
    print("  three empty nodes take %.0f MiB of disk and %.0f MiB of memory" % (disk / MIB, memory / MIB))
    expect(disk < 100e6, "%d bytes of disk" % disk)
    expect(memory < MEMORY_OF_THREE, "%d bytes of memory" % memory)


def every_part_is_named(workspace):
    """The parts of disk and memory in the metrics and INFO add up to what the node really uses."""
    cluster = Cluster(workspace.path, nodes=1).start()
    node = cluster.nodes[0]
    with node.client_connection() as client:
        for _ in range(20):
            client.pipeline([("SET", "k%d" % i, "x" * 10000) for i in range(100)])
        # The node adds up the buffers of its connections only from time to time.
        wait_for(lambda: parts(node, "cairn_memory_bytes")["connections"] > 0, "the memory of the connection to be counted", 10, 0.05)
        there, named = on_disk(os.path.join(node.directory, "data")), sum(parts(node, "cairn_disk_bytes").values())
        expect(abs(there - named) < MIB, "%d bytes are on disk, %d are named" % (there, named))
        resident = metrics(node.admin)["cairn_process_resident_memory_bytes"]
        memory = parts(node, "cairn_memory_bytes")
        expect(abs(sum(memory.values()) - resident) < 8 * MIB, "%d bytes are resident, named are %s" % (resident, memory))
        expect(memory["memtables"] > MIB / 2 and memory["log_entries"] > 0 and memory["connections"] > 0, "memory: %s" % memory)
        told = {**info(node.client, "persistence"), **info(node.client, "memory")}
        for field, kind in (("disk_log", "log"), ("disk_reserve", "reserve"), ("disk_tables", "sstables")):
            expect(int(told[field]) == parts(node, "cairn_disk_bytes")[kind], "%s is %s" % (field, told[field]))
        for field in ("mem_memtables", "mem_block_cache", "mem_log_entries", "mem_clients_normal", "mem_allocator_free"):
            expect(int(told[field]) >= 0, field)


def given_back(workspace):
    """After FLUSHALL, the nodes return the memory of a large load to the system."""
    cluster = Cluster(workspace.path).start()
    node = cluster.nodes[0]

    def memory():
        return [metrics(n.admin)["cairn_process_resident_memory_bytes"] / MIB for n in cluster.nodes]
    before = memory()
    with node.client_connection(60) as client:
        for round in range(60):
            client.pipeline([("SET", "k%d" % (round * 100 + i), "x" * 20000) for i in range(100)])
        loaded = memory()
        expect(min(loaded) > max(before) + 50, "the load took %s MiB, before it were %s" % (loaded, before))
        expect(client("FLUSHALL") == b"OK", "FLUSHALL")
    wait_for(lambda: max(memory()) < max(before) + 50, "the memory of %s MiB to be given back, before the load were %s" % (loaded, before), 40, 0.5)
    print("  memory in MiB: %s before the load, %s with it, %s after FLUSHALL" %
          tuple(" ".join("%.0f" % m for m in figures) for figures in (before, loaded, memory())))


def main():
    runner = Runner(__doc__)
    for check in (empty_nodes, every_part_is_named, given_back):
        runner.check("footprint_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
