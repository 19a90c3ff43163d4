#!/usr/bin/env python3
"""Admin requests that one node forwards to others: they have the permissions of local ones, the audit log names their caller,
and the command line needs no admin address but one.
"""
import http.client
import json
import signal
import socket
import urllib.parse

import jsonschema

from harness.admin_api import TOKEN, Answer, ask, request_body, resolve
from harness.cluster import Cluster, expect, wait_for
from harness.command_line import cairnd_at
from harness.logins import ROOT_LOGIN, SECRET, basic, call, read, set_user
from harness.runner import Runner
from harness.tls import Certs, context_for

QUIET = {"cluster.ranges": 2, "cluster.balance": False}
NAMES = ("ash", "birch", "cedar")


def bearer(token):
    return {"Authorization": "Bearer " + token}


def named_cluster(workspace, settings, tokens=(TOKEN,) * 3):
    """Nothing listens at the advertised admin addresses, as in containers. Each node gets `id`."""
    cluster = Cluster(workspace.path, 3, {**QUIET, **settings})
    for node, name, token in zip(cluster.nodes, NAMES, tokens):
        node.flags += ["--node.name=" + name, "--admin.advertise=127.0.0.1:%d" % (node.admin + 5)]
        node.start(["env", "CAIRN_ADMIN__TOKEN=" + token])
    for node, token in zip(cluster.nodes, tokens):
        node.wait_ready()
        wait_for(lambda: call(node, bearer(token), "POST", "/v1/probe").status == 200, "a probe")
        node.id = call(node, bearer(token), "GET", "/v1/cluster").json()["node"]
    wait_for(lambda: sorted(n["name"] or "" for n in call(cluster.nodes[0], bearer(tokens[0]), "GET", "/v1/nodes").json()
                            if n["state"] == "reachable") == list(NAMES), "the names")
    return cluster.nodes


def audit_lines(node):
    return [json.loads(line) for line in read(node, "audit").splitlines()]


def example_of(document, path, operation):
    """The target of the operation, with the examples of its required parameters."""
    values = {p["name"]: p["example"] for p in operation["parameters"]}
    query = {p["name"]: p["example"] for p in operation["parameters"] if p["in"] == "query" and p["required"]}
    return path.format(**values) + "?" + urllib.parse.urlencode({**query, **({"seconds": 0} if "seconds" in values else {})})


def same_permissions(workspace):
    """Every operation gives each login the same status, whether the request is sent to a node or forwarded to it."""
    first, second, _ = named_cluster(workspace, {})
    for role in ("viewer", "operator", "admin", "none"):
        set_user(first, role, role=role, password=SECRET, rules="~own:* +@read")
    set_user(first, "a:b", role="viewer", password="c:d")
    set_user(first, "off", role="admin", password=SECRET, enabled=False)
    token = call(first, basic("operator"), "POST", "/v1/tokens", {"name": "t"}).json()["token"]
    logins = [{}, bearer("wrong"), basic("admin", "wrong"), basic("off"), basic("none"), basic("viewer"), basic("a:b", "c:d"), basic("operator"),
              bearer(token), basic("admin"), ROOT_LOGIN]
    document, seen = call(first, ROOT_LOGIN, "GET", "/v1/openapi.json").json(), set()
    for path, method, operation in ((path, *entry) for path, methods in document["paths"].items() for entry in methods.items()):
        target, body = example_of(document, path, operation), None
        if path.startswith("/v1/keys/"):  # These only read, and are judged by the user's rules.
            body = request_body(document, operation)
        elif method != "get":  # This changes nothing: it gets a 400 once the role has been accepted.
            target += "&nosuch=1"
        for login in logins:
            local = call(second, login, method.upper(), target, body)
            forwarded = call(first, {**login, "Cairn-Node": "birch"}, method.upper(), target, body)
            expect(local.status == forwarded.status, "%s %s by %s: %d here, %d forwarded" % (method, target, login, local.status, forwarded.status))
            expect(local.status == 401 or login == basic("none") or forwarded.headers["cairn-node"] == str(second.id), "who has answered " + target)
            seen.add(local.status)
    expect(seen >= {200, 400, 401, 403, 404}, "the statuses: %s" % seen)
    for login in logins[5:]:
        expect(call(first, login, "GET", "/v1/whoami?on=cedar").json() == call(first, login, "GET", "/v1/whoami").json(), "who %s is" % login)
    for login, status in ((basic("viewer"), 403), (basic("operator"), 403), (basic("admin"), 200)):
        answers = call(first, login, "PATCH", "/v1/config?on=all", {"client.max": 500}).json()
        expect([answer["status"] for answer in answers] == [status] * 3, "a change on all nodes by %s: %s" % (login, answers))
    expect(call(first, {}, "GET", "/v1/config?on=all").status == 401, "all nodes without a login")
    strangers = call(first, {}, "GET", "/livez?on=all").json()
    expect([(a["status"], a["name"]) for a in strangers] == [(200, "")] * 3, "an open route without a login: %s" % strangers)
    expect(call(first, ROOT_LOGIN, "DELETE", "/v1/tokens/t?user=operator").status == 200, "the revocation")
    expect(call(first, bearer(token), "GET", "/v1/whoami?on=birch").status == 401, "a revoked token")


