#!/usr/bin/env python3
"""TLS with real processes: client programs, large and slow and silent connections, certificates that are refused, and a
cluster that changes over and gets a new authority under load."""
import contextlib
import json
import os
import random
import re
import shlex
import shutil
import signal
import socket
import ssl
import subprocess
import time

from harness.client_programs import CLIENTS, cli, node_modules, run
from harness.cluster import ROOT, Demo, Node, expect, free_base, http_request, metrics, slot_of, wait_for
from harness.command_line import cairnd
from harness.history import check_history
from harness.load import Load
from harness.resp import Client, Error, encode
from harness.runner import Runner
from harness.tls import Certs, Proxy, TlsClient, TlsCluster, context_for
from harness.tls_node import QUIET, is_refused, logged, messages, one_node

MARK = b"marked-value"


def read(path):
    with open(path, "rb") as file:
        return file.read()


def write(path, data):
    with open(path, "wb") as file:
        file.write(data)


def programs(workspace):
    """`cairnd demo --tls`, and the programs that people have."""
    demo = Demo(workspace.sub("demo"), arguments=["--tls"])
    demo.wait_ready()
    ca = re.search(r"\S+/ca\.crt", "\n".join(demo.lines))[0]
    libraries = [subprocess.Popen([*command, ca, str(demo.port)], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                  env={**os.environ, "CAIRN_NODE_MODULES": node_modules()})
                 for command in (["/usr/bin/python3", os.path.join(CLIENTS, "redis_py_tls.py")], ["node", os.path.join(CLIENTS, "node_tls.js")])]
    try:
        tls = ("--tls", "--cacert", ca)
        expect(cli(demo.port, *tls, "set", "a", "1") == "OK" and cli(demo.port + 2, *tls, "get", "a") == "1", "redis-cli")
        text = cli(demo.port, *tls, "-c", text="".join("incr c%d\n" % i for i in range(12)))
        expect([line for line in text.splitlines() if not line.startswith("->")] == ["1"] * 12, "redis-cli -c: %s" % text)
        code, text = run("redis-cli", *tls, "--cluster", "check", "127.0.0.1:%d" % demo.port)
        expect(code == 0 and "All 16384 slots covered" in text, "redis-cli --cluster check: %s" % text)
        expect("only connections with TLS" in run("redis-cli", "-p", str(demo.port), "ping")[1], "a client without TLS is told so")
        url = "https://localhost:%d" % demo.admin()
        code, text = run("curl", "-sS", "--noproxy", "*", "--cacert", ca, url + "/v1/nodes")
        expect(code == 0 and json.loads(text)[0]["tls_addr"] == "127.0.0.1:%d" % demo.port, "curl: %s" % text)
        wait_for(lambda: cairnd("status", url, "--cacert", ca, "--wait", 20).count("require") == 3, "the steps in the status")
        expect(cairnd("config", "get", "peer.tls", "--node", "all", "--address", url, "--cacert", ca).count("require") == 3, "all nodes")
        outputs = [library.communicate(timeout=60)[0].split("\n") for library in libraries]
    finally:
        for library in libraries:
            library.kill()
    expect(outputs == [["nodes 3", ""], ["ioredis 1", "ioredis-cluster 3", "node-redis 1", "node-redis-cluster 3", ""]], outputs)


