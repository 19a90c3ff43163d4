#!/usr/bin/env python3
"""rdb_seeds.py FOLDER: writes inputs of rdb_fuzz. redis-server saves them, and a checksum of zero lets them be changed."""
import random
import shutil
import sys
from pathlib import Path

from harness import module_records as records
from harness.collection_comparison import ask
from harness.collection_grammar import TEMPLATES, Grammar
from harness.typed_resp import Client, start_redis

for name, value in records.small_values().items():
    Path(sys.argv[1], "module-" + name).write_bytes(records.rdb_file(records.record("k", value)))
fields = [records.field(kind.lower(), kind, 0x21, "$.a") for kind in ("TEXT", "TAG", "NUMERIC", "VECTOR", "GEOSHAPE")]
Path(sys.argv[1], "module-indexes").write_bytes(records.rdb_file(records.indexes(records.index("i", fields, "p:", "JSON", ["the"], ["j"]))))

server, port, directory = start_redis("redis-server")
try:
    for family in TEMPLATES:
        for seed in range(4):
            grammar = Grammar(random.Random(seed), family, 4 if seed % 2 else 70)
            ask(Client("127.0.0.1", port), [["CONFIG", "SET", "rdbcompression", "no" if seed < 2 else "yes"], ["FLUSHALL"],
                *grammar.filling(), ["XGROUP", "CREATE", "{c}a", "g", "0"], "XREADGROUP GROUP g g COUNT 2 STREAMS {c}a >".split(),
                ["PEXPIREAT", "{c}a", str(2 ** 45)], ["SAVE"]])
            saved = Path(directory, "dump.rdb").read_bytes()
            keys = saved.index(b"aof-base") + 10  # the notes in front of them tell the time
            Path(sys.argv[1], "%s-%d" % (family, seed)).write_bytes(saved[:9] + saved[keys:-8] + bytes(8))
finally:
    server.terminate()
    server.wait()
    shutil.rmtree(directory)
