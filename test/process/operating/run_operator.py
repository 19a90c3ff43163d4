#!/usr/bin/env python3
"""The recipes of docs/operating, by the command line alone. The commands come out of the documents, so a recipe without a test
fails. They run at a terminal, where every question gets a yes."""
import contextlib
import json
import os
import pty
import random
import re
import shlex
import shutil
import subprocess

from harness.cluster import BINARY, Node, expect, free_base, wait_for
from harness.recipes import RECIPES
from harness.runner import Runner

# Recipes that need a service manager or containers, or that other tests are about.
ELSEWHERE = {"installing: Several nodes on one machine": "run_deploy.py",
             "installing: As a service: systemd": "run_package.py", "installing: The tarball": "run_package.py",
             "hardware: Hardware requirements": "run_memory_budget.py",
             "production: Run the check": "run_check.py", "monitoring: Prometheus and Grafana": "run_deploy.py",
             "configuration: Configuration": "run_configuration.py", "configuration: Rotate a password or the peer secret": "run_passwords.py",
             "migration: From an RDB file": "run_import.py",
             **{"migration: " + name: "run_following.py" for name in ("From append-only files", "From a running server", "Without PSYNC")},
             **{"migration: " + name: "run_export.py" for name in ("Export to Redis", "What an export omits")},
             **{"security: " + name: "run_roles.py" for name in ("Admin roles", "Import users from Redis")},
             **{"backups: " + name: "run_backups.py" for name in ("Back up", "Schedules", "Verify", "Restore a cluster", "Restore one keyspace")},
             "backups: Undo a mistake": "run_undo.py", "backups: Restore a deleted keyspace": "run_undo.py",
             **{"two-data-centers: " + name: "run_two_zones.py" for name in ("Choose the primary zone", "Switch over", "Promote the standby")},
             **{"upgrading: " + name: "run_upgrade.py" for name in ("Hold the level", "Finish the upgrade")},
             "placement: Preferred leader zones": "run_leaders.py", "troubleshooting: I have deleted data": "run_undo.py",
             **{"tls: " + name: "run_tls.py" for name in ("Enable TLS", "Enable TLS on a running cluster", "Renew certificates")}}
QUIET = {"cluster.ranges": 4, "cluster.balance": False}


def rest_of(keyboard):
    shown = b""
    with contextlib.suppress(OSError):  # the other side has closed
        while part := os.read(keyboard, 65536):
            shown += part
    return shown.decode()


