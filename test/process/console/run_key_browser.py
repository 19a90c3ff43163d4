#!/usr/bin/env python3
"""The routes of the key browser: their pages bring every key and every element once, in every kind of keyspace, with any bytes,
with huge values, and only as far as the user's rules go. run_console.py uses the page.
"""
import collections
import fnmatch
import json
import pathlib
import random
from urllib.parse import quote, unquote_to_bytes

from harness.admin_api import TOKEN, ask, check_against, single
from harness.cluster import expect, wait_for
from harness.logins import ROOT_LOGIN, SECRET, basic, call, set_user
from harness.runner import Runner

SETTINGS = {"cluster.ranges": 4, "admin.token": TOKEN}
ODD_KEYS = [b"", b"-", b"-a", b"+", b"*", b"*a", b"[a]", b"\\", b"%41", b"\xff\xfe", b"\xff", b"a\x00b", b"<b>", "é".encode(), b"k" * 70000]


def bytes_of(item, name):
    return item[name].encode() if name in item else unquote_to_bytes(item[name + "_escaped"])


class KeyBrowser:
    def __init__(self, workspace, settings=None):
        self.node, self.login = single(workspace, {**SETTINGS, **(settings or {})}), ROOT_LOGIN
        self.document = call(self.node, ROOT_LOGIN, "GET", "/v1/openapi.json").json()

    def keyspace(self, name, **choices):
        made = call(self.node, ROOT_LOGIN, "POST", "/v1/keyspaces", {"name": name, **choices})
        expect(made.status == 201, "the keyspace %s: %s" % (name, made.body))
        return made.json()["number"]

    def write(self, number, commands):
        with self.node.client_connection() as client:
            replies = client.pipeline([("SELECT", number), *commands])
        expect(not any(isinstance(reply, str) for reply in replies), "a write has failed: %s" % [r for r in replies if isinstance(r, str)][:1])

    def ask(self, what, **body):
        return call(self.node, self.login, "POST", "/v1/keys/" + what, {"keyspace": "default", **body})

    def pages(self, what, **body):
        pages = []
        while not pages or pages[-1]["next"] is not None:
            answer = self.ask(what, **body, **({"cursor": pages[-1]["next"]} if pages else {}))
            expect(answer.status == 200, "%s of %.80s: %s" % (what, body, answer.body))
            if not pages:
                check_against(self.document, self.document["paths"]["/v1/keys/" + what]["post"], answer, what)
            pages.append(answer.json())
        return pages

    def keys(self, keyspace, prefix, limit=50):
        pages = self.pages("list", keyspace=keyspace, prefix=quote(prefix), limit=limit)
        expect(all(len(page["keys"]) <= 2 * limit + 1 for page in pages), "a page of %s is too long" % keyspace)
        return [bytes_of(key, "key") for page in pages for key in page["keys"]], pages[0]

    def items(self, key, **more):
        return [item for page in self.pages("value", key=quote(key), **more) for item in page["items"]]


