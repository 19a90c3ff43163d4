"""Reads from plain sockets, for tests that must see bytes and closed connections."""
from harness.cluster import expect


def ended(sock, limit=10.0):
    """True once the other side has closed; what it still sends is thrown away."""
    sock.settimeout(limit)
    try:
        while sock.recv(1 << 20):
            pass
        return True
    except (ConnectionError, BrokenPipeError):
        return True
    except TimeoutError:
        return False


def take(sock, size):
    data = bytearray()
    while len(data) < size:
        got = sock.recv(size - len(data))
        expect(got, "the connection ended")
        data += got
    return bytes(data)
