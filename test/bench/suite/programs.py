"""Finds the programs that are measured. Installs and builds those that it can."""
import argparse
import dataclasses
import os
import pathlib
import re
import shutil
import subprocess

from harness.cluster import BINARY, ROOT

from .results import BEFORE, CAIRN, ETCD, PACKAGE, REDIS_7, REDIS_8, VALKEY_9

TREE = pathlib.Path(ROOT)
TOOLS = TREE / "build/release"
VARIABLES = {REDIS_8: "REDIS_8", VALKEY_9: "VALKEY_9"}


@dataclasses.dataclass
class Programs:
    paths: dict[str, str] = dataclasses.field(default_factory=dict)  # by side; for etcd its load program
    setting: dict[str, str] = dataclasses.field(default_factory=dict)
    notes: list[str] = dataclasses.field(default_factory=list)

    def of(self, *sides: str) -> dict[str, str]:
        return {side: self.paths[side] for side in sides if side in self.paths}

    def add(self, side: str, program: str | pathlib.Path | None, otherwise: str, tells_version: str | None = None) -> None:
        if not (path := program and shutil.which(program)) or (tells_version and not shutil.which(tells_version)):
            self.notes.append(f"{side} is left out: {otherwise}")
            return
        self.paths[side] = os.path.abspath(path)
        if tells_version:
            said = subprocess.run([tells_version, "--version"], capture_output=True, text=True, timeout=10).stdout
            self.setting[side] = next(iter(re.findall(r"\d+\.\d+\.\d+", said)), "unknown")


def succeeds(*command: str | pathlib.Path) -> bool:
    return subprocess.run(command, cwd=TREE).returncode == 0


def build_ours() -> None:
    if not (succeeds("bash", "-c", 'source scripts/lib.sh; install_packages "${BENCH_PACKAGES[@]}"', "bench")
            and succeeds("scripts/build", "release", "cairnd", "cairn-bench", "cairn-client-load", "cairn-counts")):
        raise SystemExit(1)


def machine() -> str:
    models = re.findall(r"model name\s*: (.*)", pathlib.Path("/proc/cpuinfo").read_text())
    return f"{len(os.sched_getaffinity(0))} CPUs, {models[0] if models else os.uname().machine}"


def find(options: argparse.Namespace, sides: set[str]) -> Programs:
    if options.build:
        build_ours()
    programs = Programs({CAIRN: os.path.abspath(BINARY)}, {"machine": machine()})
    programs.paths.update({side: path for side, path in ((PACKAGE, options.package), (BEFORE, options.before)) if path})
    if REDIS_7 in sides:
        programs.add(REDIS_7, "redis-server", "redis-server is not installed", "redis-server")
    for side, variable in VARIABLES.items():
        if side in sides:
            programs.add(side, os.environ.get(variable), f"the variable {variable} names no program", os.environ.get(variable))
    if ETCD in sides:
        if options.build and not os.path.exists(options.etcd_tool):
            print("building etcd's load program", flush=True)
            succeeds("test/bench/etcd_tool.sh", options.etcd_tool, "--install")
        programs.add(ETCD, options.etcd_tool, f"it needs etcd, and {options.etcd_tool} from test/bench/etcd_tool.sh", "etcd")
    return programs