class Site:
    """Node N has the file nodeN.yaml and the peer address 10.0.0.N:7379 in the documents."""

    def __init__(self, path, settings=None, count=5, folder="node"):
        self.path, base = path, free_base(count)
        self.nodes = {i: Node(os.path.join(path, "%s%d" % (folder, i)), base + i - 1, i, {**QUIET, **(settings or {})})
                      for i in range(1, count + 1)}
        self.env = {"CAIRN_ADDRESS": "http://127.0.0.1:%d/" % self.nodes[1].admin}

    def found(self, count):
        self.start(1, "--bootstrap", "--initial-nodes", str(count))
        for i in range(2, count + 1):
            self.start(i, "--join", "10.0.0.1:7379")
        self.must("status --wait 30")
        return self

    def start(self, i, *flags):
        node = self.nodes[i]
        node.flags = [re.sub(r"10\.0\.0\.(\d):7379", lambda m: "127.0.0.1:%d" % self.nodes[int(m[1])].peer, flag) for flag in flags]
        node.start()
        wait_for(lambda: json.loads(self.run("api GET /v1/cluster --config " + node.file).stdout)["node"] == i, "node %d" % i, pause=0.03)

    def stop(self, *ids):
        for i in ids:
            self.nodes[i].kill()

    def run(self, line):
        """Without a terminal."""
        return subprocess.run([BINARY, *shlex.split(line)], env=self.env, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60)

    def must(self, line):
        done = self.run(line)
        expect(done.returncode == 0, "cairnd %s: %s%s" % (line, done.stdout, done.stderr))
        return done.stdout

    def refused(self, line, code, words):
        done = self.run(line)
        expect(done.returncode == code and words in done.stdout + done.stderr, "cairnd %s: %s" % (line, done))

    def json(self, line):
        return json.loads(self.must(line + " --json"))

    def says(self, words, line="status"):
        return wait_for(lambda: (lambda text: words in text and text)(self.run(line).stdout), "'%s' in cairnd %s" % (words, line), pause=0.1)

    @contextlib.contextmanager
    def at_terminal(self, words, answer=b""):
        """(the process, the other end of its terminal)."""
        keyboard, terminal = pty.openpty()
        os.write(keyboard, answer)
        with subprocess.Popen(["timeout", "--foreground", "60", BINARY, *words], env={**self.env, "PATH": os.defpath}, cwd=self.path,
                              stdin=terminal, stdout=terminal, stderr=terminal) as process:
            os.close(terminal)
            yield process, keyboard
        os.close(keyboard)

    def typed(self, words, answer=b"y\n"):
        """(exit code, all that the terminal shows)."""
        with self.at_terminal(words, answer) as (process, keyboard):
            shown = rest_of(keyboard)
        return process.returncode, shown

    def recipe(self, name, others=None):
        """What the terminal shows. `others`: what stands in for other programs than cairnd."""
        shown = ""
        for line in RECIPES[name]:
            program, *words = shlex.split(line, comments=True)
            if program != "cairnd":
                others[program]()
            elif words[0] == "start":
                self.start(int(re.fullmatch(r"node(\d)\.yaml", words[2])[1]), *words[3:])
            else:
                code, text = self.typed(words)
                expect(code == 0, "%s: exit code %d: %s" % (line, code, text[-900:]))
                shown += text
        return shown

    def holders(self, number):
        return sorted(replica["node"] for replica in self.json("range show %d" % number)["replicas"])

    def write(self, keys, size=4):
        chance = random.Random(1)
        with self.nodes[1].client_connection() as client:
            for key in keys:
                expect(client("SET", key, chance.randbytes(size)) == b"OK", "SET")

    def expect_keys(self, count):
        with self.nodes[1].client_connection() as client:
            expect(client("DBSIZE") == count, "the keys")


def every_recipe_has_a_test(_):
    """Each recipe of the operator's manual is run by some test."""
    with open(__file__) as file:
        tested = set(re.findall(r'\.recipe\("([^"]+)"', file.read()))
    expect(tested | set(ELSEWHERE) == set(RECIPES), "recipes and tests differ in %s" % sorted((tested | set(ELSEWHERE)) ^ set(RECIPES)))


def daily(workspace):
    """The manual's recipes for status, compaction, scrubs, settings, tracing and draining work."""
    site = Site(workspace.path).found(3)
    site.write("key%d" % i for i in range(50))
    expect("any one node may fail" in site.recipe("monitoring: Check cluster health"), "the status")
    expect("Go on?" in site.recipe("running: The command line"), "a question")
    expect([one["name"] for one in site.json("keyspace list")] == ["default", "system"], "the keyspaces")
    site.recipe("compaction: Choose a strategy")
    site.recipe("compaction: Compression")
    default = site.json("keyspace show default")
    expect((default["compaction"]["strategy"], default["compression"]["algorithm"]) == ("lcs", "zstd"), "the choices")
    site.must("storage flush --node all")
    expect(site.recipe("compaction: Reclaim disk space").count("4 ranges with") == 3, "a compaction on every node")
    expect("lcs" in site.recipe("compaction: Inspect the trees"), "the strategy")
    expect(site.recipe("troubleshooting: Data corruption").count("done: ") == 3, "a scrub on every node")
    expect(site.recipe("configuration: Change a running cluster").count("128.0 MiB (") == 3, "the value on every node")
    site.recipe("troubleshooting: Troubleshooting")
    expect(site.json("node log-level") == {"level": "debug", "returns_to": "info"}, "the log level")
    expect("COMMANDS/S" in site.recipe("hot-keys: Hot keys", {"redis-cli": lambda: None}), "the load of each range")
    expect("has the reply for its client" in site.recipe("hot-keys: Slow commands"), "a trace")
    site.recipe("running: Drain a node")
    site.recipe("upgrading: Upgrading", {"apt": lambda: None, "systemctl": lambda: (site.nodes[1].terminate(), site.start(1))})
    for line in ("node show 2", "node profile --seconds 0", "keyspace figures --node 2", "config get", "scrub show", "metrics"):
        expect(site.must(line).strip(), line)
    site.stop(3)
    site.says("add a node, and then run `cairnd node decommission 3`")
    site.must("config set log.level=warn")
    expect(site.json("config get log.level --node 2")[0]["answer"]["value"] == "warn", "the stored value on the nodes that answer")
    site.refused("config set runtime.spin=10us", 1, "failed on node 3")
    expect(site.json("config get runtime.spin --node 2")[0]["answer"]["value"] == "10us", "the value on the nodes that answer")


