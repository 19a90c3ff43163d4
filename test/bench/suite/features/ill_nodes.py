"""How soon a cluster copes with a fault that stays, and whether it sees faults where there are none."""
import collections
import contextlib
import http.client
import math
import os
import subprocess
import sys
import time
from statistics import median

from harness.cluster import Cluster, expect, metrics, wait_for
from harness.lasting_faults import DEAD, FAULTS, Fault, Ward, errors_of, names, status_of
from harness.paced_load import PATIENCE_S, PacedLoad

from ..results import BEFORE, CAIRN, Cell, Figures
from ..run import Run

LOOK_EVERY_S = 0.1
LATENCY_OVER_S = 4  # The latency is that of the commands which begin in so many seconds at the end of a fault.
BUSY_LOOPS_PER_PROCESSOR = 4
BUSY_LOOP = "import sys, time\nend = time.monotonic() + float(sys.argv[1])\nwhile time.monotonic() < end: pass"


def watch_fault(ward: Ward, fault: Fault, seconds: float) -> Figures:
    """A time that equals `seconds` means "not while the fault lasted"."""
    named_at, named_later = math.inf, []
    with fault.lasting(ward):
        began = time.monotonic()
        end = began + seconds
        while time.monotonic() < end:
            if is_named := all(names(status_of(node), ward.ill_id) for node in ward.healthy):
                named_at = min(named_at, time.monotonic())
            if named_at != math.inf:
                named_later.append(is_named)
            time.sleep(LOOK_EVERY_S)
        wait_for(lambda: all(load.settled >= end for load in ward.loads[:2]), "the outcomes of the commands", 10 * PATIENCE_S)
    outcomes = [one for load in ward.loads[:2] for one in load.since(began) if one.began < end]
    last_error = max((one.ended for one in outcomes if one.error), default=began)
    return {"until the last error, s": min(last_error - began, seconds), "until status names it, s": min(named_at - began, seconds),
            "later answers that name it, %": 100 * sum(named_later) / max(len(named_later), 1),
            "longest wait, ms": 1000 * max(one.ended - one.began for one in outcomes),
            "median latency, ms": 1000 * median(one.ended - one.began for one in outcomes if one.began >= end - LATENCY_OVER_S)}


def lasting_faults(run: Run) -> None:
    """for each fault of one node that stays: what the clients of the two others see, and when their status names it; needs root"""
    with_dead_ms: list[float] = []

    def measure(fault: Fault) -> Figures:
        with Ward(str(run.servers.folder())) as ward:
            figures = watch_fault(ward, fault, run.options.seconds)
        if fault is DEAD:
            with_dead_ms.append(figures["median latency, ms"])
        elif with_dead_ms:
            figures["median latency / that with the node dead"] = figures["median latency, ms"] / median(with_dead_ms)
        return figures
    for fault in FAULTS:
        run.repeat(fault.name, lambda: measure(fault))


def leader_changes(cluster: Cluster) -> Figures:
    pages = [metrics(node.admin) for node in cluster.nodes]
    return {"new leaders": sum(page["cairn_consensus_leader_changes_total"] for page in pages),
            "handovers": sum(page["cairn_handovers_total"] for page in pages)}


def count_answers(cluster: Cluster, counts: dict[str, float]) -> None:
    for node in cluster.nodes:
        counts["answers of status"] += 1
        try:
            said = {message["name"] for message in status_of(node)["messages"]}
        except (OSError, http.client.HTTPException, ValueError):
            said = {"no answer"}
        counts["answers that are not ok"] += bool(said)
        for name in said:
            counts["answers with " + name] += 1


def is_settled(cluster: Cluster) -> bool:
    return all(status["status"] == "ok" and status["ranges"]["led_here"] >= 5 for status in map(status_of, cluster.nodes))


def overloaded(run: Run) -> None:
    """elections and warnings of a healthy cluster under load while busy loops overload all CPUs; --before runs at the same time"""
    seconds = 60 * run.options.minutes
    clusters = {CAIRN: run.servers.cluster()}
    if run.options.before:
        clusters[BEFORE] = run.servers.cluster(binary=run.options.before)
    wait_for(lambda: all(map(is_settled, clusters.values())), "leaders on all nodes", 60, LOOK_EVERY_S)

    def measure() -> Cell:
        counts = {side: collections.defaultdict[str, float](float) for side in clusters}
        at_first = {side: leader_changes(cluster) for side, cluster in clusters.items()}
        with contextlib.ExitStack() as ending:
            for _ in range(BUSY_LOOPS_PER_PROCESSOR * len(os.sched_getaffinity(0))):
                ending.callback(ending.enter_context(subprocess.Popen([sys.executable, "-c", BUSY_LOOP, str(seconds)])).kill)
            loads = {side: [PacedLoad(node, run.options.rate / len(cluster.nodes), seconds) for node in cluster.nodes]
                     for side, cluster in clusters.items()}
            end = time.monotonic() + seconds
            while time.monotonic() < end:
                for side, cluster in clusters.items():
                    count_answers(cluster, counts[side])
                time.sleep(5 * LOOK_EVERY_S)
        for side, cluster in clusters.items():
            outcomes = [one for load in loads[side] for one in load.since(0)]
            expect(outcomes, "no command has ended")
            counts[side] |= {name: count - at_first[side][name] for name, count in leader_changes(cluster).items()}
            counts[side] |= {"commands": len(outcomes), "failed commands": sum(bool(one.error) for one in outcomes)}
            counts[side] |= {"commands that got " + error: count for error, count in errors_of(outcomes).items()}
        figures = sorted(set().union(*counts.values()))
        return {side: [{name: counts[side][name] for name in figures}] for side in clusters}
    run.cell("overloaded", measure)
