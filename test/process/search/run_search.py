#!/usr/bin/python3
"""Secondary indexes from outside: local, global and asynchronous ones, on one cluster of four nodes.

  sqlite        Random queries and aggregations get SQLite's answers, while documents and ranges change. With --full: 50,000.
  pages, ways   Pages with equal values make the whole, and a timeout is an error. A query asks the ranges that it should.
  series        Queries by labels answer the same before and after their index is built.
  commands      After every command that writes, also in scripts, EXEC and across ranges, index, scan and hashes agree.
  expiry, flush, databases
  fixed         Documents are found exactly once during splits, merges, moves and kills.
  no_majority, churn, backfill
  unique        50 clients race for 10 values while leaders die; swaps, takeovers, duplicates; the order of a pipeline.
  documents     The same for filtered and altered indexes of hashes and of JSON, with KNN, across splits and a failover.
  nearest       KNN finds the hits of NumPy, under writes, a split, a merge and a failover.
  json, vectors, long_texts, alter, failed_alter, options, counts, aliases, cursors
  misspelt      Every option of every FT command, misspelt, is refused by name.
  refusals      What Cairn cannot do, and the limits.
  libraries     redis-py, node-redis, Redis OM for Node and LangChain's vector store work unchanged, also at their second start.

SEARCH_SEED is the first seed of `sqlite`. Debian's redis-py speaks only RESP2: if REDIS_PY names a Python with redis-py 5 or
later, that runs too, with RESP2 and RESP3. REDISVL names a Python with RedisVL. Debian's Python runs this script, for its NumPy."""
import os
import re
import subprocess

import search_answers
import search_changes
import search_documents
import search_faults
import search_nearest
import search_unique
import search_writes
from harness.client_programs import CLIENTS, node_modules
from harness.cluster import expect
from harness.resp import Error
from harness.runner import Runner
from search_cluster import SCOPES, Keyspace, SharedCluster

LACKS = "^ERR Cairn does not support .*"
# A command, and a pattern of its error.
REFUSALS = [
    ("FT.CREATE i SCHEMA t TAG", "Index already exists"), ("FT.DROPINDEX none", "^Unknown Index name$"),
    *((command, "^Unknown index name$") for command in ("FT.INFO none", "FT.TAGVALS none t")),
    *((command, "^Unknown index name; none: no such index$") for command in ("FT.SEARCH none *", "FT.AGGREGATE none *", "FT.EXPLAIN none *")),
    ("FT.CREATE j LANGUAGE chinese SCHEMA w TEXT", LACKS + "chinese"),
    ("FT.CREATE j ON JSON SCHEMA $.t[ TAG", "path"), ("FT.CREATE j SCHEMA v VECTOR FLAT 2 DIM 2", "TYPE"),
    ("FT.CREATE j SCHEMA v VECTOR FLAT 2 TYPE FLOAT16", LACKS + "FLOAT16"), ("FT.CREATE j SCHEMA v VECTOR FLAT 2 DIM 32769", "32768"),
    ("FT.CREATE j FILTER @n> SCHEMA t TAG", "Syntax"), ("FT.CREATE j ON JSON FILTER @n>1 SCHEMA $.t TAG", "'n'"),
    ("FT.ALTER i SKIPINITIALSCAN SCHEMA ADD u TAG", LACKS + "SKIPINITIALSCAN"), ("FT.ALTER i SCHEMA ADD u TAG t TAG", "Duplicate"),
    ("FT.PROFILE i AGGREGATE QUERY * WITHCURSOR", LACKS + "WITHCURSOR"), ("FT.AGGREGATE i * WITHCURSOR COUNT 0", "COUNT"),
    ("FT.CREATE j SCHEMA g GEOSHAPE", LACKS + "GEOSHAPE"), ("FT.CREATE j SCHEMA w TEXT PHONETIC dm:en", LACKS + "PHONETIC"),
    *(("FT.CREATE j %s SCHEMA t TAG" % option, LACKS + option.split()[0]) for option in ("TEMPORARY 9", "SKIPINITIALSCAN")),
    *(("FT.SEARCH i * " + option, LACKS + option.split()[0]) for option in ("WITHSCORES", "SCORER BM25", "SLOP 1", "INORDER", "HIGHLIGHT", "SUMMARIZE")),
    ("FT.SEARCH i %stone%", LACKS), ("FT.SEARCH i ~stone", LACKS), ("FT.SEARCH i * WITHCURSOR", LACKS + "WITHCURSOR"),
    ("FT.CREATE j SCHEMA t TAG UNIQUE", "UNIQUE"), ("FT.CREATE j SCOPE GLOBAL ASYNC SCHEMA t TAG UNIQUE", "UNIQUE"),
    ("FT.CREATE j SCOPE GLOBAL SCHEMA w TEXT", "ASYNC"), ("FT.CREATE j SCHEMA t TAG t TAG", "."), ("FT.CREATE j PREFIX 9 a SCHEMA t TAG", "."),
    ("FT.CREATE j SCHEMA t", "."), ("FT.SEARCH i", "number of arguments"), ("FT.SEARCH i @nosuch:{x}", "nosuch"), ("FT.SEARCH i * SORTBY nosuch", "nosuch"),
    ("FT.SEARCH i @t:{$nosuch}", "nosuch"), ("FT.SEARCH i @t:{x", "."), ("FT.SEARCH i (stone", "."), ("FT.SEARCH i @n:{x}", "."),
    ("FT.SEARCH i ismissing(@t)", "INDEXMISSING"), ("FT.SEARCH i * LIMIT -1 1", "."), ("FT.AGGREGATE i * APPLY 1+ AS x", "."), ("FT.TAGVALS i n", "."),
    ("FT.PROFILE i NEITHER QUERY *", "."),
    ("FT.SEARCH i * LIMIT 1 1000000", "."), ("FT.SEARCH i " + "(" * 10_000 + "stone" + ")" * 10_000, "."), ("FT.SEARCH i " + "s" * 70_000, "."),
    ("FT.SEARCH i " + "|".join("w%d" % i for i in range(5000)), "."), ("FT.AGGREGATE i *" + " FILTER 1" * 65, "."),
    ("FT.AGGREGATE i * APPLY " + "(" * 5000 + "1" + ")" * 5000 + " AS x", "."),
    ("FT.CREATE j SCHEMA " + " ".join("f%d TAG" % i for i in range(65)), "64"), ("FT.CREATE j PREFIX 65 %s SCHEMA t TAG" % " ".join(map(str, range(65))), "64")]


