"""The section of server_bench.py about what the rules of a user cost."""
import os
import sys
from typing import Any

from connection_sections import KEYS

sys.path.insert(0, os.path.join(os.path.dirname(os.path.dirname(os.path.abspath(__file__))), "process"))
from cluster import expect  # noqa: E402
from resp import Client  # noqa: E402

PAIRS = 5
PATTERNS = ["~other%d:*" % number for number in range(9)] + ["~key:*"]  # redis-benchmark's keys match the last one


def users(bench: Any) -> None:
    """Both log in at one server, so that they differ in nothing else."""
    usual = bench.cairn(1)[0]
    with Client(usual.port) as admin:
        expect(admin("ACL", "SETUSER", "app", "on", ">bench", "+@all", *PATTERNS) == b"OK", "the user")
    limited = usual.with_user("app", "bench")
    usual.run("set", 4 * KEYS, 50, 16, min(120, bench.time_left()))
    for test in ("get", "set"):
        figures = bench.cell("users", [usual, limited], test, 50, 16, max(PAIRS, bench.a.rounds))
        bench.at_least("%s pipeline 16, a user with ten key patterns / default" % test.upper(),
                       figures[limited.name]["rps"] / figures[usual.name]["rps"], 0.9)


SECTIONS = {"users": users}