def grow_and_shrink(workspace):
    """The manual's recipes add a node, cancel and make moves, and shrink the cluster to one node without losing a key."""
    site = Site(workspace.path).found(3)
    site.write("key%d" % i for i in range(50))
    site.write(("{c}%d" % i for i in range(20)), 20000)  # into range 2
    site.write(("{d}%d" % i for i in range(20)), 20000)  # into range 3
    site.refused("node decommission 3 --yes", 1, "cairnd keyspace set default --replication-factor 2")
    site.recipe("running: Add a node")
    site.must("status --wait 30")
    site.must("config set cluster.snapshot_bytes_per_second=16KiB")
    wait_for(lambda: site.run("range move 3 --from 2 --to 4 --no-wait").returncode == 0, "the move")
    site.says("snapshot-in", "job list --node 4")
    site.refused("job wait --timeout 0", 1, "it continues")
    with site.at_terminal(["job", "wait", "range-3-1"]) as (waiter, keyboard):
        os.read(keyboard, 1)  # of its progress bar
        site.recipe("running: Cancel a job")
        shown = rest_of(keyboard)
    expect(waiter.returncode == 1 and "an operator has cancelled" in shown, "the wait for a cancelled move: " + shown)
    site.refused("job wait range-3-1", 1, "range-3-1 is taken back")
    expect(site.holders(3) == [1, 2, 3], "the nodes of the range")
    site.must("config set cluster.snapshot_bytes_per_second=64MiB")
    site.recipe("running: Move, split and merge ranges")
    expect(site.holders(2) == [2, 3, 4] and site.json("range show 2")["leader"]["node"] == 4, "the moved range")
    expect("an operator has cancelled" in site.recipe("placement: Rebalancing"), "the decisions")
    site.recipe("placement: Policies")
    wait_for(lambda: all(len(one["replicas"]) == 4 for one in site.json("range list")), "four copies", pause=0.1)
    site.refused("keyspace set default --replication-factor 3", 2, "--yes")
    site.must("keyspace set default --replication-factor 3 --yes")
    site.recipe("running: Remove a node")
    expect(site.nodes[4].process.wait(20) == 0, "the exit code of the removed node")
    site.refused("job cancel decommission-4", 1, "too late")
    site.recipe("running: Shrink below three nodes")
    expect([node["id"] for node in site.json("node list")] == [1], "the last node")
    site.expect_keys(90)


def addresses_and_copies(workspace):
    """A mistyped address is explained, and the manual's recipes move a stopped cluster to new addresses or copy it."""
    site = Site(workspace.path).found(3)
    site.write("key%d" % i for i in range(50))
    typo = "127.0.0.1:%d" % site.nodes[5].peer
    site.nodes[2].terminate()
    site.nodes[2].flags = ["--peer.advertise=" + typo]
    code, words = site.nodes[2].start().process.wait(20), site.nodes[2].tail(2)
    expect(code == 2 and typo in words and "restore" not in words, "an old node with a mistyped address: %d %s" % (code, words))
    site.nodes[4].flags = ["--peer.advertise=" + typo, "--join", "127.0.0.1:%d" % site.nodes[1].peer]
    site.nodes[4].start()
    site.says(typo, "status --config " + site.nodes[4].file)
    site.stop(1, 3, 4)
    moved, copy = Site(workspace.path, count=3, folder="moved"), Site(workspace.path, count=3, folder="copy")
    for i in (1, 2, 3):
        for other in (moved, copy):
            shutil.copytree(os.path.join(site.nodes[i].directory, "data"), os.path.join(other.nodes[i].directory, "data"))
    moved.start(1)
    moved.says("start them with --join")
    moved.stop(1)
    moved.recipe("running: Change all addresses at once")
    moved.expect_keys(50)
    copy.must("restore --data-dir %s/data --name dirll" % copy.nodes[2].directory)
    expect("corrected" in copy.recipe("backups: Copy a stopped cluster"), "the mistyped name")
    copy.expect_keys(50)


