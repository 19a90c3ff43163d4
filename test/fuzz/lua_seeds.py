#!/usr/bin/env python3
"""lua_seeds.py FOLDER: writes inputs of lua_fuzz."""
import random
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "process" / "harness"))
import folders  # noqa: E402, F401
from script_grammar import SHOW, TEMPLATES, Grammar  # noqa: E402

grammar = Grammar(random.Random(1))
for family in TEMPLATES:
    for number in range(60):
        script = grammar.script(family).replace(SHOW.encode(), b"local show=cmsgpack.pack ")
        Path(sys.argv[1], "%s-%d" % (family, number)).write_bytes(script)
