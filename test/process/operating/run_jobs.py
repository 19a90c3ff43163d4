#!/usr/bin/env python3
"""Every 202 of the admin API names a job, which any node follows to a result that stays."""
import concurrent.futures
import json
import random
import threading

from harness import s3_mock
from harness.admin_api import ask, check_against, single
from harness.backup_place import SECRET, credentials
from harness.cluster import Cluster, expect, metrics, wait_for
from harness.command_line import cairnd_at
from harness.operations import id_of, join, rest
from harness.runner import Runner

TOKEN = "open-sesame-open-sesame"
HEADERS = {"Authorization": "Bearer " + TOKEN, "Content-Type": "application/json"}
QUIET = {"cluster.ranges": 4, "cluster.balance": False}


def send(node, method, path, body=None):
    return ask(node.admin, method, path, body and json.dumps(body), HEADERS, timeout=70)


def accept(node, method, path, body=None):
    """Repeats a request that the state of the cluster refuses, and returns its answer 202."""
    def attempt():
        answer = send(node, method, path, body)
        if answer.status == 409:
            raise ValueError(answer.body)
        return answer
    answer = wait_for(attempt, "%s %s" % (method, path), pause=0.05)
    expect(answer.status == 202, "%s %s answers %d: %s" % (method, path, answer.status, answer.body))
    named = answer.json().get("deletion_job", answer.json()["job"])
    expect(answer.headers["location"] == "/v1/jobs/" + named, "the Location of %s: %s" % (path, answer.headers))
    return answer


def expect_result(nodes, accepted, state="done", reason=None):
    """Each node gives this result. The one that has accepted the job usually comes first in `nodes`, so it is asked last."""
    for node in reversed(nodes):
        answer = send(node, "GET", accepted.headers["location"] + "?wait=30s")
        job = answer.json()
        expect(answer.status == 200 and job["state"] == state and accepted.headers["location"].endswith("/" + job["id"]) and
               (job["reason"] is None if reason is None else reason in job["reason"]), "node %d says of %s: %s" % (node.number, accepted.body, job))
    return job


def fill(node, count=40, size=20000):
    chance = random.Random(1)
    with node.client_connection() as client:
        expect(set(client.pipeline([("SET", "key%d" % i, chance.randbytes(size)) for i in range(count)])) == {b"OK"}, "writes")


def set_everywhere(node, key, value):
    answers = send(node, "PATCH", "/v1/config?on=all", {key: value}).json()
    expect({one["status"] for one in answers} == {200}, "%s: %s" % (key, answers))


class Tour:
    """Calls operations by their id in the OpenAPI document, and notes which ones have answered 202."""

    def __init__(self, nodes):
        self.nodes, self.document = nodes, send(nodes[0], "GET", "/v1/openapi.json").json()
        self.operations = {operation["operationId"]: (method.upper(), path, operation)
                           for path, methods in self.document["paths"].items() for method, operation in methods.items()}
        self.missing = {name for name, (_, _, operation) in self.operations.items() if "202" in operation["responses"]}

    def begin(self, name, subject=None, /, **body):
        method, path, operation = self.operations[name]
        answer = accept(self.nodes[0], method, path.replace("{id}", str(subject)).replace("{name}", str(subject)), body or None)
        check_against(self.document, operation, answer, name)
        self.missing.discard(name)
        return answer

    def run(self, name, subject=None, /, **body):
        answer = self.begin(name, subject, **body)
        job = expect_result(self.nodes, answer)
        check_against(self.document, self.operations["getJob"][2], send(self.nodes[0], "GET", answer.headers["location"]), job["id"])
        return job

    def get(self, path):
        return send(self.nodes[0], "GET", "/v1/" + path).json()


def tour_of_backups(tour, bucket):
    nodes = tour.nodes
    expect(send(nodes[0], "POST", "/v1/keyspaces", {"name": "spare", "ranges": 1}).status == 201, "a keyspace")
    tour.run("createBackup")
    tour.run("verifyBackup", "latest")
    tour.run("restoreBackup", "latest", keyspace="spare", **{"as": "copy"})
    expect_result(nodes, tour.begin("restoreBackup", "latest"), "failed", "Nothing was written")
    tour.run("deleteBackup", tour.get("backups")[0]["id"])
    expect(send(nodes[0], "PUT", "/v1/backup-schedules/main", {"before_flush": True}).status == 200, "a schedule")
    goes_on = threading.Event()
    bucket.fault = lambda method, target: (goes_on.wait(60), None)[1] if method == "PUT" else None
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        deletions = dict(zip(("spare", "copy"), pool.map(lambda name: tour.begin("deleteKeyspace", name), ("spare", "copy"))))
    (stays, cancelled), (_, deleted) = sorted(deletions.items(), key=lambda one: int(one[1].json()["job"].split("-")[1]), reverse=True)
    tour.run("cancelJob", cancelled.json()["job"])
    goes_on.set()
    expect_result(nodes, cancelled, "cancelled", "it was cancelled")
    expect(tour.get("jobs/" + cancelled.json()["job"])["state"] == "cancelled", "the backup of the deletion")
    expect_result(nodes, deleted)
    expect({one["name"] for one in tour.get("keyspaces")} == {"default", "system", stays}, "the keyspaces")


