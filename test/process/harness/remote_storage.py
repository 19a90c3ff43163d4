"""Prometheus' remote write and read as bytes, and a real Prometheus on loopback."""
import json
import os
import struct
import subprocess
import urllib.parse

from harness.cluster import expect, free_base, http_get, http_request, wait_for

HEADERS = {"Content-Type": "application/x-protobuf", "Content-Encoding": "snappy"}
VERSION_TWO = {"Content-Type": "application/x-protobuf;proto=io.prometheus.write.v2.Request"}


def varint(number):
    number &= (1 << 64) - 1
    out = bytearray()
    while number >= 128:
        out.append(number & 127 | 128)
        number >>= 7
    return bytes(out) + bytes([number])


def nested(field, data):
    return varint(field << 3 | 2) + varint(len(data)) + data


def snappy(data):
    """The whole message is one literal."""
    return varint(len(data)) + (b"\xfc" + struct.pack("<I", len(data) - 1) + data if data else b"")


def labels_of(labels):
    return b"".join(nested(1, nested(1, name.encode()) + nested(2, value.encode())) for name, value in labels)


def sample_of(time_ms, value):
    return nested(2, b"\x09" + struct.pack("<d", value) + b"\x10" + varint(time_ms))


def write_request(series):
    """`series` has pairs of labels and samples, which are lists of pairs."""
    return snappy(b"".join(nested(1, labels_of(labels) + b"".join(sample_of(*s) for s in samples)) for labels, samples in series))


def write_request_two(symbols, series):
    """`series` has the references to the symbols, the samples, and further fields of each series."""
    return snappy(b"".join(nested(4, symbol.encode()) for symbol in symbols) + b"".join(
        nested(5, nested(1, b"".join(map(varint, references))) + b"".join(sample_of(*s) for s in samples) + more) for references, samples, more in series))


def read_request(kind, name, value):
    matcher = b"\x08" + varint(kind) + nested(2, name.encode()) + nested(3, value.encode())
    return snappy(nested(1, b"\x10" + varint(1 << 62) + nested(3, matcher)))


class Prometheus:
    def __init__(self, directory, config, flags=()):
        os.makedirs(directory, exist_ok=True)
        self.port = free_base()
        path = os.path.join(directory, "prometheus.yaml")
        with open(path, "w") as file:
            json.dump(config, file)
        with open(os.path.join(directory, "log"), "w") as log:
            self.process = subprocess.Popen(["prometheus", "--config.file", path, "--storage.tsdb.path", os.path.join(directory, "data"),
                                             "--web.listen-address", "127.0.0.1:%d" % self.port, *flags], stdout=log, stderr=log)

    def __enter__(self):
        try:
            wait_for(lambda: http_request(self.port, "GET", "/-/ready")[0] == 200, "Prometheus", 30, 0.05)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()

    def raw(self, selector, until):
        """The samples of the hour before that time, by their labels."""
        query = urllib.parse.urlencode({"query": selector + "[1h]", "time": "%.3f" % until})
        answer = json.loads(http_get(self.port, "/api/v1/query?" + query, 30))
        expect(not answer.get("warnings"), "Prometheus warns: %s" % answer.get("warnings"))
        return {tuple(sorted(series["metric"].items())): series["values"] for series in answer["data"]["result"]}
