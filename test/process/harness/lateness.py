"""Tells a check that was only late from one that has met a wrong result. Only the former may run again."""
import subprocess
import threading

from harness.cluster import Failure, Timeout, crashes


class TimeLimit(BaseException):
    """The check has used up its time. This is no Exception, so that no handler of the check can swallow it."""


TIMEOUTS = (Timeout, TimeLimit, TimeoutError, subprocess.TimeoutExpired)


class Observer:
    """Notes what goes wrong outside the main thread while one check runs.

    A crashed node, or a client thread that has ended on a wrong reply, usually shows in the main thread only as a wait that
    never ends. Without this class, such a check would count as late, and its retry could hide the bug."""

    def __enter__(self):
        self.earlier_threads, self.thread_errors, self.hook = set(threading.enumerate()), [], threading.excepthook
        threading.excepthook = self.note
        return self

    def __exit__(self, *_):
        threading.excepthook = self.hook

    def note(self, event):
        self.hook(event)
        if event.thread not in self.earlier_threads and not self.is_timeout(event.exc_value):
            self.thread_errors.append("a thread has ended with %r" % event.exc_value)

    @staticmethod
    def is_timeout(error):
        """A timeout in a `finally` block does not count if that block runs because of a failure."""
        cause = error.__context__
        while cause and (isinstance(cause, TIMEOUTS) or not isinstance(cause, (Failure, AssertionError))):
            cause = cause.__context__
        return isinstance(error, TIMEOUTS) and not cause

    def wrong_results(self):
        """A thread that judges replies takes part by having a method of this name."""
        loads = [thread for thread in threading.enumerate() if thread not in self.earlier_threads and hasattr(thread, "wrong_results")]
        return [*crashes(), *self.thread_errors, *(text for load in loads for text in load.wrong_results())]
