#!/usr/bin/env python3
"""Roles in the admin API: every route with every role and with none, logins and their end, the rules on data, the audit
log, the import of Redis' files, and logins while a node loads.
"""
import hashlib
import http.client
import json
import os
import signal
import urllib.parse

from harness.admin_api import TOKEN, Answer, ask, check_against, request_body, single
from harness.cluster import Cluster, expect, wait_for
from harness.command_line import cairnd_at
from harness.logins import ROOT_LOGIN, SECRET, VALUE, basic, call, read, set_user, write
from harness.remote_storage import read_request, write_request
from harness.resp import Client
from harness.runner import Runner
from harness.tls import Certs, context_for

ROLES = ("open", "viewer", "operator", "admin")
QUIET = {"cluster.ranges": 2, "cluster.balance": False}
# Any other GET is a viewer's, and any other method an admin's.
STATED = {"viewer": "runCommands browseKeys readValue writePrometheus readPrometheus createToken revokeToken countKeys beginSession endSession",
          "operator": "postProbe splitRange mergeRange moveRange transferRange drainNode resumeNode cancelJob createBackup verifyBackup listSlowCommands",
          "admin": "listUsers getUser getAclLog"}
OF_DATA = ("browseKeys", "countKeys", "readValue", "listKeys", "findSeries", "plotSeries", "writePrometheus", "readPrometheus")


def wanted_role(method, path, operation):
    if not path.startswith("/v1") and path != "/metrics":
        return "open"
    named = [role for role, ids in STATED.items() if operation["operationId"] in ids.split()]
    return named[0] if named else "viewer" if method == "get" else "operator" if path.startswith("/v1/storage") else "admin"


def example_of(document, path, operation):
    """(target, body, media type), as harmful as the examples are."""
    values = {p["name"]: p["example"] for p in operation["parameters"]}
    if "/keyspaces/" in path:
        values["name"] = "sorted" if path.endswith(("/keys", "}")) else "default"
    query = {p["name"]: values[p["name"]] for p in operation["parameters"] if p["in"] == "query" and (p["required"] or p["name"] == "values")}
    target = path.format(**values) + "?" + urllib.parse.urlencode(query)
    kind = next(iter(operation["requestBody"]["content"])) if operation.get("requestBody", {}).get("required") else ""
    special = {"writePrometheus": write_request([([("__name__", "up")], [(1, 1.0)])]), "readPrometheus": read_request(0, "room", "hall"),
               "importUsers": "user intruder on nopass", "runCommands": '{"commands": ["GET a", "SET b 1", "FLUSHALL"]}'}
    return target, special.get(operation["operationId"]) or (json.dumps(request_body(document, operation)) if kind else None), kind


def state_of(node):
    with node.client_connection() as client:
        data = client.pipeline([("GET", "a"), ("DBSIZE",), ("ACL", "LIST")])
    return data + [call(node, ROOT_LOGIN, "GET", "/v1/" + what).json() for what in ("config", "keyspaces", "jobs", "tokens", "node/log-level")]


