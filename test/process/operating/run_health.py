#!/usr/bin/env python3
"""What three real nodes say of their cluster: any of them, for all ranges, with names. Before a node fails, after it, with two
down, with copies that were never made, and with a clock that is wrong. One node runs without hard links.
"""
import json
import os
import subprocess

from harness.cluster import Cluster, Node, expect, free_base, http_get, http_request, metrics, wait_for
from harness.health import said, well
from harness.resp import Client
from harness.runner import Runner

NO_LINKS = """
#include <errno.h>
int link(const char* from, const char* to) { return errno = EPERM, -1; }
"""
CLOCK = r"""
#define _GNU_SOURCE
#include <dlfcn.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
/* The wall clock is ahead by the seconds that the file $AHEAD holds. */
int clock_gettime(clockid_t id, struct timespec* t) {
  static int (*real)(clockid_t, struct timespec*);
  if (!real) real = (int (*)(clockid_t, struct timespec*))dlsym(RTLD_NEXT, "clock_gettime");
  const int result = real(id, t);
  static _Thread_local int reading;
  if (id != CLOCK_REALTIME || reading) return result;
  reading = 1;
  FILE* file = fopen(getenv("AHEAD"), "r");
  long ahead = 0;
  if (file) {
    if (fscanf(file, "%ld", &ahead) != 1) ahead = 0;
    fclose(file);
  }
  reading = 0;
  t->tv_sec += ahead;
  return result;
}
"""


def texts(answer):
    return {m["name"]: m["text"] for m in answer["messages"]}


def label(node):
    """As messages name it: its id need not be its place in the list."""
    return "node %d (127.0.0.1:%d)" % (int(metrics(node.admin)["cairn_node_id"]), node.client)


def one_after_another(workspace):
    """The status goes from ok to degraded to failing as nodes die, names them, and returns to ok."""
    cluster = Cluster(workspace.path).start()
    first, second, third = cluster.nodes
    names = {node: label(node) for node in cluster.nodes}
    for node in cluster.nodes:
        wait_for(lambda: well(node), "node %d to say that all is well" % node.number)
    third.kill()
    for node in (first, second):
        wait_for(lambda: not said(node)["can_lose_one_more_node"], "node %d to see it" % node.number, 3)
        wait_for(lambda: texts(said(node)).get("node_unreachable") == names[third] + " does not answer", "the name of the node", 3)
        answer = wait_for(lambda: said(node) if not said(node)["copies"]["leaderless"] else None, "other leaders", 5)
        expect(answer["status"] == "degraded" and answer["copies"]["short_of_copies"] == answer["copies"]["ranges"], "node %d: %s" % (node.number, answer))
    second.kill()
    answer = wait_for(lambda: said(first) if "no_leader" in texts(said(first)) else None, "the loss of all leaders", 3)
    expect(answer["status"] == "failing" and answer["copies"]["leaderless"] == answer["copies"]["ranges"], "the state: %s" % answer)
    wait_for(lambda: http_request(first.admin, "GET", "/readyz")[0] == 503, "the node not to be ready", 3)
    status, text = http_request(first.admin, "GET", "/readyz")
    expect(status == 503 and names[second] in text and names[third] in text, "/readyz: %d %s" % (status, text))
    with first.client_connection() as client:
        expect(b"cluster_state:fail" in client("CLUSTER", "INFO"), "CLUSTER INFO")
    for node in (second, third):
        node.start()
    for node in cluster.nodes:
        wait_for(lambda: well(node), "node %d to say that all is well again" % node.number, 30)


