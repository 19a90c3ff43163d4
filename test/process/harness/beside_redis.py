"""Plays the same scene on Cairn and on a redis-server, and compares the bytes of what every connection receives."""
import contextlib
import shlex

from harness.cluster import expect
from harness.redis_server import redis_port
from harness.resp import Client


class Wire(Client):
    """A reply is the bytes that it came in."""

    def read(self):
        parts, wanted = [], 1
        while wanted:
            line = self.file.readline()
            expect(line.endswith(b"\r\n"), "the connection ended")
            parts.append(line)
            kind = line[:1]
            count = int(line[1:]) if kind in b"$=*~>%" else -1
            if kind in b"$=" and count >= 0:
                parts.append(self.file.read(count + 2))
            elif count > 0:
                wanted += count * (2 if kind == b"%" else 1)
            wanted -= 1
        return b"".join(parts)


def play(ports, scene, proto):
    """A step is "CONNECTION COUNT command": the connection sends the command, if there is one, and reads COUNT replies.

    Connections are letters, and are spread over the ports. In a command, @a is the id of connection a.
    """
    with contextlib.ExitStack() as stack:
        names = sorted({step[0] for step in scene})
        clients = {name: stack.enter_context(Wire(ports[i % len(ports)])) for i, name in enumerate(names)}
        ids = {"@" + name: client("CLIENT", "ID")[1:-2] for name, client in clients.items()}
        for client in clients.values():
            client("HELLO", proto)
        clients[names[0]]("FLUSHALL")
        for step in scene:
            name, count, *argv = shlex.split(step)
            if argv:
                clients[name].send(*(ids.get(word, word) for word in argv))
            try:
                yield step, [clients[name].read() for _ in range(int(count))]
            except TimeoutError:
                yield step, "silence"
                return
        for name, client in clients.items():
            yield name + " has nothing else", client("RESET")


def compare(ports, scenes, protos=(2, 3)):
    with redis_port() as reference:
        for scene in scenes:
            for proto in protos:
                for first in range(len(ports)):
                    ours, theirs = list(play(ports[first:] + ports[:first], scene, proto)), list(play([reference], scene, proto))
                    for (step, got), (_, wanted) in zip(ours, theirs):
                        expect(got == wanted != "silence", "RESP%d %s\n  cairn %r\n  redis %r" % (proto, step, got, wanted))
