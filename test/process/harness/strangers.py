"""What somebody without any secret tries at a node whose cluster has a password: the client ports, the admin API and the peer port."""
import os

from harness.admin_api import ask
from harness.cluster import Node, expect, free_base, wait_for
from harness.resp import Error

REFUSALS = ("NOAUTH", "NOPERM", "CLUSTERDOWN", "LOADING")


def guarded_operations(openapi):
    return [(method.upper(), path.format(**{one["name"]: one["example"] for one in operation["parameters"]}).replace(" ", "%20"))
            for path, methods in openapi["paths"].items() for method, operation in methods.items() if operation["x-role"] != "open"]


def log_of(node):
    with open(os.path.join(node.directory, "log"), errors="replace") as file:
        return file.read()


def expect_commands_refused(client, state):
    replies = client.pipeline([("GET", "card"), ("SET", "card", "x"), ("CONFIG", "GET", "*"), ("CAIRN.WITH", "ONE", "GET", "card")])
    expect(all(isinstance(reply, Error) and reply.startswith(REFUSALS) for reply in replies), "%s: a stranger gets %s" % (state, replies))


def expect_requests_refused(admin_port, operations, state):
    for method, path in operations:
        for suffix in "", "&on=all":
            status = ask(admin_port, method, path + "?nosuch=1" + suffix).status
            expect(status in (401, 503), "%s: %s %s%s answers a stranger with %d" % (state, method, path, suffix, status))


def expect_join_refused(directory, peer_address, state):
    stranger = Node(directory, free_base(), 9, {"cluster.ranges": 1}, ["--join", peer_address]).start()
    wait_for(lambda: "file peer-secret" in log_of(stranger), "%s: the refusal of a node without a secret, with its remedy" % state)
    stranger.kill()
