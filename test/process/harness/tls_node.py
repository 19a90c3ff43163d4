"""Starts a single node with TLS, and reads what it reports about certificates."""
import json

from harness.cluster import http_get, wait_for
from harness.tls import Certs, TlsClient, TlsCluster

QUIET = {"cluster.ranges": 6, "cluster.balance": False}


def logged(node, text):
    wait_for(lambda: text in node.log(), "'%s' in the log of node %d" % (text, node.number))


def messages(node):
    return " ".join(m["text"] for m in json.loads(http_get(node.admin, "/v1/cluster"))["messages"])


def is_refused(port, context):
    try:
        with TlsClient(port, context) as client:
            client("PING")
    except OSError:
        return True
    return False


def one_node(workspace, settings=None):
    certs = Certs(workspace.path)
    return certs, TlsCluster(workspace.path, 1, {**QUIET, "tls.dir": certs.dir, **(settings or {})}).start().nodes[0]
