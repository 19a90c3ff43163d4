#!/usr/bin/env python3
"""However a password is set, it closes the client ports, the admin API and the peer port, and locks out neither the operator nor a node."""
import concurrent.futures
import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import stat

from harness import strangers
from harness.admin_api import ask
from harness.cluster import Cluster, Demo, Node, expect, free_base, http_get, token_login, wait_for
from harness.command_line import cairnd, cairnd_at
from harness.logins import SECRET, basic, call, set_user
from harness.network import Network
from harness.resp import Client, Error
from harness.runner import Runner
from harness.strangers import REFUSALS, log_of

SMALL = {"cluster.ranges": 1, "cluster.balance": False, "cluster.wait_for_leader": "1s"}


def by_command(*words):
    def send(nodes):
        with nodes[0].client_connection() as client:
            expect(client(*words) == b"OK", "%s has failed" % (words[:3],))
    return send


def by_reload(nodes):
    for node in nodes:
        with open(node.file, "a") as file:
            file.write("requirepass: %s\n" % SECRET)
        node.process.send_signal(signal.SIGHUP)
        wait_for(lambda node=node: str(node.client_connection()("PING")).startswith("NOAUTH"), "the reload of node %d" % node.number)


def by_other_user(rule):
    def send(nodes):
        by_command("ACL", "SETUSER", "app", "on", ">" + SECRET, "~*", "+@all")(nodes)
        by_command("ACL", "SETUSER", "default", rule)(nodes)
    return send


# The name of a way to set a password, the settings at the start, what is done in the running cluster, and the user who has the password.
WAYS = [("file", {"requirepass": SECRET}, lambda nodes: None, "default"),
        ("reload", {}, by_reload, "default"),
        ("config_set", {}, by_command("CONFIG", "SET", "requirepass", SECRET), "default"),
        ("acl", {}, by_command("ACL", "SETUSER", "default", ">" + SECRET), "default"),
        ("default_off", {}, by_other_user("off"), "app"),
        ("default_without_rights", {}, by_other_user("-@all"), "app"),
        ("patch", {}, lambda nodes: expect(call(nodes[1], {}, "PATCH", "/v1/config", {"requirepass": SECRET}).status == 200, "PATCH"), "default"),
        ("command_line", {}, lambda nodes: cairnd_at(nodes[2], "config", "set", "requirepass=" + SECRET), "default")]


def isolate(network, node):
    for other in network.nodes:
        if other is not node:
            network.cut(other, node)
            network.cut(node, other)


def status_of(node):
    return json.loads(http_get(node.admin, "/v1/cluster"))


def wait_for_secret(nodes):
    """The last words of the file are the nodes that are known to have the secret."""
    def holders(node):
        with open(os.path.join(node.directory, "data", "peer-secret")) as file:
            return len(file.read().splitlines()[1].split()[1:])
    wait_for(lambda: all(holders(node) == len(nodes) for node in nodes), "the secret on all nodes")


def guarded_operations(node):
    return strangers.guarded_operations(json.loads(http_get(node.admin, "/v1/openapi.json")))


def expect_closed(workspace, node, operations, state):
    for port in node.client, node.client + 3000:
        try:
            with Client(port) as client:
                strangers.expect_commands_refused(client, state)
        except ConnectionRefusedError:
            expect(port != node.client and state != "serving", "%s: port %d does not listen" % (state, port))
    strangers.expect_requests_refused(node.admin, operations, state)
    strangers.expect_join_refused(workspace.sub("stranger-%d-%s" % (node.number, state)), "127.0.0.1:%d" % node.peer, state)


