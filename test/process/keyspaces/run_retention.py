#!/usr/bin/env python3
"""A keyspace's retention and window are chosen and checked; files of old samples go, and newer samples stay."""
import time

from harness.cluster import Cluster, expect, metrics, wait_for
from harness.operations import call, create_keyspace
from harness.runner import Runner

SERIES = 20


def refused(node, method, path, body, status, words):
    code, problem, _ = call(node, method, "/v1/keyspaces" + path, body)
    expect(code == status and words in problem["detail"], "%s %s %s answers %d %s" % (method, path, body, code, problem))


def times(keyspace):
    return keyspace["retention"], keyspace["compaction"]["strategy"], keyspace["compaction"].get("window")


def tablets(node):
    return call(node, "GET", "/v1/storage/levels?keyspace=metrics")[1]


def settings(workspace):
    """Retention and window settings are applied or refused as documented, and an idle range still advances its time."""
    cluster = Cluster(workspace.path).start()
    node = cluster.nodes[1]
    twcs = {"strategy": "twcs"}
    made = create_keyspace(cluster, name="metrics", ranges=1, compaction={**twcs, "window": "1h"}, retention="15d")
    expect(times(made) == ("15d", "twcs", "1h"), "the answer: %s" % made)
    made = create_keyspace(cluster, name="brief", ranges=1, retention="16s")
    expect(times(made) == ("16s", "twcs", "1s"), "a retention alone: %s" % made)
    create_keyspace(cluster, name="plain", ranges=1)
    for name, body, wanted in (("metrics", {"retention": "4w"}, ("28d", "twcs", "1h")),
                               ("metrics", {"compression": "zstd"}, ("28d", "twcs", "1h")),
                               ("metrics", {"compaction": {**twcs, "window": None}}, ("28d", "twcs", "42h")),
                               ("plain", {"compaction": twcs}, (None, "twcs", None)),
                               ("default", {"compaction": {**twcs, "window": "90m"}}, (None, "twcs", "90m")),
                               ("default", {"compaction": {"strategy": None}}, (None, "ics", None))):
        status, answer, _ = call(node, "PATCH", "/v1/keyspaces/" + name, body)
        expect(status == 200 and times(answer) == wanted, "PATCH %s %s answers %s" % (name, body, answer))
    for text in ("15", "15 days", "-1d", "1ms", "0s", "", "1.5d", "101y", "99999999999999999999d"):
        refused(node, "POST", "", {"name": "x", "retention": text}, 400, "no length of time")
        refused(node, "PATCH", "/plain", {"compaction": {**twcs, "window": text}}, 400, "no length of time")
    for method, path, body, words in (
            ("POST", "", {"name": "x", "retention": "1d", "consensus": "quorum"}, "needs one leader"),
            ("POST", "", {"name": "x", "retention": "1d", "compaction": {"strategy": "lcs"}}, "needs the compaction strategy twcs"),
            ("POST", "", {"name": "x", "compaction": {"strategy": "ics", "window": "1h"}}, "needs the compaction strategy twcs"),
            ("PATCH", "/metrics", {"compaction": {"strategy": None}}, "needs the compaction strategy twcs"),
            ("PATCH", "/metrics", {"compaction": {**twcs, "window": "1y"}}, "longer than the retention"),
            ("PATCH", "/metrics", {"compaction": {**twcs, "window": "1m"}}, "at most 1000 windows"),
            ("PATCH", "/metrics", {"retention": None}, "not removed"),
            ("PATCH", "/plain", {"retention": "1d"}, "when it is created"),
            ("PATCH", "/default", {"retention": "1d"}, "when it is created")):
        refused(node, method, path, body, 400 if method == "POST" else 409, words)
    with node.client_connection() as client:
        expect(client.pipeline([("SELECT", 16), ("SET", "k", "v"), ("KEYS", "*")])[2] == [b"k"], "a plain key beside series")

    def applied():
        return call(node, "GET", "/v1/storage/levels?keyspace=brief")[1][0]["applied"]
    before = applied()
    wait_for(lambda: applied() >= before + 2, "the beat of an idle range")


def block_runs(node):
    return [run for tablet in tablets(node) for run in tablet["runs"] if run["family"] == "blocks"]


def files_go(workspace):
    """Samples stay for their retention and no longer, and expired files are dropped nearly unread, also on idle nodes."""
    cluster = Cluster(workspace.path).start()
    retention_ms = 4000
    create_keyspace(cluster, name="metrics", ranges=1, retention="4s")
    victim = cluster.nodes[2]
    acknowledged = []

    def write_until(condition, what):
        with cluster.nodes[0].client_connection() as client:
            client("SELECT", 16)

            def step():
                now = int(time.time() * 1000)
                replies = client.pipeline([("TS.ADD", "s%d" % i, now, now % 97) for i in range(SERIES)])
                if replies == [now] * SERIES:
                    acknowledged.append(now)
                return condition()
            wait_for(step, what, pause=0.02)

    def dropped(node):
        return metrics(node.admin)["cairn_lsm_dropped_bytes_total"]
    write_until(lambda: all(len(block_runs(node)) >= 4 for node in cluster.nodes), "runs of blocks on every node")
    victim.kill()
    victim.start()
    victim.wait_ready()
    write_until(lambda: all(dropped(node) > 0 for node in cluster.nodes), "a dropped file on every node")
    with victim.client_connection() as client:
        client("SELECT", 16)
        for i in range(SERIES):
            asked = time.time() * 1000
            found = {sample[0] for sample in client("TS.RANGE", "s%d" % i, "-", "+")}
            young = {ms for ms in acknowledged if ms > time.time() * 1000 - retention_ms + 100}
            expect(young and young <= found, "s%d lacks the samples %s" % (i, sorted(young - found)))
            expect(min(found) >= asked - retention_ms - 100, "s%d shows a sample beyond the retention" % i)
    wait_for(lambda: not any(block_runs(node) for node in cluster.nodes), "no file of blocks on idle nodes")
    for node in cluster.nodes:
        expect(metrics(node.admin)["cairn_lsm_expired_read_bytes_total"] <= dropped(node) / 19, "expired blocks were read")


def main():
    runner = Runner(__doc__)
    runner.check("settings", settings)
    runner.check("files_go", files_go)
    runner.finish()


if __name__ == "__main__":
    main()
