#!/usr/bin/env python3
"""What connections cost, and one node beside an older build. scripts/bench measures everything else.

    server_bench.py SECTION [--rounds 3] [--seconds 2] [--csv FILE] [--limit 600]

SECTION is one of
    idle          memory and CPU of an idle demo node, time until READY
    load          10,000 idle and 1,000 active connections beside 100 active ones: memory, p99
    slow-reader   others' p99 and the memory beside a client that asks for 1 GiB and reads nothing
    before        SET, GET and HSET, 50 clients, pipeline 1 and 16, beside an older cairnd (--before BINARY), in pairs of runs
    cpu           CPU time of SET, GET and a compaction, divided by that of another cairnd (--before BINARY)
    forwarded, any-keys, indexes, tls, users
                  run these sections of scripts/bench, which keeps their rounds as JSON in build/bench and writes no CSV
    all

The servers of a section run side by side and take turns, round by round; a figure is the median of its rounds, and only
ratios inside one run mean anything. Every call of a load program has a number of requests and a time limit.
CSV goes to --csv, a table to standard output.
"""
import argparse
import csv
import os
import re
import statistics
import subprocess
import sys
import time

import connection_sections
from cpu_section import cpu_ratios
from harness.cluster import ROOT, Demo, Workspace, wait_for
from suite.servers import Servers

TICK = os.sysconf("SC_CLK_TCK")


def cpu_seconds(pids):
    total = 0.0
    for pid in pids:
        with open("/proc/%d/stat" % pid) as f:
            fields = f.read().rsplit(")", 1)[1].split()
        total += (int(fields[11]) + int(fields[12])) / TICK
    return total


def rss_mib(pid):
    with open("/proc/%d/status" % pid) as f:
        return int(re.search(r"VmRSS:\s+(\d+)", f.read()).group(1)) / 1024


