"""Starts an import that follows a running Redis, and waits until it has caught up."""
import subprocess
import time
from pathlib import Path

from harness.cluster import BINARY, expect, wait_for
from harness.redis_server import client_if_loaded


def redis(workspace, *options, program="redis-server", directory=None):
    """Starts a server that sends its data to a replica at once."""
    return client_if_loaded(directory or workspace.sub(str(time.monotonic_ns())), "--repl-diskless-sync-delay", 0, "--repl-backlog-size", "64mb",
                            *options, program=program)


def of(old):
    return "--from=redis://127.0.0.1:%d" % old.port


def following(workspace, old, *more, source=None):
    with open(Path(workspace.path, "said"), "a") as said:
        return subprocess.Popen([BINARY, "import", source or of(old), *more], cwd=workspace.path, stdin=subprocess.DEVNULL, stdout=said,
                                stderr=said)


def said(workspace):
    return "".join(path.read_text() for path in Path(workspace.path).glob("said"))


def caught_up(workspace, old):
    """The importer acknowledges what the cluster has. A source without replicas counts no offset."""
    wait_for(lambda: b"state=online" in old("INFO", "replication"), "a replica", 60)
    expect(old.pipeline([("INCR", "{3}marks"), ("WAIT", 1, 90_000)])[1] >= 1, "it has not caught up: " + said(workspace))
