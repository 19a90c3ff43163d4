"""Starts a single node for a test of bad input, and checks that it is still healthy."""
import os

from harness.cluster import Node, expect, free_base, http_request, wait_for
from harness.resp import Client


def single(workspace, settings=None, flags=("--bootstrap", "--initial-nodes", "1"), name="node1"):
    node = Node(os.path.join(workspace.path, name), free_base(1), 1, settings, flags).start()
    return node


def single_ready(workspace, settings=None):
    node = single(workspace, settings)
    node.wait_ready()
    wait_for(lambda: http_request(node.admin, "POST", "/v1/probe")[0] == 200, "a probe")
    return node


def healthy(node):
    expect(node.running(), "the node ended: %s" % node.tail())
    with Client(node.client) as client:
        expect(client("SET", "healthy", "yes") == b"OK" and client("GET", "healthy") == b"yes", "the node does not serve")
    expect(http_request(node.admin, "GET", "/readyz")[0] == 200, "/readyz")
