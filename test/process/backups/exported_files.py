"""Data for tests of `cairnd export`, and a redis-server that loads the exported file."""
import contextlib
import random
import subprocess

from harness.redis_server import RedisServer
from harness.resp import Client
from harness.sample_data import LATER


def source(node):
    return "--from=127.0.0.1:%d" % node.client


@contextlib.contextmanager
def loaded(path, program="redis-server"):
    options = ("--dbfilename", path.name, "--sanitize-dump-payload", "yes", "--databases", 32, "--logfile", path.name + ".log")
    with RedisServer(path.parent, *options, program=program) as server, Client(server.port, 120) as client:
        yield client


def redis_cli(port, path, *words):
    return subprocess.run(["redis-cli", "-p", str(port), *words, "--rdb", path], capture_output=True, text=True, timeout=120)


def large_values(count):
    """Each of them fills several pages, and the stream's pending entries do with --full."""
    rng = random.Random(1)
    commands = [("SET", "long", rng.randbytes(3 << 20), "PXAT", LATER), ("HSET", "wide", "long", rng.randbytes(3 << 20), "", "")]
    for i in range(count):
        item = rng.randbytes(2_500_000 // count)
        commands += [("RPUSH", "list", item), ("SADD", "set", item), ("ZADD", "zset", i, item), ("HSET", "wide", i, item),
                     ("XADD", "stream", "%d-0" % (i + 1), "f", item)]
    return commands + [("XGROUP", "CREATE", "stream", "g", 0), ("XGROUP", "CREATE", "stream", "h", 0),
                       *(("XREADGROUP", "GROUP", group, name, "COUNT", size, "STREAMS", "stream", ">")
                         for group in "gh" for name, size in (("b", 1), ("", 1), ("c", count - 4), ("a", 1)))]


def with_footer(body):
    payload, crc = body + b"\x0b\0", 0
    for byte in payload:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ crc % 2 * 0x95ac9329ac4bc9b5
    return payload + crc.to_bytes(8, "little")
