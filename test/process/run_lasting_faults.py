#!/usr/bin/env python3
"""One of three nodes has a fault that stays. The two others serve, status names the ill one, and no client is sent to it in vain.

The faults that are slow to judge run only with --full. It needs root, and nftables."""
import time

from alerts import expect_alerts, scrape
from cluster import Failure, Runner, Skipped, Workspace, need_root, wait_for
from lasting_faults import FAULTS, Ward, complaints
from paced_load import PATIENCE_S

LIMIT_S = 60
# All must be right for so long on end. A command that hangs from the beginning of that time fails within it.
STEADY_S = PATIENCE_S + 1


class Wards:
    """Keeps one cluster for all faults. A check that fails leaves its logs, and the next one gets a new cluster."""

    def __init__(self):
        self.ward = self.workspace = None

    def get(self):
        if self.ward is None:
            need_root("network namespaces")
            self.workspace = Workspace("lasting-faults")
            self.ward = Ward(self.workspace.path)
            self.ward.start()
        return self.ward

    def end(self):
        if self.ward is not None:
            self.ward.end()
        self.ward = None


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


def endure(wards, fault, workspace):
    try:
        ward = wards.get()
        with fault.lasting(ward):
            wait_right(ward, fault)
            ill = scrape(ward.healthy) if fault.name == "stalled_data" else None
        ward.wait_well()
        if ill:  # No other alert knows this fault.
            expect_alerts(workspace.path, [ill], {"CairnLastingFault"}, among="CairnLastingFault")
            expect_alerts(workspace.path, [scrape(ward.nodes)], set())
    except Skipped:
        wards.end()
        raise
    except (Failure, OSError, ValueError) as error:
        wards.end()
        wards.workspace.keep = True
        raise Failure("%s; the nodes are in %s" % (error, wards.workspace.path)) from error


def main():
    runner, wards = Runner(__doc__), Wards()
    try:
        for fault in FAULTS:
            if runner.arguments.full or not fault.is_slow_to_judge:
                runner.check("lasting_" + fault.name, lambda workspace: endure(wards, fault, workspace))
    finally:
        wards.end()
    runner.finish()


if __name__ == "__main__":
    main()
