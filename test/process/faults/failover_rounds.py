"""Kills the leader of a range under load, round after round."""
import statistics
import time

from harness.cluster import Cluster, expect, wait_for
from harness.history import PROBE, check_history
from harness.load import Load, first_writes, key_in


def rounds(workspace, count, settings=None, read_only=False):
    """After each kill of a leader, its ranges take writes again, and the history of the load stays valid."""
    cluster = Cluster(workspace.path, settings=settings).start()
    load = Load(cluster.ports(), read_only=read_only)
    load.start()
    wait_for(lambda: load.writes > 10000, "10,000 acknowledged writes", 30)
    gaps, rates = [], []
    for number in range(count):
        cluster.wait_caught_up()
        victim = cluster.leader_of(PROBE)
        led = cluster.ranges_led_by(victim)
        probes = [PROBE] + [key_in(*r["slots"], "gap%d" % number) for r in led]
        survivors = [n for n in cluster.nodes if n is not victim]
        mark = load.writes
        wait_for(lambda: load.writes > mark + 4000, "load", 30)
        killed = time.monotonic()
        victim.process.kill()
        load.down.add(victim.client)
        times, missing = first_writes([n.client for n in survivors], probes, 20, killed)
        expect(not missing, "no write to %s within 20 s of the kill of node %d" % (sorted(missing), victim.number))
        victim.process.wait()
        gap = max(times.values())
        rate = load.rate_between(killed - 1, killed)
        gaps.append(1000 * gap)
        rates.append(rate)
        leader = cluster.leader_of(PROBE)
        expect(leader is not victim, "the dead node is still named as leader")
        mark = load.writes
        wait_for(lambda: load.writes > mark + 3000, "load through the two nodes left", 30)
        print("  round %d: node %d with %d ranges, gap %.0f ms (key %.0f ms), %.0f acknowledged writes/s before" %
              (number + 1, victim.number, len(led), 1000 * gap, 1000 * times[PROBE], rate), flush=True)
        victim.start()
        cluster.wait_ready()
        load.down.discard(victim.client)
    cluster.wait_caught_up()
    check_history(load, cluster)
    load.stop()
    cluster.report_follower_reads(read_only)
    print("gap_ms median=%.0f worst=%.0f rounds=%d writes_per_s_min=%.0f" %
          (statistics.median(gaps), max(gaps), len(gaps), min(rates)), flush=True)
