"""Runs redis-cli and the programs that use other people's client libraries."""
import os
import shutil
import subprocess
import time

from harness.cluster import ROOT, expect, locked

CLIENTS = os.path.join(ROOT, "test", "process", "applications", "clients")


def run(*command, limit=90, text=None):
    done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=limit)
    return done.returncode, done.stdout + done.stderr


def cli(port, *arguments, text=None):
    code, output = run("redis-cli", "-p", str(port), *arguments, text=text, limit=30)
    expect(code == 0, "redis-cli -p %d %s: %s" % (port, " ".join(arguments), output))
    return output.strip()


def node_modules():
    """Where ioredis and redis are installed: once for all runs, outside of the source tree."""
    root = os.environ.get("CAIRN_TEST_CACHE") or os.path.join(ROOT, "build", "test-clients")
    done = os.path.join(root, "node_modules", "ioredis", "package.json")
    wanted = open(os.path.join(CLIENTS, "package.json")).read()
    copy = os.path.join(root, "package.json")
    with locked(root):
        if not os.path.exists(done) or not os.path.exists(copy) or open(copy).read() != wanted:
            shutil.copy(os.path.join(CLIENTS, "package.json"), copy)
            code, output = run("npm", "install", "--no-audit", "--no-fund", "--prefix", root, limit=200)
            expect(code == 0, "npm install: %s" % output[-500:])
    return os.path.join(os.path.abspath(root), "node_modules")


def line_of(process, start, limit=40):
    end = time.monotonic() + limit
    while time.monotonic() < end:
        line = process.stdout.readline()
        expect(line, "the client ended")
        if line.startswith(start):
            return line[len(start):].strip()
        expect(not line.startswith("failed"), line.strip())
    raise TimeoutError("no line %s" % start)
