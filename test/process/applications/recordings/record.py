#!/usr/bin/env python3
"""record.py NAME...: runs NAME_jobs.* against a redis-server of its own and writes the data commands to NAME.jsonl."""
import ast
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
from pathlib import Path

from harness.redis_server import RedisServer
from harness.typed_resp import Client

HERE = Path(__file__).resolve().parent
INTERPRETERS = {".py": sys.executable, ".rb": "ruby", ".php": "php", ".js": "node"}
DROPPED = r"EVAL.*|SCRIPT|PUBLISH|.*SUBSCRIBE|INFO|CLIENT|TIME|PING|HELLO|SELECT|QUIT|MULTI|EXEC"


def batches(monitor):
    """(client, atomic, commands) for each command, transaction or script, in the order of execution."""
    found, transactions = [], {}
    while not (line := monitor.read().decode()).endswith('"ECHO" "end"'):
        line = re.sub(r"\b%s\b" % re.escape(socket.gethostname()), "host", line)
        client = line.split()[2][:-1]
        name, *rest = (ast.literal_eval(word) for word in re.findall(r'"(?:\\.|[^"\\])*"', line))
        name = name.upper()
        if name == "MULTI":
            transactions[client] = []
        elif name == "EXEC":
            found.append((client, True, transactions.pop(client)))
        elif client in transactions:
            commands = transactions[client]
        elif client != "lua":
            found.append((client, name.startswith("EVAL"), commands := []))
        if not re.fullmatch(DROPPED, name):
            commands.append([name, *rest])
    return found


def in_served_order(found, redis):
    """MONITOR logs a blocking pop when it is sent. Runs everything again to put it where it was served or gave up."""
    def run(commands):
        for argv in commands:
            redis(*(word.encode("latin1") for word in argv))
        return commands
    blocked = {}
    redis("FLUSHALL")
    for client, atomic, commands in found:
        if client in blocked:
            yield blocked.pop(client)
        if commands and commands[0][0] in ("BLPOP", "BRPOP", "BZPOPMIN"):
            blocked[client] = commands[0]
        elif commands:
            yield from run([["MULTI"], *commands, ["EXEC"]] if atomic else commands)
        for waiter, argv in list(blocked.items()):
            if redis("EXISTS", *argv[1:-1]):
                yield from run([blocked.pop(waiter)])
    yield from blocked.values()


for name in sys.argv[1:]:
    with tempfile.TemporaryDirectory() as directory, RedisServer(directory) as server:
        port = server.port
        monitor, redis, jobs = Client("127.0.0.1", port), Client("127.0.0.1", port), next(HERE.glob(name + "_jobs.*"))
        monitor("MONITOR")
        subprocess.run([INTERPRETERS[jobs.suffix], jobs], cwd=directory, check=True, timeout=90,
                       env={**os.environ, "REDIS_URL": "redis://127.0.0.1:%d" % port})
        redis("ECHO", "end")
        lines = [json.dumps(argv, separators=(",", ":")) + "\n" for argv in in_served_order(batches(monitor), redis)]
        (HERE / (name + ".jsonl")).write_text("".join(lines))
