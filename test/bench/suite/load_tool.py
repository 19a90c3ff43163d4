"""Runs cairn-client-load, the load generator in test/bench/client_load.cc."""
import json
import os
import subprocess
from typing import Any, Sequence

from harness.cluster import ROOT, expect

LOAD_TOOL = os.environ.get("CAIRN_CLIENT_LOAD", os.path.join(ROOT, "build", "release", "cairn-client-load"))
KEYS = 100_000
VALUE = "x" * 64


class LoadTool:
    """One running load generator. It opens `idle` connections that send nothing, besides those of its `clients`."""

    def __init__(self, port: int, command: Sequence[str], clients: int, seconds: float, pipeline: int = 1, idle: int = 0, rate: float = 0,
                 keys: int = KEYS, requests: int = 0, tls: bool = False) -> None:
        self.process = subprocess.Popen(
            [LOAD_TOOL, "--port=%d" % port, "--clients=%d" % clients, "--idle=%d" % idle, "--pipeline=%d" % pipeline,
             "--seconds=%g" % seconds, "--rate=%g" % rate, "--keys=%d" % keys, "--requests=%d" % requests,
             *(["--tls=1"] if tls else []), *command],
            stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def wait_idle(self) -> None:
        """Returns when the idle connections are open."""
        expect(self.process.stdout and self.process.stdout.readline() == "idle\n", "idle connections: %s" % self.process.poll())

    def result(self, limit: float | None) -> Any:
        try:
            out, err = self.process.communicate(timeout=limit)
        finally:
            self.process.kill()
        expect(self.process.returncode == 0, "cairn-client-load: %s" % err.strip()[-300:])
        return json.loads(out.splitlines()[-1])