def every_route(workspace):
    """Each admin operation is allowed to exactly the roles that its description names, obeys ACL rules for data, and shows no secret."""
    node = single(workspace, {**QUIET, "admin.token": TOKEN})
    number = call(node, ROOT_LOGIN, "POST", "/v1/keyspaces", {"name": "sorted", "sharding": "range"}).json()["number"]
    with node.client_connection() as client:
        client.pipeline([("SET", "a", VALUE), ("TS.ADD", "temperature", 1, 2, "LABELS", "room", "hall", "note", VALUE), ("SELECT", number),
                         ("SET", "a:1", VALUE), ("SET", "b:1", "other")])
        client("SLOWLOG", "RESET")  # In the pipeline it could run before a slow write is logged.
    for role in ROLES[1:]:
        set_user(node, role, role=role, password=SECRET)
    set_user(node, "client", password=SECRET, rules="~* &* +@all")
    set_user(node, "reader", role="viewer", password=SECRET, rules="~* +@all")
    document, before = call(node, ROOT_LOGIN, "GET", "/v1/openapi.json").json(), state_of(node)
    logins = [({}, 0, 401), (basic("admin", "wrong"), 0, 401), (basic("default", ""), 0, 401), (basic("client"), 0, 403),
              *((basic(role), rank, 403) for rank, role in enumerate(ROLES) if rank)]
    operations = [(method, path, operation) for path, methods in document["paths"].items() for method, operation in methods.items()]
    allowed = []
    for method, path, operation in operations:
        name, role = operation["operationId"], wanted_role(method, path, operation)
        expect(operation["x-role"] == role, "%s is for %s, not for %s" % (name, operation["x-role"], role))
        target, body, kind = example_of(document, path, operation)
        for login, rank, refusal in logins:
            may = rank >= ROLES.index(role) and name not in OF_DATA  # None of these users has rules.
            if may and method != "get" and name != "runCommands":
                allowed.append((method, operation, target, login))
                continue
            answer = ask(node.admin, method.upper(), target, body, {**login, "Content-Type": kind})
            expect(answer.status in (200, 404) if may else answer.status == refusal, "%s by %s: %d %s" % (name, login, answer.status, answer.body[:200]))
            for mark in (VALUE, SECRET, hashlib.sha256(SECRET.encode()).hexdigest()):
                expect(mark.encode() not in answer.body, "%s shows %s" % (name, mark))
    expect(state_of(node) == before, "a refused request has changed something")
    for method, operation, target, login in allowed:  # 400 comes behind the check of the role, and changes nothing.
        answer = ask(node.admin, method.upper(), target + "&nosuch=1", None, login)
        expect(answer.status == 400, "%s is refused to its role: %d" % (operation["operationId"], answer.status))
    for method, path, operation in operations:
        if operation["operationId"] in OF_DATA:
            target, body, kind = example_of(document, path, operation)
            answer = ask(node.admin, method.upper(), target, body, {**basic("reader"), "Content-Type": kind})
            expect(answer.status in (200, 204), "%s with rules: %d %s" % (path, answer.status, answer.body))
    for rules, bounds, status in (("%R~a:* +@read", "start=a:&end=a%3B", 200), ("%R~a:* +@read", "start=a:", 403), ("db=0 ~* +@all", "", 403)):
        set_user(node, "reader", rules=rules)
        expect(call(node, basic("reader"), "GET", "/v1/keyspaces/sorted/keys?" + bounds).status == status, "%s with %s" % (bounds, rules))
    for rules, status in (("~up* +@all", 403), ("%R~* +@all", 403), ("db=0 %W~* +ts.add", 204)):
        set_user(node, "reader", rules=rules)
        answer = ask(node.admin, "POST", "/v1/keyspaces/default/prometheus/write", write_request([([("__name__", "up")], [(2, 1.0)])]),
                     {**basic("reader"), "Content-Type": "application/x-protobuf"})
        expect(answer.status == status, "remote write with %s: %d" % (rules, answer.status))
    call(node, ROOT_LOGIN, "POST", "/v1/keyspaces", {"name": "ruled", "prefixes": ["prom:f", "log:"]})
    for database, statuses in (0, (200, 204, 404)), (15, (403,)):
        set_user(node, "reader", rules="db=%d ~* +@all" % database)
        for method, path, operation in operations:
            if operation["operationId"] in OF_DATA[4:]:  # run_key_browser.py has the same for its routes.
                target, body, kind = example_of(document, path, operation)
                answer = ask(node.admin, method.upper(), target.replace("temperature", "log:a"), body, {**basic("reader"), "Content-Type": kind})
                expect(answer.status in statuses, "%s behind a prefix rule, with db=%d: %d" % (path, database, answer.status))
    set_user(node, "reader", rules="~a +@all")
    lines = ["ACL WHOAMI", "GET a", "GET b", "ACL SETUSER admin >mine", "RESET", "GET b"]
    texts = [reply["text"] for reply in call(node, basic("reader"), "POST", "/v1/commands", {"commands": lines}).json()["replies"]]
    expect([text.split()[0] for text in texts] == ["reader", VALUE, "NOPERM", "NOPERM", "RESET", "NOPERM"], "the box: %s" % texts)
    expect(call(node, basic("reader"), "GET", "/v1/transactions").json()["together"]["hot_locks"] is None, "the keys of locks")
    for method, path, target, body, status in (
            ("put", "/v1/users/{name}", "/v1/users/x", {"role": "viewer"}, 201), ("put", "/v1/users/{name}", "/v1/users/x", {"rules": "nopass"}, 400),
            ("put", "/v1/users/{name}", "/v1/users/default", {"role": "admin"}, 400), ("put", "/v1/users/{name}", "/v1/users/a%20b", {}, 400),
            ("post", "/v1/tokens", "/v1/tokens", {"name": "t", "user": "x"}, 201), ("post", "/v1/tokens", "/v1/tokens", {"name": "t", "user": "x"}, 409),
            ("get", "/v1/tokens", "/v1/tokens", None, 200), ("get", "/v1/acl/log", "/v1/acl/log", None, 200),
            ("delete", "/v1/tokens/{name}", "/v1/tokens/t?user=x", None, 200), ("delete", "/v1/users/{name}", "/v1/users/x", None, 200),
            ("delete", "/v1/users/{name}", "/v1/users/x", None, 404), ("delete", "/v1/users/{name}", "/v1/users/default", None, 409)):
        answer = call(node, ROOT_LOGIN, method.upper(), target, body)
        expect(answer.status == status, "%s %s %s: %s" % (method, target, body, answer.body))
        check_against(document, document["paths"][path][method], answer, target)