def joined_later(workspace):
    """One node was bootstrapped, two have joined: as long as all data has one copy, no node says that one may fail."""
    base = free_base(3)
    nodes = [Node(os.path.join(workspace.path, "node%d" % (i + 1)), base + i, i + 1,
                  flags=["--join", "127.0.0.1:%d" % (base + 1000)] if i else ["--bootstrap", "--initial-nodes", "1"]) for i in range(3)]
    nodes[0].start().wait_ready()
    wait_for(lambda: http_request(nodes[0].admin, "POST", "/v1/probe")[0] == 200, "a probe")
    for node in nodes[1:]:
        node.start().wait_ready()

    def copies(node):
        answer = said(node)
        ranges = json.loads(http_get(node.admin, "/v1/ranges?keyspace=default"))
        return answer, min(len(r["replicas"]) for r in ranges)

    for node in nodes:
        answer, least = wait_for(lambda: copies(node) if said(node)["nodes"]["reachable"] == 3 else None, "three nodes")
        expect(least > 2 or not answer["can_lose_one_more_node"], "with %d copies node %d says: %s" % (least, node.number, answer))
        expect(least > 2 or answer["status"] != "ok", "with %d copies node %d says: %s" % (least, node.number, answer))


def wrong_clock(workspace):
    """A clock that was 30 s ahead for a while is named by all, and later keys live as long as they shall."""
    source, library, ahead = (os.path.join(workspace.path, name) for name in ("clock.c", "clock.so", "ahead"))
    with open(source, "w") as f:
        f.write(CLOCK)
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True, timeout=30)

    def set_clock(seconds):
        with open(ahead + ".new", "w") as f:
            f.write("%d" % seconds)
        os.rename(ahead + ".new", ahead)

    set_clock(0)
    cluster = Cluster(workspace.path)
    wrong = cluster.nodes[1]
    for node in cluster.nodes:
        node.start(prefix=["env", "LD_PRELOAD=" + library, "AHEAD=" + ahead] if node is wrong else [])
    cluster.wait_ready()
    name = label(wrong)
    led = wait_for(lambda: cluster.ranges_led_by(wrong), "it to lead something", 30)[0]["id"]
    key = next("k%d" % i for i in range(1000) if cluster.range_of("k%d" % i)["id"] == led)
    with Client(wrong.client) as client:
        set_clock(30)
        expect(client("SET", key, "v") == b"OK", "SET")
        for node in cluster.nodes:
            wait_for(lambda: texts(said(node)).get("clock_differs", "").startswith("the clock of " + name + " is 30."), "node %d to name it" % node.number)
        set_clock(0)
    wrong.kill()  # another node leads the range, and goes on from its stamps
    other = cluster.leader_of(key)
    with Client(other.client) as client:
        expect(client("SET", key, "v", "PX", "3000") == b"OK", "SET")
        expect(client("GET", key) == b"v", "GET at once")
        wait_for(lambda: client("GET", key) is None, "the key to expire", 5.5)


def without_hard_links(workspace):
    """A split, a backup and a restore work on a file system that has no hard links."""
    source, library = (os.path.join(workspace.path, name) for name in ("links.c", "links.so"))
    with open(source, "w") as f:
        f.write(NO_LINKS)
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, source], check=True, timeout=30)
    cluster = Cluster(workspace.sub("nodes"), 1, {"cluster.ranges": 1, "backup.stores": "main=" + workspace.sub("store")})
    node = cluster.nodes[0].start(prefix=["env", "LD_PRELOAD=" + library])
    cluster.wait_ready()
    keys = ["k%d" % i for i in range(200)]
    with Client(node.client) as client:
        client.pipeline([("SET", key, key) for key in keys])
        for line in ("range split 1", "backup create", "backup restore --keyspace default --as copy"):
            done = subprocess.run([node.binary, *line.split(), "--address", "127.0.0.1:%d" % node.admin],
                                  capture_output=True, text=True, timeout=60)
            expect(done.returncode == 0, "cairnd %s: %s" % (line, done.stdout + done.stderr))
        expect(len(cluster.ranges()) == 2, "the range has not split")
        for number in (0, json.loads(http_get(node.admin, "/v1/keyspaces/copy"))["number"]):
            client("SELECT", number)
            expect(client("MGET", *keys) == [key.encode() for key in keys], "the keys of keyspace %d" % number)


def main():
    runner = Runner(__doc__)
    for check in (one_after_another, joined_later, wrong_clock, without_hard_links):
        runner.check(check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
