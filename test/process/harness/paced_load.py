"""Clients that send SET, GET and MSET at a fixed rate, whether or not earlier commands have been answered."""
import dataclasses
import random
import selectors
import socket
import threading
import time

from harness.cluster import Node
from harness.resp import Error, ReplyBuffer, encode

PATIENCE_S = 3.0  # A command without a reply in this time has failed, and its connection is closed.
KEYS = 1000
SMALL_BYTES, LARGE_BYTES = 100, 2000  # A large value does not fit into one packet.


@dataclasses.dataclass(frozen=True)
class Outcome:
    began: float
    ended: float
    error: str  # It is empty if the command has succeeded.


class PacedLoad(threading.Thread):
    """Each command takes an idle connection to the node, or a new one. The load ends by itself after `limit` seconds."""

    def __init__(self, node: Node, rate: float, limit: float, mset_share: float = 0.2) -> None:
        super().__init__(daemon=True)
        self.node, self.rate, self.end = node, rate, time.monotonic() + limit
        self.mset_share = mset_share
        self.chance = random.Random(node.number)
        self.selector = selectors.DefaultSelector()
        self.idle: list[socket.socket] = []
        self.waiting: dict[socket.socket, float] = {}  # When each command was sent, the oldest first.
        self.outcomes: list[Outcome] = []
        self.settled = time.monotonic()  # Every command that began before this time has its outcome.
        self.start()

    def stop(self) -> None:
        self.end = 0
        self.join()

    def since(self, moment: float) -> list[Outcome]:
        """Returns the outcomes of the commands that have ended after that moment."""
        return [outcome for outcome in self.outcomes[:] if outcome.ended > moment]

    def run(self) -> None:
        with self.node.inside(), self.selector:
            due = time.monotonic()
            while time.monotonic() < self.end:
                for key, _ in self.selector.select(max(0.0, due - time.monotonic())):
                    self.receive(*key.data)
                now = time.monotonic()
                for link in [link for link, began in self.waiting.items() if now - began > PATIENCE_S]:
                    self.drop(link, "no reply")
                if now >= due:
                    due = max(due + 1 / self.rate, now - 0.1)
                    self.send(now)
                self.settled = next(iter(self.waiting.values()), now)
            for link in (*self.idle, *self.waiting):
                link.close()

    def command(self) -> bytes:
        def key() -> str:
            return "k%d" % self.chance.randrange(KEYS)

        def pair() -> tuple[str, bytes]:
            return key(), self.chance.randbytes(self.chance.choice((SMALL_BYTES, LARGE_BYTES, LARGE_BYTES)))
        draw = self.chance.random()
        if draw < 0.4:
            return encode("GET", key())
        return encode("SET", *pair()) if draw < 1 - self.mset_share else encode("MSET", *pair(), *pair(), *pair())

    def connect(self) -> socket.socket:
        link = socket.create_connection(("127.0.0.1", self.node.client), PATIENCE_S)
        link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.selector.register(link, selectors.EVENT_READ, (link, ReplyBuffer()))
        return link

    def send(self, now: float) -> None:
        try:
            link = self.idle.pop() if self.idle else self.connect()
        except OSError:
            self.outcomes.append(Outcome(now, time.monotonic(), "no connection"))
            return
        self.waiting[link] = now
        try:
            link.sendall(self.command())
        except OSError:
            self.drop(link, "no connection")

    def receive(self, link: socket.socket, replies: ReplyBuffer) -> None:
        try:
            data = link.recv(1 << 16)
        except OSError:
            data = b""
        if not data:
            self.drop(link, "no connection")
            return
        replies.feed(data)
        is_whole, reply = replies.next()
        if is_whole:
            self.outcomes.append(Outcome(self.waiting.pop(link), time.monotonic(), reply.split()[0] if isinstance(reply, Error) else ""))
            self.idle.append(link)

    def drop(self, link: socket.socket, error: str) -> None:
        if link in self.waiting:
            self.outcomes.append(Outcome(self.waiting.pop(link), time.monotonic(), error))
        else:
            self.idle.remove(link)
        self.selector.unregister(link)
        link.close()