def closes_every_port(settings, set_password, user):
    def check(workspace):
        """No port of any node serves a stranger: at once, after a restart, and in isolation. The operator and new nodes get in."""
        cluster = Cluster(workspace.path, 3, {**SMALL, **settings}).start()
        first, second, third = cluster.nodes
        operations = guarded_operations(first)
        wait_for_secret(cluster.nodes)
        set_password(cluster.nodes)
        for node in cluster.nodes:
            expect_closed(workspace, node, operations, "serving")
        cluster.kill()
        third.start()
        wait_for(lambda: b"loading its data" not in ask(third.admin, "GET", "/readyz").body, "the isolated node")
        expect_closed(workspace, third, [one for one in operations if one[0] == "GET"][:3], "isolated")
        first.start(), second.start()
        cluster.wait_ready()
        expect_closed(workspace, first, operations, "restarted")

        expect(cairnd_at(second, "config", "get", "client.max", "--node", "all").count("10000") == 3, "the command line does not reach all nodes")
        secret_file = os.path.join(first.directory, "data", "peer-secret")
        for name in "admin-token", "peer-secret":
            expect(stat.S_IMODE(os.stat(os.path.join(first.directory, "data", name)).st_mode) == 0o600, "others may read " + name)
        late = Node(workspace.sub("node4"), free_base(), 4, {**SMALL, **settings}, ["--join", "127.0.0.1:%d" % second.peer])
        late.start([] if settings else ["env", "CAIRN_PEER__SECRET_FILE=" + secret_file]).wait_ready()
        if set_password is not by_reload:  # Then the new node's own file would need the password.
            with late.client_connection() as client:
                expect(str(client("SET", "card", "x")).startswith(REFUSALS), "the new node needs no password")
                expect(client("AUTH", user, SECRET) == b"OK" and client("SET", "card", "4111") == b"OK", "the password does not work")
            wait_for(lambda: status_of(first)["status"] == "ok", "a healthy cluster")
        else:
            wait_for(lambda: "password_differs" in str(status_of(first)["messages"]), "a warning about the node without the password")
    return check


def while_a_node_is_down(workspace):
    """A node that misses the password already has the peer secret, so it returns, and then needs the password too."""
    cluster = Cluster(workspace.path, 5, SMALL).start()
    first, absent = cluster.nodes[0], cluster.nodes[4]
    wait_for_secret(cluster.nodes)
    absent.kill()
    applications = [node.client_connection() for node in cluster.nodes[:4]]
    expect(all(client("PING") == b"PONG" for client in applications), "PING")
    with first.client_connection() as client:
        wait_for(lambda: "has not confirmed" in str(client("CONFIG", "SET", "requirepass", SECRET)), "the reply that names the absent node")
    expect_closed(workspace, cluster.nodes[1], guarded_operations(first), "serving")
    absent.start().wait_ready()
    with absent.client_connection() as client:
        expect(str(client("GET", "card")).startswith("NOAUTH"), "the node that was down needs no password")
    expect_closed(workspace, absent, guarded_operations(first), "returned")
    expect(all(client("GET", "card") is None for client in applications), "a healthy node has logged its clients out")


def replaced_and_removed(workspace):
    """A replaced password stays invalid after a reload, rotation needs no downtime, and an empty password opens all ports again."""
    cluster = Cluster(workspace.path, 2, {**SMALL, "requirepass": "old-password"}).start()
    first, second = cluster.nodes

    def accepted():
        with second.client_connection() as client:
            return [word for word in ("old-password", "new-password", "third-password") if client("AUTH", word) == b"OK"]

    for change, valid in ((["requirepass_second=new-password"], ["old-password", "new-password"]),
                          (["requirepass=new-password", "requirepass_second=old-password"], ["old-password", "new-password"]),
                          (["requirepass_second="], ["new-password"]),
                          (["requirepass=third-password"], ["third-password"])):
        cairnd_at(first, "config", "set", *change)
        expect(("(set)" in cairnd_at(second, "config", "get", "requirepass_second")) == (len(valid) == 2), "config get hides a rotation")
        expect(accepted() == valid, "after %s, the passwords are %s" % (change, accepted()))
    second.process.send_signal(signal.SIGHUP)
    wait_for(lambda: "configuration reloaded" in log_of(second), "the reload")
    expect(accepted() == ["third-password"], "the reload has brought back %s" % accepted())
    former = Node(workspace.sub("former"), free_base(), 9, {**SMALL, "requirepass": "old-password"}, ["--join", "127.0.0.1:%d" % first.peer]).start()
    wait_for(lambda: "file peer-secret" in log_of(former), "the refusal of a node with the old password")
    former.kill()
    cairnd_at(first, "config", "set", "requirepass=", "--yes")
    expect(ask(second.admin, "GET", "/v1/cluster").status == 200, "the admin API stays closed")
    Node(workspace.sub("node3"), free_base(), 3, SMALL, ["--join", "127.0.0.1:%d" % second.peer]).start().wait_ready()


