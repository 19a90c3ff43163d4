"""A link on loopback that carries a fixed number of bytes a second towards a server, shared by all its connections."""
import contextlib
import socket
import threading
import time

PACKET_BYTES = 4096


class SlowLink:
    def __init__(self, server_port, bytes_per_second):
        self.server_port, self.rate = server_port, bytes_per_second
        self.listener = socket.create_server(("127.0.0.1", 0))
        # A large buffer would take a whole request at once, and go on delivering it when its sender has given up.
        self.listener.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * PACKET_BYTES)
        self.port, self.lock, self.free_at = self.listener.getsockname()[1], threading.Lock(), 0.0
        self.bytes = self.connections = self.most_connections = 0

    def __enter__(self):
        threading.Thread(target=self.accept, daemon=True).start()
        return self

    def __exit__(self, *_):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client):
        with client, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.server_port)) as server:
            self.count_connection(1)
            replies = threading.Thread(target=self.copy, args=(server, client, lambda _: None), daemon=True)
            replies.start()
            self.copy(client, server, self.await_turn)
            replies.join()
            self.count_connection(-1)

    def count_connection(self, change):
        with self.lock:
            self.connections += change
            self.most_connections = max(self.most_connections, self.connections)

    def await_turn(self, size):
        """A late thread may catch up for 50 ms, so that a busy machine does not slow the link down."""
        with self.lock:
            self.bytes += size
            turn = self.free_at = max(self.free_at, time.monotonic() - 0.05) + size / self.rate
        time.sleep(max(turn - time.monotonic(), 0))

    @staticmethod
    def copy(source, target, await_turn):
        with contextlib.suppress(OSError):
            while packet := source.recv(PACKET_BYTES):
                await_turn(len(packet))
                target.sendall(packet)
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)
