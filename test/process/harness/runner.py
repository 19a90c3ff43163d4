"""Runs the checks of a script."""
import argparse
import http.client
import os
import subprocess
import sys
import time

from harness.cluster import Failure, Skipped, Workspace, end_processes_of


class Runner:
    """Runs named checks; prints PASS, FAIL or SKIP for each."""

    def __init__(self, description, leaders_follow=True):
        """`leaders_follow=False` is for checks that need commands to be forwarded, or every node to lead, under the load of one node."""
        if not leaders_follow:
            os.environ["CAIRN_CLUSTER__FOLLOW_CLIENTS"] = "false"
        parser = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
        parser.add_argument("--full", action="store_true", help="the full number of rounds")
        parser.add_argument("--only", default="", help="only checks whose name contains this")
        parser.add_argument("--without", action="append", default=[], help="no check whose name contains this; may be repeated")
        parser.add_argument("--rounds", type=int, default=0, help="rounds, where a test has rounds")
        self.arguments = parser.parse_args()
        self.ran = self.failed = self.skipped = 0

    def rounds(self, reduced, full):
        return self.arguments.rounds or (full if self.arguments.full else reduced)

    def wants(self, name):
        return self.arguments.only in name and not any(part in name for part in self.arguments.without)

    def skip(self, name, why):
        if self.wants(name):
            self.skipped += 1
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
        self.ran += 1
        workspace = Workspace(name)
        began = time.monotonic()
        try:
            function(workspace)
            print("PASS %s (%.1f s)" % (name, time.monotonic() - began), flush=True)
        except Skipped as why:
            self.skip(name, why)
        except (Failure, OSError, http.client.HTTPException, subprocess.SubprocessError, AssertionError, ValueError,
                KeyError, IndexError, TypeError, StopIteration) as error:
            self.failed += 1
            workspace.keep = True
            text = str(error) or repr(error)
            if not isinstance(error, Failure):
                text = "%s: %s (line %d)" % (type(error).__name__, text, error.__traceback__.tb_next.tb_lineno
                                             if error.__traceback__.tb_next else 0)
            print("FAIL %s: %s; logs in %s" % (name, text, workspace.path), flush=True)
        finally:
            end_processes_of(workspace)

    def finish(self):
        if not self.ran and not self.skipped:
            sys.exit("FAIL no check has such a name")
        sys.exit(1 if self.failed else 0)