def refuses(client, command, pattern="."):
    reply = client(*command.split())
    expect(isinstance(reply, Error) and re.search(pattern, reply) and "unknown command" not in reply, "%.100s answers %.200r" % (command, reply))


def refusals(shared, full):
    """Index commands are refused with wrong arguments, in MULTI and scripts, beyond their limits, and in unsuitable keyspaces."""
    keyspace = shared.keyspace(ranges=1)
    client = keyspace.connect()
    keyspace.create("i", "local", "r:", "t TAG n NUMERIC w TEXT")
    for command, pattern in REFUSALS:
        refuses(client, command, pattern)
    for command in ("FT.SEARCH i *", "FT.CREATE j SCHEMA t TAG", "FT.DROPINDEX i"):
        replies = client.pipeline([["MULTI"], command.split(), ["EXEC"]])
        expect(isinstance(replies[1], Error) and replies[2].startswith("EXECABORT"), "%s in MULTI: %s" % (command, replies))
        expect(isinstance(client("EVAL", "return redis.call(unpack(ARGV))", 0, *command.split()), Error), "%s runs in a script" % command)
    expect(client.must("FT._LIST") == ["i"], "a refused command has made or dropped an index")

    for key, count in (("r:fits", 10_000), ("r:beyond", 10_001)):
        client.must("HSET", key, "w", " ".join("w%d" % i for i in range(count)))
    client.finds("i", "w7", ["r:beyond", "r:fits"])
    expect(int(client.info("i")["hash_indexing_failures"]) == 0, "a document with many terms counts as a failure")
    client.finds("i", "(" * 100 + "w10000" + ")" * 100, ["r:beyond"])
    if full:
        for i in range(63):
            client.must("FT.CREATE", i, "PREFIX", 1, "none:", "SCHEMA", "t", "TAG")
        refuses(client, "FT.CREATE j SCHEMA t TAG", "64")

    for settings in ({"sharding": "range"}, {"consensus": "quorum"}):
        refuses(shared.keyspace(**settings).connect(), "FT.CREATE i SCHEMA t TAG")
    for sharding in ("whole", "compound"):
        other = shared.keyspace(sharding=sharding)
        own = other.connect()
        refuses(own, "FT.SEARCH i *", "^Unknown index name")
        own.must("HSET", "r:{1}a", "t", "before")
        other.create("i", "local", "r:", "t TAG")
        own.must("HSET", "r:{2}b", "t", "after")
        own.finds("i", "@t:{before|after}", ["r:{1}a", "r:{2}b"])
        if sharding == "whole":
            refuses(own, "FT.CREATE j SCOPE GLOBAL SCHEMA t TAG")
    shared.keyspace(ranges=1, prefixes=["log:"])
    with Keyspace(shared.cluster, "default", 0).connect(shared.cluster.nodes[0]) as default:
        for prefix in ("PREFIX 1 log:", "PREFIX 1 lo", "PREFIX 1 log:audit:", ""):
            refuses(default, "FT.CREATE i %s SCHEMA t TAG" % prefix, "(?i)prefix")
        expect("search" in str(default("MODULE", "LIST")) and default("COMMAND", "INFO", "ft.search")[0], "MODULE LIST and COMMAND INFO")


