#!/usr/bin/env python3
"""The conventions that hold for every route: arguments in the query or in a JSON body, sizes and durations with units, names of
nodes, and errors that say where. Also the answers that the command line must read behind a proxy.
"""
import http.server
import json
import threading

import jsonschema

from harness.admin_api import ask, check_against, resolve, single
from harness.cluster import expect, wait_for
from harness.command_line import cairnd
from harness.logins import call
from harness.runner import Runner


def query_or_body(workspace):
    """An argument works alike in the query and in the body, and an error names its field or its place in the JSON."""
    node = single(workspace, {"cluster.ranges": 2, "node.name": "ash"})
    document = call(node, {}, "GET", "/v1/openapi.json").json()
    wait_for(lambda: call(node, {}, "POST", "/v1/ranges/1/split?dry_run=true").status == 200, "a healthy range")

    def described(method, path, body):
        schema = document["paths"][path][method]["requestBody"]["content"]["application/json"]["schema"]
        jsonschema.validate(body, resolve(document, schema))
        return body

    by_query = call(node, {}, "POST", "/v1/ranges/1/split?slot=4100&dry_run=true").json()
    for target, body in (("", {"slot": 4100, "dry_run": True}), ("?slot=4100", {"dry_run": "true"}), ("?slot=4100&dry_run=true", {})):
        answer = call(node, {}, "POST", "/v1/ranges/1/split" + target, described("post", "/v1/ranges/{id}/split", body))
        expect(answer.json() == by_query, "%s with %s: %s" % (target, body, answer.body))
    expect(len(call(node, {}, "GET", "/v1/ranges", {"limit": 1}).json()) == 1, "a GET with a body")
    cache = described("post", "/v1/keyspaces", {"name": "cache", "ranges": 1, "max_bytes": "100MiB"})
    expect(call(node, {}, "POST", "/v1/keyspaces", described("post", "/v1/keyspaces", {**cache, "dry_run": True})).status == 200, "a dry run")
    expect(call(node, {}, "GET", "/v1/keyspaces/cache").status == 404, "the dry run has created the keyspace")
    expect(call(node, {}, "POST", "/v1/keyspaces", cache).json()["max_bytes"] == 100 << 20, "a size")
    expect(call(node, {}, "PUT", "/v1/node/log-level", described("put", "/v1/node/log-level", {"level": "info", "for_s": "2m"})).status == 200, "a duration")
    expect(call(node, {}, "GET", "/v1/node/profile?seconds=0s").status == 200, "a duration in the query")
    expect(call(node, {}, "GET", "/v1/nodes/ash").json()["id"] == 1 and call(node, {}, "GET", "/v1/nodes/oak").status == 404, "a name in the path")
    expect(call(node, {}, "POST", "/v1/ranges/1/transfer", {"to": "oak", "dry_run": True}).json()["field"] == "to", "a name in the body")
    split, keyspaces = "/v1/ranges/1/split", "/v1/keyspaces"
    for target, body, field in ((split + "?slot=1", {"slot": 1}, "slot"), (split, {"slot": -1}, "slot"), (split, {"slot": 1.5}, "slot"),
                                (split, {"slot": 99999}, "slot"), (split, {"slot": [1]}, "slot"), (split, {"dry_run": None}, "dry_run"),
                                (split, {"dry_run": "yes"}, "dry_run"), (split, {"id": 2}, "id"), (split, {"solt": 1}, "solt"), (split, [], "body"),
                                (keyspaces, {"name": "a", "max_bytes": "much"}, "max_bytes"), (keyspaces, {"name": "a", "ranges": "1MiB"}, "ranges"),
                                (keyspaces, {"name": "a", "max_bytes": "99999999999TiB"}, "max_bytes"),
                                ("/v1/tokens", {"name": "a", "lifetime_s": "10ms"}, "lifetime_s")):
        answer = call(node, {}, "POST", target, body)
        expect((answer.status, answer.json().get("field")) == (400, field), "%s with %s: %s" % (target, body, answer.body))
    expect(ask(node.admin, "POST", split, '{"slot": 1}', {"Content-Type": "application/x-www-form-urlencoded"}).status == 415, "curl's default type")
    expect([call(node, {}, "GET", "/livez", {"x": [0] * count}).status for count in (5000, 6000)] == [400, 413], "a large body for a probe")
    for text, line, column in (('{"name": secret}', 1, 10), ('{\n  "name": "a",\n}', 3, 1), ('{"name"', 1, 8), ("", 1, 1), ('{"a": 1e999}', None, None)):
        answer = ask(node.admin, "POST", keyspaces, text, {"Content-Type": "application/json"})
        check_against(document, document["paths"][keyspaces]["post"], answer, text)
        expect((answer.status, answer.json().get("line"), answer.json().get("column")) == (400, line, column) and b"secret" not in answer.body,
               "%r: %s" % (text, answer.body))


def behind_a_proxy(_):
    """The command line reads each valid framing of an HTTP answer, and fails on a truncated one."""
    body = json.dumps({"version": "marked"}).encode()
    good = b"HTTP/1.1 200 OK\r\n"
    chunks = good + b"transfer-encoding: chunked\r\n\r\n5;x=y\r\n%s\r\n%x\r\n%s\r\n" % (body[:5], len(body) - 5, body[5:])
    whole = good + b"content-length: %d\r\n\r\n%s" % (len(body), body)

    class Proxy(http.server.BaseHTTPRequestHandler):
        answer = b""

        def do_GET(self):
            self.wfile.write(self.answer)

    with http.server.HTTPServer(("127.0.0.1", 0), Proxy) as proxy:
        threading.Thread(target=proxy.serve_forever, daemon=True).start()
        for Proxy.answer, code in ((chunks + b"0\r\n\r\n", 0), (whole + b"left over", 0), (b"HTTP/1.1 100 Continue\r\n\r\n" + whole, 0),
                                   (b"HTTP/1.0 200 OK\r\n\r\n" + body, 0), (chunks, 1), (whole[:-1], 1), (b"-ERR\r\n", 1)):
            said = cairnd("api", "GET", "/v1/version", "--address", "127.0.0.1:%d" % proxy.server_port, code=code)
            expect(("marked" in said) == (code == 0), "%r: %s" % (Proxy.answer, said))
        proxy.shutdown()


def wait_outlasts_a_lost_answer(_):
    """A forwarded look at a job gets 504 if the peer connection breaks. The command looks again, as it does when its own one breaks."""
    job = {"kind": "scrub", "progress": {"done": 0, "total": 1, "unit": "bytes"}}
    answers = [(200, {**job, "state": "running"}), (504, {"status": 504, "detail": "node 2 has not answered"}), (200, {**job, "state": "done"})]

    class Forwarder(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            status, body = answers.pop(0)
            self.wfile.write(b"HTTP/1.0 %d Answer\r\n\r\n%s" % (status, json.dumps(body).encode()))

    with http.server.HTTPServer(("127.0.0.1", 0), Forwarder) as node:
        threading.Thread(target=node.serve_forever, daemon=True).start()
        cairnd("job", "wait", "scrub-1-1@2", "--address", "127.0.0.1:%d" % node.server_port, says="done")
        node.shutdown()


def main():
    runner = Runner(__doc__)
    for check in (query_or_body, behind_a_proxy, wait_outlasts_a_lost_answer):
        runner.check("admin_arguments_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
