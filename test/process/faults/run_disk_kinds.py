#!/usr/bin/env python3
"""Disks as other people have them: nearly filled by other data, with a quota, and without a size. Every form of a deletion
passes on a full one. The disks are mounted in namespaces of their own (needs root).
"""
import concurrent.futures
import contextlib
import itertools
import os
import random
import shutil
import subprocess

from harness.cluster import BINARY, Node, Skipped, expect, free_base, info, need_root, wait_for
from harness.machine import must, run
from harness.resp import Error
from harness.runner import Runner

VALUE = 16000


class Volume:
    """A file system that only the processes started with `prefix` see. `outside` is the way there for the test itself."""

    def __init__(self, workspace, kind, size):
        need_root("a file system of its own")
        self.path = workspace.sub("volume")
        source = ["-t", "tmpfs", "-o", "size=%d" % size, "none"]
        if kind != "tmpfs":
            if not shutil.which("mkfs." + kind):
                raise Skipped("mkfs.%s is not installed" % kind)
            with open(self.path + ".img", "w") as image:
                image.truncate(size)
            must(["mkfs." + kind, "-q", *(["-m0", "-N20000", "-Jsize=16"] if kind == "ext4" else []), image.name])
            source = ["-o", "loop" + (",noinit_itable" if kind == "ext4" else ""), image.name]
        self.keeper = subprocess.Popen(["unshare", "-m", "sh", "-c", 'mount "$@" && echo mounted && exec cat', "sh", *source, self.path],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        if self.keeper.stdout.readline().strip() != "mounted":
            raise Skipped("this kernel does not mount %s here" % kind)
        self.prefix = ["nsenter", "-t", str(self.keeper.pid), "-m"]
        self.outside = "/proc/%d/root%s" % (self.keeper.pid, self.path)

    def take(self, name, leave=0):
        """Another program's file grows until so many bytes are free."""
        with open(os.path.join(self.outside, name), "ab") as file, contextlib.suppress(OSError):
            os.posix_fallocate(file.fileno(), file.tell(), max(shutil.disk_usage(self.outside).free - leave, 1))

    @contextlib.contextmanager
    def serving(self, workspace, settings=None, folder=""):
        """Yields a node with its data here, and a client."""
        settings = {"data_dir": os.path.join(self.path, folder, "data"), "storage.compression": "none", **(settings or {})}
        node = Node(workspace.sub("node"), free_base(), 1, settings, ["--bootstrap"])
        try:
            with node.start(self.prefix).wait_ready().client_connection(60) as client:
                yield node, client
        finally:
            node.kill()
            self.keeper.communicate()


def fill(client, prefix, meanwhile=lambda: None):
    """Writes values until one is refused. Returns the keys that were acknowledged."""
    keys, chance = [], random.Random(1)
    while True:
        meanwhile()
        batch = ["%s:%d" % (prefix, len(keys) + i) for i in range(32)]
        replies = client.pipeline([("SET", key, chance.randbytes(VALUE)) for key in batch])
        expect(all(reply == b"OK" or reply.startswith("MISCONF") for reply in replies), "replies: %s" % set(replies))
        keys += [key for key, reply in zip(batch, replies) if reply == b"OK"]
        if set(replies) != {b"OK"}:
            return keys


def wait_for_writes(client):
    wait_for(lambda: set(client.pipeline([("SET", "small%d" % i, 1) for i in range(40)])) == {b"OK"}, "writes to resume", 60, 0.1)


def without_a_size(workspace):
    """A file system that reports no size takes writes."""
    with Volume(workspace, "tmpfs", 0).serving(workspace) as (_, client):
        expect(client("SET", "a", 1) == b"OK", "a write to a tmpfs without a limit")


def budget_without_a_size(workspace):
    """On a file system that reports no size, `disk.budget` limits the data."""
    with Volume(workspace, "tmpfs", 0).serving(workspace, {"disk.budget": "64MiB"}) as (_, client):
        expect(20 << 20 < len(fill(client, "key")) * VALUE < 64 << 20, "the budget is the limit")


def shared_volume(workspace):
    """Other data leave 900 MiB of 100 GiB, and take the rest for a moment."""
    volume = Volume(workspace, "ext4", 100 << 30)
    volume.take("photos", 900 << 20)
    with volume.serving(workspace) as (node, client):
        fill(client, "key", lambda: volume.take("download"))
        wait_for(lambda: info(node.client, "persistence")["disk_room"] == "0", "the node to count its disk as full")
        os.remove(os.path.join(volume.outside, "download"))
        wait_for_writes(client)


def bytes_lost_in(volume, folder):
    """The bytes that btrfs counts against the quota of a subvolume although they are in no file."""
    def in_files():
        return int(run(["du", "-sB1", os.path.join(volume.outside, folder)]).stdout.split()[0])
    before = in_files()
    table = must([*volume.prefix, "btrfs", "qgroup", "show", "--sync", "--raw", "-f", os.path.join(volume.path, folder)])
    return int(table.splitlines()[-1].split()[1]) - min(before, in_files())


def quota(workspace):
    """btrfs reports the free space of the whole volume to a subvolume with a quota."""
    volume = Volume(workspace, "btrfs", 4 << 30)
    limited = volume.path + "/limited"
    for words in (["quota", "enable", volume.path], ["subvolume", "create", limited], ["qgroup", "limit", "100M", limited]):
        must([*volume.prefix, "btrfs", *words])
    with volume.serving(workspace, folder="limited") as (node, client):
        keys = []
        for number in range(3):  # A short log leaves room for more.
            keys += fill(client, "first%d" % number)
            wait_for(lambda: int(info(node.client, "persistence")["disk_log_live"]) < 16 << 20, "the log to be flushed", 60, 0.1)
            wait_for(lambda: bytes_lost_in(volume, "limited") < 4 << 20, "the space that the reserve gave up to be free", 20, 0.5)
        expect(set(client.pipeline([("DEL", key) for key in keys[::2]])) == {1}, "deletions within the quota")
        wait_for_writes(client)
        kept = keys[1::2] + fill(client, "second")
        must([*volume.prefix, "btrfs", "qgroup", "limit", "1G", limited])
        wait_for(lambda: int(info(node.client, "persistence")["disk_room"]) > 500 << 20, "the node to find the higher quota", 60, 0.1)
        expect(set(client.pipeline([("STRLEN", key) for key in kept])) == {VALUE}, "keys are missing")


# With this library a small volume behaves like a quota on a large one, to the byte.
MORE_FREE_SPACE = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <sys/statvfs.h>
int statvfs(const char* path, struct statvfs* facts) {
  int (*real)(const char*, struct statvfs*) = dlsym(RTLD_NEXT, "statvfs");
  const int result = real(path, facts);
  facts->f_blocks += 1 << 24;
  facts->f_bavail += 1 << 24;
  return result;
}
"""


def start_at_a_hidden_limit(workspace):
    """A quota leaves space for the first segment of the log, and none for the manifest."""
    volume, library = Volume(workspace, "tmpfs", 64 << 20), os.path.join(workspace.path, "space.so")
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, "-xc", "-", "-ldl"], input=MORE_FREE_SPACE, text=True, check=True, timeout=30)
    volume.prefix += ["env", "LD_PRELOAD=" + library]
    with volume.serving(workspace) as (node, client):
        expect(client("SET", "a", 1) == b"OK", "a write")
        node.kill()
        volume.take("download", 4 << 20)
        with node.start(volume.prefix).wait_ready().client_connection() as again:
            expect(again("GET", "a") == b"1", "the key after the start")


# What makes a key, and commands that remove it or a part of it. K and L stand for keys in different slots.
DELETIONS = {
    "SET K v": ["DEL K", "UNLINK K", "GETDEL K", "PEXPIREAT K 1", "GETEX K PXAT 1", "DELEX K IFEQ v"],
    "MSET K v L v": ["DEL K L", "UNLINK K L"],
    "HSET K f v": ["HDEL K f", "HGETDEL K FIELDS 1 f", "HPEXPIREAT K 1 FIELDS 1 f"],
    "RPUSH K v": ["LPOP K", "BRPOP K 1", "LREM K 0 v", "LTRIM K 1 0", "LMPOP 1 K LEFT"],
    "SADD K v": ["SREM K v", "SPOP K"],
    "ZADD K 1 v": ["ZREM K v", "ZPOPMIN K", "ZREMRANGEBYSCORE K 0 2"],
    "XADD K 1 f v": ["XDEL K 1", "XTRIM K MAXLEN 0"],
    "XGROUP CREATE K g 0 MKSTREAM": ["XGROUP DESTROY K g"],
    "JSON.SET K $ [1]": ["JSON.DEL K", "JSON.CLEAR K", "JSON.ARRPOP K"],
    "TS.ADD K 1 1": ["TS.DEL K 0 2"],
}
SCRIPT = "return redis.call(unpack(ARGV))"
# Each form returns the commands to send; the last reply counts.
FORMS = {
    "plain": lambda words, keys: [words],
    "multi": lambda words, keys: [["MULTI"], words, ["EXEC"]],
    "token": lambda words, keys: [["CAIRN.ONCE", "t", *words]],
    "token-multi": lambda words, keys: [["MULTI"], words, ["CAIRN.ONCE", "t", "EXEC"]],
    "script": lambda words, keys: [["EVAL", SCRIPT, len(keys), *keys, *words]],
    "token-script": lambda words, keys: [["CAIRN.ONCE", "t", "EVAL", SCRIPT, len(keys), *keys, *words]],
}


def deletions(workspace):
    """On a full disk, every deleting command works in each way of sending it."""
    cases = [(making, deletion, form) for making, all_of in DELETIONS.items() for deletion in all_of for form in FORMS
             if not (deletion.startswith("BRPOP") and form in ("token", "script", "token-script"))]  # These take no blocking command.

    def words_of(text, number):
        return [{"K": "first:%d" % number, "L": "second:%d" % number}.get(word, word) for word in text.split()]
    volume = Volume(workspace, "tmpfs", 64 << 20)
    with volume.serving(workspace) as (_, client):
        made = client.pipeline([words_of(making, number) for number, (making, _, _) in enumerate(cases)])
        expect(not any(isinstance(reply, Error) for reply in made), "making the keys: %s" % made)
        wrong, rounds = [], itertools.count()
        for number, (_, deletion, form) in enumerate(cases):
            # The node frees what it can, so the disk has to be filled again a few times.
            while not str(client("CAIRN.ONCE", "t%d" % next(rounds), "SET", "refused", 1)).startswith("MISCONF"):
                fill(client, "more%d" % next(rounds))
            words = words_of(deletion, number)
            reply = client.pipeline(FORMS[form](words, [word for word in words if ":" in word]))[-1]
            if "multi" in form and isinstance(reply, list):
                [reply] = reply
            if isinstance(reply, Error) or not reply:
                wrong.append("%s, %s: %s" % (deletion, form, reply))
        expect(not wrong, "%d of %d deletions have failed: %s" % (len(wrong), len(cases), wrong[:8]))


def tokens_spare_the_reserve(workspace):
    """A token stores its reply, so it could add data behind a command that adds none."""
    with Volume(workspace, "tmpfs", 64 << 20).serving(workspace) as (_, client):
        keys = fill(client, "key")
        stored = 0
        # Writes resume for a moment whenever the node has freed some of its log, so any single call may be accepted.
        for number in itertools.count():
            reply = client("CAIRN.ONCE", "t%d" % number, "GETEX", keys[0], "EX", 1000 + number)
            expect(isinstance(reply, bytes) or reply.startswith("MISCONF"), "call %d: %s" % (number, reply))
            stored += isinstance(reply, bytes)
            expect(stored < 3000, "tokens have stored 48 MB on a full disk")
            if number >= 3000 and not isinstance(reply, bytes):
                break
        expect([client("CAIRN.ONCE", "t", "DEL", key) for key in keys[1:100]] == [1] * 99, "deletions afterwards")


def flood_with_tokens(workspace, draw_command):
    """Tokens with short replies are refused before they have used up the space that deletions need."""
    with Volume(workspace, "tmpfs", 64 << 20).serving(workspace) as (_, client):
        client("SET", "lock", 1)
        keys, chance, replies = fill(client, "key"), random.Random(2), set()
        while replies <= {0, 1}:
            fill(client, "more%d" % chance.getrandbits(32))
            replies = set(client.pipeline([("CAIRN.ONCE", chance.randbytes(128), *draw_command(chance)) for _ in range(200)]))
        expect(all(reply.startswith("MISCONF") for reply in replies - {0, 1}), "replies: %s" % replies)
        expect(set(client.pipeline([("DEL", key) for key in keys[::2]])) == {1}, "deletions afterwards")
        wait_for_writes(client)


def short_tokens_in_one_range(workspace):
    """On a full disk, small writes with idempotency tokens are refused before they use up the space that deletions need."""
    flood_with_tokens(workspace, lambda chance: ("EXPIRE", "lock", chance.randrange(1000, 10**6)))


def short_tokens_across_ranges(workspace):
    """On a full disk, cross-range commands with idempotency tokens are refused before they use up the space that deletions need."""
    flood_with_tokens(workspace, lambda chance: ("DEL", b"{a}" + chance.randbytes(500), "{b}"))


def deletions_behind_a_feed(workspace):
    """Deletions that wait for a feed are not refused when the disk becomes full meanwhile."""
    volume = Volume(workspace, "tmpfs", 128 << 20)
    with volume.serving(workspace) as (node, client):
        keys = ["{q}%01000d" % number for number in range(3000)]
        client.pipeline([("SET", key, 1) for key in keys])
        for words in ("create feeds --prefix feed: --number 100", "set default --feed feed:main"):
            must([BINARY, "keyspace", *words.split(), "--address", "127.0.0.1:%d" % node.admin])
        volume.take("download", 2 << 20)

        def delete(first):
            with node.client_connection(60) as own:
                return own.pipeline([("EVAL", SCRIPT, 1, key, "DEL", key) for key in keys[first::8]])
        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            replies = set().union(*pool.map(delete, range(8)))
        expect(replies == {1}, "replies: %s" % replies)


def main():
    runner = Runner(__doc__)
    for check in (without_a_size, budget_without_a_size, deletions, tokens_spare_the_reserve, short_tokens_in_one_range,
                  short_tokens_across_ranges, deletions_behind_a_feed, start_at_a_hidden_limit, shared_volume, quota):
        runner.check("disk_kinds_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
