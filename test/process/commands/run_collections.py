#!/usr/bin/env python3
"""All types of collections answer random commands as redis-server does: in pipelines and transactions, from disk, and
after kill -9. comparable() names every exception. DUMP is compared by what RESTORE makes of it on the other server.
The expiry of fields needs a later Redis: REDIS_8 names its redis-server."""
import os
import random

from harness.cluster import Cluster
from harness.collection_comparison import SMALL_CACHES, Comparison
from harness.collection_grammar import TEMPLATES, Grammar
from harness.redis_server import redis_port
from harness.runner import Runner
from harness.typed_resp import Client

LATER_REDIS = os.environ.get("REDIS_8")
SIZES = (4, 40, 250, 600, 7000)  # With 250 and 600, collections cross the limits up to which they are packed into one row.


def compare(workspace, family, rounds):
    """Random commands on one type of collection get the replies of Redis at all sizes, also when the rows come from disk."""
    cluster = Cluster(workspace.path, 3, {"cluster.sharding": "whole", **SMALL_CACHES}).start()
    with redis_port(LATER_REDIS if family == "fields" else "redis-server") as port:
        Client("127.0.0.1", port)("CONFIG", "SET", "hz", 500, "sanitize-dump-payload", "yes")  # timeouts are met to 2 ms
        commands = 0
        for seed in range(rounds * len(SIZES)):
            size = SIZES[seed % len(SIZES)]
            grammar = Grammar(random.Random(seed), family, size)
            proto = 2 + seed % 2
            Comparison(cluster.ports()[0], port, proto).run([["FLUSHALL"]] + grammar.filling())
            if size == SIZES[-1]:  # the rows then come from disk
                cluster.kill()
                cluster.start()
            comparison = Comparison(cluster.ports()[seed % 3], port, proto)
            comparison.episode(grammar, min(300, 30 + 60000 // size))
            commands += comparison.commands
    print("  %s: %d random commands equal" % (family, commands), flush=True)


def main():
    runner = Runner(__doc__)
    for family in TEMPLATES:
        if family != "fields" or LATER_REDIS:
            runner.check("collections_" + family, lambda w: compare(w, family, runner.rounds(1, 50)))
        else:
            runner.skip("collections_fields", "REDIS_8 is not set")
    runner.finish()


if __name__ == "__main__":
    main()
