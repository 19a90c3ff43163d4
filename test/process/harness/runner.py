"""Runs the checks of a script, and prints one line for each: PASS, SKIP, FAIL, or TIMEOUT.

TIMEOUT is a failure too. It says that the check was only late, so scripts/test runs it once more."""
import argparse
import contextlib
import os
import signal
import sys
import time
import traceback

from harness.cluster import Failure, Skipped, Workspace, end_processes_of
from harness.lateness import Observer, TimeLimit

TIME_LIMIT_S = 300
CLEANUP_LIMIT_S = 30
ONLY_TIMEOUTS = 75  # The exit code of a script that has run to its end, and whose only failures are timeouts.


@contextlib.contextmanager
def time_limit(seconds):
    """Interrupts the main thread after that time, and again whenever its cleanup hangs. With 0 there is no limit."""
    def interrupt(*_):
        raise TimeLimit("the check has reached its time limit of %g s" % seconds)
    signal.signal(signal.SIGALRM, interrupt)
    signal.setitimer(signal.ITIMER_REAL, seconds, CLEANUP_LIMIT_S)
    try:
        yield
    finally:
        signal.setitimer(signal.ITIMER_REAL, 0)


def cpu_seconds_used():
    """Counts this script and the processes of it that have ended."""
    return sum(os.times()[:4])


class Runner:
    def __init__(self, description, time_limit_s=TIME_LIMIT_S):
        parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
        parser.add_argument("--full", action="store_true", help="the full number of rounds")
        parser.add_argument("--only", action="append", default=[], help="only checks whose name contains this; may be repeated")
        parser.add_argument("--without", action="append", default=[], help="no check whose name contains this; may be repeated")
        parser.add_argument("--rounds", type=int, default=0, help="rounds, where a test has rounds")
        parser.add_argument("--time-limit", type=float, help="seconds for each check; %d, or none with --full or --rounds" % time_limit_s)
        self.arguments = parser.parse_args()
        if self.arguments.time_limit is None:
            self.arguments.time_limit = 0 if self.arguments.full or self.arguments.rounds else time_limit_s
        self.retried = os.environ.pop("CAIRN_TEST_RETRY", None)  # scripts/test names the one check that it runs again.
        self.names = []  # The checks that have run or were skipped.
        self.failed = self.timeouts = 0

    def rounds(self, reduced, full):
        return self.arguments.rounds or (full if self.arguments.full else reduced)

    def wants(self, name):
        if self.retried:
            return name == self.retried
        return any(part in name for part in self.arguments.only or [""]) and not any(part in name for part in self.arguments.without)

    def skip(self, name, why):
        if self.wants(name):
            self.names.append(name)
            print("SKIP %s: %s" % (name, why), flush=True)

    def check_with(self, variable, name, function):
        """The check needs a peer that the environment variable names. `function` gets it behind the workspace."""
        if peer := os.environ.get(variable):
            self.check(name, lambda workspace: function(workspace, peer))
        else:
            self.skip(name, "%s is not set" % variable)

    def check(self, name, function):
        if not self.wants(name):
            return
        self.names.append(name)
        workspace, began, cpu_before = Workspace(name), time.monotonic(), cpu_seconds_used()
        with Observer() as observer:
            try:
                with time_limit(self.arguments.time_limit):
                    function(workspace)
            except Skipped as why:
                return self.skip(name, why)
            except (Exception, TimeLimit) as error:
                workspace.keep = True
                return self.report(name, error, observer, workspace)
            finally:
                end_processes_of(workspace)
        print("PASS %s (%.1f s, %.1f s of CPU)" % (name, time.monotonic() - began, cpu_seconds_used() - cpu_before), flush=True)

    def report(self, name, error, observer, workspace):
        self.failed += 1
        traceback.print_exception(error, file=sys.stdout)
        word, text = "FAIL", str(error) if isinstance(error, Failure) else "%s: %s" % (type(error).__name__, error)
        if observer.is_timeout(error):
            if wrong := observer.wrong_results():
                text += "; before that: " + "; ".join(wrong[:3])
            else:
                word = "TIMEOUT"
                self.timeouts += 1
        print("%s %s: %s; logs in %s" % (word, name, text, workspace.path), flush=True)

    def finish(self):
        for part in [self.retried] if self.retried else self.arguments.only or [""]:
            if not any(part in name for name in self.names):
                sys.exit("FAIL no check has '%s' in its name" % part)
        sys.exit(1 if self.failed > self.timeouts else ONLY_TIMEOUTS if self.timeouts else 0)