def own_token_tls_and_audit(workspace):
    """A forwarded request obeys the target node's admin.token and admin.tls, keeps its certificate login, and is audited once."""
    certs = Certs(workspace.path)
    settings = {"audit.file": "audit", "tls.dir": certs.dir, "admin.tls": "accept", "peer.tls": "require"}
    first, second, third = named_cluster(workspace, settings, (TOKEN, TOKEN, TOKEN + "-other"))
    statuses = {a["name"]: a["status"] for a in call(first, ROOT_LOGIN, "GET", "/v1/whoami?on=all").json()}
    expect(statuses == {"ash": 200, "birch": 200, "cedar": 401}, "a node goes by its own admin.token: %s" % statuses)
    set_user(first, "ada", role="admin", password=SECRET)
    set_user(first, "vera", role="viewer", password=SECRET)
    expect(call(first, basic("ada"), "POST", "/v1/storage/flush?on=birch", {"range": 1}).status < 300, "a flush")
    expect(call(first, basic("vera"), "POST", "/v1/storage/flush?on=birch").status == 403, "a viewer's flush")
    for node, wanted in ((second, ("admin", "ada", "POST /v1/storage/flush?range=1", "127.0.0.1 via node %d" % first.id)),
                         (first, ("denial", "vera", "role POST /v1/storage/flush", "127.0.0.1"))):
        wait_for(lambda: [(line["action"], line["user"], line["object"], line["address"]) for line in audit_lines(node)
                          if "flush" in line["object"]] == [wanted], "the one audit line of node %d" % node.number)

    def by_certificate(user, target):
        connection = http.client.HTTPSConnection("127.0.0.1", first.admin, context=context_for(certs.ca, certs.client(user)))
        connection.request("GET", target)
        answer = Answer(connection.getresponse())
        connection.close()
        return answer

    expect(by_certificate("vera", "/v1/whoami?on=cedar").json() == {"user": "vera", "role": "viewer", "login": "certificate"}, "a certificate")
    expect(by_certificate("vera", "/v1/users?on=cedar").status == 403 and by_certificate("nobody", "/v1/whoami?on=cedar").status == 401, "its role")
    # The first node is changed last, because it then takes no plain request any more.
    cairnd_at(first, "config", "set", "admin.tls=require", "--user", "ada", CAIRN_PASSWORD=SECRET)
    expect([call(node, basic("ada"), "GET", "/v1/whoami").status for node in (first, second, third)] == [403] * 3, "admin.tls on all nodes")
    cairnd_at(first, "config", "set", "admin.tls=accept", "--node", "ash", "--user", "ada", "--cacert", certs.ca, CAIRN_PASSWORD=SECRET)
    expect(call(first, basic("ada"), "GET", "/v1/whoami?on=birch").status == 403, "a way around admin.tls")
    expect(call(first, {}, "GET", "/livez?on=birch").status == by_certificate("vera", "/v1/whoami?on=birch").status == 200, "a probe, and TLS")


