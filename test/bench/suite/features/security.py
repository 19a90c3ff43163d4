"""What TLS and the rules of a user cost."""
import itertools
from dataclasses import replace

from harness.cluster import free_base
from harness.tls import Certs

from .. import loads
from ..clients import ask
from ..results import CAIRN, REDIS_BENCHMARK
from ..run import Run

PATTERNS = [*(f"~other{number}:*" for number in range(9)), "~key:*"]  # The keys of the load match the last one.


def users(run: Run) -> None:
    """GET and SET of a user with ten key patterns, vs. `default` on the same node"""
    usual = run.servers.cairn(1)[0]
    ask(usual.port, "ACL", "SETUSER", "app", "on", ">bench", "+@all", *PATTERNS)
    loads.strings(usual.port)
    for load in (loads.GET, loads.SET):
        run.race(f"{load.name}, pipeline 16", [(usual.with_user("app", "bench"), replace(load, name="ten patterns")), (usual, replace(load, name="default"))],
                 pipeline=16, generator=REDIS_BENCHMARK)


def tls(run: Run) -> None:
    """what TLS leaves of GET on Cairn and on Redis, and of SET between three nodes"""
    certs, port = Certs(str(run.servers.folder())), free_base(2)
    # Each server has both ports, so that its two sides differ in nothing else.
    cairn = run.servers.cairn(1, {"tls.dir": certs.dir, "client.tls_listen": f"127.0.0.1:{port}"})[0]
    redis = run.servers.redis("--tls-port", port + 1, "--tls-auth-clients", "no", "--tls-cert-file", certs.file("node.crt"),
                              "--tls-key-file", certs.file("node.key"))
    for plain in (cairn, redis):
        loads.strings(plain.port)
    for pipeline, (name, plain, tls_port) in itertools.product((1, 16), ((CAIRN, cairn, port), ("Redis", redis, port + 1))):
        sides = [(plain.with_tls(tls_port, certs.ca), replace(loads.GET, name="TLS")), (plain, replace(loads.GET, name="plain"))]
        run.race(f"GET of {name}, pipeline {pipeline}", sides, pipeline=pipeline, generator=REDIS_BENCHMARK)
    steps = [(run.servers.cairn(3, {"tls.dir": certs.dir, "peer.tls": step})[0], replace(loads.SET, name=step)) for step in ("require", "off")]
    run.race("SET on three nodes by peer.tls, pipeline 16", steps, clients=64, pipeline=16, generator=REDIS_BENCHMARK)
