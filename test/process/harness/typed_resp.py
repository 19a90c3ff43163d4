"""A Redis client whose replies keep their exact RESP type, and a redis-server to compare them with."""
import socket
import subprocess
import tempfile
import time


class Error(str):
    def __repr__(self):
        return "Error(%s)" % str.__repr__(self)


class Status(bytes):
    """A simple string: not equal to a bulk string with the same text."""

    def __eq__(self, other):
        return isinstance(other, Status) and bytes.__eq__(self, other)

    __hash__ = bytes.__hash__

    def __repr__(self):
        return "Status(%s)" % bytes.__repr__(self)


Map = type("Map", (list,), {})  # of RESP3, as a list of pairs
Set = type("Set", (list,), {})
Double = type("Double", (bytes,), {})
Verbatim = type("Verbatim", (bytes,), {})


def encode(argv):
    return b"*%d\r\n" % len(argv) + b"".join(b"$%d\r\n%s\r\n" % (len(a), a) for a in argv)


class Client:
    def __init__(self, host, port):
        self.name = "%s:%d" % (host, port)
        self.socket = socket.create_connection((host, port), timeout=60)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.file = self.socket.makefile("rb", buffering=1 << 16)

    def close(self):
        self.file.close()
        self.socket.close()

    def send(self, commands):
        self.socket.sendall(b"".join(encode(c) for c in commands))

    def read(self):
        line = self.file.readline()
        if not line.endswith(b"\r\n"):
            raise ConnectionError("connection to %s ended after %r" % (self.name, line))
        kind, rest = line[:1], line[1:-2]
        if kind == b"+":
            return Status(rest)
        if kind == b"-":
            return Error(rest.decode("latin1"))
        if kind == b":":
            return int(rest)
        if kind in b"$=":
            length = int(rest)
            if length < 0:
                return None
            data = self.file.read(length + 2)
            if len(data) != length + 2 or data[-2:] != b"\r\n":
                raise ConnectionError("bad bulk string from %s" % self.name)
            return Verbatim(data[4:-2]) if kind == b"=" else data[:-2]  # without "txt:"
        if kind == b"*":
            count = int(rest)
            return None if count < 0 else [self.read() for _ in range(count)]
        if kind == b"~":
            return Set(self.read() for _ in range(int(rest)))
        if kind == b"%":
            return Map((self.read(), self.read()) for _ in range(int(rest)))
        if kind == b",":
            return Double(rest)
        if kind == b"_":
            return None
        raise ConnectionError("unknown reply %r from %s" % (line, self.name))

    def __call__(self, *argv):
        self.send([[a if isinstance(a, bytes) else str(a).encode() for a in argv]])
        return self.read()


def shape(value, depth=0):
    """Types only; of arrays and maps the set of element shapes."""
    if isinstance(value, Map):
        return ("map", tuple(sorted({str((shape(k, depth + 1), shape(v, depth + 1))) for k, v in value})))
    if isinstance(value, Set):
        return ("set",)
    if isinstance(value, list):
        return ("array", len(value))
    return type(value).__name__


def start_redis(path):
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    directory = tempfile.mkdtemp(prefix="cairn-differential-")
    process = subprocess.Popen([path, "--port", str(port), "--bind", "127.0.0.1", "--save", "", "--appendonly", "no",
                                "--dir", directory, "--daemonize", "no", "--proto-max-bulk-len", "33554432"], stdout=subprocess.DEVNULL)
    deadline = time.time() + 10
    while True:
        try:
            Client("127.0.0.1", port).close()
            return process, port, directory
        except OSError:
            if time.time() > deadline or process.poll() is not None:
                raise SystemExit("differential.py: redis-server did not start")
            time.sleep(0.02)
