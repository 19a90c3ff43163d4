"""Starts, finds, stops and kills real nodes. Every process is ended by its own pid; nothing is waited for by sleeping."""
import atexit
import contextlib
import fcntl
import functools
import http.client
import itertools
import json
import os
import re
import selectors
import shutil
import signal
import socket
import subprocess
import tempfile
import time
import urllib.parse

from harness.resp import Client, replies_read
from harness.stopwatch import Stopwatch

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__)))))
BINARY = os.environ.get("CAIRND", os.path.join(ROOT, "build", "release", "cairnd"))


class Failure(Exception):
    pass


class Timeout(Failure):
    """Something has come late, or has not come. No result was wrong."""


class BadStatus(Failure, ValueError):
    """An HTTP answer other than 200: to wait_for() it means not yet."""


class Skipped(Exception):
    """This machine lacks what the check needs."""


def need_root(what_for):
    if os.geteuid() != 0:
        raise Skipped("it needs root for " + what_for)


def expect(good, what):
    if not good:
        raise Failure(what)


SHORTEST_BOUND_S = 2  # A busy machine misses shorter bounds. They belong in scripts/bench, or count cpu_seconds().
SHORT_LIMIT_S = 10
GRACE_S = 20


def expect_in_time(seconds, bound, what):
    assert bound >= SHORTEST_BOUND_S
    if seconds > bound:
        raise Timeout("%s after %.2f s, not within %g s" % (what, seconds, bound))


def cpu_seconds(*pids):
    """Returns the sum over all threads of these processes."""
    return sum(time.clock_gettime((~pid << 3) | 2) for pid in pids)  # Linux derives the number of a process's clock from its pid.


def wait_for(condition, what, limit=20.0, pause=0.01):
    """Polls until `condition` gives something true; errors of sockets and HTTP count as not yet.

    A short limit says how prompt a node must be, so stalls of the machine do not count against it."""
    if limit >= SHORT_LIMIT_S:
        return poll(condition, what, limit, pause, time.monotonic)
    with Stopwatch() as watch:
        return poll(condition, what, limit, pause, watch.seconds)


def poll(condition, what, limit, pause, clock):
    """A lost write looks like a timeout to a condition that reads the key. So a condition that gets Redis replies is polled
    beyond its limit: if it comes true then, it was late, and otherwise the replies are wrong."""
    end, last, is_late = clock() + limit, None, False
    while True:
        replies_before, value = replies_read.count, None
        try:
            value = condition()
        except (OSError, http.client.HTTPException, ValueError) as error:
            last = error
        if value and not is_late:
            return value
        if value or clock() > end:
            text = "not within %g s: %s%s" % (limit, what, " (%s)" % last if last else "")
            if value or replies_read.count == replies_before:
                raise Timeout(text)
            if is_late:
                raise Failure("%s; the replies are still wrong %d s later" % (text, GRACE_S))
            end, is_late = clock() + GRACE_S, True
        time.sleep(pause)


LANE_PORTS = 100
_lane_lock = socket.socket(socket.AF_UNIX)