class Bench(Servers):
    def __init__(self, arguments):
        super().__init__({"runtime.spin": arguments.spin} if arguments.spin else {})
        self.a = arguments
        self.began = time.monotonic()
        self.bars = []  # what, ours, bar, met
        self.writer = None
        if arguments.csv:
            self.out = open(arguments.csv, "a", newline="")
            self.writer = csv.writer(self.out)
            if self.out.tell() == 0:
                self.writer.writerow("section target test clients pipeline round requests rps p50_ms p99_ms cpu_pct other_pct".split())

    def time_left(self):
        left = self.a.limit - (time.monotonic() - self.began)
        if left <= 0:
            raise RuntimeError("the time limit of %g s is over" % self.a.limit)
        return left

    # Measuring

    def at_least(self, what, value, bar):
        self.bars.append((what, "%.2f" % value, "at least %g" % bar, value >= bar))

    def at_most(self, what, value, bar):
        self.bars.append((what, "%.2f" % value, "at most %g" % bar, value <= bar))

    # Sections

    def before(self):
        """Two starts of one binary differ by up to a tenth, and the one that began first is mostly the slower one. So every
        pair has new nodes, and runs a second time with the other one first. A machine's speed changes within seconds, so the
        two builds take turns of about 0.2 s; a pair compares their total times."""
        if not self.a.before:
            raise RuntimeError("give the older cairnd with --before BINARY")
        old = os.path.abspath(self.a.before)
        cells = [(test, pipeline) for test in ("set", "get", "hset") for pipeline in (1, 16)]
        turns = max(1, round(self.a.seconds / 0.2))
        sizes, ratios = {}, {cell: [] for cell in cells}
        for _ in range(self.a.rounds):
            found = {cell: [] for cell in cells}
            for order in ((None, old), (old, None)):
                targets = {binary: self.cairn(self.a.nodes, binary=binary)[0] for binary in order}
                for test, pipeline in cells:
                    if (test, pipeline) not in sizes:
                        got = targets[None].run(test, 50 * pipeline * 400, 50, pipeline, min(60, self.time_left()))
                        sizes[test, pipeline] = int(min(max(got["rps"] * self.a.seconds / turns, 200), 3_000_000))
                    took = dict.fromkeys(order, 0.0)
                    for binary in order * turns:
                        took[binary] += 1 / targets[binary].run(test, sizes[test, pipeline], 50, pipeline, min(60, self.time_left()))["rps"]
                    found[test, pipeline].append(took[old] / took[None])
                self.end_servers()
            for cell in cells:
                ratios[cell].append(statistics.geometric_mean(found[cell]))
        for (test, pipeline), found in ratios.items():
            print("  %s P=%d: %s" % (test, pipeline, " ".join("%.2f" % r for r in sorted(found))), flush=True)
            self.at_least("%s pipeline %d / before, median of %d pairs" % (test.upper(), pipeline, len(found)),
                          statistics.median(found), 0.97)

    def cpu(self):
        if not self.a.before:
            raise RuntimeError("give the other cairnd with --before BINARY")
        for name, found in cpu_ratios(self.a.before, self.a.rounds).items():
            print("  %s: %s" % (name, " ".join("%.3f" % r for r in sorted(found))), flush=True)
            self.at_most("CPU time of %s / before, median of %d pairs" % (name, len(found)), statistics.median(found), 1.03)

    def idle(self):
        ready, rss, cpu = [], [], []
        for number in range(self.a.rounds):
            workspace = Workspace("bench-idle")
            demo = Demo(workspace.sub("demo"))
            ready.append(demo.wait_ready())
            pids = demo.pids()
            # An idle node is measured once what follows a start has passed.
            settled = time.monotonic() + 2
            wait_for(lambda: time.monotonic() >= settled, "2 s", 3)
            before, began = [cpu_seconds([p]) for p in pids], time.monotonic()
            wait_for(lambda: time.monotonic() >= began + 5, "5 s", 6)
            spent = time.monotonic() - began
            cpu.append(max(100 * (cpu_seconds([p]) - b) / spent for p, b in zip(pids, before)))
            rss.append(max(rss_mib(p) for p in pids))
            demo.stop()
            if self.writer:
                self.writer.writerow(["idle", "cairn-demo", "ready_s=%.2f rss_mib=%.1f" % (ready[-1], rss[-1]), 0, 0, number, 0, 0, 0, 0,
                                      "%.2f" % cpu[-1], 0])
        self.at_most("demo: seconds until READY", statistics.median(ready), 2)
        self.at_most("demo: MiB of an idle node, the largest", statistics.median(rss), 100)
        self.at_most("demo: % of a core of an idle node, the busiest", statistics.median(cpu), 2)

    def of_suite(self, name):
        words = [name, "--no-build", "--rounds=%d" % self.a.rounds, "--seconds=%g" % self.a.seconds, "--limit=%g" % self.time_left()]
        words += ["--before", self.a.before] if name == "forwarded" and self.a.before else []
        spin = {"CAIRN_RUNTIME__SPIN": self.a.spin} if self.a.spin else {}
        subprocess.run([os.path.join(ROOT, "scripts", "bench"), *words], env={**os.environ, **spin}, check=True)

    def section(self, name):
        print("%s:" % name, flush=True)
        try:
            if name in connection_sections.SECTIONS:
                return connection_sections.SECTIONS[name](self)
            if name not in ("idle", "before", "cpu"):
                return self.of_suite(name)
            {"idle": self.idle, "before": self.before, "cpu": self.cpu}[name]()
        finally:
            self.end_servers()

    def summary(self):
        print("\n| figure | measured | bar | |\n|---|---|---|---|")
        for what, value, bar, met in self.bars:
            print("| %s | %s | %s | %s |" % (what, value, bar, "met" if met else "MISSED"))


SECTIONS = ("idle", *connection_sections.SECTIONS, "any-keys", "indexes", "tls", "users")
WITH_OPTIONS = ("before", "cpu", "forwarded")  # not part of "all"


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("section", choices=SECTIONS + WITH_OPTIONS + ("all",))
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--seconds", type=float, default=6.0,
                        help="aim for the length of one call of a load program; redis-benchmark --cluster counts in quarters of a second")
    parser.add_argument("--csv", default="")
    parser.add_argument("--spin", default="", help="runtime.spin of Cairn's nodes")
    parser.add_argument("--before", default="", metavar="BINARY", help="an older cairnd, for the sections before, cpu and forwarded")
    parser.add_argument("--nodes", type=int, default=1, help="before: nodes of each cluster")
    parser.add_argument("--rate", type=float, default=10000, help="load, slow-reader: operations a second of all clients together")
    parser.add_argument("--limit", type=float, default=600, help="seconds for everything")
    arguments = parser.parse_args()
    bench = Bench(arguments)
    failed = False
    for name in SECTIONS if arguments.section == "all" else (arguments.section,):
        try:
            bench.section(name)
        except Exception as error:  # the other sections still run
            print("%s: failed: %s" % (name, error))
            failed = True
    bench.summary()
    sys.exit(1 if failed else 0)


if __name__ == "__main__":
    main()
