"""Tells a check that was only late from one that has met a wrong result. Only the former may run again."""
import concurrent.futures
import contextlib
import subprocess
import threading
from unittest import mock

from harness.cluster import Failure, Timeout, crashes


class TimeLimit(BaseException):
    """The check has used up its time. This is no Exception, so that no handler of the check can swallow it."""


TIMEOUTS = (Timeout, TimeLimit, TimeoutError, subprocess.TimeoutExpired)


class Observer(contextlib.ExitStack):
    """Notes what goes wrong outside the main thread while one check runs.

    A crashed node, or a client thread that has ended on a wrong reply, usually shows in the main thread only as a wait that
    never ends. Without this class, such a check would count as late, and its retry could hide the bug."""

    def __enter__(self):
        self.threads, self.errors = [], []
        self.watch(threading.Thread, "start", self.threads.append)
        self.watch(threading, "excepthook", lambda event: event.thread in self.threads and self.errors.append(event.exc_value))
        self.watch(concurrent.futures.Future, "set_exception", lambda _, error: self.errors.append(error))
        return self

    def watch(self, owner, name, note):
        original = getattr(owner, name)

        def noted(*arguments):
            note(*arguments)
            return original(*arguments)
        self.enter_context(mock.patch.object(owner, name, noted))

    @staticmethod
    def is_timeout(error):
        """A timeout in a `finally` block does not count if that block runs because of a failure."""
        cause = error.__context__
        while cause and (isinstance(cause, TIMEOUTS) or not isinstance(cause, (Failure, AssertionError))):
            cause = cause.__context__
        return isinstance(error, TIMEOUTS) and not cause

    def wrong_results(self):
        """A thread that collects wrong replies takes part by having a method of this name."""
        found = crashes() + ["a thread has failed with %r" % error for error in self.errors if not self.is_timeout(error)]
        return found + [str(result) for thread in self.threads[:] if hasattr(thread, "wrong_results") for result in thread.wrong_results()]
