#!/usr/bin/env python3
"""Remote write and read: what is stored and what is refused; and a real Prometheus writes while leaders are killed, after
which a second one reads the same raw samples from Cairn alone. --full kills 20 leaders.
"""
import time

from harness.admin_api import TOKEN, ask, single
from harness.cluster import FIXED_LEADERS, Cluster, Node, expect, free_base, metrics, wait_for
from harness.remote_storage import HEADERS, VERSION_TWO, Prometheus, nested, read_request, snappy, varint, write_request, write_request_two
from harness.resp import Error
from harness.runner import Runner

PATH = "/v1/keyspaces/default/prometheus/"
RUNNER = Runner(__doc__)


def requests(workspace):
    """Remote write in both versions and remote read store and find samples, and refuse malformed requests."""
    node = single(workspace)

    def post(path, body, wanted, headers=None):
        answer = ask(node.admin, "POST", path, body, {**HEADERS, **(headers or {})})
        expect(answer.status == wanted, "%s answers %d, not %d: %s" % (path, answer.status, wanted, answer.body))
        return answer

    labels = [("__name__", "up"), ("job", "a,(b)")]
    good = write_request([(labels, [(2, 2.5)]), (labels[::-1], [(1, 1.5)])])
    for _ in range(2):
        post(PATH + "write", good, 204)
    mixed = write_request([([("a", "1"), ("a", "2")], [(1, 1)]), (labels, [(-1, 0), (3, 3.5)]), ([], [(1, 1)])])
    expect("3 of 4 samples" in post(PATH + "write", mixed, 400).json()["detail"], "the refused samples are counted")
    post(PATH + "write", write_request([([("__name__", "many"), ("n", str(n))], [(1, n)]) for n in range(6000)]), 204)
    with node.client_connection() as client:
        found = client("TS.MRANGE", "-", "+", "FILTER", 'job="a,(b)"')
        expect([samples for _, _, samples in found] == [[[1, b"1.5"], [2, b"2.5"], [3, b"3.5"]]], "stored: %s" % found)
        total = client("TS.MRANGE", "-", "+", "FILTER", "__name__=many", "GROUPBY", "__name__", "REDUCE", "sum")
        expect(total == [[b"__name__=many", [], [[1, b"17997000"]]]], "a large request: %s" % total)
    expect(b"a,(b)" in post(PATH + "read", read_request(2, "job", "a.*"), 200).body, "a pattern")
    expect(b"a,(b)" not in post(PATH + "read", read_request(2, "job", "a"), 200).body, "a pattern matches the whole value")
    post(PATH + "read", read_request(2, "job", "("), 400)
    post(PATH + "read", read_request(2, "job", r"\pL{90}"), 400)  # It would take too long to compile.
    for route in ("write", "read"):
        for body in (varint(4_000_000_000) + b"\0a", good[:-1], snappy(b"\x0a\x7f"), b""):
            post(PATH + route, body, 400)
        for headers, wanted in (({"Content-Type": "text/plain"}, 415), ({"Content-Encoding": "zstd"}, 415),
                                ({"Content-Type": "application/x-protobuf;proto=io.prometheus.write.v3.Request"}, 415),
                                ({"Origin": "http://other.example"}, 403), ({"Host": "other.example"}, 421)):
            post(PATH + route, good, wanted, headers)
    post("/v1/keyspaces/defualt/prometheus/write", good, 404)

    def written_in_two(series, wanted, symbols=("", "__name__", "up", "job", "a,(b)", "RETENTION")):
        headers = post(PATH + "write", write_request_two(symbols, series), wanted, VERSION_TWO).headers
        return [headers.get("x-prometheus-remote-write-%s-written" % kind) for kind in ("samples", "histograms", "exemplars")]
    metadata, histogram = nested(5, b"\x08\1"), nested(3, b"")
    expect(written_in_two([((1, 2, 3, 4), [(4, 4.5), (5, 5.5)], metadata), ((5, 2), [(1, 1)], b"")], 204) == ["3", "0", "0"], "version 2")
    expect(written_in_two([((3, 4, 1, 2), [(6, 6.5)], histogram)], 400) == ["1", "0", "0"], "a histogram is not lost in silence")
    for references in ((1, 2, 3), (1, 6)):
        written_in_two([((1, 2, 3, 4), [(7, 1)], b""), (references, [(7, 1)], b"")], 400)
    written_in_two([((1, 2), [(7, 1)], b"")] * 600, 400, ("", "a", "x" * 60_000))
    post(PATH + "write", good, 400, VERSION_TWO)
    post(PATH + "read", good, 415, VERSION_TWO)
    with node.client_connection() as client:
        found = client("TS.MRANGE", "-", "+", "FILTER", 'job="a,(b)"')
        expect([[time for time, _ in samples] for _, _, samples in found] == [[1, 2, 3, 4, 5, 6]], "both versions write one series: %s" % found)
        expect(len(client("TS.QUERYINDEX", "RETENTION=up")) == 1, "a label may have the name of an option")


