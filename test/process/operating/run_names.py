#!/usr/bin/env python3
"""What a node needs in a container: a name, ports for internal clients, exit codes for a restart policy, and `cairnd urls`."""
import contextlib
import json
import os
import pathlib
import re
import shutil
import socket
import subprocess

from harness.admin_api import TOKEN, ask
from harness.cluster import BINARY, Cluster, Node, expect, free_base, http_get, wait_for, write_config
from harness.resp import Client
from harness.runner import Runner
from harness.tls import Certs, TlsClient, context_for


def cairnd(*words):
    return subprocess.run([BINARY, *words], capture_output=True, text=True, timeout=60, stdin=subprocess.DEVNULL)


def wait_names(node, wanted):
    def names():
        return {entry["id"]: entry["name"] for entry in json.loads(http_get(node.admin, "/v1/nodes"))}
    wait_for(lambda: names() == wanted, "the names are %s" % wanted, 40, 0.05)


def start_in_order(cluster):
    """So that the nodes' numbers are those of the test."""
    for node in cluster.nodes:
        node.start()
        wait_for(lambda: len(json.loads(http_get(cluster.nodes[0].admin, "/v1/nodes"))) == node.number, "node %d joins" % node.number)
    return cluster.wait_ready()


def names(workspace):
    """Nodes get unique default names, keep them across restarts, and a replacement takes the name of the lost node."""
    cluster = start_in_order(Cluster(workspace.path))
    first, second, third = cluster.nodes
    host = json.loads(http_get(first.admin, "/v1/nodes"))[0]["name"]
    expect(host in (socket.gethostname(), "node-" + socket.gethostname()), "the default name is %s" % host)
    wait_names(first, {1: host, 2: host + "-2", 3: host + "-3"})

    for node, name in ((first, "db1"), (third, "db3")):
        node.terminate()
        node.flags.append("--node.name=" + name)
        node.start().wait_ready()
    second.terminate()
    second.start().wait_ready()
    wait_names(second, {1: "db1", 2: host + "-2", 3: "db3"})  # The free host name does not go to another node.

    third.kill()
    shutil.rmtree(os.path.join(third.directory, "data"))
    third.start().wait_ready(40)
    wait_names(first, {1: "db1", 2: host + "-2", 4: "db3"})


def internal_ports(workspace, tls=False):
    """The internal addresses have the host `localhost`, and the others 127.0.0.1."""
    settings, context = {}, None
    if tls:
        certificates = Certs(workspace.path)
        settings, context = {"tls.dir": certificates.dir}, context_for(certificates.file("ca.crt"))
    cluster, base = Cluster(workspace.path, settings=settings), free_base(3)
    for i, node in enumerate(cluster.nodes):
        node.flags += ["--client.internal_listen=127.0.0.1:%d" % (base + i), "--client.internal_advertise=localhost:%d" % (base + i),
                       "--client.internal_cluster_listen=127.0.0.1:%d" % (base + 3000 + i)]
        node.flags += ["--client.listen=off", "--client.tls_listen=127.0.0.1:%d" % node.client] * tls
    start_in_order(cluster)
    sides = {b"localhost": base, b"127.0.0.1": cluster.base}

    def connect(port):
        return TlsClient(port, context) if tls else Client(port)

    subscribers = {host: connect(first + 2) for host, first in sides.items()}
    for client in subscribers.values():
        client("SUBSCRIBE", "+switch-master")
    for host, first in sides.items():
        in_map = {(host, first + 3000 + i) for i in range(3)}
        with connect(first) as client:
            wait_for(lambda: {tuple(row[2][:2]) for row in client("CLUSTER", "SLOTS")} == in_map, "the slot map names %s" % in_map)
            client("RESET")
            expect({(h, int(p)) for h, p in re.findall(rb" (\S+):(\d+)@", client("CLUSTER", "NODES"))} == in_map, "CLUSTER NODES after RESET")
            shards = [dict(zip(shard[3][0][::2], shard[3][0][1::2])) for shard in client("CLUSTER", "SHARDS")]
            expect({(node[b"endpoint"], node[b"tls-port" if tls else b"port"]) for node in shards} == in_map, "CLUSTER SHARDS: %s" % shards)
            sentinels = {(row[3], int(row[5])) for row in client("SENTINEL", "SENTINELS", "mymaster")}
            expect(sentinels == {(host, first + 1), (host, first + 2)}, "the other sentinels: %s" % sentinels)
            expect(client("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") == [host, b"%d" % first], "the master")
        with connect(first) as client:
            expect(all(client("SET", i, i) == b"OK" for i in range(50)), "a plain client is never redirected")
        with connect(first + 3000) as client:
            moved = {reply.split()[2] for reply in (client("GET", i) for i in range(50)) if isinstance(reply, str)}
            expect(moved == {"%s:%d" % (host.decode(), first + 3000 + i) for i in (1, 2)}, "MOVED names %s" % moved)

    with connect(base + 2) as client:
        wait_for(lambda: [row[9] for row in client("SENTINEL", "REPLICAS", "mymaster")] == [b"slave"] * 2, "the sentinel has seen its peers well")
    cluster.nodes[0].kill()
    for host, client in subscribers.items():
        with client:
            message = client.read()[2]
        expect(message == b"mymaster %s %d %s %d" % (host, sides[host], host, sides[host] + 1), "+switch-master %s" % message)