def recovery(workspace):
    """The manual's recovery after the loss of a majority keeps all keys, also if it was left half done."""
    site = Site(workspace.path, {"cluster.replication_factor": 4}).found(4)
    site.write("key%d" % i for i in range(50))
    site.must("status --wait 30")
    site.stop(2, 3)
    expect("decommission" not in site.says("cairnd recover --lost 2,3"), "advice that cannot work")
    wait_for(lambda: site.run("recover --lost 2,3 --dry-run").returncode == 0, "that nobody hears the lost nodes", pause=0.1)
    site.refused("recover --lost 2,3", 2, "--yes")
    site.must("recover --lost 2,3 --only-here --yes --config " + site.nodes[4].file)
    site.says("node 4 says: a recovery is half done")
    for i in (1, 4):
        def agrees():
            page = site.run("status --config " + site.nodes[i].file).stdout
            led = sum(int(count) for count in re.findall(r"^\d +up +(\d+)", page, re.M))
            leaderless = sum(int(count) for count in re.findall(r"(\d+) ranges? without a leader", page))
            return led > 0 and led + leaderless == 5 and "a recovery is half done" in page
        wait_for(agrees, "that the verdict of node %d knows of the ranges that node 4 leads" % i, pause=0.1)
    with site.nodes[4].client_connection() as client:
        slots = site.json("range list --leader 4 --keyspace default")[0]["slots"]
        key = next(key for key in map("key{}".format, range(50)) if slots[0] <= client("CLUSTER", "KEYSLOT", key) <= slots[1])
        expect(client("SET", key, "new") == b"OK", "a write to a range that node 4 leads")
    site.refused("job cancel recovery --node 4", 1, "too late")
    site.stop(1)
    site.start(1)  # without a majority it cannot tell which of its rows hold
    site.says("cairnd recover --lost 2,3")
    wait_for(lambda: site.run("recover --lost 2,3 --dry-run").returncode == 0, "that the survivors hear each other", pause=0.1)
    site.recipe("troubleshooting: A majority is lost")
    wait_for(lambda: site.run("probe").returncode == 0, "writes")
    site.expect_keys(50)
    expect("half done" not in site.run("status").stdout, "the end of the recovery")
    again = wait_for(lambda: site.run("recover --lost 2,3 --dry-run").stderr, "that no range needs a recovery", pause=0.1)
    expect("nothing to recover" in again and "decommission" not in again, "a second recovery: " + again)


def zones(workspace):
    """When a third zone joins, the five voters of the system range spread so that no zone has three."""
    site = Site(workspace.path, count=6)
    site.start(1, "--bootstrap", "--initial-nodes", "5", "--cluster.zone=a")
    for i, zone in enumerate("aabbc", 2):
        if i == 6:
            site.must("status --wait 30")
        site.start(i, "--join", "10.0.0.1:7379", "--cluster.zone=" + zone)

    def voters():
        return {replica["node"] for replica in site.json("range show 0")["replicas"] if replica["role"] != "learner"}
    wait_for(lambda: (now := voters()) > {4, 5, 6} and len(now) == 5, "that zone a has only two voters of group 0", pause=0.1)


