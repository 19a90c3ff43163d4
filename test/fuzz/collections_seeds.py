#!/usr/bin/env python3
"""collections_seeds.py FOLDER: writes inputs of collections_fuzz. redis-server makes their DUMP values."""
import random
import shutil
import sys
from pathlib import Path

from harness import module_records as records
from harness.collection_comparison import ask
from harness.collection_grammar import TEMPLATES, Grammar
from harness.typed_resp import Client, start_redis

values = records.small_values()
values |= {"more-" + name: b"\xcb" + values[name] for name in ("filter", "compressed")}
for name, value in values.items():
    Path(sys.argv[1], "module-" + name).write_bytes(b"JSON.GET {c}a\nBF.ADD {c}a x\nTS.ADD {c}a 5 1\n\n" + value)
Path(sys.argv[1], "module-document-end").write_bytes(b'RPUSH {c}a {"a":[1, 2]}\n\n\xcc\2')

server, port, directory = start_redis("redis-server")
try:
    for family in TEMPLATES:
        for seed in range(12):
            grammar = Grammar(random.Random(seed), family, 4 if seed % 2 else 70)
            value = ask(Client("127.0.0.1", port), [["CONFIG", "SET", "rdbcompression", "no" if seed % 3 else "yes"], ["FLUSHALL"],
                        *grammar.filling(), ["XGROUP", "CREATE", "{c}a", "g", "0"],
                        "XREADGROUP GROUP g g COUNT 2 STREAMS {c}a >".split(), ["DUMP", "{c}a"]])[-1] or b""
            lines = "".join(" ".join(grammar.next()) + "\n" for _ in range(15))
            Path(sys.argv[1], "%s-%d" % (family, seed)).write_bytes(lines.encode("latin1") + b"\n" + value[:-10])
finally:
    server.terminate()
    server.wait()
    shutil.rmtree(directory)