def reaches_one_or_all(workspace):
    """`on=` reaches one node by name or number, or all nodes, and a wrong, frozen or dead target gets its own error status."""
    first, second, third = nodes = named_cluster(workspace, {})
    document = call(first, ROOT_LOGIN, "GET", "/v1/openapi.json").json()

    def get(target, **headers):
        return ask(first.admin, "GET", target, None, {**ROOT_LOGIN, **headers})

    for node, name in zip(nodes, NAMES):
        expect([get("/v1/cluster?on=%s" % aim).json()["node"] for aim in (name, node.id)] == [node.id] * 2, "the node " + name)
    answers = get("/v1/cluster?on=all").json()
    jsonschema.validate(answers, resolve(document, {"$ref": "#/components/schemas/NodeAnswers"}))
    expect([(a["node"], a["name"], a["body"]["node"]) for a in answers] == sorted((n.id, name, n.id) for n, name in zip(nodes, NAMES)), str(answers))
    expect(all("cairn_build_info" in a["body"] for a in get("/metrics?on=all").json()), "an answer that is text")
    for target, headers, status, field in (("?on=oak", {}, 404, "on"), ("?on=99", {}, 404, "on"), ("?on=", {}, 400, "on"), ("?on=%zz", {}, 400, "on"),
                                           ("?on=1&on=2", {}, 400, "on"), ("?on=1", {"Cairn-Node": "2"}, 400, "on"),
                                           ("", {"Cairn-Node": "oak"}, 404, "cairn-node"), ("?on=birch&x=1", {}, 400, "x"),
                                           ("?on=birch", {"Origin": "http://other.example"}, 403, None)):
        answer = get("/v1/cluster" + target, **headers)
        expect((answer.status, answer.json().get("field")) == (status, field), "%s %s: %s" % (target, headers, answer.body))
    link = get("/v1/ranges?limit=1&on=birch").headers["link"]
    expect(get(link[1:link.index(">")]).headers["cairn-node"] == str(second.id), "the next page: " + link)
    stale = call(first, {**ROOT_LOGIN, "If-Match": '"0"'}, "PATCH", "/v1/config?on=birch", {"client.max": 9})
    expect(stale.status == 412, "If-Match is lost: %d" % stale.status)
    lines = ["SET big%d %s" % (n, "x" * 52000) for n in range(20)]  # The body is just below 1 MiB.
    expect(call(first, ROOT_LOGIN, "POST", "/v1/commands?on=birch", {"commands": lines}).json()["replies"][19]["text"] == "OK", "a large request")
    number = call(first, ROOT_LOGIN, "POST", "/v1/keyspaces", {"name": "sorted", "sharding": "range"}).json()["number"]
    with first.client_connection() as client:
        client.pipeline([("SELECT", number), *(("SET", "k%02d" % n, "v" * (1 << 20)) for n in range(17))])
    expect(len(get("/v1/keyspaces/sorted/keys?values=true&limit=3&on=birch").json()) == 3, "a large answer")
    expect(get("/v1/keyspaces/sorted/keys?values=true&on=birch").status == 502, "an answer above the limit")
    expect(get("/v1/node/profile?seconds=6&on=birch").status == 200, "a request that takes longer than a handshake may")
    said = cairnd_at(first, "config", "set", "client.max=500", CAIRN_ADMIN__TOKEN=TOKEN)
    expect([call(node, ROOT_LOGIN, "GET", "/v1/config/client.max").json()["value"] for node in nodes] == [500] * 3, said)
    third.process.send_signal(signal.SIGSTOP)
    with socket.create_connection(("127.0.0.1", second.admin)) as waiting:
        waiting.sendall(b"GET /v1/version?on=cedar HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\n\r\n" % TOKEN.encode())
        second.terminate(10)
        expect(second.process.returncode == 0, "a node that stops while it forwards ends with %d" % second.process.returncode)
    second.start(["env", "CAIRN_ADMIN__TOKEN=" + TOKEN]).wait_ready()
    wait_for(lambda: [n["name"] for n in get("/v1/nodes").json() if n["state"] != "reachable"] == ["cedar"], "the loss of a node")
    frozen = ask(first.admin, "GET", "/livez?on=cedar", timeout=4)
    expect((frozen.status, frozen.json()["field"]) == (503, "on"), "a request for a node that is known to be down: %s" % frozen.body)
    statuses = {a["name"]: a["status"] for a in ask(first.admin, "GET", "/v1/version?on=all", None, ROOT_LOGIN, timeout=4).json()}
    expect(statuses == {"ash": 200, "birch": 200, "cedar": 503}, "with a frozen node: %s" % statuses)
    third.kill()
    expect(get("/v1/version?on=cedar").status == 503, "a node that is down")
    expect("does not answer" in cairnd_at(first, "config", "get", "--node", "cedar", code=1, CAIRN_ADMIN__TOKEN=TOKEN), "the command line")