def logins_in_a_cluster(workspace):
    """Passwords, tokens and certificates log in on every node, and a revoked or expired token works on none."""
    certs = Certs(workspace.path)
    first, second, third = nodes = Cluster(workspace.path, 3, {**QUIET, "tls.dir": certs.dir, "admin.tls": "accept"}).start().nodes
    ada = ("--user", "ada", "--password-file", write(first, "ada.txt", b"\xef\xbb\xbf" + SECRET.encode() + b"\r\n"))
    wait_for(lambda: call(first, {}, "PUT", "/v1/users/early", {"role": "viewer"}).json()["detail"].startswith("there would be roles"), "no lockout")
    cairnd_at(first, "user", "set", "ada", "--role", "admin", "--new-password-file", "ada.txt")
    expect([call(node, {}, "GET", "/v1/cluster").status for node in nodes] == [401] * 3, "the first role closes every node")
    cairnd_at(first, "user", "set", "prometheus", "--role", "viewer", *ada)
    token = cairnd_at(first, "token", "create", "scraper", "--for", "prometheus", *ada).strip()
    expect("prometheus" in cairnd_at(first, "user", "list", *ada) and "scraper" in cairnd_at(second, "token", "list", CAIRN_ADMIN__TOKEN=token), "the lists")
    expect("CAIRN_PASSWORD" in cairnd_at(first, "user", "list", "--user", "ada", code=2), "a missing password")
    expect("neither an admin" in cairnd_at(first, "user", "delete", "ada", "--yes", *ada, code=1), "the last admin stays")
    bearer = {"Authorization": "Bearer " + token}
    expect(call(third, bearer, "GET", "/v1/whoami").json() == {"user": "prometheus", "role": "viewer", "login": "token"}, "a token")
    for method, path, body in (("POST", "/v1/tokens", {"name": "more"}), ("DELETE", "/v1/tokens/any?user=ada", None), ("GET", "/v1/users", None)):
        expect(call(third, bearer, method, path, body).status == 403, "%s %s by a viewer's token" % (method, path))
    for user, status in (("prometheus", 200), ("stranger", 401)):
        connection = http.client.HTTPSConnection("127.0.0.1", second.admin, context=context_for(certs.ca, certs.client(user)))
        connection.request("GET", "/v1/whoami")
        expect(Answer(connection.getresponse()).status == status, "the certificate of " + user)
        connection.close()
    log = json.loads(cairnd_at(first, "acl", "log", "--json", "--user", "ada", CAIRN_PASSWORD=SECRET))
    expect(len({entry["node"] for entry in log["entries"]}) == 2 and not log["unreachable"], "the denials of other nodes: %s" % log)
    brief = call(first, basic("ada"), "POST", "/v1/tokens", {"name": "brief", "lifetime_s": 1}).json()["token"]
    third.process.send_signal(signal.SIGSTOP)
    wait_for(lambda: call(first, basic("ada"), "DELETE", "/v1/tokens/scraper?user=prometheus").status in (200, 404), "the revocation")
    waiting = http.client.HTTPConnection("127.0.0.1", third.admin)
    waiting.request("GET", "/metrics", None, bearer)
    third.process.send_signal(signal.SIGCONT)
    expect(waiting.getresponse().status in (401, 503), "a paused node takes a revoked token")
    waiting.close()
    expect(call(second, bearer, "GET", "/metrics").status == 401, "a revoked token")
    wait_for(lambda: b"expired" in call(first, {"Authorization": "Bearer " + brief}, "GET", "/v1/whoami").body, "the end of a token")
    expect(b"cairn_acl_failed_logins_total 0" not in call(second, basic("ada"), "GET", "/metrics").body, "failed logins are counted")


