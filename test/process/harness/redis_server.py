"""Starts Redis or Valkey on a free port of loopback."""
import contextlib
import functools
import re
import subprocess
import tempfile

from harness.cluster import Failure, expect, free_base, wait_for
from harness.resp import Client


def differs_in_scripts(name):
    """Redis 7.0 refuses all of these in a script, and later versions run them without waiting. Cairn always runs the pops."""
    return not is_after_7_0() and name in ("BLMOVE", "BLPOP", "BRPOP", "BRPOPLPUSH", "BZPOPMAX", "BZPOPMIN")


@functools.cache
def is_after_7_0(program="redis-server"):
    """Cairn answers as Redis 7.4, but Debian 12 has 7.0. Each comparison names what it allows for beside 7.0, or beside later servers."""
    text = subprocess.run([program, "--version"], stdin=subprocess.DEVNULL, capture_output=True, text=True, check=True).stdout
    found = re.search(r"\bv=(\d+)\.(\d+)\.", text)
    expect(found, "%s tells no version: %r" % (program, text))
    return (int(found[1]), int(found[2])) > (7, 0)


class NotStarted(Failure):
    """The server has ended by itself, for example because it cannot load its files."""


class RedisServer:
    """A server that has loaded the files of its directory, and takes no snapshots. The end of a `with` stops it."""

    def __init__(self, directory, *options, program="redis-server"):
        self.port = free_base()
        self.words = list(map(str, [program, "--port", self.port, "--bind", "127.0.0.1", "--dir", directory, "--save", "", *options]))
        self.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.stop()

    def start(self):
        with tempfile.TemporaryFile() as log:
            self.process = subprocess.Popen(self.words, stdin=subprocess.DEVNULL, stdout=log, stderr=log)
            try:
                wait_for(lambda: self.process.poll() is not None or self.has_loaded(), self.words[0], 60)
            except BaseException:
                self.stop()
                raise
            if self.process.poll() is not None:
                log.seek(0)
                raise NotStarted("%s has not started: %s" % (self.words[0], log.read()[-400:].decode(errors="replace")))

    def has_loaded(self):
        """A server that asks for a password counts too."""
        with Client(self.port) as client:
            return "LOADING" not in str(client("PING"))

    def stop(self):
        self.process.kill()
        self.process.wait()


@contextlib.contextmanager
def redis_port(program="redis-server"):
    """Yields the port of an empty server that has Cairn's limit for a string."""
    with (tempfile.TemporaryDirectory(prefix="cairn-redis-") as directory,
          RedisServer(directory, "--proto-max-bulk-len", 32 << 20, program=program) as server):
        yield server.port


@contextlib.contextmanager
def client_if_loaded(directory, *options, program="redis-server"):
    """Yields a client of a new server, or None if that does not load the files of the directory."""
    try:
        server = RedisServer(directory, *options, program=program)
    except NotStarted:
        yield None
        return
    with server, Client(server.port, 120) as client:
        yield client
