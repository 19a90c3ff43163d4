"""Compares the ways to shard, on one node with 16 ranges. The figures do not depend on the machine's speed.

  range     split where the first half of the keys lies evenly, as it would be before the second half comes
  hash      16 equal runs of slots
  ring      the same, with the rebalancing proportional: a ring places the ranges on the nodes
  compound  the same, with the keys of a tag in order"""
import bisect
import collections
import random
import urllib.parse
from typing import Any

from harness.cluster import Cluster, expect, slot_of, wait_for
from harness.operations import call, create_keyspace, get, order, reads_of_ranges
from harness.resp import Client

from ..results import Figures
from ..run import Run

RANGES, TAGS, SCANS = 16, 1000, 200
WAYS: dict[str, dict[str, Any]] = {
    "range": {"sharding": "range", "rebalancing": "fixed"},
    "hash": {"sharding": "hash", "rebalancing": "fixed"},
    "ring": {"sharding": "hash", "rebalancing": "proportional"},
    "compound": {"sharding": "compound", "rebalancing": "fixed"}}


def key_sets(count: int) -> dict[str, list[str]]:
    """Each in the order in which it is written. The share of the n-th tag of the skewed one is as 1/n."""
    chance = random.Random(1)

    def tagged(weights: list[float]) -> list[str]:
        return ["user:{%04d}:%08d" % (tag, time) for time, tag in enumerate(chance.choices(range(TAGS), weights, k=count))]
    return {"sequential": ["event:%08d" % time for time in range(count)], "tagged": tagged([1.0] * TAGS),
            "skewed": tagged([1 / (n + 1) for n in range(TAGS)])}


def split_evenly(cluster: Cluster, keys: list[str]) -> None:
    for key in sorted(keys)[::len(keys) // RANGES][1:RANGES]:
        quoted = urllib.parse.quote(key)
        order(cluster, "/v1/ranges/%d/split?key=%s" % (get(cluster, "/v1/ranges?keyspace=measured&key=" + quoted)["id"], quoted))


def balance(cluster: Cluster, client: Client) -> float:
    """The keys of the largest range over the mean. The node tells both its keys and its bounds."""
    ranges, keys = get(cluster, "/v1/ranges?keyspace=measured"), client("KEYS", "*")
    expect(len(ranges) == RANGES, "%d ranges" % len(ranges))
    starts = sorted(urllib.parse.unquote_to_bytes(r["keys"][0]) if r["keys"] else r["slots"][0] for r in ranges)
    held = collections.Counter(bisect.bisect(starts, key if ranges[0]["keys"] else slot_of(key)) for key in keys)
    return max(held.values()) * RANGES / len(keys)


def ranges_asked(cluster: Cluster, client: Client, in_order: bool, keys: list[str]) -> float:
    """By a scan for the keys of one tag, on average. Without an order that is KEYS with a pattern."""
    heads = random.Random(2).choices(sorted({key[:key.index("}") + 2] for key in keys}), k=SCANS)
    before = reads_of_ranges(cluster)
    for head in heads:
        found = client("CAIRN.RANGE", head, head[:-1] + ";") if in_order else client("KEYS", head + "*")
        expect(sorted(found) == [key.encode() for key in keys if key.startswith(head)], "the keys of %s" % head)
    return (reads_of_ranges(cluster) - before) / SCANS


def measure(cluster: Cluster, way: str, name: str, keys: list[str]) -> Figures:
    number = create_keyspace(cluster, name="measured", number=20, **WAYS[way])["number"]
    if way == "range":
        split_evenly(cluster, keys[:len(keys) // 2])
    with cluster.nodes[0].client_connection() as client:
        wait_for(lambda: client("SELECT", number) == b"OK", "the keyspace")
        for at in range(0, len(keys), 1000):
            expect(set(client.pipeline([("SET", key, "v") for key in keys[at:at + 1000]])) == {b"OK"}, "the writes")
        figures = {f"{name}: largest range / mean": balance(cluster, client)}
        if name == "tagged":
            figures["ranges asked for one tag"] = ranges_asked(cluster, client, way in ("range", "compound"), keys)
    expect(call(cluster.nodes[0], "DELETE", "/v1/keyspaces/measured")[0] == 200, "DELETE")
    return figures


def sharding(run: Run) -> None:
    """how evenly each way to shard spreads keys, and how many ranges it asks for the keys of one tag"""
    cluster, sets = run.servers.cluster(1), key_sets(run.options.keys)
    for way in WAYS:
        run.repeat(way, lambda: {figure: value for name, keys in sets.items() for figure, value in measure(cluster, way, name, keys).items()})
