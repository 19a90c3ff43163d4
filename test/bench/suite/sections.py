"""All sections of scripts/bench, with the options that each one takes."""
from typing import Callable

from .features import (any_keys, backups, cache, catch_up, collections, connections, console, documents, failover, feeds, ill_nodes, indexes,
                       job_queues, large_commands, large_node, larger_than_memory, long_scripts, many_ranges, memory, messages, nodes_per_machine,
                       pipelines, placement, regions, restores, scripts, security, series, sharding, socket_threads, surroundings, time_windows, transfer,
                       two_builds, two_zones)
from .results import ETCD, REDIS_7, REDIS_8
from .run import Run
from .standard import counts, engine, one_node, three_nodes, uring
from .workloads.section import uses, workloads


class Section:
    """The docstring of `measure` is the section's line in --help. `rivals` are the other servers that it compares with if they are there."""

    def __init__(self, measure: Callable[[Run], None], *rivals: str, **defaults: float | str | None) -> None:
        self.measure, self.rivals, self.defaults = measure, rivals, defaults


def standard(measure: Callable[[Run], None], *rivals: str) -> Section:
    return Section(measure, *rivals, rounds=5, seconds=0.4, keys=300_000, before=None, package=None)


# Those of the README come first, in case that the time runs out.
STANDARD = {
    "one-node": standard(one_node.one_node, *one_node.SIDES),
    "cluster": standard(three_nodes.cluster),
    "etcd": standard(three_nodes.etcd, ETCD),
    "forwarding": standard(three_nodes.forwarding),
    "uring": standard(uring.uring),
    "counts": standard(counts.counts),
    "more": standard(one_node.more, *one_node.SIDES),
    "engine": standard(engine.engine),
}
FEATURES = {
    "workloads": Section(workloads, REDIS_8, REDIS_7, rounds=1, before=None),
    "uses": Section(uses, REDIS_8, REDIS_7, rounds=1, before=None),
    "before": Section(two_builds.elapsed_time, rounds=3, seconds=6, nodes=1, before=None),
    "cpu": Section(two_builds.cpu_time, rounds=3, before=None),
    "idle": Section(connections.idle, rounds=3),
    "load": Section(connections.many_connections, rounds=3, seconds=6, rate=10_000),
    "idle-connections": Section(surroundings.idle_connections, REDIS_8, REDIS_7, rounds=3, before=None),
    "idle-workers": Section(surroundings.idle_workers, REDIS_8, REDIS_7, rounds=3, before=None),
    "slow-reader": Section(connections.slow_reader, rounds=3, seconds=6, rate=10_000),
    "any-keys": Section(any_keys.any_keys, rounds=3, seconds=1),
    "across-keyspaces": Section(any_keys.across_keyspaces, rounds=5, seconds=1),
    "across-ranges": Section(any_keys.across_ranges, rounds=7),
    "grown-costs": Section(many_ranges.costs, rounds=3, seconds=1, ranges=16),
    "grown-cold": Section(many_ranges.cold_costs, rounds=3, seconds=2, ranges=16),
    "grown-hot-keys": Section(many_ranges.hot_keys, rounds=3, seconds=2, ranges=16),
    "grown-queue": Section(many_ranges.queue, rounds=3, seconds=4, ranges=16),
    "nodes-per-machine": Section(nodes_per_machine.nodes_per_machine, rounds=3, seconds=1),
    "forwarded": Section(any_keys.forwarded, rounds=3, seconds=1, before=None),
    "pipelines": Section(pipelines.pipelines, rounds=3, seconds=1, keys=1_000_000, before=None),
    "pipeline-pairs": Section(any_keys.pipeline_pairs, rounds=9, keys=2000),
    "quorum-reads": Section(three_nodes.quorum_reads, rounds=5, seconds=0.5),
    "indexes": Section(indexes.indexes, rounds=3, seconds=1, keys=200_000),
    "json-indexes": Section(indexes.json_indexes, rounds=3, seconds=1, keys=20_000),
    "search": Section(indexes.search, REDIS_7, rounds=5, keys=100_000),
    "vectors": Section(indexes.vectors, rounds=5, keys=100_000),
    "users": Section(security.users, rounds=5, seconds=1),
    "tls": Section(security.tls, rounds=3, seconds=3),
    "socket-threads": Section(socket_threads.socket_threads, rounds=5, seconds=1, rate=15_000, before=None),
    "import": Section(transfer.import_strings, rounds=3, keys=2_000_000),
    "import-list": Section(transfer.import_list, mib=500),
    "import-follow": Section(transfer.import_following, rounds=3, keys=2_000_000),
    "export": Section(transfer.export_strings, rounds=3, keys=2_000_000, bytes=500),
    "export-wait": Section(transfer.export_wait, rounds=3),
    "backup": Section(backups.backup, keys=1 << 20, bytes=1024),
    "undo": Section(backups.undo, rounds=3, keys=1 << 20, bytes=1024),
    "backup-series": Section(backups.backup_series, rounds=7, keys=20_000, bytes=1024),
    "backup-times": Section(backups.backup_times, rounds=3, keys=500_000, bytes=1024, before=None),
    "restore-cpu": Section(restores.restore_cpu, rounds=3, mib=1024, nodes=1, before=None),
    "key-move-cpu": Section(restores.key_move_cpu, rounds=3, keys=1_000_000, bytes=100),
    "rank": Section(collections.rank, rounds=7, keys=1_000_000),
    "trim": Section(collections.trim, rounds=3, keys=1_000_000),
    "drain": Section(collections.drain, rounds=5, keys=1_000_000),
    "wake": Section(collections.wake, rounds=3),
    "long-commands": Section(large_commands.long_commands, rounds=3, keys=1_000_000),
    "others-wait": Section(large_commands.others_wait, rounds=3, keys=500_000),
    "collections-memory": Section(memory.collections_memory, mib=10_240),
    "memory-budget": Section(larger_than_memory.memory_budget, mib=256),
    "cold": Section(larger_than_memory.cold, rounds=3, seconds=2, mib=256),
    "large-node": Section(large_node.large_node, rounds=3, seconds=2, mib=256, keys=30_000_000, folder=None, before=None),
    "many-tables": Section(large_node.many_tables, rounds=3, seconds=10, mib=1024, keys=3_000_000, ranges=1500, folder=None, before=None),
    "moves": Section(large_node.moves, rounds=3, mib=1024),
    "memory-over-time": Section(memory.memory_over_time, seconds=7200, rate=1500),
    "cache": Section(cache.cache, rounds=3, seconds=1, keys=10_000),
    "ttl-windows": Section(time_windows.ttl_windows, seconds=20, rate=5000, bytes=500, before=None),
    "series-codecs": Section(series.codecs, data=".", sets=None),
    "series-files": Section(series.files, data=".", sets=None),
    "series-add": Section(series.add, rounds=5, seconds=1),
    "series-average": Section(series.average, rounds=15, keys=1_000_000),
    "remote-write": Section(series.remote_write, rounds=5, keys=10_000),
    "documents": Section(documents.documents, rounds=5, seconds=0.5),
    "bloom": Section(documents.bloom, rounds=5, seconds=0.5, keys=1_000_000),
    "scripts": Section(scripts.scripts, rounds=3),
    "endless-script": Section(scripts.endless_script, rounds=3),
    "long-scripts": Section(long_scripts.long_scripts, rounds=3),
    "script-costs": Section(surroundings.script_costs, REDIS_8, REDIS_7, rounds=3, before=None),
    "fresh-merges": Section(long_scripts.fresh_merges, rounds=20),
    "fanout": Section(messages.fanout, rounds=3),
    "invalidation": Section(messages.invalidation, rounds=5),
    "feed": Section(feeds.feed, rounds=3, seconds=2, keys=1_000_000, before=None),
    "kill": Section(failover.kill, rounds=50),
    "pause": Section(failover.pause, rounds=30),
    "cut": Section(failover.cut, rounds=30),
    "lasting-faults": Section(ill_nodes.lasting_faults, rounds=1, seconds=12),
    "overloaded": Section(ill_nodes.overloaded, minutes=10, rate=300, before=None),
    "client-waits": Section(failover.client_waits, rounds=3, seconds=20),
    "console": Section(console.pages, rounds=5, ranges=1500, keys=1_000_000),
    "first-paint": Section(console.first_paint, rounds=5, ranges=1500),
    "reshape": Section(placement.reshape, rounds=50),
    "steady": Section(placement.steady, seconds=600),
    "join": Section(placement.join_fourth, mib=4096),
    "catch-up": Section(catch_up.catch_up, REDIS_8, REDIS_7, rounds=1, mib=200),
    "idle-ranges": Section(placement.idle_ranges, seconds=20, ranges=10_000),
    "crossing": Section(placement.crossing, rounds=3),
    "writes": Section(placement.writes, rounds=3, seconds=60),
    "two-zones": Section(two_zones.primary_and_standby, rounds=1, seconds=20),
    "regions": Section(regions.three_regions, rounds=1, seconds=60, minutes=10),
    "sharding": Section(sharding.sharding, keys=10_000),
    "queue-rates": Section(job_queues.rates, rounds=3, seconds=4),
    "queue-costs": Section(job_queues.costs, rounds=3, seconds=4, before=None),
    "queue-faults": Section(job_queues.faults, seconds=45),
}
SECTIONS = STANDARD | FEATURES
