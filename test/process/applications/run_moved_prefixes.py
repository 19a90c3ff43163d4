#!/usr/bin/env python3
"""Real libraries do not notice that some of their keys are in other keyspaces.

  bullmq   BullMQ runs while some of its keys move into Raft, Multi-Paxos and ZAB keyspaces and back, the second time with a dead
           node. It gets no error, and every job runs exactly once.
  django   django-redis deletes by pattern and clears a cache whose pages have moved, with the same results as on redis-server."""
import contextlib
import os
import subprocess

from harness.backup_place import Place
from harness.cluster import Workspace, expect
from harness.job_queues import LIBRARIES, MODULES, PROGRAMS, Application, install_modules, settle
from harness.redis_server import redis_port
from harness.runner import Runner

# Each script of BullMQ uses keys with and without these prefixes. The last one takes only some of the jobs.
QUEUE_PREFIXES = {"bull:jobs:wait": "--consensus raft --ranges 2", "bull:jobs:events": "--consensus multipaxos --sharding whole",
                  "bull:jobs:1": "--consensus zab --sharding range"}


def bullmq(workspace: Workspace) -> None:
    install_modules()
    site = Place(workspace, "site", [], 3)
    environment = {**os.environ, "NODE_PATH": os.path.join(MODULES, "node_modules"), "PORTS": str(site.asked.client), "CLIENT": "plain",
                   "TAG": "", "STOCK": "1"}
    with contextlib.ExitStack() as stack:
        queue = Application(next(library for library in LIBRARIES if library.name == "bullmq"), workspace.path, environment)
        stack.callback(queue.stop)

        def expect_progress(moment: str) -> None:
            faults = settle([queue])
            expect(not faults, "%s: %s" % (moment, faults.get(queue)))
        expect_progress("without rules")
        for number, (prefix, settings) in enumerate(QUEUE_PREFIXES.items()):
            site.run("keyspace create part%d --prefix %s %s --move-keys --yes" % (number, prefix, settings))
        expect_progress("with rules")
        for number, prefix in enumerate(QUEUE_PREFIXES):
            if number == 1:
                site.nodes[2].kill()
                expect_progress("with a dead node")
            site.run("keyspace move-prefix --prefix %s --to default --yes" % prefix)
        expect_progress("after the way back")
    expect(not queue.ran_again & queue.sent, "jobs have run twice: %s" % sorted(queue.ran_again & queue.sent)[:5])
    print("  %d jobs, each done once" % len(queue.due), flush=True)


def django(workspace: Workspace) -> None:
    def run(port: int, step: str) -> str:
        done = subprocess.run(["/usr/bin/python3", "django_patterns.py", str(port), step], cwd=PROGRAMS, capture_output=True, text=True, timeout=60)
        expect(done.returncode == 0, "django-redis (apt-get install python3-django-redis): " + done.stderr[-500:])
        return done.stdout
    site = Place(workspace, "site", [], 3)
    with redis_port() as reference:
        for port in site.asked.client, reference:
            run(port, "fill")
        site.run("keyspace create pages --prefix :1:page --max-bytes 1GiB --eviction allkeys-lfu --move-keys --yes")
        ours, theirs = run(site.nodes[1].client, "delete"), run(reference, "delete")
    expect(ours == theirs and "after clear: 0" in ours, "%s; on Redis: %s" % (ours, theirs))
    print("  " + "; ".join(ours.splitlines()), flush=True)


def main() -> None:
    runner = Runner(__doc__)
    runner.check("moved_prefixes_bullmq", bullmq)
    if runner.arguments.full:
        runner.check("moved_prefixes_django", django)
    else:
        runner.skip("moved_prefixes_django", "only --full asks for python3-django-redis")
    runner.finish()


if __name__ == "__main__":
    main()