def searches_from_disk(workspace):
    """Series are found by their labels after a restart, in the selected database only, and not in a quorum keyspace."""
    node = single(workspace, {"cluster.sharding": "whole"})
    long = write_request([([("kind", "long")], [(t, t % 7) for t in range(60000)])])
    many = write_request([([("kind", "many"), ("n", str(n))], [(1, n)]) for n in range(5000)])
    for body in (long, many):
        expect(ask(node.admin, "POST", PATH + "write", body, HEADERS).status == 204, "a write")
    with node.client_connection() as client:
        client.pipeline([("SELECT", 3), ("TS.CREATE", "raw"), ("TS.CREATE", "sums", "LABELS", "kind", "many"),
                         ("TS.CREATERULE", "raw", "sums", "AGGREGATION", "sum", 10), ("TS.MADD", "raw", 1, 2, "raw", 2, 3)])
    expect(ask(node.admin, "POST", "/v1/storage/flush").status < 300, "a flush")
    node.terminate()
    node.start().wait_ready()
    with node.client_connection() as client:
        expect(len(set(client("TS.QUERYINDEX", "kind=many"))) == 5000, "all series of the database")
        expect([sample[0] for sample in client("TS.MRANGE", "-", "+", "FILTER", "kind=long")[0][2]] == list(range(60000)), "a long series")
        expect(isinstance(client("TS.MRANGE", "-", "+", "AGGREGATION", "sum", 0, "FILTER", "kind=long"), Error), "buckets of no time")
        client("SELECT", 3)
        expect(client("TS.MGET", "LATEST", "FILTER", "kind=many") == [[b"sums", [], [0, b"5"]]], "the open bucket in another database")
    made = ask(node.admin, "POST", "/v1/keyspaces", '{"name": "loose", "consensus": "quorum"}', {"Content-Type": "application/json"})
    with node.client_connection() as client:
        client("SELECT", made.json()["number"])
        expect("convergent" in client("TS.QUERYINDEX", "kind=many"), "a convergent keyspace refuses a search")
    expect(ask(node.admin, "POST", "/v1/keyspaces/loose/prometheus/write", many, HEADERS).status == 409, "and a write")


def needs_the_token(workspace):
    """With a client password, the routes for series are closed to requests without admin.token."""
    for number, settings in enumerate(({}, {"admin.token": TOKEN})):
        node = Node(workspace.sub(str(number)), free_base(), 1, {"requirepass": "a-password", **settings}, ["--bootstrap", "--initial-nodes", "1"])
        node.start().wait_ready()
        for method, target in (("POST", PATH + "write"), ("POST", PATH + "read"), ("GET", "/v1/keyspaces/default/series?filter=a=b"),
                               ("GET", "/v1/keyspaces/default/series/plot?key=a")):
            answer = ask(node.admin, method, target, snappy(b"") if method == "POST" else None, HEADERS)
            expect(answer.status == 401, "%s answers %d" % (target, answer.status))


def survives_kills(workspace):
    """A real Prometheus reads back exactly what another one has written while nodes were killed."""
    cluster = Cluster(workspace.path, settings=FIXED_LEADERS).start()  # Each node must come to lead again.
    urls = ["http://127.0.0.1:%d%s" % (node.admin, PATH) for node in cluster.nodes]
    writing = {"global": {"scrape_interval": "500ms"},
               "scrape_configs": [{"job_name": "cairn", "static_configs": [{"targets": ["127.0.0.1:%d" % cluster.nodes[1].admin]}]}],
               "remote_write": [{"url": urls[0] + "write", "queue_config": {"batch_send_deadline": "100ms", "max_backoff": "200ms"}}]}
    reading = {"remote_read": [{"url": urls[2] + "read", "read_recent": True}]}
    with Prometheus(workspace.sub("writer"), writing) as writer, Prometheus(workspace.sub("reader"), reading) as reader:
        def caught_up():
            now = time.time()
            wait_for(lambda: any(values[-1][0] > now for values in reader.raw("up", now + 600).values()), "newer samples in Cairn", 60, 0.1)

        caught_up()
        for kill in range(20 if RUNNER.arguments.full else RUNNER.rounds(2, 20)):
            node = cluster.nodes[(kill + 2) % 3]
            wait_for(lambda: cluster.ranges_led_by(node), "a range that node %d leads" % node.number, 60, 0.1)
            node.kill()
            node.start().wait_ready()
            caught_up()
        until = time.time()
        caught_up()
        for selector in ('{job="cairn"}', '{__name__=~"cairn_node.*|up", state!="reachable", __name__!~".*_id", nosuch=""}'):
            wait_for(lambda: writer.raw(selector, until) == reader.raw(selector, until), "the same samples of " + selector, 20, 0.5)
            samples = reader.raw(selector, until)
            expect(len(samples) > 3, "only %d series" % len(samples))
            print("  %d samples of %d series are the same" % (sum(map(len, samples.values())), len(samples)))
    expect(metrics(cluster.nodes[0].admin)['cairn_prometheus_samples_total{result="refused"}'] == 0, "samples were refused")


if __name__ == "__main__":
    for check in (requests, searches_from_disk, needs_the_token, survives_kills):
        RUNNER.check("prometheus_" + check.__name__, check)
    RUNNER.finish()