@functools.cache
def own_ports():
    """Goes round and round the first ports that this process may take. Its lane is the hundreds' digit of all its ports, and
    no other test has that lane until this one ends. So no test takes the port of another test's node while that is down."""
    for lane in range(1000 // LANE_PORTS):
        with contextlib.suppress(OSError):
            _lane_lock.bind("\0cairn-test-ports-%d" % lane)
            return itertools.cycle([block + lane * LANE_PORTS + i for block in range(10000, 30000, 5000) for i in range(LANE_PORTS)])
    raise Failure("no free ports: ten other tests are running")


def free_base(count=1, lab=False):
    """A port P with P..P+count-1, and the same at +1000, +2000 and +3000, free on loopback; for a lab at +4000 too."""
    for _ in range(200):
        base, *others = itertools.islice(own_ports(), count)
        if others and others[-1] != base + count - 1:
            continue
        held = []
        try:
            for offset in range(0, 5000 if lab else 4000, 1000):
                for i in range(count):
                    s = socket.socket()
                    held.append(s)
                    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                    s.bind(("127.0.0.1", base + offset + i))
            return base
        except OSError:
            continue
        finally:
            for s in held:
                s.close()
    raise Failure("no free ports")


def token_login(path):
    """Returns the header with the token that a node has generated into this file."""
    with open(path) as file:
        return {"Authorization": "Bearer " + file.readline().strip()}


def http_request(port, method, path, timeout=5.0, login=None):
    """(status, text). Like the command line, it logs in with the generated token if the node asks for that."""
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)
    try:
        connection.request(method, path, headers=login or {})
        reply = connection.getresponse()
        status, text = reply.status, reply.read().decode()
    finally:
        connection.close()
    token_file = status == 401 and login is None and json.loads(text).get("token_file")
    return http_request(port, method, path, timeout, token_login(token_file)) if token_file else (status, text)


def http_get(port, path, timeout=5.0):
    status, text = http_request(port, "GET", path, timeout)
    if status != 200:
        raise BadStatus("GET %s at %d answers %d: %s" % (path, port, status, text[:200]))
    return text


def metrics(admin_port):
    """name or name{labels} -> value."""
    found = {}
    for line in http_get(admin_port, "/metrics").splitlines():
        if line and not line.startswith("#"):
            name, value = line.rsplit(" ", 1)
            found[name] = float(value)
    return found


_workspaces = []


class Workspace:
    """A temporary directory; kept when the test failed."""

    def __init__(self, name):
        self.path = tempfile.mkdtemp(prefix="cairn-%s-" % name)
        self.keep = False
        _workspaces.append(self)

    def sub(self, name):
        path = os.path.join(self.path, name)
        os.makedirs(path, exist_ok=True)
        return path

    def remove(self):
        if not self.keep:
            shutil.rmtree(self.path, ignore_errors=True)


@atexit.register
def _clean():
    for workspace in _workspaces:
        workspace.remove()


