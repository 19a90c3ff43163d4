"""Nodes in network namespaces of their own, so that packets between them can really be lost (needs root).

Each node sees a network with one router, which this module owns; `cut` makes the router drop packets without a word."""
import atexit
import contextlib
import ctypes
import os
import subprocess

from harness.cluster import Node, expect, need_root, wait_for
from harness.load import Load

CLONE_NEWNET = 0x40000000
_libc = ctypes.CDLL(None, use_errno=True)


class Namespace:
    """Lives as long as this object's process, which only waits."""

    def __init__(self, *more):
        need_root("a network namespace")
        self.keeper = subprocess.Popen(["unshare", "-n", *more, "sh", "-c", "ip link set lo up && echo up && exec cat"],
                                       stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        atexit.register(self.end)
        expect(self.keeper.stdout.readline().strip() == "up", "no network namespace: this test needs root")
        self.prefix = ["nsenter", "-t", str(self.keeper.pid), "-n"]

    def run(self, *command):
        subprocess.run([*self.prefix, *command], check=True, stdin=subprocess.DEVNULL)

    def end(self):
        if self.keeper.poll() is None:
            self.keeper.stdin.close()
            self.keeper.wait()
            self.keeper.stdout.close()

    @contextlib.contextmanager
    def inside(self):
        """Sockets that this thread opens meanwhile belong to the namespace."""
        own = os.open("/proc/thread-self/ns/net", os.O_RDONLY)
        try:
            self.enter("/proc/%d/ns/net" % self.keeper.pid)
            yield
        finally:
            enter_namespace(own)
            os.close(own)

    @staticmethod
    def enter(path):
        there = os.open(path, os.O_RDONLY)
        try:
            enter_namespace(there)
        finally:
            os.close(there)


def enter_namespace(descriptor):
    if _libc.setns(descriptor, CLONE_NEWNET) != 0:
        raise OSError(ctypes.get_errno(), "setns")


class NamespaceNode(Node):
    """Clients and the admin port are on the loopback of the node's own namespace."""

    def __init__(self, namespace, address, *arguments, **options):
        super().__init__(*arguments, **options)
        self.namespace, self.address = namespace, address

    def start(self, prefix=(), binary=None, cwd="/"):
        return super().start([*self.namespace.prefix, *prefix], binary, cwd)

    def inside(self):
        return self.namespace.inside()

    def ready(self):
        with self.namespace.inside():
            return super().ready()

    def client_connection(self, timeout=10.0):
        with self.namespace.inside():
            return super().client_connection(timeout)


class Network:
    """A router, and a cluster whose nodes reach each other only through it."""
    CLIENT, PEER, ADMIN = 6379, 7379, 8379  # client ports go up with the number of the node

    def __init__(self, directory, nodes=3, settings=None, binary=None):
        self.router = Namespace()
        self.router.run("sh", "-c", "echo 1 > /proc/sys/net/ipv4/ip_forward")
        self.nodes = []
        for number in range(1, nodes + 1):
            namespace, link, router = Namespace(), "to%d" % number, "10.77.%d.1" % number
            address = "10.77.%d.2" % number
            self.router.run("ip", "link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", str(namespace.keeper.pid))
            self.router.run("ip", "addr", "add", router + "/24", "dev", link)
            self.router.run("ip", "link", "set", link, "up")
            namespace.run("ip", "addr", "add", address + "/24", "dev", "eth0")
            namespace.run("ip", "link", "set", "eth0", "up")
            namespace.run("ip", "route", "add", "default", "via", router)
            flags = ["--bootstrap", "--initial-nodes", str(nodes)] if number == 1 else ["--join", "10.77.1.2:%d" % self.PEER]
            own = {"insecure": True, "peer.listen": "%s:%d" % (address, self.PEER), **(settings or {})}
            self.nodes.append(NamespaceNode(namespace, address, os.path.join(directory, "node%d" % number), self.CLIENT + number - 1, number, own,
                                            flags, self.PEER, self.ADMIN, binary))

    def start(self, limit=30.0):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_ready(limit)
            with node.client_connection() as client:
                wait_for(lambda: client("SET", "started", "yes") == b"OK", "a write through node %d" % node.number, limit)
        return self

    def ports(self):
        return [node.client for node in self.nodes]

    def at_port(self, port):
        return self.nodes[port - self.CLIENT]

    def cut(self, sender, receiver):
        """Packets of one node to another one get lost from now on."""
        self.router.run("ip", "rule", "add", "from", sender.address, "to", receiver.address, "blackhole")

    def heal(self):
        for sender in self.nodes:
            for receiver in self.nodes:
                subprocess.run([*self.router.prefix, "ip", "rule", "del", "from", sender.address, "to", receiver.address, "blackhole"],
                               check=False, stderr=subprocess.DEVNULL)


class NetworkLoad(Load):
    """Each client is beside the node that it talks to."""

    def __init__(self, network, **options):
        super().__init__(network.ports(), **options)
        self.network = network

    def new_socket(self, port):
        with self.network.at_port(port).namespace.inside():
            return super().new_socket(port)

    def verify(self, port):
        with self.network.at_port(port).namespace.inside():
            return super().verify(port)