def lost_files(workspace):
    """A founder without its disk stops instead of serving an empty cluster. A member without the secret admits no stranger."""
    cluster = Cluster(workspace.path, 3, SMALL).start()
    first, second, third = cluster.nodes
    wait_for_secret(cluster.nodes)
    by_command("CONFIG", "SET", "requirepass", SECRET)(cluster.nodes)
    third.terminate()
    os.remove(os.path.join(third.directory, "data", "peer-secret"))
    third.start()
    wait_for(lambda: "Copy that file from a member" in log_of(third), "the remedy")
    expect_closed(workspace, third, [], "without-secret")
    third.terminate()
    shutil.copy(os.path.join(second.directory, "data", "peer-secret"), os.path.join(third.directory, "data"))
    third.start().wait_ready()
    first.kill()
    shutil.rmtree(os.path.join(first.directory, "data"))
    first.flags = ["--bootstrap"]
    expect(first.start().process.wait(20) == 2 and "has created a new cluster" in log_of(first), "the emptied founder goes on")
    first.process = None


def revoked_in_isolation(workspace):
    """A deleted admin changes nothing through a node that is cut off, and a replaced password of the files ends there too."""
    network = Network(workspace.path, 3, {**SMALL, "cluster.wait_for_leader": "8s"}).start()
    first, _, third = network.nodes
    with first.inside():
        set_user(first, "ada", {}, role="admin", password=SECRET)
        set_user(first, "eve", basic("ada"), role="admin", password=SECRET, rules="~* &* +@all")
    eve = third.client_connection(30)
    expect(eve("AUTH", "eve", SECRET) == b"OK", "AUTH")
    isolate(network, third)
    with first.inside():
        wait_for(lambda: call(first, basic("ada"), "DELETE", "/v1/users/eve").status < 300, "the deletion")
    with third.inside():
        wait_for(lambda: b"users_stale" in call(third, basic("ada"), "GET", "/v1/cluster").body, "a node that knows of its isolation")
        for key in "requirepass_second", "peer.secret_second":
            expect(call(third, basic("eve"), "PATCH", "/v1/config?scope=node", {key: "by-eve"}).status == 503, "the deleted admin has set " + key)
        patch = http.client.HTTPConnection("127.0.0.1", third.admin, timeout=30)
        patch.request("PATCH", "/v1/config", json.dumps({"requirepass": "by-eve"}), {**basic("eve"), "Content-Type": "application/json"})
    eve.send("ACL", "SETUSER", "eve2", "on", "nopass", "+@all")
    network.heal()
    expect(patch.getresponse().status in (401, 503), "the deleted admin has set a password")
    with contextlib.suppress(ConnectionError):
        expect(isinstance(eve.read(), Error), "the deleted user has created another")
    with first.client_connection() as client:
        expect(client("ACL", "USERS") == [b"ada", b"default"], "the users are not as they were")

    network = Network(workspace.sub("files"), 3, {**SMALL, "acl.max_staleness": "2s"}).start()
    for node in network.nodes:
        with node.inside():
            by_reload([node])
    third = network.nodes[2]
    with third.client_connection() as client:
        expect(client("AUTH", SECRET) == b"OK" and client("CAIRN.WITH", "ONE", "GET", "started") == b"yes", "the password of the files")
        isolate(network, third)
        wait_for(lambda: str(client("CAIRN.WITH", "ONE", "GET", "started")).startswith("CLUSTERDOWN this node cannot tell"), "the deadline")


def read_until_closed(client):
    replies = []
    with contextlib.suppress(ConnectionError):
        while True:
            replies.append(client.read())
    return replies