def every_202_has_a_job(workspace):
    """Fails for an operation whose description has a 202, until it has a case here."""
    bucket = s3_mock.Bucket(SECRET)
    cluster = Cluster(workspace.path, 3, {**QUIET, "admin.token": TOKEN, "cluster.replication_factor": 2, "backup.stores": "main=" + bucket.url,
                                          "backup.credentials_file": credentials(workspace, SECRET)})
    for node in cluster.nodes:
        node.start()
    for node in cluster.nodes:
        node.wait_ready()
        wait_for(lambda: send(node, "POST", "/v1/probe").status == 200, "a probe")
    tour = Tour(cluster.nodes)
    numbers = {send(node, "GET", "/v1/cluster").json()["node"]: node for node in cluster.nodes}
    fill(cluster.nodes[0], size=2000)
    for name in ("flushStorage", "compactStorage"):
        tour.run(name, wait="0s")
    tour.run("startScrub")
    tour.run("createKeyspace", name="moved", prefixes=["key1", "unused:"], ranges=1, move_keys=True)
    tour.run("convertKeyspace", "moved", consensus="zab")
    tour.run("movePrefixes", "default", prefixes=["unused:"])
    expect(send(cluster.nodes[0], "DELETE", "/v1/keyspaces/moved").status == 200, "the deletion")
    tour_of_backups(tour, bucket)

    def holders(number):
        return sorted(replica["node"] for replica in tour.get("ranges/%d" % number)["replicas"])
    tour.run("splitRange", 1)
    expect(len(tour.get("ranges?keyspace=default")) == 5, "the halves")
    old, spare = holders(1), min(set(numbers) - set(holders(1)))
    tour.run("moveRange", 1, to=spare, **{"from": old[0]})
    expect(holders(1) == sorted([old[1], spare]), "the move")
    tour.run("mergeRange", 1)  # The right half has to move first, so this job has three steps.
    expect(len(tour.get("ranges?keyspace=default")) == 4, "the merge")
    follower = min(set(holders(2)) - {tour.get("ranges/2")["leader"]["node"]})
    tour.run("transferRange", 2, to=follower)
    expect(tour.get("ranges/2")["leader"]["node"] == follower, "the transfer")
    tour.run("drainNode", follower)
    expect(tour.get("ranges?leader=%d" % follower) == [], "the drain")
    tour.run("resumeNode", follower)
    tour.nodes = [numbers[1], numbers[2]]
    tour.run("decommissionNode", 3)
    numbers[2].kill()
    tour.nodes = [numbers[1]]
    tour.run("recover", lost=[2], apply=True)
    expect(not tour.missing, "these operations can answer 202, and have no case in this test: %s" % sorted(tour.missing))


def overtaken_jobs(workspace):
    """Every node reports a cancelled move, decommission or scrub as cancelled, also after a restart or a later job."""
    cluster = Cluster(workspace.path, 3, QUIET).start()
    first = cluster.nodes[0]
    fill(first, 160)  # The rate limit delays a snapshot only after its first chunk of 256 KiB.
    new = id_of(join(cluster, QUIET))
    set_everywhere(first, "cluster.snapshot_bytes_per_second", "16KiB")
    move = accept(first, "POST", "/v1/ranges/1/move", {"from": 2, "to": new})
    expect(send(cluster.nodes[1], "GET", move.headers["location"] + "?wait=50ms").json()["state"] == "running", "a wait that ends before the job")
    way_back = accept(cluster.nodes[2], "DELETE", move.headers["location"])
    expect_result(cluster.nodes, move, "cancelled", "an operator has cancelled")
    expect_result(cluster.nodes, way_back)
    expect(send(first, "DELETE", move.headers["location"]).status == 409, "a second cancellation")
    expect("an operator has cancelled" in cairnd_at(first, "job", "wait", move.json()["job"], code=1), "the command line")
    cairnd_at(first, "job", "wait", way_back.json()["job"])

    for _ in range(2):  # The second decommission has the same id, and must not show the result of the first.
        leaving = accept(first, "POST", "/v1/nodes/2/decommission")
        for node in cluster.nodes:
            expect(send(node, "GET", leaving.headers["location"]).json()["state"] == "running", "the decommission at node %d" % node.number)
        accept(first, "POST", "/v1/nodes/2/resume")
        expect_result(cluster.nodes, leaving, "cancelled", "resumed")
    set_everywhere(first, "cluster.snapshot_bytes_per_second", "64MiB")
    rest(cluster)

    send(first, "POST", "/v1/storage/flush")
    set_everywhere(first, "storage.scrub_bytes_per_second", "64KiB")
    for path in (None, "/v1/storage/scrub?on=1"):
        scrub = accept(first, "POST", "/v1/storage/scrub")
        expect(send(cluster.nodes[1], "DELETE", path or scrub.headers["location"]).status in (200, 202), "the cancellation of a scrub")
        expect_result(cluster.nodes, scrub, "cancelled", "cancelled")
    listed = {job["id"]: job["state"] for job in send(first, "GET", "/v1/jobs?all=true").json()}
    expect((listed[move.json()["job"]], listed[scrub.json()["job"]]) == ("cancelled", "cancelled"), "the list of all jobs: %s" % listed)

    # The other nodes still know the move. Only the first one knew its scrub.
    first.terminate()
    wait_for(lambda: send(cluster.nodes[1], "GET", scrub.headers["location"]).status == 503, "that the owner of the job is down")
    first.start()
    cluster.wait_ready()
    expect_result(cluster.nodes, move, "cancelled", "an operator has cancelled")
    expect({send(node, "GET", scrub.headers["location"]).status for node in cluster.nodes} == {404}, "a job of an earlier process")
    late = join(cluster, QUIET)
    expect_result([late], way_back)
    expect(send(late, "GET", "/v1/jobs/range-1-99?wait=30s").status == 404, "a job that never was")


