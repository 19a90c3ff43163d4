#!/usr/bin/env python3
"""One of three nodes has a fault that stays. The two others serve, status names the ill one, and no client is sent to it in vain.

The faults that are slow to judge run only with --full, which also waits until the node leads ranges again.
It needs root, and nftables."""
import time

from harness.alerts import expect_alerts, scrape
from harness.cluster import wait_for
from harness.lasting_faults import FAULTS, Ward, complaints
from harness.paced_load import PATIENCE_S
from harness.runner import Runner

LIMIT_S = 60
# All must be right for so long on end. A command that hangs from the beginning of that time fails within it.
STEADY_S = PATIENCE_S + 1


def wait_right(ward, fault):
    right_since, last = time.monotonic(), []

    def has_been_right():
        nonlocal right_since, last
        now = time.monotonic()
        if found := complaints(ward, fault, right_since):
            right_since, last = now, found
        if now - right_since < STEADY_S:
            raise ValueError(" | ".join(last))
        return True
    wait_for(has_been_right, "service and a true status while the fault lasts", LIMIT_S, 0.2)


def endure(workspace, fault, full):
    """While a fault lasts the cluster serves and reports it as expected, and afterwards it becomes healthy again."""
    with Ward(workspace.path) as ward:
        with fault.lasting(ward):
            wait_right(ward, fault)
            ill = scrape(ward.healthy)
        ward.wait_well(all_lead=full)
        if fault.name == "stalled_data":  # One fault is enough for the alert.
            expect_alerts(workspace.path, [ill], {"CairnLastingFault"}, among="CairnLastingFault")
            expect_alerts(workspace.path, [scrape(ward.nodes)], set(), among="CairnLastingFault")


def main():
    runner = Runner(__doc__)
    for fault in FAULTS:
        if runner.arguments.full or not fault.is_slow_to_judge:
            runner.check("lasting_" + fault.name, lambda workspace: endure(workspace, fault, runner.arguments.full))
    runner.finish()


if __name__ == "__main__":
    main()