def internal_host(workspace):
    """The admin API accepts the host of `client.internal_advertise`, and no other unknown one."""
    base = free_base(2)
    settings = {"client.internal_listen": "127.0.0.1:%d" % (base + 1), "client.internal_cluster_listen": "127.0.0.1:%d" % (base + 3001),
                "client.internal_advertise": "node1:6379"}
    node = Node(workspace.path, base, 1, settings, ["--bootstrap"]).start().wait_ready()
    statuses = [ask(node.admin, "GET", "/v1/cluster", headers={"Host": host}).status for host in ("node1:8379", "node2:8379")]
    expect(statuses == [200, 421], "the admin API by its internal host, and by another one: %s" % statuses)


def exit_codes(workspace):
    """With --exit-zero-only-if-removed, SIGTERM gives exit code 143, and only a decommission gives 0."""
    cluster = Cluster(workspace.path, 4)
    start_in_order(cluster)
    node = cluster.nodes[3]
    node.terminate()

    @contextlib.contextmanager
    def supervised():
        command = [BINARY, "start", "--config", node.file, *node.flags, "--exit-zero-only-if-removed"]
        with subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
            try:
                yield process
            finally:
                process.kill()
    with supervised() as process:
        expect(process.stdout.readline() == b"READY\n", "the node starts")
        process.terminate()
        expect(process.wait(30) == 143, "the exit code after SIGTERM is %d" % process.returncode)
    with supervised() as process:
        expect(process.stdout.readline() == b"READY\n", "the node starts again")
        removed = cairnd("node", "decommission", "4", "--yes", "--address", "127.0.0.1:%d" % cluster.nodes[0].admin)
        expect(removed.returncode == 0, "the decommission: %s" % removed.stderr)
        expect(process.wait(30) == 0, "the exit code after the decommission is %d" % process.returncode)
    with supervised() as process:
        expect(process.wait(30) == 0, "the exit code of a removed node that is started again is %d" % process.returncode)


def urls(workspace):
    """`cairnd urls` prints a client URL that works, the admin URL and the token."""
    node = Node(workspace.path, free_base(), 1, {"requirepass": "p@ss word/1", "admin.token": TOKEN}, ["--bootstrap"]).start().wait_ready()
    url = cairnd("urls", "client", "--config", node.file).stdout.strip()
    answer = subprocess.run(["redis-cli", "--no-auth-warning", "-u", url, "set", "k", "v"], capture_output=True, text=True, timeout=60).stdout
    expect(answer == "OK\n", "redis-cli with %s: %s" % (url, answer))
    text = cairnd("urls", "--config", node.file).stdout
    expect(all(part in text for part in (url, "http://127.0.0.1:%d/" % node.admin, TOKEN)), text)
    expect(cairnd("urls", "token", "--config", node.file).stdout == TOKEN + "\n", "the token alone")
    expect(cairnd("urls", "internal", "--config", node.file).returncode == 2, "a node without internal ports")


def urls_without_secrets(workspace):
    """A user who may not read the service's secrets must not get a URL that lacks the password."""
    file, secrets = os.path.join(workspace.path, "cairn.yaml"), pathlib.Path(workspace.path, "cairn.env")
    write_config(file, {"data_dir": "data"})
    secrets.write_text("CAIRN_REQUIREPASS=secret\n")
    secrets.chmod(0)
    unprivileged = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
    done = subprocess.run([*unprivileged, BINARY, "urls", "client", "--config", file], capture_output=True, text=True, timeout=60)
    expect(done.returncode == 2 and not done.stdout and "cairn.env" in done.stderr, str(done))


def log_files(workspace):
    """`config check` warns of an audit file that cannot be created, and creates no files."""
    file = os.path.join(workspace.path, "cairn.yaml")
    for path, warns in (("audit.log", False), ("missing/audit.log", True), (".", True)):
        write_config(file, {"data_dir": "data", "audit.file": path, "log.file": "made/log"})
        checked = cairnd("config", "check", file)
        expect(checked.returncode == 0 and ("`audit.file`" in checked.stderr) == warns and "log.file" not in checked.stderr, "%s: %s" % (path, checked))
    expect(os.listdir(workspace.path) == ["cairn.yaml"], "the check has created files")


def main():
    runner = Runner(__doc__)
    for check in (names, internal_ports, internal_host, exit_codes, urls, urls_without_secrets, log_files):
        runner.check("node_" + check.__name__, check)
    runner.check("node_internal_ports_with_tls", lambda workspace: internal_ports(workspace, tls=True))
    runner.finish()


if __name__ == "__main__":
    main()
