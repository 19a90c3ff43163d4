"""Starts an import that follows a running Redis, and waits until it has caught up."""
import contextlib
import socket
import subprocess
import threading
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


@contextlib.contextmanager
def proxy(port, change_request, change_reply):
    """Yields the port of a proxy that passes all data through these functions. One that returns None closes the connection."""
    def pump(one, other, change):
        with contextlib.suppress(OSError):
            while (data := one.recv(65536)) and (data := change(data)) is not None:
                other.sendall(data)
            other.shutdown(socket.SHUT_RDWR)

    def accept(door):
        with contextlib.suppress(OSError):
            while True:
                near, far = door.accept()[0], socket.create_connection(("127.0.0.1", port))
                for arguments in (near, far, change_request), (far, near, change_reply):
                    threading.Thread(target=pump, args=arguments, daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as door:
        threading.Thread(target=accept, args=(door,), daemon=True).start()
        yield door.getsockname()[1]


@contextlib.contextmanager
def rewritten(port, replies, pad=True):
    """Yields --from for a proxy that replaces texts in the server's replies with others, padded to the same length."""
    def rewrite(data):
        for text, replacement in replies.items():
            data = data.replace(text, replacement.ljust(len(text) if pad else 0))
        return data

    with proxy(port, lambda data: data, rewrite) as door:
        yield "--from=redis://127.0.0.1:%d" % door


@contextlib.contextmanager
def interfering(node, text, action, loses_reply=False):
    """Yields --to for a proxy that calls `action` just before the first request with `text`, or else in place of passing its reply on."""
    seen, acted = threading.Event(), threading.Event()

    def act():
        action()
        acted.set()

    def change_request(data):
        if text in data and not seen.is_set():
            seen.set()
            if not loses_reply:
                act()
        return data

    def change_reply(data):
        return act() if seen.is_set() and not acted.is_set() else data

    with proxy(node.client, change_request, change_reply) as door:
        yield "--to=127.0.0.1:%d" % door
    expect(acted.is_set(), "the importer has not sent %s" % text)
