#!/usr/bin/env python3
"""Remote write and read: what is stored and what is refused; and a real Prometheus writes while leaders are killed, after
which a second one reads the same raw samples from Cairn alone. --full kills 20 leaders.
"""
import http.client
import http.server
import random
import socket
import threading
import time
from pathlib import Path

from harness.admin_api import TOKEN, ask, single
from harness.cluster import FIXED_LEADERS, Cluster, Node, expect, free_base, metrics, wait_for
from harness.remote_storage import HEADERS, VERSION_TWO, Prometheus, labels_of, nested, read_request, sample_of, snappy, varint
from harness.remote_storage import write_request, write_request_two
from harness.resp import Error
from harness.runner import Runner
from harness.slow_link import SlowLink

PATH = "/v1/keyspaces/default/prometheus/"
RUNNER = Runner(__doc__, 600)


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
    for field in 3, 4:  # An exemplar and a native histogram.
        body = snappy(nested(1, labels_of(labels) + sample_of(3, 3.5) + nested(field, b"")))
        expect("1 exemplars or native histograms" in post(PATH + "write", body, 400).json()["detail"], "what is not stored is acknowledged")
    post(PATH + "write", snappy(nested(3, nested(2, b"up"))), 204)  # Prometheus sends metadata by default.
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


def begin_write(node, length, path=PATH + "write"):
    """Returns a connection that has sent a header, and has been asked for the body."""
    sock = socket.create_connection(("127.0.0.1", node.admin), 60)
    lines = ["POST %s HTTP/1.1" % path, "Host: localhost", "Expect: 100-continue", "Content-Length: %d" % length, *map(": ".join, HEADERS.items())]
    sock.sendall(("\r\n".join(lines) + "\r\n\r\n").encode())
    return sock, int(sock.recv(4096).split()[1])


def finish_write(sock, rest):
    with sock:
        sock.sendall(rest)
        return int(sock.recv(4096).split()[1])


def strangers_send_no_body(workspace):
    """A remote write without a valid login is refused at its header, so it takes neither memory nor a place from real senders."""
    node = single(workspace, {"admin.token": TOKEN})
    expect(begin_write(node, 14 << 20)[1] == 401, "a stranger may send a large body")
    small = write_request([([("__name__", "small")], [(1, 1)])])
    expect(ask(node.admin, "POST", PATH + "write", small, {**HEADERS, "Authorization": "Bearer " + TOKEN}).status == 204, "the sender is refused")


def large_and_slow_writes(workspace):
    """A remote write may be large and slow, and other connections do not displace it. Other requests keep their limits."""
    node = single(workspace, {"memory.budget": "64MiB"})
    large = write_request([([("__name__", "large"), ("id", "%0600d" % n)], [(1, n)]) for n in range(10_000)])
    small = write_request([([("__name__", "small")], [(1, 1)])])
    expect(ask(node.admin, "POST", PATH + "write", large, HEADERS, 60).status == 204, "a write of %d bytes" % len(large))
    chunked = http.client.HTTPConnection("127.0.0.1", node.admin, timeout=60)
    chunked.request("POST", PATH + "write", iter([large[:100], large[100:]]), HEADERS)
    expect(chunked.getresponse().status == 204, "a write of unknown length")
    with node.client_connection() as client:
        expect(client("DBSIZE") == 10_000, "series are missing")
    for path, length in (PATH + "write", (15 << 20) + 1), (PATH + "read", (1 << 20) + 1):
        expect(begin_write(node, length, path)[1] == 413, "%s takes %d bytes" % (path, length))

    slow = [begin_write(node, len(small))[0] for _ in range(64)]
    idle = [socket.create_connection(("127.0.0.1", node.admin), 60) for _ in range(100)]
    expect(ask(node.admin, "POST", PATH + "write", small, HEADERS).status == 204, "stalled writes lock out another one")
    expect(idle[-1].recv(1) == b"", "a silent connection is kept")  # This takes the 5 s that other requests have.
    expect({finish_write(sock, small) for sock in slow} == {204}, "a slow write is cut off")

    def refuses_one():
        try:
            stalled.append(begin_write(node, len(large))[0])
            stalled[-1].sendall(large[:-1])
            stalled[-1].settimeout(0.2)
            return b" 503 " in stalled[-1].recv(4096)
        except OSError as error:
            return isinstance(error, ConnectionError)
    stalled = []
    wait_for(refuses_one, "a refusal for lack of memory")
    expect(len(stalled) * len(large) < 64 << 20, "%d bodies are kept" % len(stalled))
    for sock in stalled:
        sock.close()
    wait_for(lambda: metrics(node.admin)['cairn_memory_bytes{subsystem="queries"}'] == 0, "the release of their memory")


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


