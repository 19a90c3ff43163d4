"""The section of server_bench.py about what TLS costs."""
import os
import sys
from typing import Any

from connection_sections import KEYS

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "process"))
from cluster import Workspace, free_base  # noqa: E402
from tls import Certs  # noqa: E402


def clients(bench: Any, certs: Certs) -> None:
    """Each server has both ports, so that its two sides differ in nothing else."""
    port = free_base(2)
    cairn = bench.cairn(1, {"tls.dir": certs.dir, "client.tls_listen": "127.0.0.1:%d" % port})[0]
    redis = bench.redis_server("redis", "--appendonly", "no", "--tls-port", str(port + 1), "--tls-auth-clients", "no",
                               "--tls-cert-file", certs.file("node.crt"), "--tls-key-file", certs.file("node.key"))
    targets = []
    for plain, tls_port in ((cairn, port), (redis, port + 1)):
        plain.run("set", 4 * KEYS, 50, 16, min(120, bench.time_left()))
        targets += [plain, plain.with_tls(tls_port, certs.ca)]
    for pipeline in (1, 16):
        figures = bench.cell("tls", targets, "get", 50, pipeline)
        ours, theirs = (figures[plain.name + "-tls"]["rps"] / figures[plain.name]["rps"] for plain in (cairn, redis))
        print("  TLS leaves %.2f of Cairn's GETs and %.2f of Redis'" % (ours, theirs), flush=True)
        bench.at_least("what TLS leaves of GET, pipeline %d / of Redis'" % pipeline, ours / theirs, 0.9)


def peers(bench: Any, certs: Certs) -> None:
    off, required = (bench.cairn(3, {"tls.dir": certs.dir, "peer.tls": step})[0] for step in ("off", "require"))
    required.name += "-require"
    figures = bench.cell("tls", [off, required], "set", 64, 16)
    bench.at_least("SET pipeline 16, three nodes, peer.tls require / off", figures[required.name]["rps"] / figures[off.name]["rps"], 0.8)


def tls(bench: Any) -> None:
    certs = Certs(Workspace("bench-tls").path)
    clients(bench, certs)
    bench.end_servers()
    peers(bench, certs)


SECTIONS = {"tls": tls}