def slips(workspace):
    """Mistakes on the command line get advice, risky changes need --yes, and control characters are escaped."""
    site = Site(workspace.path, {"admin.token": "open-sesame-open-sesame"}, 1)
    node, token = site.nodes[1], os.path.join(workspace.path, "token")
    site.refused("node list", 1, "no answer")
    site.env["CAIRN_ADMIN__TOKEN"] = "open-sesame-open-sesame"
    site.found(1)
    site.refused("node list --address 127.0.0.1:%d" % node.client, 1, "a port for clients")
    site.refused("node drain 1 --address 127.0.0.1:%d" % node.client, 1, "a port for clients")
    site.refused("status 127.0.0.1:%d" % node.peer, 1, "for peers")
    site.refused("node drain one", 2, "whole number")
    site.refused("range show 99", 1, "`cairnd range list`")
    site.refused("config set log.levle=warn", 2, "log.level")
    site.refused("config set data_dir=/x", 2, "restart")
    site.refused("job wait nosuch", 2, "no id of a job")
    site.refused("job wait range-99-1", 1, "no job 'range-99-1' is under way")
    site.refused("config set requirepass=x log.level=nonsense --dry-run", 2, "log.level")
    site.refused("config set requirepass=", 2, "--yes")
    site.refused("keyspace set default --durability memory", 2, "--yes")
    site.refused("""api PATCH /v1/keyspaces/default --body '{"consensus": "zab"}'""", 2, "the fixed ones are name, number")
    site.refused("keyspace set default --consensus zab", 2, "stays as it was created")
    for line in ("keyspace create 'a b'", "keyspace show a/b", "keyspace delete '' --yes", "range list --keyspace a.b"):
        site.refused(line, 2, "letters, digits")
    site.must("keyspace create heat --retention 1w --ranges 1")
    site.must("keyspace set heat --retention 1y")
    site.refused("keyspace set heat --retention 2w", 2, "drops all that is older than 14d")
    expect(site.must("keyspace set heat --retention 30m --dry-run").count("older than 30m (minutes)") == 1, "the loss in a dry run")
    expect(site.json("keyspace set heat --retention 2y --dry-run")["loss"] is None, "a longer retention loses nothing")
    site.must("keyspace create words --sharding range --dry-run")
    site.refused("keyspace show words", 1, "no keyspace")
    site.must("keyspace create words --sharding range --prefix '\x1b[2J' --prefix a,b")
    site.must("keyspace set words --prefix w")
    site.must("keyspace set words --compaction twcs --dry-run")
    words = site.json("keyspace show words")
    expect(words["prefixes"] == ["\x1b[2J", "a,b", "w"] and words["compaction"]["origin"] == "configuration", "the keyspace: %s" % words)
    with node.client_connection() as client:
        client("SET", "w\x1b]0;title\x07\u009b", b"\xff\r")
        client("TS.ADD", "heat", 1000, 21.5, "LABELS", "room", "\x1b[1m")
    first = site.json("range list --keyspace words")[0]["id"]
    site.must("job wait")
    for line in ("split %d --key x", "merge %d"):  # each at once after the one before
        site.must("range " + line % first)
    first = site.json("range list --keyspace words")[0]["id"]
    site.must("range split %d --key 'w %%\x1b'" % first)
    for line, shown in (("range list", r"[w %\x1b, )"), ("range show %d" % first, r"[, w %\x1b)"), ("keyspace keys words --values", r"\xff\x0d"),
                        ("keyspace list", r"\x1b[2J"), ("keyspace keys words --values", r"w\x1b]0;title\x07\xc2\x9b"),
                        ("keyspace keys words --json", r"\u009b"), ("keyspace series default 'room=\x1b[1m'", r"room=\x1b[1m"),
                        ("keyspace samples default heat", "21.5")):
        text = site.must(line)
        expect(shown in text and text.replace("\n", "").isprintable(), "%r shows %r" % (line, text))
    site.refused("keyspace delete words", 2, "--yes")
    site.refused("keyspace delete words --yes=false", 2, "--yes")
    expect(site.typed(["keyspace", "delete", "words"], b"\n")[0] == 1, "no answer is a no")
    site.must("keyspace show words")
    del site.env["CAIRN_ADMIN__TOKEN"]
    site.refused("node list", 2, "--token-file")
    with open(token, "w") as file:
        file.write("open-sesame-open-sesame\n")
    site.must("node list --token-file " + token)
    site.must("node list --config " + node.file)


def main():
    runner = Runner(__doc__)
    for check in (every_recipe_has_a_test, daily, grow_and_shrink, addresses_and_copies, recovery, zones, slips):
        runner.check("operator_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
