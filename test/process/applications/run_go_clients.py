#!/usr/bin/env python3
"""Runs Debian's Go clients in plain, cluster and Sentinel mode, and kills each of three nodes in turn.

No client may get an error before the first kill. Each must write to every range again while the node is still down, and no
acknowledged write may be lost. The printed recovery time lasts from the kill until a client has written all its keys twice, which
takes 0.5 s without a failure. --full kills 12 times."""
import collections
import contextlib
import os
import statistics
import subprocess
import time

from harness.cluster import ROOT, Cluster, Timeout, expect, wait_for
from harness.job_queues import PATIENCE, PROGRAMS, Application, Library
from harness.operations import wait_whole
from harness.runner import Runner

CLIENTS = ["go-redis2-plain", "go-redis2-sentinel", "go-redis5-plain", "go-redis5-cluster", "go-redis5-sentinel",
           "old-redigo-plain", "redigo-plain", "redigo-cluster", "redigo-sentinel"]
KEYS = 12
CLUSTER_PORT_OFFSET = 3000


def build_writer(directory):
    program = os.path.join(directory, "writer_app")
    environment = {**os.environ, "GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOCACHE": os.path.join(ROOT, "build", "go-cache")}
    go = subprocess.run(["go", "build", "-o", program, "writer_app.go"], cwd=PROGRAMS, env=environment, capture_output=True, text=True)
    expect(go.returncode == 0, "go build failed; scripts/setup installs the libraries: " + go.stderr[-1000:])
    return program


def keys_of(name):
    return ["%s:%d" % (name, number) for number in range(KEYS)]


def await_writes(writers):
    """Returns how long each client took to write all its keys twice. The first write may have started earlier."""
    start, seconds = time.monotonic(), {}
    for writer in writers.values():
        writer.read()
    before = {name: writer.done.copy() for name, writer in writers.items()}

    def all_have_written():
        for name, writer in writers.items():
            writer.read()
            if all(writer.done[key] >= before[name][key] + 2 for key in keys_of(name)):
                seconds.setdefault(name, time.monotonic() - start)
        return len(seconds) == len(writers)
    try:
        wait_for(all_have_written, "writes", PATIENCE)
    except Timeout:
        errors = {name: writer.errors.most_common(2) for name, writer in writers.items() if name not in seconds}
        raise Timeout("these clients did not write all their keys within %d s: %s" % (PATIENCE, errors)) from None
    return seconds


def expect_no_lost_write(node, writers):
    with node.client_connection() as client:
        for name, writer in writers.items():
            stored = {"%s %s" % (key, member.decode()) for key in keys_of(name) for member in client("SMEMBERS", key)}
            expect(writer.sent <= stored, "acknowledged writes are lost: %s" % sorted(writer.sent - stored)[:5])


def survive_kills(workspace, kills, settings, seed_offset):
    """Go clients resume their writes after each kill of a node, and no acknowledged write is lost."""
    program = build_writer(workspace.path)
    cluster = Cluster(workspace.path, 3, {"cluster.ranges": 3, **settings}).start()
    wait_whole(cluster)
    writers, recoveries = {}, collections.defaultdict(list)
    with contextlib.ExitStack() as stack:
        for name in CLIENTS:
            expect(len({cluster.range_of(key)["id"] for key in keys_of(name)}) == 3, "the keys of %s do not cover all ranges" % name)
            addresses = ["127.0.0.1:%d" % (port + (seed_offset if name.endswith("cluster") else 0)) for port in cluster.ports()]
            writers[name] = Application(Library(name, (), "", [[program, name, str(KEYS), *addresses]]), workspace.path, os.environ)
            stack.callback(writers[name].stop)
        await_writes(writers)
        for kill in range(kills):
            victim, survivor = cluster.nodes[kill % 3], cluster.nodes[(kill + 1) % 3]
            for writer in writers.values():
                writer.kills += 1
            victim.kill()
            for name, seconds in await_writes(writers).items():
                recoveries[name].append(seconds)
            expect_no_lost_write(survivor, writers)
            victim.start().wait_ready(PATIENCE)
            wait_whole(cluster)
            await_writes(writers)
            expect_no_lost_write(victim, writers)
    for name, writer in writers.items():
        print("  %s: %d acknowledged writes, %d errors, median recovery %.1f s, longest %.1f s" % (
            name, len(writer.sent), writer.errors.total(), statistics.median(recoveries[name]), max(recoveries[name])), flush=True)


def main():
    runner = Runner(__doc__)
    kills = runner.rounds(3, 12)
    runner.check("go_clients_default", lambda workspace: survive_kills(workspace, kills, {}, 0))
    runner.check("go_clients_standalone", lambda workspace: survive_kills(workspace, kills, {"client.mode": "standalone"}, CLUSTER_PORT_OFFSET))
    runner.check("go_clients_own_master", lambda workspace: survive_kills(workspace, kills, {"cluster.sentinel_master": "self"}, 0))
    runner.finish()


if __name__ == "__main__":
    main()
