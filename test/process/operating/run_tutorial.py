#!/usr/bin/env python3
"""The commands of docs/using/tutorial.md, docs/using/systems.md and README.md print what these pages say.

Only their ports are changed."""
import os
import re
import signal
import subprocess
from pathlib import Path

from harness.cluster import BINARY, ROOT, Demo, Failure, expect, free_base, wait_for
from harness.runner import Runner

CHANGES = re.compile(r"\bkill\b|redis-benchmark|--json|\b(split|decommission|create|set|lpush|sadd|mset|flush|mkdir|sed|delay|part|heal)\b")
LAB = "## Disturb the network"  # from here on the reader has another cluster


def with_ports(text, base):
    return re.sub(r"\b[678]3(79|8[012])\b", lambda port: str(int(port.group()) - 6379 + base), text)


def steps(page):
    """Each command, with the lines that it must print."""
    blocks = re.findall(r"^```console\n(.*?)^```$", page, re.M | re.S)
    return [step.splitlines() for block in blocks for step in re.split(r"^\$ ", block, flags=re.M)[1:]]


def lacks(output, wanted):
    lines = [line.strip() for line in output.splitlines()]
    patterns = [".*".join(" +".join(map(re.escape, re.split(" +", part))) for part in line.split("...")) for line in wanted]  # columns vary
    return [line for line, pattern in zip(wanted, patterns) if not any(re.fullmatch(pattern, got) for got in lines)]


def run_step(command, wanted, directory, admin):
    """Returns what the command has printed."""
    output = []
    environment = {**os.environ, "CAIRN_ADDRESS": admin, "PATH": "%s/build/release:%s" % (directory, os.environ["PATH"])}

    def prints_it():
        done = subprocess.run(["bash", "-c", command], cwd=directory, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, text=True, timeout=120, env=environment)
        output[:] = [done.stdout]
        return not lacks(done.stdout, wanted) and (bool(wanted) or done.returncode == 0)

    try:
        # A reader repeats a command that only looks.
        expect(prints_it() if CHANGES.search(command) else wait_for(prints_it, command, 90, 0.1), command)
    except Failure:
        raise Failure("%s printed %r, not %r" % (command, output[0][-600:], wanted)) from None
    return output[0]


def expect_trade_off(printed):
    """The compaction lesson says that lcs writes more than twcs, reads less, and needs less space."""
    rows = re.findall(r"^\d+ +(lcs|twcs) +(\d+\.\d+) +(\d+\.\d+) +(\d+\.\d+) ", printed, re.M)
    expect([row[0] for row in rows] == ["lcs", "twcs"], "the amplifications: %s" % printed)
    write, read, space = (float(lcs) - float(twcs) for lcs, twcs in zip(rows[0][1:], rows[1][1:]))
    expect(write > 0 and read < 0 and space < 0, "the figures contradict the lesson: %s" % printed)


def tutorial(workspace, lab=False):
    """Each command of the tutorial prints what the page shows."""
    os.symlink(BINARY, os.path.join(workspace.sub("build/release"), "cairnd"))
    base = free_base(4, lab)
    Demo(workspace.sub("cairn-demo"), arguments=["--lab"] if lab else [], port=base, name_ranges=False).wait_ready()
    all_steps, jobs = steps(Path(ROOT, "docs/using/tutorial.md").read_text().split(LAB)[lab]), []
    expect(len(all_steps) > (10 if lab else 30), "the tutorial has only %d commands" % len(all_steps))
    expect(not any("curl" in step[0] for step in all_steps), "the tutorial needs curl")
    try:
        for command, *wanted in all_steps:
            command = with_ports(command, base)
            if "cairnd lab " in command:
                command += " --port %d" % base
            if command.endswith("&"):
                jobs.append(subprocess.Popen(["bash", "-c", "exec " + command[:-1]], cwd=workspace.path,
                                             stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL))
            else:
                # In a terminal redis-cli shows the type of a reply.
                command = re.sub("^redis-cli", "redis-cli --no-raw", command)
                printed = run_step(command, wanted, workspace.path, "127.0.0.1:%d" % (base + 2000))
                if "amplification" in command:
                    expect_trade_off(printed)
        for job in jobs:
            expect(job.wait(30) == 0, "%s ended with %d" % (job.args[-1], job.returncode))
    finally:
        for job in jobs:
            job.send_signal(signal.SIGKILL)
            job.wait()


def systems(workspace):
    """Each keyspace of systems.md shows what the page says, and can be created after the tutorial."""
    os.symlink(BINARY, os.path.join(workspace.sub("build/release"), "cairnd"))
    base = free_base(3)
    Demo(workspace.sub("cairn-demo"), port=base, name_ranges=False).wait_ready()
    page, other = (Path(ROOT, "docs/using", name).read_text() for name in ("systems.md", "tutorial.md"))
    for pattern in (r"keyspace create (\w+)", r"--number (\d+)"):
        shared = set(re.findall(pattern, page)) & set(re.findall(pattern, other))
        expect(not shared, "the tutorial also has the keyspaces %s" % shared)
    all_steps = steps(re.sub(r"^```\n(?=cairnd keyspace create)", "```console\n$ ", page, flags=re.M))
    expect(len(all_steps) > 10, "the page has only %d commands" % len(all_steps))
    for command, *wanted in all_steps:
        run_step(with_ports(command, base), wanted, workspace.path, "127.0.0.1:%d" % (base + 2000))


def readme(workspace):
    """run_containers.py runs the README's commands for Compose."""
    base = free_base(3)
    Demo(workspace.sub("cairn-demo"), port=base, name_ranges=False).wait_ready()
    page = with_ports(Path(ROOT, "README.md").read_text(), base)
    expect({step[0].split()[0] for step in steps(page)} == {"redis-cli", "curl"}, "the commands of the README: %s" % steps(page))
    for command, *wanted in steps(page):
        run_step(re.sub("^redis-cli", "redis-cli --no-raw", command), wanted, workspace.path, "127.0.0.1:%d" % (base + 2000))
    [program] = re.findall(r"^```python\n(.*?)^```$", page, re.M | re.S)
    done = subprocess.run(["/usr/bin/python3", "-c", program], capture_output=True, text=True, timeout=120)
    expect(done.stdout == program.rpartition("# ")[2], "the program does not print what its comment says: %s%s" % (done.stdout, done.stderr))


def main():
    runner = Runner(__doc__)
    runner.check("tutorial", tutorial)
    runner.check("tutorial_lab", lambda workspace: tutorial(workspace, lab=True))
    runner.check("tutorial_systems", systems)
    runner.check("tutorial_readme", readme)
    runner.finish()


if __name__ == "__main__":
    main()