def audit_log(workspace):
    """The audit log has a line for each login, denial and administrative change, holds no secret, and is reopened on SIGHUP."""
    node = single(workspace, {**QUIET, "admin.token": TOKEN, "audit.file": "audit"})
    set_user(node, "ada", role="admin", password=SECRET)
    token = call(node, basic("ada"), "POST", "/v1/tokens", {"name": "t"}).json()["token"]
    call(node, basic(SECRET, "ada"), "GET", "/v1/cluster")
    call(node, basic("ada"), "PATCH", "/v1/config", {"requirepass_second": SECRET, "requirepass": SECRET})
    call(node, basic("ada"), "POST", "/v1/probe?password=" + SECRET)
    library = "#!lua name=lib\nredis.register_function('f', function() return '%s' end)" % VALUE
    with node.client_connection() as client:
        client.pipeline([("AUTH", "ada", SECRET + "!")] * 50 + [("AUTH", SECRET, "ada"), ("AUTH", SECRET)])
        for command in (("ACL", "SETUSER", "shop", "on", ">" + SECRET, "~shop:*", "+@all"), ("CONFIG", "SET", "requirepass", SECRET),
                        ("CONFIG", "SET", SECRET, "requirepass"), ("FUNCTION", "LOAD", library), ("FLUSHALL",),
                        ("MULTI",), ("CONFIG", "SET", "timeout", "0"), ("EXEC",),
                        ("AUTH", "shop", SECRET), ("SET", 'a"\n{}', VALUE), ("SET", b"\xff", VALUE)):
            client(*command)
        expect(str(client("CONFIG", "SET", "audit.file", "other")).startswith("ERR"), "CONFIG SET moves the audit log")
    wait_for(lambda: read(node, "audit").count(b'"result":"ERR"') > 0 and b"%FF" in read(node, "audit"), "the lines")
    os.rename(os.path.join(node.directory, "audit"), os.path.join(node.directory, "audit.1"))
    node.process.send_signal(signal.SIGHUP)
    wait_for(lambda: os.path.exists(os.path.join(node.directory, "audit")), "a new file")
    call(node, basic("ada"), "DELETE", "/v1/users/shop")
    node.terminate()
    text = read(node, "audit.1") + read(node, "audit")
    for mark in (SECRET, VALUE, TOKEN, token, hashlib.sha256(SECRET.encode()).hexdigest()):
        expect(mark.encode() not in text + read(node, "log") + read(node, "out"), "a log has " + mark)
    lines = [json.loads(line) for line in text.splitlines()]
    seen = [(line["action"], line["user"], line.get("object", line.get("object_escaped")), line["result"]) for line in lines]
    for wanted in (("users", "(admin.token)", "set ada password role=admin", "ok"), ("admin", "ada", "POST /v1/tokens", "ok"),
                   ("login", "ada", "admin-api password", "ok"), ("login", "(unknown)", "admin-api", "WRONGPASS"), ("config", "ada", "requirepass", "ok"),
                   ("admin", "ada", "POST /v1/probe", "400"), ("users", "default", "ACL SETUSER shop", "ok"),
                   ("config", "default", "CONFIG SET requirepass", "ok"),
                   ("config", "default", "CONFIG SET", "ERR"), ("functions", "default", "FUNCTION LOAD", "ok"), ("flush", "default", "FLUSHALL", "ok"),
                   ("config", "default", "CONFIG SET timeout", "in EXEC"), ("login", "shop", "", "ok"), ("denial", "shop", 'key a"\n{}', "NOPERM"),
                   ("denial", "shop", "key%20%FF", "NOPERM"), ("users", "ada", "delete shop", "ok")):
        expect(wanted in seen, "no line %s in %s" % (wanted, seen))
    counts = [line["count"] for line in lines if (line["user"], line["result"]) == ("ada", "WRONGPASS")]
    expect(counts == [1, 49], "equal failures: %s" % counts)
    expect(b"delete shop" in read(node, "audit") and os.stat(os.path.join(node.directory, "audit")).st_mode & 0o777 == 0o600, "the new file")


