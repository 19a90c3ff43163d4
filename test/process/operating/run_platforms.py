#!/usr/bin/env python3
"""Cairn on other systems: plain CMake, the commands of the README on a bare Debian 13, and an ARM64 node under qemu in a cluster
with nodes of this machine. `scripts/build arm64 cairnd` makes that node.
"""
import glob
import json
import os
import random
import re
import shutil
import struct
import subprocess
import time

from harness.cluster import ROOT, Cluster, Node, Skipped, expect, free_base, metrics, need_root, wait_for
from harness.machine import ENVIRONMENT, System, must, run
from harness.operations import id_of, post
from harness.resp import Client
from harness.runner import Runner
from harness.sample_data import content, every_type, run_all

ARM_BINARY = os.path.join(ROOT, "build", "arm64", "cairnd")
QEMU = ["qemu-aarch64", "-L", os.path.join(ROOT, "build", "arm64-root")]
DIMENSIONS = 40


# ---- building ----

def configure(workspace):
    """Without any option CMake builds an optimized cairnd and no tests, and a warning is no error."""
    folder = workspace.sub("build")
    must(["cmake", "-S", ROOT, "-B", folder, "-G", "Ninja"])
    commands = must(["ninja", "-C", folder, "-t", "commands", "all"])
    [main_unit] = [line for line in commands.splitlines() if line.endswith("server/main.cc")]
    expect(" -O2 " in main_unit and "-Werror" not in commands, "the flags: %s" % main_unit)
    expect(not re.search(r" -o test/|_zoo", commands), "the default target has tests")

    [c_lua] = glob.glob("/usr/lib/*/liblua5.1.so")
    refused = run(["cmake", "-B", folder, "-S", ROOT, "-DCAIRN_LUA_LIBRARY=" + c_lua])
    expect(refused.returncode != 0 and "compiled as C," in " ".join(refused.stderr.split()), "with a Lua in C: %s" % refused.stderr)

    nowhere = ["-DCMAKE_FIND_ROOT_PATH=" + workspace.sub("empty"), "-DCMAKE_FIND_ROOT_PATH_MODE_LIBRARY=ONLY"]
    refused = run(["cmake", "-S", ROOT, "-B", workspace.sub("bare"), "-G", "Ninja", *nowhere])
    expect(re.search(r"apt-get install libfmt-dev .* libzstd-dev", refused.stderr), "without libraries: %s" % refused.stderr)


def install_compiler(system):
    """Installs GCC and CMake as docs/operating/installing.md does, and returns the environment that names them."""
    for name, package in (("gcc", "gxx=16"), ("cmake", "cmake=4.4")):
        must(["micromamba", "create", "-y", "-p", system.root + "/root/" + name, "--relocate-prefix", "/root/" + name, "--always-copy",
              "-c", "conda-forge", package])
    return {**ENVIRONMENT, "HOME": "/root", "PATH": "/root/cmake/bin:" + ENVIRONMENT["PATH"], "CXX": "/root/gcc/bin/g++ --sysroot=/"}


