"""What an operator does with a cluster whose ranges live: requests to the admin API, and waiting for their end."""
import contextlib
import json
import os
import urllib.error
import urllib.request
from typing import Any

from harness.cluster import Cluster, Node, expect, free_base, http_get, http_request, metrics, process_state, wait_for
from harness.network import Network
from harness.resp import Error


def answering(cluster: Cluster | Network) -> list[Node]:
    return [node for node in cluster.nodes if node.running() and process_state(node.pid) != "T"]


def get(cluster: Cluster | Network, path: str) -> Any:
    node = answering(cluster)[0]
    with node.inside():
        return json.loads(http_get(node.admin, path))


def post(cluster: Cluster, path: str) -> tuple[int, Any]:
    node = answering(cluster)[0]
    with node.inside():
        status, text = http_request(node.admin, "POST", path, 15)
    return status, json.loads(text)


def call(node: Node, method: str, path: str, body: Any = None) -> tuple[int, Any, Any]:
    """(status, JSON, headers)."""
    request = urllib.request.Request("http://127.0.0.1:%d%s" % (node.admin, path), body and json.dumps(body).encode(),
                                     {"Content-Type": "application/json"}, method=method)
    try:
        reply = urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request, timeout=15)
    except urllib.error.HTTPError as error:
        reply = error
    with reply:
        return reply.status, json.load(reply), reply.headers


def create_keyspace(cluster: Cluster | Network, **body: Any) -> Any:
    node = answering(cluster)[0]
    with node.inside():
        status, keyspace, _ = call(node, "POST", "/v1/keyspaces", body)
    expect(status == 201, "POST %s answers %d %s" % (body, status, keyspace))
    return keyspace


def stored_keys(node: Node, keyspace: str = "default") -> int:
    """How many keys the keyspace itself holds. DBSIZE in database 0 also counts those behind its prefix rules."""
    status, answer, _ = call(node, "POST", "/v1/keys/count", {"keyspace": keyspace})
    expect(status == 200 and answer["next"] is None, "the count of %s: %s" % (keyspace, answer))
    return int(answer["keys"])


def compact_all(node: Node, limit: float = 120) -> None:
    """Asks for the compaction of all ranges at once, where `cairnd storage compact` takes one after another."""
    status, text = http_request(node.admin, "POST", "/v1/storage/compact", limit)
    expect(status < 300, "the compaction: %s" % text)
    wait_for(lambda: not any(tablet["full_compaction_at"] for tablet in json.loads(http_get(node.admin, "/v1/storage/levels"))),
             "the end of the compaction", limit, 0.2)


def reads_of_ranges(cluster: Cluster) -> float:
    """How often the leader of some range has answered a read, on the nodes that run."""
    return float(sum(value for node in answering(cluster) for name, value in metrics(node.admin).items()
                     if name.startswith("cairn_consensus_reads_total")))


def contend(nodes: list[Node], command: list[Any]) -> None:
    """A client of each node sends the command, all at the same time, and again."""
    with contextlib.ExitStack() as stack:
        clients = [stack.enter_context(node.client_connection()) for node in nodes]
        for _ in range(2):
            for client in clients:
                client.send(*command)
            for client in clients:
                reply = client.read()
                expect(not isinstance(reply, Error), "%s: %s" % (command, reply))


def in_zones(cluster: Cluster | Network, zones: list[str], replace_after: str = "30m") -> None:
    """Starts the nodes, each in its zone. They have no other setting of `cluster`."""
    for node, zone in zip(cluster.nodes, zones):
        with open(node.file, "a") as file:
            file.write("cluster:\n  zone: %s\n  replace_after: %s\n" % (zone, replace_after))
    cluster.start()
    wait_for(lambda: sorted(node["zone"] for node in get(cluster, "/v1/nodes")) == sorted(zones), "the zones in the rows of the nodes")


def id_of(node: Node) -> int:
    return int(json.loads(http_get(node.admin, "/v1/cluster"))["node"])


def rest(cluster: Cluster, limit: float = 60) -> None:
    wait_for(lambda: not get(cluster, "/v1/jobs"), "the end of all jobs", limit)


def order(cluster: Cluster, path: str) -> None:
    """Asks until the range is free for it, and waits for the end."""
    def granted() -> bool:
        status, answer = post(cluster, path)
        expect(status in (202, 409), "POST %s answers %d: %s" % (path, status, answer))
        if status == 409:
            raise ValueError(answer["detail"])
        return True
    wait_for(granted, path)
    rest(cluster)


def merge(cluster: Cluster, left: int) -> None:
    """Asks until the range is merged with its right neighbour. A cluster gives a merge up if a replica is not ready within a second."""
    def is_gone() -> bool:
        return post(cluster, "/v1/ranges/%d/merge" % left)[0] == 404
    wait_for(is_gone, "the merge of range %d" % left, 30)


def join(cluster: Cluster, settings: dict[str, Any] | None = None) -> Node:
    number = len(cluster.nodes) + 1
    directory = os.path.join(os.path.dirname(cluster.nodes[0].directory), "node%d" % number)
    node = Node(directory, free_base(), number, settings, ["--join", "127.0.0.1:%d" % answering(cluster)[0].peer])
    cluster.nodes.append(node)
    node.start().wait_ready()
    return node


def wait_whole(cluster: Cluster | Network, limit: float = 60, spare: bool = True) -> None:
    """`spare`: False where a keyspace needs all its copies."""
    def whole() -> bool:
        state = get(cluster, "/v1/cluster")
        if state["messages"]:
            raise ValueError(state["messages"])
        sound = state["can_lose_one_more_node"] if spare else state["copies"]["short_of_copies"] == 0
        return bool(sound) and not get(cluster, "/v1/jobs")
    wait_for(whole, "a whole cluster", limit, 0.05)


def reshape_at_random(cluster: Cluster, chance: Any) -> str:
    """One request that may be refused. Returns what was granted, or nothing."""
    ranges = get(cluster, "/v1/ranges?keyspace=default")
    chosen = chance.choice(ranges)
    holders = [replica["node"] for replica in chosen["replicas"]]
    others = [node["id"] for node in get(cluster, "/v1/nodes") if node["id"] not in holders]
    requests = ["split" if len(ranges) < 24 else "merge", "merge"]
    if holders and others:
        requests += ["move?from=%d&to=%d" % (chance.choice(holders), chance.choice(others)), "transfer?to=%d" % chance.choice(holders)]
    request: str = chance.choice(requests)
    return request.split("?")[0] if post(cluster, "/v1/ranges/%d/%s" % (chosen["id"], request))[0] == 202 else ""
