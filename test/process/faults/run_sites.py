#!/usr/bin/env python3
"""A site of a `sites` keyspace works without the other sites, and without a dead node."""
import json

from harness.cluster import Cluster, expect, http_get, http_request, wait_for
from harness.command_line import cairnd_at
from harness.health import said
from harness.operations import create_keyspace, get, id_of, order, post, wait_whole
from harness.runner import Runner

KEYS = ["cart:%d" % i for i in range(40)]


def start(workspace, zones, **keyspace):
    cluster = Cluster(workspace.path, len(zones), {"cluster.ranges": 1})
    for node, zone in zip(cluster.nodes, zones):
        node.flags.append("--cluster.zone=" + zone)
    wait_whole(cluster.start())
    number = create_keyspace(cluster, name="carts", consensus="sites", ranges=4, **keyspace)["number"]
    wait_whole(cluster, spare=False)
    return cluster, number


def run_on_keys(node, number, command, *arguments):
    with node.client_connection() as client:
        return set(client.pipeline([("SELECT", number), *((command, key, *arguments) for key in KEYS)])[1:])


def master_port(node):
    with node.client_connection() as client:
        return int(client("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")[1])


def readiness(node):
    return http_request(node.admin, "GET", "/readyz")[0]


def isolated_site_keeps_its_clients(workspace):
    """A site that has lost all others stays ready, names one Sentinel master of its own, and takes writes."""
    cluster, number = start(workspace, "aabcc")
    others, site = cluster.nodes[:3], cluster.nodes[3:]
    master = min(site, key=id_of)
    for node in others:
        node.kill()
    wait_for(lambda: {master_port(node) for node in site} == {master.client}, "one master in the site", pause=0.1)
    expect([readiness(node) for node in site] == [200, 200], "the site is ready")
    expect(run_on_keys(master, number, "SET", "book") == {b"OK"}, "the site takes writes")
    site[1].kill()
    wait_for(lambda: readiness(site[0]) == 503, "that a node with half of the keys is unready", pause=0.1)
    for node in (*others, site[1]):
        node.start()
    cluster.wait_ready()
    wait_for(lambda: len({master_port(node) for node in cluster.nodes}) == 1, "one master for all", pause=0.1)


def isolated_site_restarts_after_moves(workspace):
    """A site that restarts alone after its replicas have moved becomes ready and serves all keys."""
    cluster, number = start(workspace, "aaabb", replication_factor=2)
    site = cluster.nodes[3:]
    old, new = map(id_of, site)
    expect(run_on_keys(site[0], number, "SET", "book") == {b"OK"}, "the writes")
    for row in get(cluster, "/v1/ranges?keyspace=carts"):
        if old in [replica["node"] for replica in row["replicas"]]:
            order(cluster, "/v1/ranges/%d/move?from=%d&to=%d" % (row["id"], old, new))
    moved_at = get(cluster, "/v1/ranges/0")["commit"]
    order(cluster, "/v1/ranges/1/split")  # The nodes flush in the background. This change shows when they have done so.
    for node in site:
        wait_for(lambda node=node: json.loads(http_get(node.admin, "/v1/storage/levels?range=0"))[0]["flushed"] > moved_at, "the flush")
    cluster.kill()
    for node in site:
        node.start()
    wait_for(lambda: [readiness(node) for node in site] == [200, 200], "a ready site", pause=0.1)
    for node in site:
        wait_for(lambda node=node: run_on_keys(node, number, "GET") == {b"book"}, "all keys in the site", pause=0.1)


def site_without_write_quorum_is_unready(workspace):
    """A site that cannot reach its write quorum is not ready."""
    cluster, _ = start(workspace, "abc", write_quorum=2)
    for node in cluster.nodes[:2]:
        node.kill()
    wait_for(lambda: readiness(cluster.nodes[2]) == 503, "an unready node", pause=0.1)


def unused_sites_keyspace_keeps_no_clients(workspace):
    """The application uses `default`, so its clients should look for the other sites."""
    cluster, _ = start(workspace, "abc")
    expect(run_on_keys(cluster.nodes[2], 0, "SET", "book") == {b"OK"}, "the writes")
    wait_for(lambda: cluster.nodes[2].client_connection()("CAIRN.WITH", "ONE", "GET", KEYS[0]) == b"book", "the key on the third node")
    for node in cluster.nodes[:2]:
        node.kill()
    wait_for(lambda: readiness(cluster.nodes[2]) == 503, "an unready node", pause=0.1)


def dead_node_of_two_sites_leaves(workspace):
    """With two sites, a dead node can be decommissioned, but not the node with the only living replica."""
    cluster, number = start(workspace, "aabb", replication_factor=2)
    first, dead = cluster.nodes[0], id_of(cluster.nodes[3])
    expect(run_on_keys(first, number, "SET", "book") == {b"OK"}, "the writes")
    ranges = get(cluster, "/v1/ranges?keyspace=carts")
    cluster.nodes[3].kill()
    wait_for(lambda: "cairnd node decommission %d" % dead in str(said(first)["messages"]), "the advice", pause=0.1)
    partners = {replica["node"] for row in ranges if dead in [one["node"] for one in row["replicas"]] for replica in row["replicas"]} - {dead}
    status, problem = post(cluster, "/v1/nodes/%d/decommission" % min(partners))
    expect(status == 409 and "too few other replicas" in problem["detail"], "the removal of the only living replica: %s" % problem)
    cairnd_at(first, "node", "decommission", dead, "--yes")
    wait_for(lambda: run_on_keys(cluster.nodes[2], number, "GET") == {b"book"}, "all keys in the second site", pause=0.1)


if __name__ == "__main__":
    runner = Runner(__doc__)
    for check in (isolated_site_keeps_its_clients, isolated_site_restarts_after_moves, site_without_write_quorum_is_unready,
                  unused_sites_keyspace_keeps_no_clients, dead_node_of_two_sites_leaves):
        runner.check(check.__name__, check)
    runner.finish()
