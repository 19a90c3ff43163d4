"""Lets promtool judge the alert rules of deploy/ on metrics that real nodes have given."""
import json
import os
import re
import subprocess

from harness.cluster import ROOT, Node, expect, metrics

RULES = os.path.join(ROOT, "deploy", "prometheus-alerts.yaml")
MINUTES = 50  # This is longer than any rule waits.
# These alerts judge the machine that runs the test, or a rate, which a recording loses when it is stretched.
NOT_JUDGED = "CairnDiskFilling|CairnSyncSlow|CairnLoopBusy"

Scrape = dict[str, float]


def scrape(nodes: list[Node]) -> Scrape:
    """Returns the series that the rules use, with the labels that Prometheus adds."""
    with open(RULES) as file:
        used = set(re.findall(r"\bcairn_[a-z0-9_]+", file.read()))
    found = {}
    for node in nodes:
        target = 'job="cairn",instance="node%d"' % node.number
        found["up{%s}" % target] = 1.0
        with node.inside():
            page = metrics(node.admin)
        for series, value in page.items():
            name, _, labels = series.partition("{")
            if name in used:
                found["%s{%s%s" % (name, target, "," + labels if labels else "}")] = value
    return found


def expect_alerts(folder: str, scrapes: list[Scrape], alerts: set[str], among: str = ".+") -> None:
    """Stretches the scrapes evenly over MINUTES. Of the alerts that match `among`, exactly `alerts` must fire in that time."""
    timeline = [scrapes[minute * len(scrapes) // (MINUTES + 1)] for minute in range(MINUTES + 1)]
    series = [{"series": name, "values": " ".join(repr(one[name]) if name in one else "stale" for one in timeline)}
              for name in sorted(set().union(*scrapes))]
    firing = 'ALERTS{alertstate="firing",alertname=~"%s",alertname!~"%s"}' % (among, NOT_JUDGED)
    question = {"expr": "group by (alertname) (max_over_time(%s[%dm]))" % (firing, MINUTES), "eval_time": "%dm" % MINUTES,
                "exp_samples": [{"labels": '{alertname="%s"}' % name, "value": 1} for name in sorted(alerts)]}
    path = os.path.join(folder, "alerts-test.json")
    with open(path, "w") as file:
        json.dump({"rule_files": [RULES], "evaluation_interval": "1m",
                   "tests": [{"interval": "1m", "input_series": series, "promql_expr_test": [question]}]}, file)
    tested = subprocess.run(["promtool", "test", "rules", path], capture_output=True, text=True, timeout=120)
    expect(tested.returncode == 0, "promtool: %s" % " ".join((tested.stdout + tested.stderr).split()))