def connections(workspace, full):
    """TLS carries large values and pipelines, resumes sessions, and closes stalled handshakes without locking clients out."""
    certs, node = one_node(workspace)
    context = context_for(certs.ca)
    silent = [socket.create_connection(("127.0.0.1", node.tls), 20) for _ in range(1000 if full else 200)]
    for half in silent[::2]:
        half.sendall(b"\x16\x03\x01\x02")
    with TlsClient(node.tls, context) as client, Client(node.client) as plain:
        value = random.Random(1).randbytes(32 << 20)
        client.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 16)
        expect(client("SET", "large", value) == b"OK", "SET of 32 MiB")
        client.socket.sendall(encode("GET", "large") + encode("PING"))
        wait_for(lambda: re.search(rb"omem=\d{8}", plain("CLIENT", "LIST")), "a reply that waits for its reader")
        expect(client.read() == value and client.read() == b"PONG", "GET of 32 MiB")

        # All that follows the BLPOP lies in the node, and no further byte comes to wake it.
        count = 4000
        client.socket.sendall(encode("BLPOP", "queue", 0) + encode("INCR", "n" * 20) * count)
        wait_for(lambda: b"blocked_clients:1" in plain("INFO", "clients"), "the blocked client")
        plain("RPUSH", "queue", "go")
        expect([client.read() for _ in range(count + 1)] == [[b"queue", b"go"], *range(1, count + 1)], "the pipeline behind BLPOP")
        session = client.socket.session
    with TlsClient(node.tls, context, session=session) as client:
        expect(client.socket.session_reused and client("QUIT") == b"OK", "a session is resumed")
        client.socket.suppress_ragged_eofs = False
        expect(client.file.read() == b"", "the end is announced")
    older = context_for(certs.ca)
    older.maximum_version = ssl.TLSVersion.TLSv1_2
    with TlsClient(node.tls, older) as client:
        expect(client("CONFIG", "GET", "tls-port") == [b"tls-port", b"%d" % node.tls], "TLS 1.2")
        expect("only in the file" in client("CONFIG", "SET", "tls.dir", "/tmp"), "no command changes a path")
        expect(client("CONFIG", "SET", "client.max", len(silent) // 2) == b"OK", "client.max")
    with TlsClient(node.tls, context) as client:
        expect(client("PING") == b"PONG", "silent connections lock nobody out")

    def all_have_ended():
        for one in silent:
            with one, contextlib.suppress(ConnectionResetError):
                expect(one.recv(1) == b"", "a silent connection ends")
        logged(node, "its handshake took longer than 5 s")

    certificates(workspace)  # while the 5 s pass
    all_have_ended()


def certificates(workspace):
    """Who is refused, and why; the admin port."""
    folder = workspace.sub("second")
    certs, foreign = Certs(folder), Certs(folder, "foreign")
    node = TlsCluster(folder, 1, {**QUIET, "tls.dir": certs.dir, "client.listen": "off", "client.tls_auth": "required",
                                  "admin.tls": "accept"}).start().nodes[0]
    ada = certs.client("ada")
    expect(not is_refused(node.tls, context_for(certs.ca, ada)), "a client with its certificate")
    for pair, reason in ((None, "it has shown no certificate"), (foreign.client("eve"), "(CN=eve) is from an unknown CA")):
        expect(is_refused(node.tls, context_for(certs.ca, pair)), reason)
        logged(node, reason)
    with socket.socket() as probe:
        expect(probe.connect_ex(("127.0.0.1", node.client)) != 0, "the plain port is closed")
    cairnd("config", "set", "client.tls_auth=optional", "--config", node.file)
    expect(not is_refused(node.tls, context_for(certs.ca)), "optional: none is needed")

    certs.make("create-node", "--overwrite", "--lifetime", "10d")
    node.process.send_signal(signal.SIGHUP)
    wait_for(lambda: "node.crt expires on" in messages(node), "the warning")
    left = metrics(node.admin)['cairn_tls_expiry_seconds{use="client",certificate="node"}']
    expect(9 * 86400 < left <= 10 * 86400, "cairn_tls_expiry_seconds is %d" % left)
    expect("expires on" in cairnd("config", "check", node.file), "config check warns")

    address = "127.0.0.1:%d" % node.admin
    cairnd("config", "set", "admin.tls=require", "--address", address)
    expect([http_request(node.admin, "GET", path)[0] for path in ("/livez", "/readyz", "/metrics", "/v1/nodes", "/")] == [200, 200, 403, 403, 403], "require")
    expect("--cacert" in cairnd("node", "list", "--address", address, code=2), "advice for who comes without TLS")
    expect("unknown CA" in cairnd("node", "list", "--address", "https://" + address, code=1), "an authority that is not known")
    cairnd("node", "list", "--address", address, "--cacert", certs.ca, "--cert", ada[0], "--key", ada[1])
    expect(len(json.loads(cairnd("range", "list", "--key", "a", "--json", "--config", node.file, "--cert", ada[0]))) == 1, "--key of range list")
    cairnd("health", "--config", node.file)

    node.kill()
    shutil.copy(foreign.file("node.key"), certs.dir)
    for words, code in ((("start", "--config", node.file), 2), (("config", "check", node.file), 2), (("cert", "list", "--certs-dir", certs.dir), 1)):
        expect("does not fit the certificate" in cairnd(*words, code=code), "cairnd %s names the cause" % words[0])


def while_loading(workspace):
    """A connection from before the data were loaded goes on."""
    certs, node = one_node(workspace, {"cluster.wait_for_leader": "0", "storage.memtable_bytes": "1GiB"})
    context = context_for(certs.ca)
    with TlsClient(node.tls, context) as client:
        for first in range(0, 100_000, 5000):
            client.pipeline([("MSET", *(word for n in range(at, at + 250) for word in ("{k}%d" % n, "v" * 200))) for at in range(first, first + 5000, 250)])
    for _ in range(20):
        node.kill()
        node.start()
        with wait_for(lambda: TlsClient(node.tls, context), "the port", pause=0.001) as client:
            first = client.pipeline([("CLIENT", "SETNAME", "early"), ("GET", "{k}7")])[1]
            wait_for(lambda: client("GET", "{k}7") == b"v" * 200, "the value")
            expect(client("CLIENT", "GETNAME") == b"early", "the connection is the same")
            expect(client("CLUSTER", "SLOTS")[0][2][1] != node.client, "it is still known as one with TLS")
        if isinstance(first, Error) and first.startswith("LOADING"):
            return
    expect(False, "the node never answered LOADING")


def ports(workspace):
    """Node 1 has both kinds of ports, node 2 the same at two hosts, node 3 only a plain one."""
    certs = Certs(workspace.path)
    cluster = TlsCluster(workspace.path, 3, {**QUIET, "tls.dir": certs.dir})
    both, named, plain = cluster.nodes
    named.write({"client.tls_advertise": "localhost:%d" % named.tls})
    plain.write({"client.tls_listen": "off"})
    cluster.start()
    context = context_for(certs.ca)
    with TlsClient(both.tls, context) as secure, Client(both.client) as clear:
        owners = [{(row[0], row[1]): (row[2][0].decode(), row[2][1]) for row in client("CLUSTER", "SLOTS")} for client in (clear, secure)]
        first, second, third = (("127.0.0.1", node.client + 3000) for node in cluster.nodes)
        told = {first: first, second: ("localhost", named.tls), third: first}
        expect(owners[1] == {slots: told[owner] for slots, owner in owners[0].items()} and len(set(owners[0].values())) == 3, owners)
        for (low, high), owner in owners[0].items():
            key = next(key for key in map(str, range(10_000)) if low <= slot_of(key) <= high)
            for client, address in ((clear, owner), (secure, told[owner])):
                wanted = b"OK" if address == first else "MOVED %d %s:%d" % (slot_of(key), *address)
                expect(client("SET", key, 1) == wanted, "SET at %s:%d" % address)
        lines = secure("CLUSTER", "NODES").decode()
        expect(lines.count("\n") == 2 and "localhost:%d@" % named.tls in lines, lines)
        shards = [dict(zip(shard[3][0][::2], shard[3][0][1::2])) for shard in clear("CLUSTER", "SHARDS")]
        expect({s[b"port"]: s.get(b"tls-port") for s in shards} == {first[1]: first[1], second[1]: named.tls, third[1]: None}, shards)
    with TlsClient(first[1], context) as secure, Client(first[1]) as clear:
        expect(secure("PING") == clear("PING") == b"PONG", "the cluster port takes both kinds")


def recipe(heading, names):
    """The commands in the code blocks below a heading of the page, with our files for its own."""
    page = read(os.path.join(ROOT, "docs", "operating", "tls.md")).decode()
    section = page.split("\n## " + heading + "\n")[1].split("\n## ")[0]
    lines = [line.strip() for block in section.split("```")[1::2] for line in block.splitlines() if line.strip().startswith("cairnd ")]
    return [[names.get(word, word) for word in shlex.split(line, comments=True)[1:]] for line in lines]


def one_step(workspace):
    """The first recipe of the page, on the file of the package."""
    port = free_base(1)
    text = read(os.path.join(ROOT, "deploy", "systemd", "cairn.yaml")).decode().replace("/var/lib/cairn", "data")
    text = re.sub(r"(0\.0\.0\.0|192\.0\.2\.11):([6-9])379", lambda m: "127.0.0.1:%d" % (port + 1000 * (int(m[2]) - 6)), text)
    node = Node(workspace.sub("etc"), port, flags=["--bootstrap"])
    write(node.file, text.encode())
    for _ in range(2):  # The second time changes nothing.
        for words in recipe("Enable TLS", {"/etc/cairn/cairn.yaml": node.file}):
            cairnd(*words)
    expect(b"# this node, as clients reach it" in read(node.file), "comments stay")
    expect(os.stat(os.path.join(node.directory, "certs", "node.key")).st_mode & 0o777 == 0o600, "the mode of the key")
    node.start().wait_ready()
    with TlsClient(port, context_for(os.path.join(node.directory, "certs", "ca.crt"))) as client:
        expect(client("SET", "a", 1) == b"OK", "SET")
    expect("require" in cairnd("status", "--config", node.file, "--wait", 20), "the command line finds its way by the file")
    expect(http_request(node.admin, "GET", "/metrics")[0] == 403, "the admin port needs TLS")


def total(cluster, name):
    return sum(metrics(node.admin)[name] for node in cluster.nodes)


def change_and_reload_all(cluster, change, *arguments):
    name = 'cairn_tls_reloads_total{result="ok"}'
    counts = [metrics(node.admin)[name] for node in cluster.nodes]  # A node may find the new files before its signal.
    change(*arguments)
    for node, before in zip(cluster.nodes, counts):
        node.process.send_signal(signal.SIGHUP)
        wait_for(lambda: metrics(node.admin)[name] >= before + 2, "new certificates for clients and peers")


def changeover(workspace, rounds, full):
    """Peer TLS is enabled and certificates are rotated under load, without an election, a client error or plaintext afterwards."""
    certs = Certs(workspace.path)
    cluster = TlsCluster(workspace.path, 3, {**QUIET, "tls.dir": certs.dir}, spare=1)
    first, spare = cluster.nodes[0], cluster.spare[0]
    ask = ("--address", "127.0.0.1:%d" % first.admin)
    with Proxy(cluster.nodes + cluster.spare, MARK) as proxy:
        cluster.start()
        wait_for(lambda: all(len(r["replicas"]) == 3 and r["leader"] for r in cluster.ranges()), "three copies")
        load = Load(cluster.ports(), keys=500, lanes=6, rate=1500, prefix=MARK.decode())
        load.start()

        def work(count=200):
            mark = load.writes
            wait_for(lambda: load.writes > mark + count, "writes")

        def step(words):
            cairnd(*words, *ask)
            for node in cluster.nodes:
                node.write({"peer.tls": words[-1].split("=")[1]})
            work()

        cairnd("status", *ask, "--wait", 20)
        work(600)
        expect(proxy.seen > 0, "without TLS the proxy sees the values")
        elections = total(cluster, "cairn_consensus_leader_changes_total")
        status, text = patch(first, {"peer.tls": "dial"})
        expect(status == 400 and "is at off. Set accept on all nodes first" in text, text)
        for number in range(rounds):
            for name in ("dial", "accept", "off") if number > 0 else ():
                step(["config", "set", "peer.tls=" + name])
            for words in recipe("Enable TLS on a running cluster", {}):
                step(words)
            proxy.seen, before = 0, proxy.bytes
            expect("is at require. Set dial on all nodes first" in patch(first, {"peer.tls": "accept"})[1], "a step back is judged too")
            rotate(cluster, certs, number, work, full)
            expect(proxy.seen == 0 and proxy.bytes > before + 20_000, "the proxy has seen %d marked values" % proxy.seen)
        expect(total(cluster, "cairn_consensus_leader_changes_total") == elections, "there was an election")
        check_history(load, cluster)
        load.stop()
        expect(load.indeterminate + load.given_up + load.refused == 0, "clients have seen errors")
        crossing(cluster, spare, certs)
        expect(proxy.seen == 0, "the proxy has seen %d marked values" % proxy.seen)
        cluster.kill()


def patch(node, changes):
    code, text = run("curl", "-s", "--noproxy", "*", "-w", "\n%{http_code}", "-X", "PATCH", "-H", "Content-Type: application/json", "-d",
                     json.dumps(changes), "http://127.0.0.1:%d/v1/config" % node.admin)
    return int(text.rsplit("\n", 1)[1]), text


def rotate(cluster, certs, number, work, full):
    first = cluster.nodes[0]
    old = context_for(certs.ca)
    whole = read(certs.file("node.crt"))
    write(certs.file("node.crt"), whole[:len(whole) // 2])
    if not full:  # Else the node finds it by itself.
        first.process.send_signal(signal.SIGHUP)
    wait_for(lambda: "node.crt ends in the middle of a PEM block: it is half-written" in messages(first), "the warning")
    with TlsClient(first.tls, old) as stays:
        write(certs.file("node.crt"), whole)
        before = read(certs.ca)
        certs.ca_key = os.path.join(os.path.dirname(certs.dir), "ca%d.key" % number)
        for words in recipe("Renew certificates", {"certs": certs.dir, "new-ca.key": certs.ca_key})[1:]:
            change_and_reload_all(cluster, cairnd, *words)
            work()
        change_and_reload_all(cluster, write, certs.ca, read(certs.ca)[len(before):])
        expect(stays("PING") == b"PONG", "a connection stays")
    expect(is_refused(first.tls, old) and not is_refused(first.tls, context_for(certs.ca)), "the new authority")
    wait_for(lambda: "half-written" not in messages(first), "the end of the warning")


def crossing(cluster, spare, certs):
    """What else there is, through nodes that need TLS from each other. A new node has only the new authority."""
    context = context_for(certs.ca)
    ask = ("--address", "127.0.0.1:%d" % cluster.nodes[0].admin)
    keys = ["cross-%d" % i for i in range(8)]
    large = MARK * 50_000
    with contextlib.ExitStack() as stack:
        one, two, three = (stack.enter_context(TlsClient(node.tls, context)) for node in cluster.nodes)
        replies = one.pipeline([("MULTI",), *(("SET", key, MARK) for key in keys), ("EXEC",)])
        expect(replies[-1] == [b"OK"] * 8 and two("MGET", *keys) == [MARK] * 8, "a transaction across ranges: %s" % replies)
        script = "return redis.call('APPEND', KEYS[1], ARGV[1])"
        expect([three("EVAL", script, 1, key, large) for key in keys] == [len(large + MARK)] * 8, "scripts with large values")
        expect(two("SUBSCRIBE", "news")[2] == 1 and one("PUBLISH", "news", MARK) in (0, 1) and two.read()[2] == MARK, "a message")
        three.send("BLPOP", "jobs", 0)
        expect(one("RPUSH", "jobs", MARK) == 1 and three.read() == [b"jobs", MARK], "a blocked client")
        for protocol in ("zab", "quorum"):
            cairnd("keyspace", "create", protocol, "--consensus", protocol, "--ranges", 1, "--prefix", protocol + ":", *ask)
            expect(one("SET", protocol + ":k", MARK) == b"OK" and three("GET", protocol + ":k") == MARK, protocol)

    spare.start()
    logged(spare, "it takes only TLS")
    spare.kill()
    spare.write({"peer.tls": "require"})
    spare.start().wait_ready()
    moved = cluster.range_of(keys[0])
    cairnd("range", "move", moved["id"], "--from", moved["replicas"][0]["node"], "--to", 4, *ask)
    expect(metrics(spare.admin)['cairn_consensus_snapshot_bytes_total{direction="in"}'] > 0, "a snapshot")
    with TlsClient(spare.tls, context) as client:
        expect(client("GET", keys[0]) == MARK + large, "a value through the new node")
    spare.kill()


def expired(workspace):
    """A node whose certificate has ended is refused with the reason, and comes back with a new one."""
    certs = Certs(workspace.path)
    cluster = TlsCluster(workspace.path, 3, {**QUIET, "tls.dir": certs.dir, "peer.tls": "require"})
    first, second, third = cluster.nodes
    third.write({"tls.dir": shutil.copytree(certs.dir, os.path.join(workspace.path, "own"))})
    renew = ("cert", "create-node", "--overwrite", "--certs-dir", third.values["tls.dir"], "--ca-key", certs.ca_key)
    cairnd(*renew, "--lifetime", "8s")
    ends = time.monotonic() + 9
    cluster.start()
    wait_for(lambda: "a certificate of node" in messages(first), "the warning on another node")
    wait_for(lambda: time.monotonic() > ends, "the end of the certificate")
    for path in ("/readyz", "/readyz?caught_up"):
        wait_for(lambda: "has expired" in http_request(third.admin, "GET", path)[1], "the refusal of " + path)
    with first.client_connection() as client:
        wait_for(lambda: [int(row[5]) for row in client("SENTINEL", "REPLICAS", "mymaster") if b"s_down" in row[9]] == [third.client],
                 "the other sentinels avoid the node")
    second.kill()
    second.start()
    logged(second, "(CN=cairn-node) has expired on")
    wait_for(lambda: "Renew the certificate of that node" in http_request(second.admin, "GET", "/v1/cluster")[1], "the advice")
    expect(messages(first).count("a certificate of node") == 1, "only one node is blamed: " + messages(first))
    cairnd(*renew)
    cairnd("status", "--address", "127.0.0.1:%d" % second.admin, "--wait", 30)


def main():
    runner = Runner(__doc__)
    full = runner.arguments.full
    runner.check("tls_programs", programs)
    runner.check("tls_connections_and_certificates", lambda workspace: connections(workspace, full))
    runner.check("tls_while_loading", while_loading)
    runner.check("tls_ports", ports)
    runner.check("tls_one_step", one_step)
    runner.check("tls_changeover", lambda workspace: changeover(workspace, runner.rounds(1, 3), full))
    if full:
        runner.check("tls_expired", expired)
    runner.finish()


if __name__ == "__main__":
    main()
