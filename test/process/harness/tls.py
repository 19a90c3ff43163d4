"""Nodes and clients with TLS, for the tests and the benchmarks."""
import contextlib
import os
import selectors
import socket
import ssl
import threading

from harness.cluster import Cluster, Node, free_base, write_config
from harness.command_line import cairnd
from harness.resp import Client

TLS_PORTS = 4000  # above the plain port


class Certs:
    """A folder with an authority and the certificate of a node."""

    def __init__(self, parent, name="certs"):
        self.dir, self.ca_key = os.path.join(parent, name), os.path.join(parent, name + "-ca.key")
        self.ca = self.file("ca.crt")
        self.make("create-ca")
        self.make("create-node")

    def file(self, name):
        return os.path.join(self.dir, name)

    def make(self, *words, code=0):
        return cairnd("cert", *words, "--certs-dir", self.dir, "--ca-key", self.ca_key, code=code)

    def client(self, user):
        """(certificate, key)"""
        self.make("create-client", user, "--overwrite")
        return self.file("client.%s.crt" % user), self.file("client.%s.key" % user)


def context_for(ca, pair=None):
    context = ssl.create_default_context(cafile=ca)
    context.verify_flags |= ssl.VERIFY_X509_STRICT
    if pair:
        context.load_cert_chain(*pair)
    return context


class TlsClient(Client):
    def __init__(self, port, context, timeout=20.0, session=None):
        super().__init__(port, timeout)
        self.file.close()
        self.socket = context.wrap_socket(self.socket, server_hostname="127.0.0.1", session=session)
        self.file = self.socket.makefile("rb", 1 << 16)


class TlsNode(Node):
    """Its file can be written anew. It has a port for TLS beside the plain one, unless the settings say otherwise."""

    def __init__(self, directory, client, number, settings, flags):
        super().__init__(directory, client, number, None, flags)
        self.tls = client + TLS_PORTS
        self.values = {"data_dir": "data", "log.file": "log", "client.listen": "127.0.0.1:%d" % client,
                       "client.tls_listen": "127.0.0.1:%d" % self.tls, "peer.listen": "127.0.0.1:%d" % self.peer,
                       "admin.listen": "127.0.0.1:%d" % self.admin}
        self.write(settings)

    def write(self, changes):
        self.values.update(changes)
        write_config(self.file, self.values)

    def log(self):
        with open(os.path.join(self.directory, "log"), errors="replace") as file:
            return file.read()


class TlsCluster(Cluster):
    """`spare` further nodes are not among `nodes` until a test adds them."""

    def __init__(self, directory, nodes, settings, spare=0):
        self.base = free_base(nodes + spare, lab=True)
        flags = [["--bootstrap", "--initial-nodes", str(nodes)]] + [["--join", "127.0.0.1:%d" % (self.base + 1000)]] * (nodes + spare)
        every = [TlsNode(os.path.join(directory, "node%d" % (i + 1)), self.base + i, i + 1, settings, flags[i]) for i in range(nodes + spare)]
        self.nodes, self.spare = every[:nodes], every[nodes:]


class Proxy(threading.Thread):
    """Stands before the peer ports of nodes, and counts how often a marked value passes."""

    def __init__(self, nodes, mark):
        super().__init__(daemon=True)
        self.mark, self.seen, self.bytes = mark, 0, 0
        self.selector, self.sockets, self.stopping = selectors.DefaultSelector(), [], False
        for node in nodes:
            listener = socket.create_server(("127.0.0.1", 0))
            self.sockets.append(listener)
            self.selector.register(listener, selectors.EVENT_READ, node.peer)
            node.write({"peer.advertise": "127.0.0.1:%d" % listener.getsockname()[1]})

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self.stopping = True
        for one in list(self.sockets):
            with contextlib.suppress(OSError):
                one.shutdown(socket.SHUT_RDWR)
        self.join()
        for one in self.sockets:
            one.close()

    def run(self):
        while not self.stopping:
            for key, _ in self.selector.select(0.1):
                with contextlib.suppress(OSError):
                    self.connect(key.fileobj.accept()[0], key.data)

    def connect(self, dialler, port):
        try:
            node = socket.create_connection(("127.0.0.1", port))
        except OSError:
            return dialler.close()
        self.sockets += [dialler, node]
        for source, target in ((dialler, node), (node, dialler)):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            threading.Thread(target=self.pass_on, args=(source, target), daemon=True).start()

    def pass_on(self, source, target):
        before = b""
        with contextlib.suppress(OSError):
            while data := source.recv(1 << 18):
                self.bytes += len(data)
                self.seen += self.mark in before + data
                before = data[1 - len(self.mark):]
                target.sendall(data)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_WR)