def lists_every_key_once(workspace):
    """Paging lists each key with a prefix, pattern or type exactly once, in every kind of keyspace."""
    browser = KeyBrowser(workspace)
    keys = ODD_KEYS + [b"user:{%d}:%d" % (n % 3, n) for n in range(150)] + [b"other:%d" % n for n in range(900)]
    for name, choices in (("default", None), ("sorted", {"sharding": "range"}), ("tags", {"sharding": "compound", "ranges": 2}),
                          ("loose", {"consensus": "quorum", "ranges": 2}), ("one", {"sharding": "whole"})):
        number = browser.keyspace(name, **choices) if choices else 0
        browser.write(number, [("SET", key, "v") for key in keys if key or name != "loose"])
        for prefix, limit in ((b"", 400), (b"user:", 50), (b"user:{1}", 7), (b"other:89", 1), (b"nothing", 50), (b"kk", 50),
                              *((key[:1], 2) for key in ODD_KEYS[1:-1])):
            found, first = browser.keys(name, prefix, limit)
            wanted = sorted(key for key in keys if key.startswith(prefix) and (key or name != "loose"))
            expect((found if first["ordered"] else sorted(found)) == wanted, "%s with %r: %d keys, not %d" % (name, prefix, len(found), len(wanted)))
            expect(first["ordered"] == (name == "sorted" or (name == "tags" and b"}" in prefix)), "the order of %s with %r" % (name, prefix))
        for pattern in ("other:*9", "*:{1}:?", "user:*", "other:[12]", "-*a", "other:5"):
            found = [bytes_of(key, "key") for page in browser.pages("list", keyspace=name, pattern=quote(pattern)) for key in page["keys"]]
            expect(sorted(found) == sorted(key for key in keys if fnmatch.fnmatchcase(key, pattern.encode())), "%s with %s: %s" % (name, pattern, found))
        browser.write(number, [("SADD", "other:set", "a")])
        found = [key["key"] for page in browser.pages("list", keyspace=name, prefix="other:", type="set") for key in page["keys"]]
        expect(found == ["other:set"] and browser.ask("list", prefix="a", pattern="a*").status == 400, "the sets of %s: %s" % (name, found))
        expect(browser.ask("list", keyspace=name, prefix="other:89", limit=1).json()["keys"][0]["key"] == "other:89", "a whole key comes first")
    browser.write(0, [("PEXPIRE", "other:1", 500000)])
    key = browser.ask("list", prefix="other:1").json()["keys"][0]
    holder = call(browser.node, ROOT_LOGIN, "GET", "/v1/ranges?key=other:1").json()["id"]
    expect((key["type"], key["length"], key["range"]) == ("string", 1, holder) and key["bytes"] > 0 and 400000 < key["ttl_ms"] <= 500000, str(key))
    browser.keyspace("ruled", prefixes=["log:"], ranges=1)
    browser.write(0, [("SET", "log:1", "v")])
    found, first = browser.keys("default", b"log:")
    expect(found == [b"log:1"] and first["keyspace"] == "ruled", "a prefix rule is followed: %s" % first)
    for what, body, status, field in (("list", {"keyspace": "nosuch"}, 404, "keyspace"), ("list", {"prefix": "100%"}, 400, "prefix"),
                                      ("list", {"cursor": "x"}, 400, "cursor"), ("list", {"limit": 501}, 400, "limit"),
                                      ("list", {"keyspace": "sorted", "prefix": "b", "cursor": "a"}, 400, "cursor"),
                                      ("value", {"key": "-", "cursor": "1-"}, 400, "cursor"), ("value", {"key": "-", "cursor": str(2**63)}, 400, "cursor")):
        answer = browser.ask(what, **body)
        expect((answer.status, answer.json().get("field")) == (status, field), "%s: %s" % (body, answer.body))


