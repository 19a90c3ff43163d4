#!/usr/bin/env python3
"""Job queues, locks, rate limiters, sessions, Socket.IO and a client-side cache run unchanged: on redis-server, on three nodes
with one range, and with hash slots through plain clients and through cluster clients. Then the leader of their keys is killed.
--full adds Sidekiq and Laravel, and more kills, which also hit the clients' own node and redis-server. A library that survives
a kill only by luck (the END_ sets below) meets that kill only with --full.

The programs in libraries/ work until they are ended. They read PORTS, CLIENT (plain or cluster) and TAG. With STOCK
they keep their library's timeouts, and use the databases 1 and 2 where that is usual. They print:
  ok FEATURE       the feature has worked once more
  sent KIND N      the submission of a job was acknowledged
  ran KIND N       a worker ran it
  error TEXT       the library gave the application an error; allowed only after a kill
  wrong TEXT       a promise of the library was broken"""
import contextlib
import os
import time

from harness.cluster import Cluster, Workspace, expect, wait_for
from harness.job_queues import (ANYWHERE, HEAVY_PACKAGES, LIBRARIES, MODULES, PATIENCE, Application, freeze, install_modules,
                                missing_packages, settle)
from harness.redis_server import RedisServer
from harness.runner import Runner

TAG = "{app}"
# These can end or hang when redis-server is killed. The same fate on Cairn is printed as a note.
END_WITH_A_WRITE = {"rq", "celery"}  # whose outcome is lost
END_WITH_THEIR_CONNECTION = {"socketio_node_redis"}


class DurableRedis(RedisServer):
    """It syncs every write, so that a kill loses nothing."""

    def __init__(self, directory):
        super().__init__(directory, "--appendonly", "yes", "--appendfsync", "always", "--logfile", "log")
        self.ports = [self.port]

    def kill_leader(self):
        freeze(self.process)
        self.stop()
        self.start()


class Nodes:
    """Three nodes. `ports` are those of the two that do not lead the tag at first."""

    def __init__(self, directory, sharding):
        self.cluster = Cluster(directory, 3, {"cluster.sharding": sharding, "client.close_if_indeterminate": True}).start(PATIENCE)
        leader = self.cluster.leader_of(TAG)
        self.ports = [port for port in self.cluster.ports() if port != leader.client]

    def stop(self):
        self.cluster.kill()

    def kill_leader(self):
        leader = self.cluster.leader_of(TAG)
        freeze(leader.process)
        leader.kill()
        wait_for(lambda: self.cluster.leader_of(TAG) is not leader, "another leader", PATIENCE)
        leader.start().wait_ready(PATIENCE)


def weak_on_redis_too(name, connections_break):
    return name in END_WITH_A_WRITE or (connections_break and name in END_WITH_THEIR_CONNECTION)


def report(runner, check, application, fault, connections_break):
    name = application.library.name
    if application.errors:
        print("  %s saw %s" % (name, dict(application.errors)))
        application.errors.clear()
    if not fault and application.due - application.ran:
        print("  %s has lost %s" % (name, sorted(application.due - application.ran)))
    if fault and application.kills and weak_on_redis_too(name, connections_break):
        print("note: %s: %s" % (check, fault), flush=True)
    else:
        runner.check(check, lambda _: expect(not fault, "%s; see %s.*" % (fault, application.path)))


def run_layout(runner, layout, libraries):
    """All libraries share the servers and their kills. A library that has failed takes no further part."""
    workspace = Workspace("libraries_" + layout)
    with contextlib.ExitStack() as stack:
        servers = DurableRedis(workspace.path) if layout == "redis" else Nodes(workspace.path, "whole" if layout == "whole" else "hash")
        stack.callback(servers.stop)
        environment = {**os.environ, "NODE_PATH": os.path.join(MODULES, "node_modules"), "PORTS": ",".join(map(str, servers.ports)),
                       "CLIENT": "cluster" if layout == "cluster" else "plain", "TAG": TAG if layout in ("hash", "cluster") else ""}
        applications = [Application(library, workspace.path, environment) for library in libraries]
        for application in applications:
            stack.callback(application.stop)

        def stage(suffix, kills, connections_break=False):
            for application in applications:
                name = application.library.name
                if kills and not runner.arguments.full and weak_on_redis_too(name, connections_break):
                    print("  %s meets this kill only with --full" % name)
                    application.stop()
            running = [application for application in applications if application.processes]
            began, faults, failed = time.monotonic(), {}, runner.failed
            for _ in range(kills or 1):
                if kills and running:
                    for application in running:
                        application.kills += 1
                    servers.kill_leader()
                faults.update(settle([application for application in running if application not in faults]))
            print("  %s%s: %.1f s" % (layout, suffix, time.monotonic() - began))
            for application in running:
                report(runner, check_name(layout, application.library) + suffix, application, faults.get(application), connections_break)
            workspace.keep |= runner.failed > failed

        stage("", 0)
        if layout != "redis":
            stage("_kill", 1, layout == "cluster")
        if runner.rounds(0, 3):
            stage("_more_kills", runner.rounds(0, 3), True)


def check_name(layout, library):
    return "libraries_%s_%s" % (layout, library.name)


def main():
    runner = Runner(__doc__)
    libraries = []
    install_modules()
    for library in LIBRARIES:
        if library.name in HEAVY_PACKAGES and not runner.arguments.full:
            runner.skip("libraries_" + library.name, "only --full asks for " + " and ".join(HEAVY_PACKAGES[library.name]))
            continue
        missing = missing_packages(library)
        if missing:
            runner.check("libraries_packages_" + library.name, lambda _: expect(False, "apt-get install " + " ".join(missing)))
        else:
            libraries.append(library)
    for layout in ("redis", *ANYWHERE):
        chosen = [library for library in libraries if layout in ("redis", *library.layouts) and runner.wants(check_name(layout, library))]
        if chosen:
            run_layout(runner, layout, chosen)
    runner.finish()


if __name__ == "__main__":
    main()
