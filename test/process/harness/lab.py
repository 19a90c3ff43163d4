"""Starts `cairnd demo --lab` and sends requests to it."""
import os

from harness.admin_api import ask
from harness.cluster import Demo, free_base, wait_for
from harness.command_line import run_cairnd
from harness.resp import Client


def output_of(*words, code=0, **variables):
    """A command that succeeds must speak on its standard output, and one that fails on its standard error."""
    done = run_cairnd(*words, code=code, timeout=20, env={**os.environ, **variables})
    return done.stderr if code else done.stdout


class Lab(Demo):
    def __init__(self, directory, *arguments, port=None, nodes=3):
        super().__init__(directory, nodes, ["--lab", *arguments], port or free_base(nodes + 1, lab=True))
        self.page = self.port + 4000
        self.wait_ready()

    def __call__(self, *words, **choices):
        return output_of("lab", *words, "--port", self.port, **choices)

    def run(self, node, *command, keyspace=0):
        with Client(self.port + node - 1) as client:
            return client.pipeline([("SELECT", keyspace), command])[1]

    def leader(self, asked):
        """Of the range of the key k."""
        return (ask(self.admin(asked - 1), "GET", "/v1/ranges?key=k").json().get("leader") or {}).get("node")

    def wait_well(self):
        nodes = len(ask(self.page, "GET", "/v1/lab").json()["nodes"])
        wait_for(lambda: [view["status"] for view in ask(self.page, "GET", "/v1/lab/views").json()] == ["ok"] * nodes,
                 "%d nodes that say ok" % nodes, pause=0.05)

    def pid(self, node):
        return ask(self.page, "GET", "/v1/lab").json()["nodes"][node - 1]["pid"]
