"""What keys with a TTL cost a real node under time-window compaction."""
import json
import random
import time
from functools import partial
from statistics import mean

from harness.cluster import expect, http_get, wait_for
from harness.operations import create_keyspace

from ..results import BEFORE, CAIRN, Figures
from ..run import Run
from ..servers import Servers

TTL_PERIODS, WINDOWS_PER_TTL, BATCHES_PER_SECOND = 5, 10, 10


def write_expiring_keys(run: Run, program: str) -> Figures:
    ttl, batch, rng = int(run.options.seconds), int(run.options.rate) // BATCHES_PER_SECOND, random.Random(1)
    with Servers() as servers:
        # The memtable is so small that a window has several flushes to merge, as it has on a large node.
        cluster = servers.cluster(1, {"storage.memtable_bytes": "2MiB"}, program)
        node, sizes, tombstones = cluster.nodes[0], [], 0
        keyspace = create_keyspace(cluster, name="ttl", ranges=1, compaction={"strategy": "twcs", "window": f"{ttl // WINDOWS_PER_TTL}s"})
        with node.client_connection() as client:
            client("SELECT", keyspace["number"])
            began = time.monotonic()
            for step in range(TTL_PERIODS * ttl * BATCHES_PER_SECOND):
                time.sleep(max(0.0, began + step / BATCHES_PER_SECOND - time.monotonic()))
                replies = client.pipeline([("SET", f"{step * batch + i:012}", rng.randbytes(run.options.bytes), "EX", ttl) for i in range(batch)])
                expect(set(replies) == {b"OK"}, "a write was refused")
                if step >= 2 * ttl * BATCHES_PER_SECOND:
                    runs = json.loads(http_get(node.admin, "/v1/storage/levels?keyspace=ttl"))[0]["runs"]
                    sizes.append(sum(one["bytes"] for one in runs))
                    tombstones = max(tombstones, sum(one["tombstones"] for one in runs))
            costs = json.loads(http_get(node.admin, "/v1/storage/amplification?keyspace=ttl"))["together"]
            wait_for(lambda: client("DBSIZE") == 0, "a DBSIZE of 0", 2 * ttl, 0.2)
    live = ttl * BATCHES_PER_SECOND * batch * (12 + run.options.bytes)
    return {"write amplification": (costs["flushed_bytes"] + costs["compacted_out_bytes"]) / (TTL_PERIODS * live),
            "mean space": mean(sizes) / live, "peak space": max(sizes) / live, "tombstones": tombstones,
            "expired bytes read": costs["expired_read_bytes"]}


def ttl_windows(run: Run) -> None:
    """write amplification, space and tombstones of twcs over five periods of a TTL of --seconds, also vs. an older build"""
    run.compare("keys with a TTL", {side: partial(write_expiring_keys, run, program) for side, program in run.programs.of(CAIRN, BEFORE).items()})