def audit_pipe(workspace):
    """Nobody reads the lines for a while."""
    path = os.path.join(workspace.path, "pipe")
    os.mkfifo(path)
    with open(os.open(path, os.O_RDONLY | os.O_NONBLOCK), "rb", 0) as pipe:
        node = single(workspace, {**QUIET, "audit.file": path})
        with node.client_connection() as client:
            expect(client.pipeline([("AUTH", "default", "any")] * 2000) == [b"OK"] * 2000, "logins go on")
            wait_for(lambda: b"loses lines" in read(node, "log"), "the warning")
            got, sent = bytearray(), [2000]

            def all_told():
                got.extend(pipe.read(1 << 20) or b"")
                lines = [json.loads(line) for line in got.splitlines()]
                if not any("lost" in line for line in lines):
                    sent[0] += client("AUTH", "default", "any") == b"OK"
                return sum((line["action"] == "login") + line.get("lost", 0) for line in lines) >= sent[0]
            wait_for(all_told, "each line is written or counted")


def imports(workspace):
    """`acl import` takes ACL files and redis.conf, and refuses a faulty file with its line number and without any change."""
    node = single(workspace, {**QUIET, "admin.token": TOKEN})
    set_user(node, "ada", role="viewer", password="old", rules="~old +get")

    def run(data, *words, code=0):
        return cairnd_at(node, "acl", "import", write(node, "users.acl", data), *words, code=code, CAIRN_ADMIN__TOKEN=TOKEN)

    def logs_in(user, password):
        with node.client_connection() as client:
            return client("AUTH", user, password) == b"OK"

    good, before = b"user one on >1 ~* +@all\n", state_of(node)
    for data, told in ((good + b"\r\nuser two +nosuch", "line 3: the rule '+nosuch': Unknown command"), (good + good, "line 2: the user 'one' is in line 1"),
                       (good + b"usr two on >2", "line 2: it begins neither"), (good + b"usre two off", "line 2"), (good + b"userr two off", "line 2"),
                       (b"port 1\n" + good + b" resetchannels -flushall", "line 3"), (good + b"  +get ~a", "line 2"), (good + b"user", "line 2: `user` needs"),
                       (good + b'user two "on', "line 2: its quotes"), (good + b"user two <" + SECRET.encode(), "line 2: a rule with a password"),
                       (good + b"user two (+get", "line 2: Unmatched"), (good + b"user ada on nopass", "line 2: a user with a role"),
                       (good.decode().encode("utf-16"), "UTF-16"), (b"port 6379\naclfile /etc/users.acl\n", "import that file"), (b"", "empty")):
        text = run(data, code=2)
        expect(told in text and SECRET not in text, "%s: %s" % (data, text))
    expect("created: one" in run(good, "--dry-run") and state_of(node) == before, "a refused import has changed something")
    text = run(b"\xef\xbb\xbfuser ada on >it's ~new (+get ~b)\r\n# caf\xc3\xa9\r\n\r\n\tUSER  one on #%s +@read # Tom's\r\n"
               % hashlib.sha256(b"1").hexdigest().encode())
    expect("replaced: ada" in text and logs_in("ada", "it's") and not logs_in("ada", "old") and logs_in("one", "1"), "an ACL file: " + text)
    ada = call(node, ROOT_LOGIN, "GET", "/v1/users/ada").json()
    expect(ada["role"] == "viewer" and "~old" not in ada["rules"] and "~b" in ada["rules"], "%s" % ada)
    text = run(b'bind 127.0.0.1 -::1\nsave ""\nrequirepass x\nacl-pubsub-default allchannels\nuser "two" on >"a b\\x21" ~* # Tom\'s\n')
    expect("line 3: requirepass is not imported" in text and logs_in("two", "a b!"), "a redis.conf: " + text)
    expect("&*" in call(node, ROOT_LOGIN, "GET", "/v1/users/two").json()["rules"], "acl-pubsub-default")
    with node.client_connection() as client:
        client("CONFIG", "SET", "requirepass", SECRET)
        expect("without a password" in run(b"user default on nopass ~* +@all", code=2), "an import opens the cluster")
        client.pipeline([("AUTH", SECRET), ("CONFIG", "SET", "requirepass", "")])
    listed = state_of(node)[2]
    run(b"\n".join(listed))
    expect([line.replace(b" sanitize-payload", b"") for line in state_of(node)[2]] == [line.replace(b" sanitize-payload", b"") for line in listed], "ACL LIST")
    expect("none" in cairnd_at(node, "token", "list", CAIRN_ADMIN__TOKEN=TOKEN) and "ada" in cairnd_at(node, "acl", "log", CAIRN_ADMIN__TOKEN=TOKEN), "the log")