def newer_redis_py(shared, python):
    """The search client of a newer redis-py works with RESP2 and RESP3."""
    port = str(shared.cluster.ports()[1])
    run_programs([[python, os.path.join(CLIENTS, "redis_py_search.py"), port, resp] for resp in "23"], os.environ)


def redisvl(shared, python):
    """RedisVL works on its first start and on a later one."""
    port = str(shared.cluster.ports()[1])
    run_programs([[python, os.path.join(CLIENTS, "redisvl_search.py"), port, start] for start in "12"], os.environ)


def libraries(shared):
    """The search clients of redis-py, node-redis, Redis OM and LangChain work."""
    port = str(shared.cluster.ports()[1])
    python, node = os.path.join(CLIENTS, "redis_py_search.py"), os.path.join(CLIENTS, "node_search.js")
    commands = [["/usr/bin/python3", python, port, "2"], *(["node", os.path.join(CLIENTS, "node_om.js"), port, on] for on in ("HASH", "JSON"))]
    commands += [["node", os.path.join(CLIENTS, "node_search_documents.js"), package, port] for package in ("redis4", "redis5", "redis")]
    commands += [["node", node, mode, port, resp] for mode, resp in (("plain", "2"), ("plain", "3"), ("cluster", "3"))]
    commands += [["node", os.path.join(CLIENTS, "node_langchain.js"), port, start] for start in "12"]
    run_programs(commands, dict(os.environ, CAIRN_NODE_MODULES=node_modules()))


def run_programs(commands, environment):
    for command in commands:
        done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60)
        expect(done.stdout == "done\n", "%s: %s" % (" ".join(command[1:]), done.stderr[-1500:]))


def main():
    runner, shared = Runner(__doc__), SharedCluster()
    full = runner.arguments.full
    checks = {
        "sqlite": lambda s: search_answers.sqlite(s, 50_000 if full else 1000, int(os.environ.get("SEARCH_SEED", 1))),
        "pages": lambda s: search_answers.pages(s, *((10_000, (1, 16, 100)) if full else (2500, (3,)))),
        "ways": search_answers.ways,
        "series": lambda s: search_answers.series(s, 20 if full else 2),
        **{"commands_" + scope: lambda s, scope=scope: search_writes.commands(s, scope, 1 if full else 5) for scope in SCOPES},
        "expiry": search_writes.expiry,
        "flush": search_writes.flush,
        "fixed": lambda s: search_faults.fixed(s, runner.rounds(1, 10)),
        "no_majority": search_faults.no_majority,
        "churn": lambda s: search_faults.churn(s, *((100, runner.rounds(0, 4)) if full else (8, 0))),
        "backfill": lambda s: search_faults.backfill(s, 20_000 if full else 2000),
        "unique_race": lambda s: search_unique.race(s, runner.rounds(1, 10)),
        "unique_rules": search_unique.rules,
        "unique_duplicates": lambda s: search_unique.duplicates(s, 10_000 if full else 400),
        "unique_order": search_unique.order,
        "documents": lambda s: search_documents.random_queries(s, 30 if full else 2, int(os.environ.get("SEARCH_SEED", 1))),
        "json": search_documents.json_rules,
        "vectors": search_documents.vectors,
        "nearest": lambda s: search_nearest.beside_numpy(s, *((30_000, 10) if full else (2000, 2))),
        "long_texts": search_documents.long_texts,
        "alter": search_changes.alter,
        "failed_alter": search_changes.failed_alter,
        "options": search_changes.told_options,
        "counts": search_changes.counts,
        "aliases": search_changes.aliases,
        "cursors": search_changes.cursors,
        "misspelt": search_changes.misspelt,
        "refusals": lambda s: refusals(s, full),
        "libraries": libraries}
    for name, check in checks.items():
        runner.check("search_" + name, lambda workspace: shared.run(workspace, check))
    runner.check_with("REDIS_PY", "search_libraries_newer", lambda workspace, python: shared.run(workspace, lambda s: newer_redis_py(s, python)))
    runner.check_with("REDISVL", "search_libraries_redisvl", lambda workspace, python: shared.run(workspace, lambda s: redisvl(s, python)))
    runner.check("search_databases", search_writes.databases)
    runner.finish()


if __name__ == "__main__":
    main()