def readme_on_debian_13(workspace):
    """On a bare Debian 13, a fresh clone runs a demo and passes scripts/test."""
    need_root("a bare system")
    if not shutil.which("micromamba"):
        raise Skipped("it needs micromamba, because Debian 13 has no GCC 16")
    system = System(workspace.sub("system"), "trixie")
    environment = install_compiler(system)
    system.apt("install", "git")
    must(["git", "clone", "--quiet", "--bare", "file://" + ROOT, system.root + "/srv/cairn.git"])
    system.must("git", "clone", "--quiet", "file:///srv/cairn.git", "/root/cairn")

    def start(command):
        return subprocess.Popen([*system.prefix(), "sh", "-c", "cd /root/cairn && exec " + command], env=environment,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    port, lines, began = free_base(3), [], time.monotonic()
    with start("scripts/run --port %d" % port) as demo:
        try:
            expect(any(lines.append(line) or line.startswith("READY") for line in demo.stdout), "scripts/run: %s" % "".join(lines[-40:]))
            with Client(port) as first, Client(port + 2) as third:
                expect(first("SET", "user:42", "ada") == b"OK" and third("GET", "user:42") == b"ada", "SET and GET")
        finally:
            demo.terminate()
    print("  scripts/run: READY after %.0f s" % (time.monotonic() - began), flush=True)
    with start("scripts/test") as tests:
        lines = tests.stdout.read().splitlines()
    expect(tests.returncode == 0 and " 0 failed" in lines[-1], "scripts/test: %s" % " | ".join(lines[-40:]))
    print("".join("  %s\n" % line for line in lines if "skipped" in line.lower()) + "  scripts/test: " + lines[-1], flush=True)


# ---- ARM64 ----

def start_on_arm(node):
    if not os.path.exists(ARM_BINARY):
        raise Skipped("it needs `scripts/build arm64 cairnd`")
    return node.start(QEMU, ARM_BINARY)


def vector(chance):
    return struct.pack("<%df" % DIMENSIONS, *(chance.uniform(-1, 1) for _ in range(DIMENSIONS)))


def writes(prefix):
    """Every data type, with bytes above 127 and with floating point. Keys of modules are not among those of content()."""
    chance = random.Random(prefix)
    commands = [command for command in every_type(prefix, 300) if command[0] not in ("XREADGROUP", "XGROUP")]  # These store times.
    for i in range(200):
        word = chance.randbytes(6)
        commands += [("SET", prefix.encode() + word, word), ("PFADD", prefix + "hll", word), ("SETBIT", prefix + "bits", chance.randrange(9000), 1),
                     ("ZADD", prefix + "lex", 0, word), ("ZINCRBY", prefix + "sum", chance.random(), "m"), ("BF.ADD", prefix + "bloom", word),
                     ("GEOADD", prefix + "geo", chance.uniform(-20, 20), chance.uniform(-20, 20), word),
                     ("TS.ADD", prefix + "series", 1000 + i * 7, chance.gauss(0, 1e3)),
                     ("HSET", "doc:%s%d" % (prefix, i), "v", vector(chance), "name", "Ärger%d" % (i % 7), "n", chance.random())]
    return commands + [("JSON.SET", prefix + "json", "$", json.dumps({"ä": [1, 0.1, "ß"], "n": 0.3})), ("JSON.NUMMULTBY", prefix + "json", "$.n", 0.7),
                       ("EVAL", "redis.call('SET', KEYS[1], cjson.encode({0.1 * 3 + 0.7, bit.tobit(-5), ('\\200'):byte()}))", 1, prefix + "lua")]


def questions(prefix):
    chance = random.Random(prefix)
    nearest = [("FT.SEARCH", "docs", "*=>[KNN 10 @v $p AS d]", "PARAMS", 2, "p", vector(chance), "SORTBY", "d", "RETURN", 1, "d", "DIALECT", 2)
               for _ in range(5)]
    return nearest + [("PFCOUNT", prefix + "hll"), ("BITCOUNT", prefix + "bits"), ("ZRANGE", prefix + "lex", "[a", "+", "BYLEX"),
                      ("BF.INFO", prefix + "bloom"), ("BF.MEXISTS", prefix + "bloom", *(chance.randbytes(6) for _ in range(500))),
                      ("GEOSEARCH", prefix + "geo", "FROMLONLAT", 1, 2, "BYBOX", 2000, 1500, "km", "ASC", "WITHDIST"),
                      ("TS.RANGE", prefix + "series", "-", "+"), ("TS.RANGE", prefix + "series", "-", "+", "AGGREGATION", "std.p", 100),
                      ("JSON.GET", prefix + "json"), ("FT.SEARCH", "docs", "@name:{ärger3}", "SORTBY", "n", "NOCONTENT", "LIMIT", 0, 50)]


class WithoutModuleKeys:
    """A client for content(), which knows only the types of Redis itself."""

    def __init__(self, client):
        self.client = client

    def __call__(self, *words):
        reply = self.client(*words)
        return [key for key in reply if not key.endswith((b"json", b"bloom", b"series"))] if words[0] == "KEYS" else reply


def lead(cluster, node):
    def leads_all():
        others = [one for one in cluster.ranges(node) if (one["leader"] or {}).get("client_addr") != "127.0.0.1:%d" % node.client]
        for one in others:
            post(cluster, "/v1/ranges/%d/transfer?to=%d" % (one["id"], id_of(node)))
        return not others
    wait_for(leads_all, "node %d to lead" % node.number, 60, 0.2)


def arm64_in_a_cluster(workspace):
    """The same commands go to a single node of this machine. Each leader must answer as that node does."""
    settings = {"cluster.ranges": 1, "cluster.follow_clients": False, "storage.memtable_bytes": 1 << 20, "storage.log_budget_bytes": 32 << 20}
    cluster = Cluster(workspace.path, settings=settings)
    first, second, arm = cluster.nodes
    start_on_arm(arm)
    for node in (first, second):
        node.start()
    cluster.wait_ready(90)
    reference = Node(workspace.sub("reference"), free_base(), 4, settings, ["--bootstrap"]).start().wait_ready()
    prefixes = []

    def write(leader, commands):
        lead(cluster, leader)
        for node in (leader, reference):
            with node.client_connection(120) as client:
                run_all(client, commands)

    def write_every_type(leader):
        prefixes.append("p%d:" % len(prefixes))
        write(leader, writes(prefixes[-1]))

    def compare(leader):
        lead(cluster, leader)
        with leader.client_connection(120) as ours, reference.client_connection() as theirs:
            for question in (question for prefix in prefixes for question in questions(prefix)):
                answer, wanted = ours(*question), theirs(*question)
                expect(answer == wanted and not isinstance(answer, str), "node %d: %s gives %.300r, not %.300r" % (leader.number, question[:3], answer, wanted))
            expect(content(WithoutModuleKeys(ours)) == content(WithoutModuleKeys(theirs)), "node %d has other keys" % leader.number)

    write(first, [("FT.CREATE", "docs", "PREFIX", 1, "doc:", "SCHEMA", "name", "TAG", "n", "NUMERIC", "SORTABLE",
                   "v", "VECTOR", "FLAT", 6, "TYPE", "FLOAT32", "DIM", DIMENSIONS, "DISTANCE_METRIC", "COSINE")])
    for node in cluster.nodes:
        write_every_type(node)
    for sender, receiver in ((first, arm), (arm, first)):
        lead(cluster, sender)
        receiver.kill()
        write_every_type(sender)
        write(sender, [("SET", "filler%d" % i, random.Random(i).randbytes(200_000)) for i in range(400)])  # The log is shortened.
        start_on_arm(receiver) if receiver is arm else receiver.start()
        wait_for(lambda: metrics(receiver.admin)['cairn_consensus_snapshots_total{direction="in",result="ok"}'] >= 1, "a snapshot", 60, 0.2)
        wait_for(lambda: metrics(sender.admin)['cairn_consensus_snapshots_total{direction="out",result="ok"}'] >= 1, "the sender of the snapshot", 60, 0.2)
        cluster.wait_ready(90)
    for node in cluster.nodes:
        compare(node)


def arm64_gives_memory_back(workspace):
    """jemalloc has pages of 64 KiB there. With the kernel's 4 KiB, a node would see only a sixteenth of what it can give back."""
    node = start_on_arm(Node(workspace.path, free_base(), 1, {"memory.budget": "2GiB"}, ["--bootstrap"])).wait_ready(90)

    def resident_mib():
        with open("/proc/%d/statm" % node.pid) as statm:
            return int(statm.read().split()[1]) * os.sysconf("SC_PAGESIZE") >> 20

    def queue_25_mib():
        client = node.client_connection(60)
        client.pipeline([("MULTI",)] + [("SET", "k", b"x" * (256 << 10))] * 100)
        return client
    staying = [queue_25_mib() for _ in range(3)]
    before, leaving = resident_mib(), [queue_25_mib() for _ in range(8)]
    peak = resident_mib()
    for client in leaving:
        client("DISCARD")
    expect(peak > before + 150, "the peak of %d MiB" % peak)
    wait_for(lambda: resident_mib() <= before + 64, "the memory to be given back", 60, 0.5)
    print("  resident: %d MiB before, %d at the peak, %d afterwards" % (before, peak, resident_mib()), flush=True)
    expect(all(client("DISCARD") == b"OK" for client in staying), "the other clients")


def main():
    runner = Runner(__doc__, time_limit_s=10000)  # On Debian 13 everything is built and tested.
    for check in (configure, readme_on_debian_13, arm64_in_a_cluster, arm64_gives_memory_back):
        runner.check("platforms_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
