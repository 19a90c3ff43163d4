#!/usr/bin/env python3
"""Checks that go wrong in each of the ways that the runner must tell apart, for run_gate.py.

Each goes wrong only at its first attempt, so a retry would hide it. ATTEMPTS names the folder that counts the attempts."""
import concurrent.futures
import os
import signal
import threading

from harness import cluster
from harness.busy_client import BusyClient
from harness.cluster import Cluster, expect, wait_for
from harness.load import Load
from harness.runner import Runner

cluster.GRACE_S = 0.2


def late(_):
    wait_for(lambda: False, "something that never comes", 0.05)


def hangs(_):
    try:
        threading.Event().wait(60)
    except Exception:
        pass


def unexpected_exception(_):
    raise ZeroDivisionError("a mistake in the test")


def wrong_reply(_):
    expect(False, "a wrong reply")


def wrong_reply_then_late_cleanup(workspace):
    try:
        wrong_reply(workspace)
    finally:
        late(workspace)


def wrong_reply_in_a_thread(workspace):
    thread = threading.Thread(target=wrong_reply, args=(workspace,))
    thread.start()
    thread.join()
    late(workspace)


def write_never_shows(workspace):
    with Cluster(workspace.path, 1).start().nodes[0].client_connection() as client:
        wait_for(lambda: client("GET", "k") == b"v", "the write", 0.05)


def wrong_reply_in_a_pool(workspace):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        pool.submit(wrong_reply, workspace)
    late(workspace)


def client_has_given_up(workspace):
    BusyClient(Cluster(workspace.path, 1).start().nodes[0].client, lambda *_: wrong_reply(workspace)).join()
    late(workspace)


def writes_lost_before_a_timeout(workspace):
    cluster = Cluster(workspace.path, 1).start()
    load = Load(cluster.ports(), keys=100, read_share=0)
    load.start()
    wait_for(lambda: load.writes, "a write")
    load.quiesce()
    with cluster.nodes[0].client_connection() as client:
        client("FLUSHALL")
    late(workspace)


def crash_and_restart(workspace):
    node = Cluster(workspace.path, 1).start().nodes[0]
    node.process.send_signal(signal.SIGABRT)
    node.process.wait()
    node.start()
    late(workspace)


def main():
    runner = Runner(__doc__)

    def add(name, fault, faulty_attempts=1):
        def attempt(workspace):
            with open(os.path.join(os.environ["ATTEMPTS"], name), "a") as attempts:
                attempts.write("x")
                is_faulty = attempts.tell() <= faulty_attempts
            if is_faulty:
                fault(workspace)
        runner.check(name, attempt)
    for check in (hangs, unexpected_exception, wrong_reply, wrong_reply_then_late_cleanup, wrong_reply_in_a_thread, write_never_shows,
                  wrong_reply_in_a_pool, client_has_given_up, writes_lost_before_a_timeout, crash_and_restart):
        add(check.__name__ + ".", check)
    for number in range(4):
        add("late_%d" % number, late)
    add("always_late", late, 9)
    add("good", late, 0)
    runner.finish()


if __name__ == "__main__":
    main()
