"""The recorded clusters of all releases in test/data/releases, which test/process/operating/record_old_data.py writes.

RELEASE.tar.xz has the directories node1/data to node3/data, and the backup store `store`. RELEASE.json has the replies of that
release, and says what was under way when its nodes were killed."""
import contextlib
import hashlib
import json
import socket
import tarfile
from pathlib import Path

from harness.cluster import ROOT, Cluster, Node, wait_for
from harness.resp import Error

RELEASES = ("82ce15c", "4511fcb", "297023d", "487dd2d", "4442ccb", "d58c835", "2b1779f")
FOLDER = Path(ROOT, "test/data/releases")
STREAM, HIDDEN_STREAM = "feed:main", "feed:hidden"
MOVE_STREAM = "redis.call('RENAME', KEYS[1], KEYS[2]) return redis.call('SET', KEYS[1], 'away')"


class OldCluster(Cluster):
    """A data directory names the addresses of its peers, so each release has ports of its own, below those of free_base()."""

    def __init__(self, directory, release, settings=None, binary=None):
        self.release, self.base = release, 6700 + 10 * RELEASES.index(release)
        self.nodes = []
        for i in range(3):
            flags = ["--bootstrap", "--initial-nodes", "3"] if i == 0 else ["--join", "127.0.0.1:%d" % (self.base + 1000)]
            values = {"cluster.ranges": 3, "storage.reserve_bytes": 0, **(settings or {})}
            self.nodes.append(Node(str(Path(directory, "node%d" % (i + 1))), self.base + i, i + 1, values, flags, binary=binary))
        self.lock = socket.socket(socket.AF_UNIX)

    def __enter__(self):
        wait_for(lambda: self.lock.bind("\0cairn-test-release-" + self.release) is None, "the ports of the release", 240, 0.1)
        return self

    def __exit__(self, *_):
        self.kill()
        self.lock.close()


def unpack(release, directory, part=""):
    """Returns the release's JSON file. Most of a log segment is zeros, which become holes."""
    with tarfile.open(FOLDER / (release + ".tar.xz"), "r|xz") as archive:
        for member in archive:
            if not member.name.startswith(part):
                continue
            path = Path(directory, member.name)
            (path if member.isdir() else path.parent).mkdir(parents=True, exist_ok=True)
            if member.isdir():
                continue
            with archive.extractfile(member) as source, path.open("wb") as file:
                while block := source.read(1 << 16):
                    file.seek(len(block), 1) if block == bytes(len(block)) else file.write(block)
                file.truncate()
    return json.loads((FOLDER / (release + ".json")).read_text())


def comparable(command, reply):
    """Returns the reply as a short text, without the order that Redis leaves open."""
    if isinstance(reply, list) and command[0] == "HGETALL":
        reply = sorted(zip(reply[::2], reply[1::2]))
    elif isinstance(reply, list) and command[0] in ("SMEMBERS", "KEYS"):
        reply = sorted(reply)
    text = ("-" if isinstance(reply, Error) else "") + repr(reply)
    return text if len(text) <= 100 or isinstance(reply, Error) else "sha256:" + hashlib.sha256(text.encode()).hexdigest()[:16]


@contextlib.contextmanager
def database(node, number):
    with node.client_connection(60) as client:
        if number and (reply := client("SELECT", number)) != b"OK":
            raise ValueError("SELECT %d: %r" % (number, reply))
        yield client


def replies(node, number, lines):
    """Each line is a command, with spaces between its words."""
    commands = [line.split(" ") for line in lines]
    with database(node, number) as client:
        return dict(zip(lines, map(comparable, commands, client.pipeline(commands))))
