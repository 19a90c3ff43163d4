"""Checks the history of a load for lost writes and stale reads."""
from harness.cluster import Timeout, expect

PROBE = "probe-key"


def report(load, lost, known):
    print("  writes=%d reads=%d indeterminate=%d given_up=%d refused=%d reordered_unknown=%d keys=%d lost=%d stale=%d" %
          (load.writes, load.reads, load.indeterminate, load.given_up, load.refused, load.reordered, known, len(lost),
           len(load.stale)))
    for text, count in load.unexpected.items():
        print("  unexpected reply, %d times: %s" % (count, text))


def check_history(load, cluster, limit=20.0):
    if not load.quiesce(limit):
        raise Timeout("commands without an answer after %g s" % limit)
    results = [load.verify(port) for port in cluster.ports()]
    lost, known = max((r[0] for r in results), key=len), results[0][1]
    report(load, lost, known)
    expect(not lost, "%d acknowledged writes lost: %s" % (len(lost), "; ".join(lost[:3])))
    expect(not load.stale, "%d stale reads: %s" % (len(load.stale), "; ".join(load.stale[:3])))
    expect(not load.wrong, "wrong values: %s" % "; ".join(load.wrong[:3]))
    expect(not load.unexpected, "unexpected replies: %s" % dict(load.unexpected))
