#!/usr/bin/env python3
"""Applications that were written for one Redis run on the default cluster: plain clients, no tag, no setting.

BullMQ, Celery and RQ (the programs of run_libraries.py) work through one node, while ranges split and the other nodes are
killed. They get no error, and every job runs exactly once. --full adds Sidekiq, Laravel's queue and cache, Django's cache,
more kills, and all that with `cluster.sharding: whole`. Everything runs both with 16 named ranges, where keys of several slots
make transactions, and with the default settings, where the ranges merge to one before the first split and kill.

The data commands of five job queues (recorded in test/process/applications/recordings) get the same replies from Cairn as from
redis-server and leave the same keys. Exceptions, beside the order of unordered replies:
- XADD's `*` ids come from each server's clock: only their form is compared, and XREAD goes on from the last id it got.
- Times to live are a day longer, so that none runs out, and may differ at the end by the time that the replay took.
- Blocking commands wait 10 ms: one connection sends everything, so nothing can arrive meanwhile."""
import contextlib
import json
import os
import random
import re
import time

from harness.cluster import ROOT, Cluster, expect, wait_for
from harness.collection_comparison import CONTENT, ask
from harness.job_queues import HEAVY_PACKAGES, LIBRARIES, MODULES, Application, Library, freeze, install_modules, missing_packages, settle
from harness.operations import get, id_of, order, post, rest
from harness.redis_server import redis_port
from harness.runner import Runner
from harness.typed_resp import Client, Error

QUEUES = {"sidekiq": ["queue:default"], "celery": ["celery"], "rq": ["rq:queue:default"], "laravel": ["queues:default"],
          "bullmq": ["bull:jobs:wait", "bull:jobs:prioritized"]}
RUNS = 5  # four jobs, one of them twice
DAY = 86400
READ = {**CONTENT, b"string": ["GET"]}
LIVE = [library for library in LIBRARIES if library.name in QUEUES] + [
    Library("laravel_cache", (), "many counter lock tags", [["php", "laravel_cache_app.php"]]),
    Library("django", (), "many counter add", [["/usr/bin/python3", "django_app.py"]])]
SPLITS = 4  # before each kill
DEFAULTS = {"cluster.ranges": None}


def adapted(argv, last_ids):
    name, argv = argv[0], list(argv)
    if name in ("BLPOP", "BRPOP", "BZPOPMIN"):
        argv[-1] = "0.01"
    elif name == "XREAD":  # BLOCK ms STREAMS key id
        argv[2], argv[5] = "10", last_ids.get(argv[4], "0")
    elif name in ("EXPIRE", "SETEX", "PEXPIRE", "PSETEX"):
        argv[2] = str(int(argv[2]) + DAY * (1000 if name[0] == "P" else 1))
    elif name == "SET":
        for i in range(4, len(argv)):
            if unit := {"EX": 1, "PX": 1000}.get(argv[i - 1].upper()):
                argv[i] = str(int(argv[i]) + DAY * unit)
    return argv


def comparable(name, reply):
    if not isinstance(reply, list):
        return type(reply).__name__, re.sub(rb"^\d{13}-\d+$", b"id", reply) if name[0] == "X" and type(reply) is bytes else reply
    items = [comparable("SMEMBERS" if name == "SSCAN" else name, item) for item in reply]
    if name == "HGETALL":
        return sorted(zip(items[::2], items[1::2], strict=True))
    return sorted(items) if name in ("SMEMBERS", "KEYS") else items


def replay(client, commands):
    """Yields (command, reply): the replies of an EXEC one by one, and at the end what each key holds."""
    queued, last_ids = [], {}
    for argv in commands:
        reply = ask(client, [adapted(argv, last_ids)])[0]
        expect(not isinstance(reply, Error), "%.300r answers %r" % (argv, reply))
        if argv[0] == "EXEC":
            expect(reply is not None, "aborted: %.300r" % queued)
            yield from zip(queued[1:], reply, strict=True)
            queued = []
        elif queued or argv[0] == "MULTI":
            queued.append(argv)
            yield ["MULTI", *argv], reply
        else:
            yield argv, reply
            if argv[0] == "XREAD" and reply:
                last_ids[argv[4]] = reply[0][1][-1][0]
    yield ["KEYS", "*"], (keys := client("KEYS", "*"))
    for key in sorted(keys):
        yield ["TYPE", key], (kind := client("TYPE", key))
        name, *rest = READ[bytes(kind)]
        for argv in ([name, key, *rest], ["TTL", key]):
            yield argv, client(*argv)


