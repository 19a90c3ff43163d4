#!/usr/bin/env python3
"""A cluster that has lost a majority for good goes on with what has survived, after it has shown what that costs."""
import os
import random
import shutil
import signal
import time

from harness.cluster import Cluster, expect, slot_of, wait_for
from harness.operations import call, id_of, join, order, reshape_at_random, rest, wait_whole
from harness.recovery import lose, recover
from harness.runner import Runner

KEYS = ["key%d" % i for i in range(2000)]


def write(node, value):
    with node.client_connection() as client:
        expect(set(client.pipeline([("SET", key, value) for key in KEYS])) == {b"OK"}, "writes")


def read(node):
    with node.client_connection() as client:
        return dict(zip(KEYS, client.pipeline([("GET", key) for key in KEYS])))


def one_of_three(workspace):
    """The last of three nodes recovers all keys, rejects the lost nodes, and grows to a healthy cluster again."""
    cluster = Cluster(workspace.path).start()
    survivor, *others = cluster.nodes
    write(survivor, "old")
    cluster.wait_caught_up(lag=0)
    for query, status, words in (("2,3", 409, "answers"), ("9", 404, "no node 9"), ("2;3", 400, "ids")):
        code, problem, _ = call(survivor, "POST", "/v1/recovery?apply=true&lost=" + query)
        expect(code == status and words in problem["detail"], "lost=%s answers %d %s" % (query, code, problem))
    last = id_of(others[1])
    first = lose(cluster, others[:1])
    wait_for(lambda: "keeps a majority" in call(survivor, "POST", first)[1]["detail"], "a refusal")
    expect("`cairnd node decommission` for node " in call(survivor, "POST", first)[1]["hint"], "the advice for a node that is still a member")
    lose(cluster, others[1:])
    wait_for(lambda: "does not answer either" in call(survivor, "POST", first)[1].get("detail", ""), "a refusal")
    plan = recover(cluster, first + ",%d" % last)
    expect(len(plan["ranges"]) == 17 and all(loss["survivors"] == [1] for loss in plan["ranges"]), "the plan: %s" % plan)
    expect(set(read(survivor).values()) == {b"old"}, "the keys")
    write(survivor, "new")
    for ghost in others:
        expect(ghost.start().process.wait(20) != 0 and "refused permanently" in ghost.tail(), "a node that was given up")
    survivor.kill()
    survivor.start().wait_ready()
    cluster.nodes += others
    for _ in others:
        join(cluster)
    cluster.nodes[1:3] = []
    wait_whole(cluster)
    survivor.kill()
    expect(set(read(cluster.nodes[1]).values()) == {b"new"}, "the keys on the new nodes")


def slow_survivor(workspace):
    """No peer is left that could tell the survivor that it is well again."""
    cluster = Cluster(workspace.path).start()
    survivor, *others = cluster.nodes

    def starve():
        os.kill(survivor.pid, signal.SIGSTOP)
        time.sleep(0.3)  # This pause is the fault.
        os.kill(survivor.pid, signal.SIGCONT)
        return "late" in str(call(survivor, "GET", "/readyz")[1])
    wait_for(starve, "the survivor counts as slow", 60, 0.05)
    recover(cluster, lose(cluster, others))
    survivor.wait_ready()
    write(survivor, "new")


def three_of_five(workspace):
    """After three of five nodes are lost, recovery loses only the ranges without a surviving replica, as its plan says."""
    cluster = Cluster(workspace.path, nodes=5).start()
    write(cluster.nodes[0], "old")
    cluster.wait_caught_up(lag=0)
    ranges, lost = cluster.ranges(), ranges_first_holders(cluster)
    plan = recover(cluster, lose(cluster, [node for node in cluster.nodes if id_of(node) in lost]))
    empty = [span["slots"] for span in ranges if {replica["node"] for replica in span["replicas"]} == lost]
    expect(sum(not loss["survivors"] for loss in plan["ranges"]) == len(empty) > 0, "the plan: %s" % plan)
    for key, value in read(cluster.nodes[0]).items():
        gone = any(first <= slot_of(key.encode()) <= last for first, last in empty)
        expect(value == (None if gone else b"old"), "%s is %r" % (key, value))
    write(cluster.nodes[1], "new")


def ranges_first_holders(cluster):
    return {replica["node"] for replica in cluster.ranges()[0]["replicas"]}


def survivors_differ(workspace, seed):
    """One survivor has slept while ranges split, merged and moved. Its copies are older than the rows of the other."""
    cluster = Cluster(workspace.sub(str(seed)), nodes=5, settings={"cluster.balance": False}).start()
    chance, sleeper = random.Random(seed), cluster.nodes[4]
    write(cluster.nodes[0], "old")
    for _ in range(20):
        reshape_at_random(cluster, chance)
    rest(cluster)
    cluster.wait_caught_up(lag=0)
    sleeper_id = id_of(sleeper)
    held = [span for span in cluster.ranges() if sleeper_id in [replica["node"] for replica in span["replicas"]]]
    sleeper.kill()
    for span in held[:4]:
        free = {1, 2, 3, 4, 5} - {replica["node"] for replica in span["replicas"]}
        order(cluster, "/v1/ranges/%d/move?from=%d&to=%d" % (span["id"], sleeper_id, chance.choice(sorted(free))))
        order(cluster, "/v1/ranges/%d/split" % span["id"])
    write(cluster.nodes[0], "newer")
    path = lose(cluster, chance.sample(cluster.nodes[:4], 3 + seed % 2))
    sleeper.start()
    recover(cluster, path)
    values = read(sleeper)
    expect(set(values.values()) <= {None, b"old", b"newer"}, "the keys: %s" % set(values.values()))
    kept = [key for key in KEYS if any(span["slots"][0] <= slot_of(key.encode()) <= span["slots"][1] for span in held[4:])]
    expect(all(values[key] for key in kept), "keys of which the sleeper had a copy are gone")
    write(sleeper, "new")
    expect(set(read(cluster.nodes[0]).values()) == {b"new"}, "the keys after the recovery")
    cluster.kill()


def founder_without_disk(workspace):
    """It still has --bootstrap, and no --join."""
    cluster = Cluster(workspace.path).start()
    founder = cluster.nodes[0]
    founder.kill()
    shutil.rmtree(os.path.join(founder.directory, "data"))
    for when in ("when the others call", "at its next start"):
        expect(founder.start().process.wait(20) == 2 and "start it with --join" in founder.tail(), "it stops " + when)
    cluster.kill()


def main():
    runner = Runner(__doc__)
    runner.check("one_of_three", one_of_three)
    runner.check("slow_survivor", slow_survivor)
    runner.check("three_of_five", three_of_five)
    runner.check("survivors_differ", lambda w: [survivors_differ(w, seed) for seed in range(runner.rounds(2, 20))])
    runner.check("founder_without_disk", founder_without_disk)
    runner.finish()


if __name__ == "__main__":
    main()