def stored_default_is_on(file):
    """Behind the name of a user stand the version that made it, and its flags."""
    return file[file.index(b"default") + len(b"default") + 1] & 1


def while_loading(workspace):
    """A node checks logins against its USERS file while it loads, stays closed if that file is corrupt, and then rewrites it."""
    node = single(workspace, {**QUIET, "cluster.wait_for_leader": "0", "storage.memtable_bytes": "512MiB", "storage.memtable_budget_bytes": "512MiB"})
    path = os.path.join(node.directory, "data", "USERS")
    with node.client_connection() as client:
        client.pipeline([("SET", "k%d" % i, "v" * 1000000) for i in range(100)])
        expect(not os.path.exists(path), "a file without users")
        set_user(node, "ada", {}, role="admin", password=SECRET, rules="~* &* +@all")  # A restricted user's GET would wait.
        client("ACL", "SETUSER", "default", "off")
    wait_for(lambda: os.path.exists(path) and not stored_default_is_on(read(node, path)), "the file")
    node.kill()
    expect(os.stat(path).st_mode & 0o777 == 0o600 and SECRET.encode() not in read(node, path), "the file")

    def early_replies():
        """The first words of the replies, at a start that took long enough."""
        for _ in range(20):
            node.kill()
            node.start()
            with wait_for(lambda: Client(node.client), "the port", pause=0.0005) as early:
                replies = early.pipeline([("CLIENT", "ID"), ("AUTH", "ada", "wrong"), ("AUTH", "ada", SECRET), ("GET", "k1")])
                expect(call(node, {}, "GET", "/v1/cluster").status in (401, 503), "the API is open at the start")
                words = [str(reply).split()[0] if isinstance(reply, str) else "OK" for reply in replies]
                if words[3] in ("LOADING", "NOAUTH"):
                    wait_for(lambda: early("AUTH", "ada", SECRET) == b"OK" and early("STRLEN", "k1") == 1000000, "the data")
                    return words
        return "the node was never seen to load"

    words = early_replies()
    expect(words == ["NOAUTH", "WRONGPASS", "OK", "LOADING"], "while it loads: %s" % words)
    node.kill()
    whole = read(node, path)
    write(node, path, whole[:-1] + bytes([whole[-1] ^ 1]))
    words = early_replies()
    expect(words[:2] == ["NOAUTH", "WRONGPASS"] and b"USERS cannot be used: its checksum is wrong" in read(node, "log"), "a damaged file: %s" % words)
    wait_for(lambda: read(node, path) == whole and call(node, basic("ada"), "GET", "/v1/users").status == 200, "the file is written anew")


def data_in_diagnostics(workspace):
    """Slow commands and sorted runs show keys and values only to a user whose rules allow that."""
    node = single(workspace, {**QUIET, "admin.token": TOKEN, "slowlog.slower_than": "1us"})
    with node.client_connection() as client:
        client("EVAL", "for i = 1, 1e5 do end return redis.call('SET', KEYS[1], ARGV[1])", 1, "card", VALUE)
    call(node, ROOT_LOGIN, "POST", "/v1/storage/flush")
    for rules, sees_value, sees_key in (("", False, False), ("~other* +@read", False, False), ("~* +get", False, True), ("~* +@all", True, True)):
        set_user(node, "otto", role="operator", password=SECRET, rules=rules)
        for aim in ("", "?on=all"):
            slow, levels = (call(node, basic("otto"), "GET", "/v1/" + path + aim).body for path in ("node/slow-commands", "storage/levels"))
            expect(b"EVAL" in slow and (VALUE.encode() in slow) == (b"card" in slow) == sees_value, "slow commands with %r: %s" % (rules, slow))
            expect(b"smallest" in levels and (b"card".hex().encode() in levels) == sees_key, "sorted runs with %r: %s" % (rules, levels))


def main():
    runner = Runner(__doc__)
    for check in (every_route, data_in_diagnostics, logins_in_a_cluster, audit_log, audit_pipe, imports, while_loading):
        runner.check("roles_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