def login_at_an_isolated_node(before, login):
    def check(workspace):
        """A node that misses a new password cannot know it. Whoever logs in there meanwhile is out once the node is back."""
        network = Network(workspace.path, 3, SMALL).start()
        first, _, third = network.nodes
        with first.client_connection() as operator, third.inside():
            for command in before:
                expect(operator(*command) == b"OK", "%s has failed" % (command,))
            isolate(network, third)
            wait_for(lambda: operator("SET", "card", "4111") == b"OK", "a leader on the connected side")
            confirmed = b"OK" if login else "INDETERMINATE"
            wait_for(lambda: operator("CONFIG", "SET", "requirepass", SECRET)[:len(confirmed)] == confirmed, "the new password")
            reader, subscriber, watcher, friend = (third.client_connection(20) for _ in range(4))
            expect(not before or friend("AUTH", "app", "app-password") == b"OK", "a valid login is refused")
            for client in reader, subscriber, watcher:
                expect(not login or client(*login) == b"OK", "the isolated node knows the new password")
                expect(client("PING") == b"PONG", "the isolated node refuses its clients")
            expect(str(reader("GET", "card")).startswith("CLUSTERDOWN"), "the isolated node serves a key with a leader")
            subscriber.send("SUBSCRIBE", "news")
            expect(subscriber.read()[0] == b"subscribe" and watcher("MONITOR") == b"OK", "the listeners")
            network.heal()
            wait_for(lambda: third.client_connection().pipeline([("AUTH", SECRET), ("GET", "card")]) == [b"OK", b"4111"], "the return of the node")
            with third.client_connection() as owner:
                expect(owner.pipeline([("AUTH", SECRET), ("PUBLISH", "news", "secret")]) == [b"OK", 0], "a stranger is subscribed")
            for name, client in ("reader", reader), ("subscriber", subscriber), ("monitor", watcher):
                expect("secret" not in str(read_until_closed(client)), "the %s has seen a message" % name)
            expect(operator("GET", "card") == b"4111", "a connection from before the password has lost its login")
            expect(not before or friend("GET", "card") == b"4111", "a login that is still valid has ended")
    return check


def stranger_at_an_isolated_node(workspace):
    """A node that has missed the first password lets a stranger change nothing that would give access after its return."""
    network = Network(workspace.path, 3, {**SMALL, "cluster.wait_for_leader": "8s"}).start()
    first, _, third = network.nodes
    isolate(network, third)
    with first.client_connection(30) as operator, third.client_connection(30) as stranger, third.inside():
        wait_for(lambda: "has not confirmed" in str(operator("CONFIG", "SET", "requirepass", SECRET)), "the reply that names the absent node")
        expect(call(third, {}, "PATCH", "/v1/config?scope=node", {"peer.secret_second": "by-a-stranger"}).status == 503, "a stranger has set a secret")
        stranger.send("ACL", "SETUSER", "stranger", "on", "nopass", "+@all")
        network.heal()
        expect(b"OK" not in read_until_closed(stranger) and operator("ACL", "USERS") == [b"default"], "a stranger has created a user")


def token_goes_only_to_its_node(workspace):
    """The command line does not send a node's generated token to another port that names its file."""
    node = Cluster(workspace.path, 1, {**SMALL, "requirepass": SECRET}).start().nodes[0]
    refusal = ask(node.admin, "GET", "/v1/cluster").body
    with socket.create_server(("127.0.0.1", 0)) as server, concurrent.futures.ThreadPoolExecutor() as pool:
        command = pool.submit(cairnd, "node", "list", "--address", "127.0.0.1:%d" % server.getsockname()[1], code=2, timeout=30)
        with server.accept()[0] as connection:
            connection.recv(65536)
            connection.sendall(b"HTTP/1.1 401 Unauthorized\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s" % (len(refusal), refusal))
        command.result()  # A second request would get no answer, and so another exit code.


