#!/usr/bin/env python3
"""lua_seeds.py FOLDER: writes inputs of lua_fuzz."""
import random
import sys
from pathlib import Path

from harness.script_grammar import SHOW, TEMPLATES, Grammar

grammar = Grammar(random.Random(1))
for family in TEMPLATES:
    for number in range(60):
        script = grammar.script(family).replace(SHOW.encode(), b"local show=cmsgpack.pack ")
        Path(sys.argv[1], "%s-%d" % (family, number)).write_bytes(script)
