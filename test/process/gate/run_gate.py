#!/usr/bin/env python3
"""The test runner itself: only timeouts are retried, each retry is printed, and a stopped run resumes."""
import os
import pathlib
import subprocess
import sys

from harness.cluster import ROOT, expect
from harness.runner import Runner

SAMPLES = os.path.join(ROOT, "test", "process", "gate", "sample_checks.py")


class Gate:
    """Runs sample checks as scripts/test does. Each argument lists the options of one test."""

    def __init__(self, workspace, *tests):
        self.folder, self.attempt_files = workspace.path, pathlib.Path(workspace.sub("attempts"))
        self.logs = pathlib.Path(self.folder, "logs")
        record = os.path.join(ROOT, "test", "support", "record")
        lines = ['add_test(run_%d "%s" run_%d "%s" %s)\n' % (number, record, number, SAMPLES, options) for number, options in enumerate(tests)]
        pathlib.Path(self.folder, "CTestTestfile.cmake").write_text("".join(lines))
        self.run()

    def script(self, name, *arguments):
        environment = {**os.environ, "ATTEMPTS": str(self.attempt_files), "TMPDIR": self.folder}
        return subprocess.run([sys.executable, os.path.join(ROOT, "scripts", name), *arguments], env=environment, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=120)

    def run(self):
        self.output = self.script("run_tests", self.folder, self.logs).stdout
        self.summary = self.script("test_summary", "--seconds", "0", self.logs)

    def attempts(self):
        return {file.name: file.stat().st_size for file in self.attempt_files.iterdir()}

    def expect_counts(self, passed, failed):
        is_right = self.summary.stdout.endswith("\n%d passed, %d failed\n" % (passed, failed)) and self.summary.returncode == min(failed, 1)
        expect(is_right, "the summary has the exit code %d, and says %r" % (self.summary.returncode, self.summary.stdout))


def timeouts_are_retried(workspace):
    """A check that times out is run once more, is reported as flaky, and keeps the logs of both attempts."""
    gate = Gate(workspace, "--only late_0 --only good", "--only hangs --time-limit 0.2")
    gate.expect_counts(3, 0)
    expect(gate.attempts() == {"late_0": 2, "hangs.": 2, "good": 1}, "the attempts: %s" % gate.attempts())
    expect("RETRY run_0 late_0" in gate.output and "FLAKY late_0" in gate.summary.stdout, "the retry is not printed")
    expect("TIMEOUT late_0" in (gate.logs / "run_0.log").read_text(), "the log of the first attempt")
    expect("PASS late_0" in (gate.logs / "run_0.retry.late_0.log").read_text(), "the log of the retry")


def one_retry_only(workspace):
    """A check that times out twice fails."""
    gate = Gate(workspace, "--only always_late --only late_0")
    gate.expect_counts(1, 1)
    expect(gate.attempts()["always_late"] == 2, "the attempts: %s" % gate.attempts())


def four_timeouts_fail(workspace):
    """Four checks that time out in one run all fail."""
    Gate(workspace, "--only late_0 --only late_1", "--only late_2 --only late_3").expect_counts(0, 4)


def wrong_results_are_not_retried(workspace):
    """A wrong result or a crash fails at once, however it is combined with a timeout."""
    names = ("unexpected_exception.", "wrong_reply.", "wrong_reply_then_late_cleanup.", "wrong_reply_in_a_thread.", "write_never_shows.",
             "wrong_reply_in_a_pool.", "client_has_given_up.", "writes_lost_before_a_timeout.", "crash_and_restart.")
    gate = Gate(workspace, *("--only %s --only good" % name for name in names))
    gate.expect_counts(len(names), len(names))
    expect(gate.attempts() == {**dict.fromkeys(names, 1), "good": len(names)}, "the attempts: %s" % gate.attempts())
    expect("TIMEOUT" not in gate.output, "a wrong result counts as a timeout: %s" % gate.summary.stdout)
    expect("Traceback" in (gate.logs / "run_0.log").read_text(), "the exception has no traceback")


def misspelt_check_fails(workspace):
    """An --only that matches no check fails."""
    Gate(workspace, "--only good --only no_such_check").expect_counts(1, 1)


def resumes(workspace):
    """A resumed run repeats interrupted tests, and failed ones only after the code has changed."""
    gate = Gate(workspace, "--only good", "--only wrong_reply.")
    (gate.logs / "run_0.result").unlink()  # So it looks when CTest was stopped during that test.
    gate.summary = gate.script("test_summary", "--seconds", "0", gate.logs)
    gate.expect_counts(1, 2)
    gate.run()
    gate.expect_counts(1, 1)
    expect(gate.attempts() == {"good": 2, "wrong_reply.": 1}, "a wrong result has run again on the same code: %s" % gate.attempts())
    (gate.logs / "code-has-changed").touch()
    gate.run()
    gate.expect_counts(2, 0)
    expect(gate.attempts() == {"good": 2, "wrong_reply.": 2}, "the attempts after a change: %s" % gate.attempts())


def main():
    runner = Runner(__doc__)
    for check in (timeouts_are_retried, one_retry_only, four_timeouts_fail, wrong_results_are_not_retried, misspelt_check_fails, resumes):
        runner.check("gate_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