def demo_and_lab(workspace):
    """The lab can end nodes and send them requests, so a password closes it too, whether it is set at the start or later."""
    for name, arguments in ("at_start", ["--requirepass=" + SECRET]), ("later", []):
        port = free_base(5, lab=True)
        demo = Demo(workspace.sub(name), 3, ["--lab", *arguments], port)
        demo.wait_ready()
        if not arguments:
            expect(ask(port + 4000, "GET", "/v1/lab").status == 200, "an open lab needs a login")
            with Client(port) as client:
                expect(client("CONFIG", "SET", "requirepass", SECRET) == b"OK", "CONFIG SET")
        wait_for(lambda port=port: ask(port + 4000, "GET", "/v1/lab/views").status == 401, "the lab to need a login")
        expect(ask(port + 4000, "POST", "/v1/lab/nodes/1/kill").status == 401 and ask(demo.admin(), "GET", "/v1/nodes").status == 401, "a port is open")
        login = token_login(os.path.join(demo.directory, "admin-token"))
        wait_for(lambda port=port, login=login: ask(port + 4000, "GET", "/v1/lab/views", headers=login).body.count(b'"leads"') == 3, "the lab's nodes")
        cairnd("lab", "pause", "2", "--port", port)
        cairnd("lab", "resume", "2", "--port", port)
        cairnd("lab", "add", "--port", port)
        wait_for(lambda demo=demo: len(json.loads(http_get(demo.admin(), "/v1/nodes"))) == 4, "the lab's new node")
        demo.stop()


def revocation_has_a_deadline(workspace):
    """An isolated node stops admitting its users, except for the status, admin.token and the keyspaces that work in isolation."""
    network = Network(workspace.path, 3, SMALL)
    for node in network.nodes:
        node.flags.append("--cluster.zone=site%d" % node.number)
    first, _, third = network.start().nodes
    with first.inside():
        expect(json.loads(http_get(first.admin, "/v1/config/acl.max_staleness"))["value"] == "30s", "the deadline is off by default")
        expect(call(first, {}, "POST", "/v1/keyspaces", {"name": "notes", "number": 3, "consensus": "sites"}).status == 201, "the keyspace")
        expect(call(first, {}, "PATCH", "/v1/config", {"acl.max_staleness": "3s"}).status == 200, "a shorter deadline")
        set_user(first, "eve", {}, role="admin", password=SECRET, rules="~* &* +@all")
    with third.client_connection() as eve, third.inside():
        wait_for(lambda: eve.pipeline([("AUTH", "eve", SECRET), ("SELECT", 3), ("SET", "note", "a"), ("SELECT", 0)]) == [b"OK"] * 4, "a write")
        isolate(network, third)
        wait_for(lambda: str(eve("CAIRN.WITH", "ONE", "GET", "started")).startswith("CLUSTERDOWN this node cannot tell"), "the deadline")
        expect(call(third, basic("eve"), "GET", "/v1/users").status == 503, "an admin keeps the admin API")
        expect(call(third, basic("eve"), "GET", "/v1/cluster").status == 200, "the status is refused")
        expect(call(third, third.generated_login(), "GET", "/v1/config").status == 200, "the generated token is refused")
        with third.client_connection() as client:
            expect(client("CAIRN.WITH", "ONE", "GET", "started") == b"yes", "a client that needs no login is refused")
            replies = client.pipeline([("AUTH", "eve", SECRET), ("SELECT", 3), ("SET", "note", "b"), ("GET", "note"), ("SELECT", 0),
                                       ("CAIRN.WITH", "ONE", "GET", "started")])
            expect(replies[:5] == [b"OK", b"OK", b"OK", b"b", b"OK"] and str(replies[5]).startswith("CLUSTERDOWN"), replies)


def main():
    runner = Runner(__doc__)
    for name, *way in WAYS:
        runner.check("passwords_by_" + name, closes_every_port(*way))
    runner.check("passwords_first_missed_in_isolation", login_at_an_isolated_node([], None))
    add_user = ("ACL", "SETUSER", "app", "on", ">app-password", "~*", "+@all")
    runner.check("passwords_first_missed_beside_users", login_at_an_isolated_node([add_user], None))
    runner.check("passwords_replaced_in_isolation",
                 login_at_an_isolated_node([add_user, ("CONFIG", "SET", "requirepass", "old-password")], ("AUTH", "old-password")))
    for check in (while_a_node_is_down, replaced_and_removed, lost_files, revoked_in_isolation, stranger_at_an_isolated_node,
                  token_goes_only_to_its_node, demo_and_lab, revocation_has_a_deadline):
        runner.check("passwords_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