def container_metrics():
    """Returns a page of 10,000 series with the long and random labels of cAdvisor."""
    noise = random.Random(1)
    containers = [(noise.randbytes(16).hex(), noise.randbytes(32).hex(), noise.randbytes(8).hex()) for _ in range(500)]
    line = 'container_metric_%d_total{id="/kubepods.slice/kubepods-burstable-pod%s.slice/cri-containerd-%s.scope",name="%s",pod="shop-%s"} 1\n'
    return "".join(line % (metric, uid, name, name, pod) for metric in range(20) for uid, name, pod in containers).encode()


def outage_on_a_slow_link(workspace):
    """A real Prometheus with batches of 10,000 samples loses none through an outage of 90 s, on a link of 10 Mbit/s."""
    budget_mib, outage_s, page, scrapes = 256, 90, [container_metrics()], []

    class Exporter(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = page[0]
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)
            scrapes.extend([time.monotonic()] * bool(body))

        def log_message(self, *_):
            pass

    def peak_mib():
        return int(Path("/proc/%d/status" % node.pid).read_text().split("VmHWM:")[1].split()[0]) / 1024

    def total(page_of_metrics, name):
        return sum(value for series, value in page_of_metrics.items() if series.startswith(name))

    def stored():
        with node.client_connection(120) as client:
            return {key: [time_ms for time_ms, _ in samples] for key, _, samples in client("TS.MRANGE", "-", "+", "FILTER", "job=pods", "pod!=")}

    node = single(workspace, {"memory.budget": "%dMiB" % budget_mib})
    exporter = http.server.HTTPServer(("127.0.0.1", 0), Exporter)
    threading.Thread(target=exporter.serve_forever, daemon=True).start()
    with SlowLink(node.admin, 10_000_000 / 8) as link:
        queue = {"max_samples_per_send": 10_000, "capacity": 30_000, "max_shards": 50}
        config = {"scrape_configs": [{"job_name": "pods", "scrape_interval": "5s", "static_configs": [{"targets": ["127.0.0.1:%d" % exporter.server_port]}]}],
                  "remote_write": [{"url": "http://127.0.0.1:%d%swrite" % (link.port, PATH), "queue_config": queue}]}
        with Prometheus(workspace.sub("writer"), config) as writer:
            wait_for(lambda: total(metrics(node.admin), "cairn_prometheus_samples_total") >= 20_000, "the first samples", 90, 0.5)
            peak = peak_mib()
            node.kill()
            ended, before = time.monotonic(), len(scrapes)
            wait_for(lambda: scrapes[-1] > ended + outage_s, "the scrapes of the outage", 2 * outage_s, 0.5)
            node.start().wait_ready(60)
            began, backlog = time.monotonic(), len(scrapes) - before
            wait_for(lambda: len(scrapes) >= before + backlog + 4, "scrapes after the outage", 90, 0.5)
            page[0] = b""  # Each series then ends with a staleness marker.
            last = time.time()
            sent_up_to = "prometheus_remote_storage_queue_highest_sent_timestamp_seconds"
            wait_for(lambda: total(metrics(writer.port), sent_up_to) > last + 15, "the end of the backlog", 300, 1)
            took, peak, counted = time.monotonic() - began, max(peak, peak_mib()), metrics(writer.port)
            times = [round(at * 1000) for at, _ in next(iter(writer.raw('container_metric_0_total{pod!=""}', time.time()).values()))]
    exporter.shutdown()
    series = stored()
    lost = 10_000 * len(times) - sum(len(set(times) & set(own)) for own in series.values())
    print("  %d of %d samples are lost; %d scrapes of backlog sent after %.0f s; %.0f MB over up to %d connections; peak %.0f of %d MiB" % (
        lost, 10_000 * len(times), backlog, took, link.bytes / 1e6, link.most_connections, peak, budget_mib))
    expect(len(times) >= before + backlog and lost == 0, "samples are lost")
    for name in "failed", "dropped":
        expect(total(counted, "prometheus_remote_storage_samples_%s_total" % name) == 0, "Prometheus counts %s samples" % name)
    expect(peak < budget_mib, "the node exceeds its budget")


if __name__ == "__main__":
    for check in (requests, large_and_slow_writes, strangers_send_no_body, searches_from_disk, needs_the_token, survives_kills, outage_on_a_slow_link):
        RUNNER.check("prometheus_" + check.__name__, check)
    RUNNER.finish()