def compare(workspace, name, settings):
    """An application's recorded commands get the replies of Redis through each node."""
    with open("%s/test/process/applications/recordings/%s.jsonl" % (ROOT, name)) as lines:
        commands = [json.loads(line) for line in lines]
    cluster = Cluster(workspace.path, 3, settings).start()
    with redis_port() as port:
        for our_port in cluster.ports():  # the leader and both followers
            began, popped = time.monotonic(), 0
            replays = [replay(Client("127.0.0.1", p), [["FLUSHALL"], *commands]) for p in (our_port, port)]
            for (argv, ours), (_, theirs) in zip(*replays, strict=True):
                close = argv[0] == "TTL" and theirs > 0 and abs(ours - theirs) <= 1 + time.monotonic() - began
                expect(close or comparable(argv[0], ours) == comparable(argv[0], theirs),
                       "%.300r\n  cairn %.700r\n  redis %.700r" % (argv, ours, theirs))
                popped += bool("POP" in argv[0] and argv[1] in QUEUES[name] and ours)
            expect(popped == RUNS, "%d jobs popped, not %d" % (popped, RUNS))


def split_and_kill(cluster, victim, chance):
    """The victim leads a range when it dies, and splits are under way. Returns how many were granted."""
    ranges = get(cluster, "/v1/ranges?keyspace=default")
    if not cluster.ranges_led_by(victim):
        order(cluster, "/v1/ranges/%d/transfer?to=%d" % (chance.choice(ranges)["id"], id_of(victim)))
        wait_for(lambda: cluster.ranges_led_by(victim), "node %d leads a range" % victim.number)
    ranges = [one for one in get(cluster, "/v1/ranges") if one["keyspace"] != "system"]
    splits = sum(post(cluster, "/v1/ranges/%d/split" % chance.choice(ranges)["id"])[0] == 202 for _ in range(SPLITS))
    freeze(victim.process)
    victim.kill()
    return splits


def live(workspace, libraries, settings, kills):
    """Real job queues and applications run every job once while ranges split and nodes are killed, unless they requeue it."""
    install_modules()
    missing = sorted({package for library in libraries for package in missing_packages(library)})
    expect(not missing, "apt-get install " + " ".join(missing))
    cluster = Cluster(workspace.path, 3, settings).start()
    environment = {**os.environ, "NODE_PATH": os.path.join(MODULES, "node_modules"), "PORTS": str(cluster.nodes[0].client),
                   "CLIENT": "plain", "TAG": "", "STOCK": "1"}
    chance, splits, faults, merged_by = random.Random(1), 0, {}, time.monotonic() + 90
    with contextlib.ExitStack() as stack:
        applications = [Application(library, workspace.path, environment) for library in libraries]
        for application in applications:
            stack.callback(application.stop)
        faults.update(settle(applications))
        while settings == DEFAULTS and not faults and len(cluster.ranges()) > 1:
            expect(time.monotonic() < merged_by, "the ranges have not merged to one")
            faults.update(settle(applications))
        for kill in range(kills):
            victim = cluster.nodes[1 + kill % 2]
            splits += split_and_kill(cluster, victim, chance)
            faults.update(settle([application for application in applications if application not in faults]))
            victim.start()
            cluster.wait_ready().wait_caught_up()
            rest(cluster)
    for application in applications:
        if len(twice := sorted(application.ran_again & application.sent)) > application.requeued():
            faults.setdefault(application, "jobs have run twice: %s" % twice[:5])
    expect(not faults, "; ".join("%s: %s" % (application.library.name, fault) for application, fault in faults.items()))
    expect(splits or "cluster.sharding" in settings, "no range has split")
    jobs = ", ".join("%s %d" % (one.library.name, len(one.due) or sum(one.done.values())) for one in applications)
    print("  %d kills, %d splits; jobs or requests: %s" % (kills, splits, jobs), flush=True)


def main():
    runner = Runner(__doc__)
    full = runner.arguments.full
    libraries = [library for library in LIVE if full or library.name not in HEAVY_PACKAGES]
    layouts = {"hash": {}, "default": DEFAULTS, **({"whole": {"cluster.sharding": "whole"}} if full else {})}
    for layout, settings in layouts.items():
        # A replay ends before any range merges, so it begins with the one range that the default settings lead to.
        replayed = {"cluster.ranges": 1} if settings == DEFAULTS else settings
        for name in QUEUES:
            runner.check("applications_%s_%s" % (layout, name), lambda w: compare(w, name, replayed))
        runner.check("applications_%s_live" % layout, lambda w: live(w, libraries, settings, runner.rounds(1, 10)))
    runner.finish()


if __name__ == "__main__":
    main()
