#!/usr/bin/env python3
"""The command line follows a job by its id and retries by a flag, whatever the texts say."""
import contextlib
import http.server
import json
import threading

from harness.admin_api import ask, check_against
from harness.cluster import Cluster, expect, wait_for
from harness.command_line import cairnd
from harness.runner import Runner

COMMANDS = {"move": ("range", "move", 7, "--from", 1, "--to", 4), "split": ("range", "split", 7), "merge": ("range", "merge", 7)}
CONFIG_SET = ("config", "set", "log.level=warn")
STORES_SETTINGS = (("GET /v1/config/log.level", 200, {"scope": "cluster"}), ("GET /v1/cluster", 200, {"level": 34}))


@contextlib.contextmanager
def scripted_node(*script):
    """Yields the option that names a mock. It expects exactly the requests of `script`, whose items are (request, status, body)."""
    requests = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def answer(self):
            self.rfile.read(int(self.headers.get("Content-Length", 0)))
            _, status, body = script[len(requests)] if len(requests) < len(script) else (None, 500, {"detail": "the script has ended"})
            requests.append("%s %s" % (self.command, self.path.partition("?")[0]))
            self.wfile.write(b"HTTP/1.0 %d Answer\r\n\r\n%s" % (status, json.dumps(body).encode()))

        do_GET = do_POST = do_PATCH = answer

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            yield "--address=127.0.0.1:%d" % server.server_port
        finally:
            server.shutdown()
    expect(requests == [request for request, _, _ in script], "the mock has got %s" % requests)


def job(kind, state, text, number=1, range_id=7, **more):
    return {"id": "range-%d-%d" % (range_id, number), "kind": kind, "state": state, "range": range_id, "node": 0, "text": text,
            "progress": {"done": 0, "total": 1, "unit": "ranges"}, **more}


def order(kind, status, **body):
    return "POST /v1/ranges/7/" + kind, status, body


def granted(kind, **more):
    return order(kind, 202, dry_run=False, effect="it changes; a warning", **more)


def look(kind, state, text, reason=None):
    return "GET /v1/jobs/range-7-1", 200, job(kind, state, text, reason=reason)


def follows_the_job(_):
    """Move, split and merge wait for the result of the job that the answer names, although no two texts are equal."""
    for kind, words in COMMANDS.items():
        for state, reason, code in (("done", None, 0), ("cancelled", "by somebody", 1), ("failed", "by itself", 1)):
            with scripted_node(granted(kind, job="range-7-1"), look(kind, "running", "first"), look(kind, "blocked", "second"),
                               look(kind, state, "third (range-7-1 is taken back)", reason)) as node:
                said = cairnd(*words, node, code=code, says=reason or "done")
            expect(("done" in said) == (code == 0), "%s with a job that is %s: %s" % (kind, state, said))


def stops_waiting_on_request(_):
    """--no-wait does not look at the job, and --timeout fails while the job runs."""
    for kind, words in COMMANDS.items():
        with scripted_node(granted(kind, job="range-7-1")) as node:
            cairnd(*words, node, "--no-wait")
        with scripted_node(granted(kind, job="range-7-1"), look(kind, "running", "first")) as node:
            cairnd(*words, node, "--timeout", 0, code=1, says="it continues")


def retries_by_the_flag(_):
    """A refusal is repeated if `retryable` is true, up to a limit, and not if it is false, whatever its text says."""
    with scripted_node(order("split", 409, detail="first", retryable=True), order("split", 409, detail="second", retryable=True),
                       granted("split", job="range-7-1")) as node:
        cairnd(*COMMANDS["split"], node, "--no-wait")
    with scripted_node(order("split", 409, detail="not just now", retryable=False)) as node:
        cairnd(*COMMANDS["split"], node, code=1, says="not just now")
    with scripted_node(order("split", 409, detail="no leader of range 7 is known just now")) as node:
        cairnd(*COMMANDS["split"], node, code=1, says="just now")
    early = ("PATCH /v1/config", 400, {"detail": "too early", "retryable": True})
    with scripted_node(*STORES_SETTINGS, early, ("PATCH /v1/config", 200, [])) as node:
        cairnd(*CONFIG_SET, node)
    with scripted_node(*STORES_SETTINGS, *[early] * 21) as node:
        cairnd(*CONFIG_SET, node, code=2, says="too early")
    with scripted_node(*STORES_SETTINGS, ("PATCH /v1/config", 400, {"detail": "the cluster is not ready for it", "retryable": False})) as node:
        cairnd(*CONFIG_SET, node, code=2)


def node_says_what_is_retryable(workspace):
    """A split is retryable while a replica is silent. A split at a wrong slot and a wrong setting are not."""
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": 2}).start()
    port = cluster.nodes[0].admin
    document = ask(port, "GET", "/v1/openapi.json").json()

    def refusal(method, route, target, body=None):
        answer = ask(port, method, target, body and json.dumps(body), {"Content-Type": "application/json"} if body else {})
        check_against(document, document["paths"][route][method.lower()], answer, target)
        return answer.status, answer.json().get("retryable")

    def wrong_split():
        return refusal("POST", "/v1/ranges/{id}/split", "/v1/ranges/1/split?slot=16000&dry_run=true")

    wait_for(lambda: wrong_split() == (409, False), "a lasting refusal")
    expect(refusal("PATCH", "/v1/config", "/v1/config", {"log.level": "loud"}) == (400, False), "a wrong setting")
    cluster.nodes[2].kill()
    wait_for(lambda: wrong_split() == (409, True), "a temporary refusal")


def main():
    runner = Runner(__doc__)
    for check in (follows_the_job, stops_waiting_on_request, retries_by_the_flag, node_says_what_is_retryable):
        runner.check("range_commands_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