@contextlib.contextmanager
def locked(folder):
    """Makes the folder, and keeps other tests out of it meanwhile."""
    os.makedirs(folder, exist_ok=True)
    with open(os.path.join(folder, "lock"), "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        yield


def process_state(pid):
    """The state letter of /proc, or None when there is no such process."""
    try:
        with open("/proc/%d/stat" % pid) as f:
            return f.read().rsplit(")", 1)[1].split()[0]
    except OSError:
        return None


def gone(pid):
    return process_state(pid) in (None, "Z", "X")


# Ranges whose number nobody has named merge when commands cross them, and a test would then silently stop testing
# transactions. So nodes and demos name it. The setting "cluster.ranges": None gives a cluster the product's default.
NAMED_RANGES = "--cluster.ranges=16"
# The leaders move to one node after 20 s of load through that node, or after 3 s of commands that span ranges. These
# settings are for a check that needs commands to be forwarded, or every node to lead, under such a load.
FIXED_LEADERS = {"cluster.follow_clients": False}


class Node:
    """One `cairnd start`."""

    def __init__(self, directory, client, number=1, settings=None, flags=(), peer=None, admin=None, binary=None):
        self.directory, self.number, self.binary = directory, number, binary or BINARY
        self.client, self.peer, self.admin = client, peer or client + 1000, admin or client + 2000
        self.flags, self.process = list(flags), None
        self.file = os.path.join(directory, "cairn.yaml")
        os.makedirs(directory, exist_ok=True)
        values = {"data_dir": "data", "client.listen": "127.0.0.1:%d" % self.client, "log.file": "log",
                  "peer.listen": "127.0.0.1:%d" % self.peer, "admin.listen": "127.0.0.1:%d" % self.admin}
        values.update(settings or {})
        self.names_ranges = "cluster.ranges" not in values
        values = {key: value for key, value in values.items() if (key, value) != ("cluster.ranges", None)}
        if not os.path.exists(self.file):
            write_config(self.file, values)

    def start(self, prefix=(), binary=None, cwd="/"):
        _crashes.extend(self.crash())
        self.out = open(os.path.join(self.directory, "out"), "ab")
        names = self.names_ranges and "--bootstrap" in self.flags and not any("cluster.ranges" in flag for flag in self.flags)
        flags = self.flags + [NAMED_RANGES] * names
        self.process = subprocess.Popen([*prefix, binary or self.binary, "start", "--config", self.file, *flags],
                                        stdin=subprocess.DEVNULL, stdout=self.out, stderr=self.out, cwd=cwd)
        self.out.close()
        _nodes.add(self)
        return self

    @property
    def pid(self):
        return self.process.pid

    def running(self):
        return self.process is not None and self.process.poll() is None

    def crash(self):
        """Returns a list with a description if the last process has crashed, or has ended with an error."""
        code = self.process and self.process.poll()
        return ["node %d ended with %d: %s" % (self.number, code, self.tail())] if code and (code > 0 or -code in CRASH_SIGNALS) else []

    def inside(self):
        """Where its ports can be reached."""
        return contextlib.nullcontext()

    def ready(self):
        if not self.running():
            raise Failure("node %d ended with %s: %s" % (self.number, self.process and self.process.returncode, self.tail()))
        return http_request(self.admin, "GET", "/readyz")[0] == 200

    def wait_ready(self, limit=20.0):
        wait_for(self.ready, "node %d ready" % self.number, limit)
        return self

    def generated_login(self):
        return token_login(os.path.join(self.directory, "data", "admin-token"))

    def client_connection(self, timeout=10.0):
        return Client(self.client, timeout)

    def kill(self):
        if self.running():
            self.process.kill()
        if self.process:
            self.process.wait()

    def terminate(self, limit=5.0):
        """SIGTERM; (exit code, seconds it took)."""
        began = time.monotonic()
        self.process.send_signal(signal.SIGTERM)
        try:
            code = self.process.wait(limit + 5)
        except subprocess.TimeoutExpired:
            self.kill()
            raise Timeout("node %d did not end within %g s of SIGTERM" % (self.number, limit + 5))
        return code, time.monotonic() - began

    def tail(self, lines=6):
        text = []
        for name in ("out", "log"):
            try:
                with open(os.path.join(self.directory, name), errors="replace") as f:
                    text += f.read().splitlines()[-lines:]
            except OSError:
                pass
        return " | ".join(text)


CRASH_SIGNALS = (signal.SIGABRT, signal.SIGBUS, signal.SIGFPE, signal.SIGILL, signal.SIGSEGV, signal.SIGTRAP)
_nodes = set()
_crashes = []  # Of nodes that the current check has started again since.


def crashes():
    """Describes the nodes that have crashed or have ended with an error in the current check."""
    return _crashes + [text for owner in (*_nodes, *_demos) for text in owner.crash()]


@atexit.register
def _end_nodes():
    for node in list(_nodes):
        if node.running() and process_state(node.pid) == "T":
            node.process.send_signal(signal.SIGCONT)
        node.kill()


def write_config(path, values):
    groups = {}
    for key, value in values.items():
        group, _, name = key.rpartition(".")
        groups.setdefault(group, []).append((name, value))
    with open(path, "w") as out:
        for group, items in sorted(groups.items()):
            indent = ""
            if group:
                out.write(group + ":\n")
                indent = "  "
            for name, value in items:
                out.write("%s%s: %s\n" % (indent, name, json.dumps(value) if isinstance(value, str) else str(value).lower()))


class Cluster:
    """Nodes started with `cairnd start`, each a child of the test, so that it can be killed and started again alone."""

    def __init__(self, directory, nodes=3, settings=None, binary=None):
        self.base = free_base(nodes)
        self.nodes = []
        for i in range(nodes):
            flags = ["--bootstrap", "--initial-nodes", str(nodes)] if i == 0 else ["--join", "127.0.0.1:%d" % (self.base + 1000)]
            self.nodes.append(Node(os.path.join(directory, "node%d" % (i + 1)), self.base + i, i + 1, settings, flags, binary=binary))

    def start(self, limit=30.0):
        for node in self.nodes:
            node.start()
        return self.wait_ready(limit)

    def wait_ready(self, limit=30.0):
        """Ready, and a write of each node's own went through: before that the ranges may not exist yet."""
        end = time.monotonic() + limit
        for node in self.nodes:
            node.wait_ready(end - time.monotonic())
            # The plain probe fails during an import, and the oldest releases, whose data is recorded, know only that.
            wait_for(lambda: any(http_request(node.admin, "POST", "/v1/probe" + query)[0] == 200 for query in ("", "?only_ranges")),
                     "a probe through node %d" % node.number,
                     end - time.monotonic())
        return self

    def ranges(self, ask=None):
        node = ask or next(n for n in self.nodes if n.running() and process_state(n.pid) != "T")
        return json.loads(http_get(node.admin, "/v1/ranges?keyspace=default"))

    def ranges_led_by(self, node):
        address = "127.0.0.1:%d" % node.client
        return [r for r in self.ranges() if r["leader"] and r["leader"]["client_addr"] == address]

    def wait_caught_up(self, limit=30.0, lag=2000):
        """Every range has a leader, and no replica is far behind it."""
        def look():
            ranges = self.ranges()
            return ranges and all(r["leader"] and all(p["match"] + lag >= r["commit"] and p["match"] > 0 and not p["snapshotting"]
                                                      for p in r["replicas"]) for r in ranges)
        wait_for(look, "all replicas caught up", limit, 0.05)

    def ports(self):
        return [node.client for node in self.nodes]

    def report_follower_reads(self, expected):
        """Reads that followers have answered since the nodes' last starts."""
        found = [metrics(node.admin) for node in self.nodes]
        served, rounds, passed_on = (int(sum(m["cairn_follower_reads%s_total" % name] for m in found))
                                     for name in ("", "_rounds", "_passed_on"))
        print("  follower reads=%d rounds=%d passed_on=%d" % (served, rounds, passed_on), flush=True)
        expect((served > 0) == expected, "%d reads were answered by followers" % served)

    def range_of(self, key, ask=None):
        node = ask or next(n for n in self.nodes if n.running() and process_state(n.pid) != "T")
        return json.loads(http_get(node.admin, "/v1/ranges?key=" + urllib.parse.quote(key)))

    def leader_of(self, key, limit=20.0):
        """The node that leads the key's range, as a confirmed leader tells it."""
        def look():
            leader = self.range_of(key)["leader"]
            if leader:
                port = int(leader["client_addr"].rsplit(":", 1)[1])
                return next(n for n in self.nodes if n.client == port)
            return None
        return wait_for(look, "a leader of the range of %s" % key, limit)

    def kill(self):
        for node in self.nodes:
            if node.running():
                node.process.kill()
        for node in self.nodes:
            node.kill()


class Demo:
    """One `cairnd demo`."""

    def __init__(self, directory, nodes=3, arguments=(), port=None, cwd="/", own_session=False, name_nodes=True, name_ranges=True):
        self.nodes, self.port, self.directory = nodes, port or free_base(nodes), directory
        self.lines, self.began = [], time.monotonic()
        command = [BINARY, "demo"]
        if name_nodes:
            command += ["--nodes", str(nodes), "--port", str(self.port)]
        if name_ranges and not any("cluster.ranges" in argument for argument in arguments):
            command.append(NAMED_RANGES)
        if directory:
            command += ["--dir", directory]
        self.process = subprocess.Popen(command + list(arguments), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                        stderr=subprocess.STDOUT, text=True, cwd=cwd)
        _demos.add(self)

    def wait_ready(self, limit=20.0):
        """Seconds from the start to the line READY."""
        return self.wait_line("READY", limit)

    def wait_line(self, start, limit=20.0):
        end = time.monotonic() + limit
        with selectors.DefaultSelector() as selector:
            selector.register(self.process.stdout, selectors.EVENT_READ)
            os.set_blocking(self.process.stdout.fileno(), False)
            pending = ""
            while time.monotonic() < end:
                if not selector.select(0.2):
                    continue
                data = self.process.stdout.read()
                if data == "":
                    raise Failure("the demo ended with %s: %s" % (self.process.wait(), " | ".join(self.lines)))
                pending += data or ""
                *whole, pending = pending.split("\n")
                self.lines += whole
                if any(line.startswith(start) for line in whole):
                    return time.monotonic() - self.began
        raise Timeout("no line %s within %g s: %s" % (start, limit, " | ".join(self.lines)))

    def crash(self):
        """Returns the lines in which the demo says that one of its nodes has crashed."""
        os.set_blocking(self.process.stdout.fileno(), False)
        with contextlib.suppress(BlockingIOError):
            self.lines += os.read(self.process.stdout.fileno(), 1 << 20).decode(errors="replace").splitlines()
        ending = r"ended: (exit code [1-9]\d*|signal (%s))$" % "|".join(str(int(number)) for number in CRASH_SIGNALS)
        return [line for line in self.lines if re.search(ending, line)]

    def pids(self):
        return [int(m.group(1)) for m in (re.search(r"^node \d+ .*pid (\d+)$", l) for l in self.lines) if m]

    def ports(self):
        return [self.port + i for i in range(self.nodes)]

    def admin(self, i=0):
        return self.port + 2000 + i

    def stop(self, limit=10.0):
        if self.process.poll() is None:
            self.process.send_signal(signal.SIGTERM)
        try:
            return self.process.wait(limit)
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.wait()
            raise Timeout("the demo did not end within %g s of SIGTERM" % limit)


_demos = set()


@atexit.register
def _end_demos():
    for demo in _demos:
        if demo.process.poll() is None:
            demo.process.send_signal(signal.SIGTERM)
            try:
                demo.process.wait(8)
            except subprocess.TimeoutExpired:
                demo.process.kill()


def slot_of(key):
    import binascii
    data = key if isinstance(key, bytes) else key.encode()
    begin = data.find(b"{")
    end = data.find(b"}", begin + 1)
    if begin >= 0 and end > begin + 1:
        data = data[begin + 1:end]
    return binascii.crc_hqx(data, 0) % 16384


def info(port, section="server"):
    with Client(port) as client:
        text = client("INFO", section).decode()
    return dict(line.split(":", 1) for line in text.split("\r\n") if ":" in line)


def client_fields(port, sock):
    """The line of CLIENT LIST about this socket, or None once it is closed."""
    mine = "%s:%d" % sock.getsockname()
    with Client(port) as client:
        lines = client("CLIENT", "LIST").decode().splitlines()
    found = (dict(f.split("=", 1) for f in line.split(" ")) for line in lines)
    return next((f for f in found if f["addr"] == mine), None)


def end_processes_of(workspace):
    """Ends the nodes that keep their files in the workspace, and all demos."""
    _crashes.clear()
    for node in list(_nodes):
        if node.directory.startswith(workspace.path):
            if node.running() and process_state(node.pid) == "T":
                node.process.send_signal(signal.SIGCONT)
            node.kill()
            _nodes.discard(node)
    for demo in list(_demos):
        if demo.process.poll() is None:
            try:
                demo.stop()
            except Failure as error:
                print("note: %s" % error)
        _demos.discard(demo)