def limits(workspace):
    """The wait for a job is bounded in time and in waiters, and only the last 500 results are kept."""
    node = single(workspace, {**QUIET, "storage.scrub_bytes_per_second": "64KiB"})
    fill(node, 200)
    send(node, "POST", "/v1/storage/flush")
    path = accept(node, "POST", "/v1/storage/scrub").headers["location"]
    for wait in ("61s", "5", "soon", "-1s"):
        answer = send(node, "GET", "%s?wait=%s" % (path, wait))
        expect(answer.status == 400 and answer.json()["field"] == "wait", "wait=%s: %s" % (wait, answer.body))
    for wrong in ("scrub-1-1@", "scrub-1-1@9", "@1", "scrub-9-9@1", "%ff@1"):
        expect(send(node, "GET", "/v1/jobs/" + wrong).status == 404, "the job " + wrong)
    with concurrent.futures.ThreadPoolExecutor(33) as pool:
        waiters = [pool.submit(send, node, "GET", path + "?wait=60s") for _ in range(33)]
        refused = next(concurrent.futures.as_completed(waiters)).result()
        expect(refused.status == 503 and "retry-after" in refused.headers, "one waiter too many: %s" % refused.body)
        accept(node, "DELETE", path)
        states = [waiter.result().json().get("state") for waiter in waiters]
    expect(states.count("cancelled") == 32, "the waiters: %s" % states)
    expect(send(node, "GET", path + "?wait=1s").status == 200, "room for a new waiter")
    paths = [accept(node, "POST", "/v1/nodes/1/resume").headers["location"] for _ in range(501)]
    expect([send(node, "GET", one).status for one in paths[:2]] == [404, 200], "the last 500 results stay")


def stop_beside_waiters(workspace):
    """A node stops cleanly while requests wait for a job. The allocator overwrites freed memory, so that a use of it crashes."""
    node = Cluster(workspace.path, 1, {**QUIET, "storage.scrub_bytes_per_second": "64KiB"}).nodes[0]
    node.start(["env", "MALLOC_CONF=junk:free", "MALLOC_PERTURB_=90"]).wait_ready()
    fill(node, 200)
    send(node, "POST", "/v1/storage/flush")
    path = accept(node, "POST", "/v1/storage/scrub").headers["location"]
    with concurrent.futures.ThreadPoolExecutor(8) as pool:
        for _ in range(8):
            pool.submit(send, node, "GET", path + "?wait=60s")
            expect(send(node, "GET", path + "?wait=70ms").json()["state"] == "running", "the scrub has ended")
        code, _ = node.terminate()
    expect(code == 0, "the node ends with %d" % code)


def answered_requests_free_their_connections(workspace):
    """The handler of a compaction outlives its answer. If it kept the connection, 64 of them would lock the probes out."""
    node = single(workspace, QUIET)
    for _ in range(20):
        expect(send(node, "POST", "/v1/storage/compact?range=1").status == 200, "a compaction")
    held = metrics(node.admin)["cairn_admin_connections"]
    expect(held < 5, "%d connections are open" % held)


def main():
    runner = Runner(__doc__)
    runner.check("every_202_has_a_job", every_202_has_a_job)
    runner.check("overtaken_jobs", overtaken_jobs)
    runner.check("limits", limits)
    runner.check("stop_beside_waiters", stop_beside_waiters)
    runner.check("answered_requests_free_their_connections", answered_requests_free_their_connections)
    runner.finish()


if __name__ == "__main__":
    main()