def without_the_peer_port(workspace):
    """The command line repairs a node that refuses its peers, through that node's own admin address."""
    first, second, _ = Cluster(workspace.path, 3, {**QUIET, "peer.secret": "the-right-secret"}).start().nodes
    number = str(call(second, {}, "GET", "/v1/cluster").json()["node"])
    expect(call(second, {}, "PATCH", "/v1/config", {"peer.secret": "a-wrong-secret"}).status == 200, "the wrong secret")
    expect(call(first, {}, "GET", "/v1/version?on=" + number).status == 503, "forwarding with a wrong secret")
    cairnd_at(first, "config", "set", "peer.secret=the-right-secret", "--node", number)
    wait_for(lambda: call(first, {}, "GET", "/v1/version?on=" + number).status == 200, "forwarding after the repair")


def sessions(workspace):
    """A session token has its user's role, is valid only at the node that made it, and ends with a logout or a new password."""
    first, second, _ = named_cluster(workspace, {})
    set_user(first, "vera", role="viewer", password=SECRET)

    def begin(login):
        return bearer(call(first, login, "POST", "/v1/session").json()["token"])

    def status(login, node=first, target="/v1/whoami"):
        return call(node, login, "GET", target).status

    session, root = begin(basic("vera")), begin(ROOT_LOGIN)
    expect(call(first, session, "GET", "/v1/whoami?on=birch").json() == {"user": "vera", "role": "viewer", "login": "password"}, "who the session is")
    expect((status(session, target="/v1/users"), status(root, target="/v1/users"), status(session, second)) == (403, 200, 401), "what it may do")
    expect([call(first, session, "POST", "/v1/session" + aim).status for aim in ("", "?on=birch")] == [403, 403], "a session makes a session")
    set_user(first, "otto", role="operator", password=SECRET)
    expect([call(first, login, "POST", "/v1/tokens", {"name": "t"}).status for login in (begin(basic("otto")), basic("otto"))] == [403, 201],
           "a session makes a token that outlives it")
    expect(call(first, {}, "POST", "/v1/session").status == 401, "a session without a login")
    expect(call(first, session, "DELETE", "/v1/session").json() == {"ended": True} and status(session) == 401, "the logout")
    many = [begin(basic("vera")) for _ in range(65)]
    expect((status(many[0]), status(many[1]), status(root)) == (401, 200, 200), "the limit of one user's sessions")
    set_user(first, "vera", password="another")
    expect(status(many[-1]) == 401, "a session outlives its password")


def main():
    runner = Runner(__doc__)
    for check in (same_permissions, own_token_tls_and_audit, reaches_one_or_all, without_the_peer_port, sessions):
        runner.check("admin_forwarding_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
