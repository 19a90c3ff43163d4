"""Runs producers and workers that use other people's job queues."""
import collections
import contextlib
import filecmp
import os
import re
import shutil
import signal
import subprocess
import time

from harness.cluster import ROOT, Failure, expect, locked

PROGRAMS = os.path.join(ROOT, "test", "process", "applications", "libraries")
MODULES = os.path.join(ROOT, "build", "test-libraries")
PATIENCE = 60
JOBS = "plain delayed retried"
SOCKETS = "all0 all1 room0 room1 fetch0 fetch1"
# Where a library runs: with one range; with hash slots and a plain client; with hash slots and a cluster client.
WHOLE, PLAIN, ANYWHERE = ("whole",), ("whole", "hash"), ("whole", "hash", "cluster")
HEAVY_PACKAGES = {"sidekiq": ["ruby-sidekiq"], "laravel": ["php-laravel-framework"], "laravel_cache": ["php-laravel-framework"],
                  "django": ["python3-django-redis"]}
# These workers remove a job with one command and record it with the next, so a kill loses up to one job a thread, on
# redis-server too. A job counts as lost, and is printed, after LATEST seconds.
JOBS_IN_HAND = {"rq": 1, "celery": 1, "sidekiq": 3}
LATEST = 15
Library = collections.namedtuple("Library", "name layouts features commands")


def node(*words):
    return [["node", *words]]


def worker_and_producer(*words):
    return [[*words, "worker"], [*words, "producer"]]


LIBRARIES = [
    Library("bullmq", ANYWHERE, JOBS + " flow events priority", node("bullmq_app.js")),
    Library("bullmq_wait", ANYWHERE, "result", node("bullmq_wait_app.js")),
    Library("redlock", ANYWHERE, "holder0 holder1", node("redlock_app.js")),
    Library("limiters", ANYWHERE, "flexible express", node("limiters_app.js")),
    Library("session", ANYWHERE, "session", node("session_app.js")),
    Library("socketio_ioredis", ANYWHERE, SOCKETS, node("socketio_app.js", "classic", "ioredis")),
    Library("socketio_node_redis", ANYWHERE, SOCKETS, node("socketio_app.js", "classic", "node-redis")),
    Library("socketio_sharded", ANYWHERE, SOCKETS, node("socketio_app.js", "sharded", "node-redis")),
    Library("cache", ANYWHERE, "busy quiet", node("cache_app.js")),
    Library("pylock", ANYWHERE, "holder0 holder1", [["/usr/bin/python3", "lock_app.py"]]),
    Library("celery", PLAIN, JOBS + " result ping", worker_and_producer("/usr/bin/python3", "celery_app.py")),
    Library("rq", WHOLE, JOBS + " result", worker_and_producer("/usr/bin/python3", "rq_app.py")),
    Library("sidekiq", WHOLE, JOBS + " stats", [["sidekiq", "-c", "2", "-r", "./sidekiq_app.rb"], ["ruby", "sidekiq_app.rb"]]),
    Library("laravel", ANYWHERE, JOBS, worker_and_producer("php", "laravel_app.php")),
]


@locked(MODULES)
def install_modules():
    installed = os.path.join(MODULES, "installed.json")
    lock = os.path.join(PROGRAMS, "package-lock.json")
    if os.path.exists(installed) and filecmp.cmp(installed, lock, shallow=False):
        return
    for name in ("package.json", "package-lock.json"):
        shutil.copy(os.path.join(PROGRAMS, name), MODULES)
    npm = subprocess.run(["npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund"], cwd=MODULES, capture_output=True, text=True,
                         timeout=300)
    expect(npm.returncode == 0, "npm ci: " + npm.stderr[-500:])
    shutil.copy(lock, installed)


def missing_packages(library):
    def installed(package):
        return subprocess.run(["dpkg-query", "-W", "-f", "${db:Status-Status}", package], capture_output=True).stdout == b"installed"
    return [package for package in HEAVY_PACKAGES.get(library.name, ()) if not installed(package)]


class Application:
    """The processes of one library, and what they have printed."""

    def __init__(self, library, directory, environment):
        self.library, self.environment, self.path = library, environment, os.path.join(directory, library.name)
        self.done, self.errors, self.sent, self.ran = collections.Counter(), collections.Counter(), set(), set()
        self.kills, self.ran_again = 0, set()
        self.processes = [self.spawn(command) for command in library.commands]
        self.output, self.partial = open(self.path + ".out"), ""

    def spawn(self, command):
        with open(self.path + ".out", "a") as out, open(self.path + ".err", "a") as err:
            return subprocess.Popen(["timeout", "-s", "KILL", "800", *command], cwd=PROGRAMS, env=self.environment,
                                    stdin=subprocess.DEVNULL, stdout=out, stderr=err, preexec_fn=os.setpgrp)

    def stop(self):
        for process in self.processes:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
        self.processes = []

    def read(self):
        *lines, self.partial = (self.partial + self.output.read()).split("\n")
        for word, _, rest in (line.partition(" ") for line in lines):
            expect(word != "wrong", rest)
            if word in ("ok", "sent"):
                self.done[rest.split()[0]] += 1
            if word == "ran" and rest in self.ran:
                self.ran_again.add(rest)
            if word in ("sent", "ran"):
                getattr(self, word).add(rest)
            if word == "error":
                expect(self.kills, "the application got an error: " + rest)
                self.errors[re.sub(r"\d+", "N", rest)[:150]] += 1
        for process in self.processes:
            if process.poll() is not None:
                with open(self.path + ".err", errors="replace") as err:
                    causes = [line.strip() for line in err if re.search(r"\w*(Error|Exception): ", line)]
                raise Failure("%s ended with %d: %s" % (" ".join(process.args[4:]), process.returncode, causes[-1:]))

    def requeued(self):
        """Celery's worker puts its unacknowledged jobs back whenever its subscription is closed, as in a failover."""
        with open(self.path + ".err", errors="replace") as err:
            return sum(map(int, re.findall(r"^Restoring (\d+) unacknowledged", err.read(), re.M)))

    def mark(self):
        """From now on every feature must work twice, since the first time may have begun earlier."""
        self.before, self.due, self.marked = None, None, time.monotonic()

    def lacks(self):
        self.read()
        if self.before is None:
            self.before = self.done.copy()
        idle = [name for name in self.library.features.split() if self.done[name] < self.before[name] + 2]
        if idle:
            return "no progress of " + ", ".join(idle)
        self.due = self.due or set(self.sent)
        missing = sorted(self.due - self.ran)
        allowed = self.kills * JOBS_IN_HAND.get(self.library.name, 0) if time.monotonic() > self.marked + LATEST else 0
        if len(missing) > allowed:
            return "%d acknowledged jobs have not run: %s" % (len(missing), missing[:5])
        return None


def settle(applications):
    """Waits until all applications work and have run their jobs. Gives what went wrong, for each of them."""
    faults, waiting, end = {}, list(applications), time.monotonic() + PATIENCE
    for application in applications:
        application.mark()
    while waiting:
        for application in [a for a in applications if a not in faults]:
            try:
                lack = application.lacks()
                expect(not lack or time.monotonic() < end, "%s within %d s" % (lack, PATIENCE))
            except Failure as failure:
                faults[application], lack = str(failure), None
                application.stop()
            if not lack and application in waiting:
                waiting.remove(application)
        time.sleep(0.05)
    return faults


def freeze(process):
    """Lets commands pile up at a server, so that its death meets some of nearly every library."""
    process.send_signal(signal.SIGSTOP)
    time.sleep(0.15)
