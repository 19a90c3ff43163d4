"""What clients see when a node fails."""
import base64
import contextlib
import http.client
import itertools
import json
import os
import shutil
import signal
import subprocess
import time
from functools import partial
from typing import Any

from harness.client_programs import CLIENTS, line_of, node_modules
from harness.cluster import FIXED_LEADERS, expect, wait_for
from harness.history import check_history
from harness.load import Load, first_writes, key_in
from harness.network import Network, NetworkLoad
from harness.operations import get, id_of, wait_whole

from ..results import ETCD, Figures
from ..run import Run
from ..servers import Etcd, Servers

ETCD_ROUNDS_MAX = 10
ETCD_ROW = {"key": base64.b64encode(b"key").decode(), "value": ""}
LIBRARIES = {"redis-py": ["/usr/bin/python3", f"{CLIENTS}/redis_py_client.py"], "ioredis": ["node", f"{CLIENTS}/node_client.js", "ioredis"],
             "node-redis": ["node", f"{CLIENTS}/node_client.js", "redis"]}


def gap_of_writes(ports: list[int], ranges: list[Any], began: float) -> Figures:
    """Measures the time from `began` until each of these ranges has taken a write."""
    times, missing = first_writes(ports, [key_in(one["slots"][0], one["slots"][1], "gap") for one in ranges], 20, began, 0.05)
    expect(not missing, f"no write to {missing}")
    return {"gap of writes, ms": 1000 * max(times.values())}


def lose_leaders(run: Run, how: signal.Signals) -> None:
    cluster = run.servers.cluster()
    load, victims = Load(cluster.ports()), itertools.cycle(cluster.nodes)
    load.start()
    run.servers.ending.callback(load.stop)

    def lose_one() -> Figures:
        victim = next(victims)
        time.sleep(1)  # A node votes for nobody in the first 400 ms of its life.
        cluster.wait_caught_up()
        led, began = wait_for(lambda: cluster.ranges_led_by(victim), "leaderships on the node"), time.monotonic()
        os.kill(victim.pid, how)
        load.down.add(victim.client)
        gap = gap_of_writes([port for port in cluster.ports() if port != victim.client], led, began)
        if how == signal.SIGKILL:
            victim.kill()
            victim.start()
        else:
            time.sleep(1)  # A shorter pause would teach the others to wait longer.
            os.kill(victim.pid, signal.SIGCONT)
        cluster.wait_ready()
        load.down.discard(victim.client)
        return gap
    run.repeat(how.name, lose_one)
    check_history(load, cluster)


def ask_etcd(port: int, path: str, body: dict[str, str], timeout: float) -> Any:
    connection = http.client.HTTPConnection("127.0.0.1", port, timeout=timeout)
    with contextlib.closing(connection):
        connection.request("POST", "/v3/" + path, json.dumps(body))
        answer = json.loads(connection.getresponse().read())
    if "header" not in answer:
        raise ValueError(answer)
    return answer


def lose_etcd_leader(etcd: Etcd) -> Figures:
    def leads(port: int) -> bool:
        wait_for(lambda: ask_etcd(port, "kv/put", ETCD_ROW, 2), "etcd", 30)
        status = ask_etcd(port, "maintenance/status", {}, 2)
        return bool(status["leader"] == status["header"]["member_id"])
    victim = wait_for(lambda: list(filter(leads, etcd.ports)), "a leader")[0]
    other, began = next(port for port in etcd.ports if port != victim), time.monotonic()
    etcd.kill(victim)
    wait_for(lambda: ask_etcd(other, "kv/put", ETCD_ROW, 0.05), "a write")
    gap = time.monotonic() - began
    etcd.start(victim)
    return {"gap of writes, ms": 1000 * gap}


def kill(run: Run) -> None:
    """the gap of writes after kill -9 of a leading node under load, and that of etcd with its defaults and without load"""
    lose_leaders(run, signal.SIGKILL)
    run.servers.end_servers()
    if not shutil.which("etcd"):
        run.programs.notes.append("etcd is left out: it is not installed")
        return
    etcd = run.servers.etcd()
    run.cell("etcd, SIGKILL", lambda: {ETCD: [lose_etcd_leader(etcd) for _ in range(min(run.options.rounds, ETCD_ROUNDS_MAX))]})


def pause(run: Run) -> None:
    """the gap of writes after SIGSTOP of a leading node"""
    lose_leaders(run, signal.SIGSTOP)


def cut(run: Run) -> None:
    """the gap of writes after all packets from and to a leading node get lost; needs root"""
    network = Network(str(run.servers.folder()), settings=FIXED_LEADERS)
    for node in network.nodes:
        run.servers.ending.callback(node.kill)
    load, victims = NetworkLoad(network.start()), itertools.cycle(network.nodes)
    load.start()
    run.servers.ending.callback(load.stop)

    def cut_one() -> Figures:
        victim = next(victims)
        others = [node for node in network.nodes if node is not victim]
        with victim.inside():
            query = f"/v1/ranges?keyspace=default&leader={id_of(victim)}"
        wait_whole(network)
        time.sleep(1)  # Leaderships go back to their owners.
        led, began = wait_for(lambda: get(network, query), "leaderships"), time.monotonic()
        for other in others:
            network.cut(victim, other)
            network.cut(other, victim)
        with others[0].inside():
            gap = gap_of_writes([others[0].client], led, began)
        time.sleep(1)  # A shorter cut would teach the others to wait longer.
        network.heal()
        victim.wait_ready()
        return gap
    run.repeat("lost packets", cut_one)
    check_history(load, network)


def longest_write(program: list[str], seconds: float) -> Figures:
    """The library writes one SET after another, and a node that leads a third of the keys dies. Retries by the application count."""
    environment = {**os.environ, "CAIRN_NODE_MODULES": node_modules(), "CAIRN_CLIENT_DEFAULTS": "1"}
    with Servers() as servers:
        cluster = servers.cluster()
        writer = servers.process([*program, "cluster", *cluster.ports()], stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                                 env=environment)
        line_of(writer, "ready")
        expect(cluster.ranges_led_by(cluster.nodes[2]), "the victim leads nothing")
        cluster.nodes[2].kill()
        time.sleep(seconds)
        assert writer.stdin
        writer.stdin.close()
        found = json.loads(line_of(writer, "done", 60))
    return {"longest write, ms": found["longest_ms"], "errors": found["errors"]}


def client_waits(run: Run) -> None:
    """how long cluster clients with their default settings wait when a node dies"""
    for name, program in LIBRARIES.items():
        run.repeat(name, partial(longest_write, program, run.options.seconds))