def pages_every_type(workspace):
    """The pages of a value together hold all its bytes or elements, for each type."""
    browser, chance = KeyBrowser(workspace), random.Random(1)
    words = [b"%d:" % n + chance.randbytes(5) for n in range(700)]
    text, noise = "aé€𝄞".encode() * 5000, chance.randbytes(40000)
    loose = browser.keyspace("loose", consensus="quorum", ranges=1)
    for number, name in ((0, "default"), (loose, "loose")):
        browser.write(number, [("SET", "text", text), ("SET", b"\xff", noise), ("SET", "empty", ""), ("SADD", "set", *words),
                               ("HSET", "hash", *(part for word in words for part in (word, word[::-1])))])
        for key, value in ((b"text", text), (b"\xff", noise), (b"empty", b"")):
            parts = [item["value"] for item in browser.items(key, keyspace=name)]
            expect(b"".join(bytes_of(part, "text") for part in parts) == value and all(part["bytes"] <= 16384 for part in parts), "the string %r" % key)
            expect(key != b"text" or all("text" in part for part in parts), "a page ends inside a character")
        expect(sorted(bytes_of(item["member"], "text") for item in browser.items(b"set", keyspace=name)) == sorted(words), "the set of " + name)
        fields = [(bytes_of(item["field"], "text"), bytes_of(item["value"], "text")[::-1]) for item in browser.items(b"hash", keyspace=name)]
        expect(sorted(fields) == sorted(zip(words, words)), "the hash of " + name)
        expect(len(browser.ask("value", keyspace=name, key="hash").json()["items"]) <= 100, "a page of the hash of " + name)
    browser.write(0, [("RPUSH", "list", *words), *(command for n, word in enumerate(words) for command in (
        ("ZADD", "zset", n, word), ("XADD", "stream", "%d-%d" % (1 + n // 3, n % 3), "f", word), ("TS.ADD", "series", n, n)))])
    for key, read in ((b"list", lambda item: (item["index"], bytes_of(item["value"], "text"))),
                      (b"zset", lambda item: (int(item["score"]["text"]), bytes_of(item["member"], "text"))),
                      (b"stream", lambda item: (3 * int(item["id"][:-2]) - 3 + int(item["id"][-1]), bytes_of(item["fields"][0]["value"], "text"))),
                      (b"series", lambda item: (int(item["time"]), words[int(item["value"]["text"])]))):
        expect([read(item) for item in browser.items(key, limit=100)] == list(enumerate(words)), "the elements of %r" % key)
        described = browser.ask("value", key=key.decode()).json()["key"]
        expect((described["type"], described["length"]) == (key.decode(), len(words)), str(described))
    expect(browser.ask("value", key="list", cursor="699").json()["items"][0]["index"] == 699, "a page begins at any index")
    expect(browser.pages("value", key="nosuch")[0]["key"]["type"] == "none", "a key that does not exist")


def bounds_huge_elements(workspace):
    """A page cuts huge elements and wide stream entries short, and skips none of their neighbours."""
    browser, huge = KeyBrowser(workspace), b"x" * (5 << 20)
    small = [b"%d" % n for n in range(300)]
    browser.write(0, [("RPUSH", "list", *small, huge, *small), ("HSET", "hash", "huge", huge, *(part for word in small for part in (word, word))),
                      ("XADD", "stream", "1-1", "a", huge, "b", "c"), ("XADD", "stream", "2-1", *small), ("ZADD", "zset", 1, huge, 2, "next")])
    for key, name, count in ((b"list", "value", 601), (b"hash", "value", 301), (b"zset", "member", 2)):
        items = browser.items(key)
        cut = [item[name] for item in items if item[name]["cut"]]
        expect(len(items) == count and cut == [{"bytes": len(huge), "cut": True, "text": "x" * 4096}], "%r has %d items" % (key, len(items)))
    entries = [(item["id"], len(item["fields"]), item["field_count"]) for item in browser.items(b"stream")]
    expect(entries == [("1-1", 1, 2), ("2-1", 100, 150)], "the entries: %s" % entries)


def shows_documents_and_filters(workspace):
    """The key routes page through JSON documents, and describe a Bloom filter."""
    browser, text = KeyBrowser(workspace), '{"a":"%s"}' % ("€" * 20_000)
    browser.write(0, [("JSON.SET", "doc", "$", text), ("JSON.SET", "huge", "$", '"%s"' % ("x" * (5 << 20))), ("BF.RESERVE", "filter", 0.01, 300, "NONSCALING"),
                      ("BF.MADD", "filter", "a", "b")])
    expect("".join(item["value"]["text"] for item in browser.items(b"doc")) == text, "the pages of a document")
    last = browser.pages("value", key="huge", cursor=str((4 << 20) - 1000))[-1]
    value = last["items"][0]["value"]
    expect(last["key"]["type"] == "json" and value["cut"] and last["items"][0]["offset"] + value["bytes"] == (5 << 20) + 2, "the last page: %.300s" % last)
    page = browser.pages("value", key="filter")[0]
    facts = {item["field"]["text"]: item["value"]["text"] for item in page["items"]}
    expect((page["key"]["type"], page["key"]["length"], facts["Capacity"]) == ("bloom", 2, "300"), "the filter: %s" % page)


def follows_the_rules(workspace):
    """The key routes show only what the user's ACL rules allow, and count the hidden keys."""
    browser = KeyBrowser(workspace)
    sorted_number = browser.keyspace("sorted", sharding="range")
    for number in (0, sorted_number):
        browser.write(number, [("SET", "%s:%d" % (owner, n), "secret of " + owner) for owner in ("bank", "shop") for n in range(120)])
    browser.login = basic("ada")

    def with_rules(rules):
        set_user(browser.node, "ada", role="viewer", password=SECRET, rules=rules)

    with_rules("%R~shop:* %W~bank:* +@all")
    for name in ("default", "sorted"):
        pages = browser.pages("list", keyspace=name)
        expect(sorted(key["key"] for page in pages for key in page["keys"]) == sorted("shop:%d" % n for n in range(120)), "the keys of " + name)
        expect(sum(page["hidden"] for page in pages) == 120 and not browser.keys(name, b"bank:7")[0], "the hidden keys of " + name)
    expect(not call(browser.node, ROOT_LOGIN, "GET", "/v1/acl/log").json()["entries"], "a hidden key counts as a denial")
    expect(browser.items(b"shop:1")[0]["value"]["text"] == "secret of shop", "a value that the user may read")
    for rules, what, body in (("~shop:* +@all", "value", {"key": "bank:1"}), ("~shop:* +@all", "value", {"key": "bank:none"}),
                              ("~* +@all -getrange", "value", {"key": "shop:1"}), ("~* +@all -scan", "list", {}),
                              ("db=0 ~* +@all", "list", {"keyspace": "sorted"}), ("db=0 ~* +@all", "value", {"keyspace": "sorted", "key": "shop:1"})):
        with_rules(rules)
        answer = browser.ask(what, **body)
        expect(answer.status == 403 and b"secret" not in answer.body, "%s of %s with %s: %s" % (what, body, rules, answer.body))
    browser.keyspace("ruled", prefixes=["log:"], ranges=1)
    expect(browser.ask("list", prefix="log:").status == browser.ask("value", key="log:1").status == 403, "a way around db= by a prefix rule")
    with_rules("~* +scan +type +pttl")
    key = browser.ask("list").json()["keys"][0]
    expect((key["type"], key["bytes"], key["length"]) == ("string", None, None), "sizes without their commands: %s" % key)
    set_user(browser.node, "default", enabled=False)
    browser.login = ROOT_LOGIN
    expect(len(browser.keys("default", b"bank:")[0]) == 120, "admin.token needs no user")


def counts_and_groups(workspace):
    """The count route gives exact totals and prefix groups for each filter, without keys that the user may not see."""
    browser = KeyBrowser(workspace)
    keys = [b"user:%d:name" % (n % 7) + b"%d" % n for n in range(4500)] + [b"bank:%d" % n for n in range(30)] + [b"plain", b"\xff:a", b"-:a", b"*:a"]

    def counted(keyspace, **wanted):
        parts, groups = browser.pages("count", keyspace=keyspace, **wanted), collections.Counter()
        for group in (group for part in parts for group in part["groups"]):
            groups[bytes_of(group, "prefix")] += group["keys"]
        return sum(part["keys"] for part in parts), groups, sum(part["in_other_groups"] for part in parts)

    for name, choices in (("default", None), ("sorted", {"sharding": "range"}), ("loose", {"consensus": "quorum", "ranges": 2})):
        browser.write(browser.keyspace(name, **choices) if choices else 0, [*(("SET", key, "v") for key in keys), ("SADD", "bank:set", "a")])
        expect(counted(name) == (len(keys) + 1, {}, 0), "the total of %s: %s" % (name, counted(name)))
        every = {b"user:": 4500, b"bank:": 31, b"\xff:": 1, b"-:": 1, b"*:": 1}
        for wanted, total, groups in (({}, len(keys) + 1, every), ({"prefix": "user:"}, 4500, collections.Counter(key[:7] for key in keys[:4500])),
                                      ({"type": "set"}, 1, {b"bank:": 1}), ({"pattern": "b*:1?"}, 10, {b"bank:": 10}), ({"prefix": "-"}, 1, {b"-:": 1}),
                                      ({"prefix": "*"}, 1, {b"*:": 1}), ({"prefix": "none"}, 0, {})):
            found = counted(name, separator=":", **wanted)
            expect(found == (total, groups, 0), "%s with %s: %s" % (name, wanted, found))
    browser.write(0, [("SET", "many:%d:a" % n, "v") for n in range(1100)])
    total, groups, others = counted("default", prefix="many:", separator=":")
    expect(total == 1100 == len(groups) + others and len(groups) >= 1000, "%d groups and %d other keys" % (len(groups), others))
    expect(browser.ask("count", cursor="x").status == browser.ask("count", separator="%").status == 400, "a wrong cursor or separator")
    set_user(browser.node, "ada", role="viewer", password=SECRET, rules="~bank:* +@all")
    browser.login = basic("ada")
    expect(counted("default")[0] == 31 and counted("sorted", separator=":") == (31, {b"bank:": 31}, 0), "hidden keys are counted")


def deletes_and_expires(workspace):
    """Only an admin with the needed ACL rules can delete or expire a key, and the audit log names it."""
    browser = KeyBrowser(workspace, {"audit.file": "audit.log"})

    def changed(what, key, **body):
        answer = browser.ask(what, key=quote(key), **body)
        expect(answer.status == 200, "%s of %.20r with %s: %s" % (what, key, body, answer.body))
        check_against(browser.document, browser.document["paths"]["/v1/keys/" + what]["post"], answer, what)
        return answer.json()["changed"]

    for name, choices in (("default", None), ("loose", {"consensus": "quorum", "ranges": 1})):
        number = browser.keyspace(name, **choices) if choices else 0
        browser.write(number, [("SET", key, "v") for key in ODD_KEYS[1:]])
        with browser.node.client_connection() as client:
            client("SELECT", number)
            for key in ODD_KEYS[1:]:
                expect(changed("expire", key, keyspace=name, ttl_ms="10m") and 500 < client("TTL", key) <= 600, "the expiry of %.20r" % key)
                expect(changed("expire", key, keyspace=name, ttl_ms=None) and client("TTL", key) == -1, "no expiry of %.20r" % key)
                expect(changed("delete", key, keyspace=name) and client("EXISTS", key) == 0, "the deletion of %.20r" % key)
            expect(not changed("delete", b"none", keyspace=name) and not changed("expire", b"none", keyspace=name, ttl_ms=5), "a missing key")
    browser.keyspace("ruled", prefixes=["log:"], ranges=1)
    browser.write(0, [("SET", key, "v") for key in ("log:1", "bank:1", "shop:1")])
    for body, field in (({"ttl_ms": 0}, "ttl_ms"), ({"ttl_ms": -1}, "ttl_ms"), ({"ttl_ms": 2**62}, "ttl_ms"), ({}, "ttl_ms"),
                        ({"key": "%", "ttl_ms": 1}, "key")):
        answer = browser.ask("expire", **{"key": "bank:1", **body})
        expect((answer.status, answer.json().get("field")) == (400, field), "%s: %s" % (body, answer.body))
    browser.login = basic("ada")
    for role, rules, key in (("operator", "~* +@all", "bank:1"), ("admin", "~shop:* %R~bank:* +@all", "bank:1"), ("admin", "~* +@read", "bank:1"),
                             ("admin", "db=0 ~* +@all", "log:1")):
        set_user(browser.node, "ada", role=role, password=SECRET, rules=rules)
        statuses = [browser.ask(what, key=key, **body).status for what, body in (("delete", {}), ("expire", {"ttl_ms": 1}), ("expire", {"ttl_ms": None}))]
        expect(statuses == [403] * 3, "%s with %s gets %s" % (role, rules, statuses))
    set_user(browser.node, "ada", rules="~* +@all")
    expect(all(changed("delete", key) for key in (b"log:1", b"bank:1", b"shop:1")), "a refused request has deleted a key")
    wait_for(lambda: "DEL default shop%3A1" in pathlib.Path(browser.node.directory, "audit.log").read_text(), "the key in the audit log")


def needs_a_token_beside_a_password(workspace):
    """With a client password but no admin.token, the key routes are refused."""
    node = single(workspace, {"requirepass": "the-password"})
    for what in ("list", "count", "value", "delete"):
        body = json.dumps({"keyspace": "default", **({"key": "a"} if what in ("value", "delete") else {})})
        wait_for(lambda: ask(node.admin, "POST", "/v1/keys/" + what, body, {"Content-Type": "application/json"}).status == 401, "the refusal", 5)


def main():
    runner = Runner(__doc__)
    for check in (lists_every_key_once, pages_every_type, bounds_huge_elements, shows_documents_and_filters, follows_the_rules,
                  counts_and_groups, deletes_and_expires, needs_a_token_beside_a_password):
        runner.check("key_browser_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
