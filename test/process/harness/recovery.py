"""The operator's commands that bring a cluster back after it has lost nodes."""
import os

from harness.cluster import wait_for
from harness.command_line import run_cairnd
from harness.operations import call, get, id_of


def lose(cluster, nodes):
    ids = ",".join(str(id_of(node)) for node in nodes)
    for node in nodes:
        node.kill()
        cluster.nodes.remove(node)
    return "/v1/recovery?lost=" + ids


def recover(cluster, path):
    plan = wait_for(lambda: [plan for status, plan, _ in [call(cluster.nodes[0], "POST", path)] if status == 200], "a plan")[0]
    for node in cluster.nodes:
        wait_for(lambda: call(node, "POST", path + "&apply=true")[0] == 202, "the consent of every survivor")
    wait_for(lambda: len(get(cluster, "/v1/nodes")) == len(cluster.nodes) or
             all(job["kind"] == "decommission" for job in get(cluster, "/v1/jobs") or [{"kind": ""}]), "the end of the recovery", 50)
    return plan


def restore(directory, name):
    return run_cairnd("restore", "--data-dir", os.path.join(directory, "data"), "--name", name, code=None, timeout=30)
