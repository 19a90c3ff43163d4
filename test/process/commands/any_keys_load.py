"""Clients that append unique numbers to lists of any slots and read them, and that move money between accounts. They go on
through another node when theirs fails. cairn-check-lists judges the lists; the bank is judged at every reading."""
import itertools
import os
import random
import subprocess
import threading
import time

from harness.cluster import BINARY, expect, wait_for
from harness.resp import Client, Error

CHECKER = os.environ.get("CAIRN_CHECK_LISTS", os.path.join(os.path.dirname(BINARY), "cairn-check-lists"))
LISTS = 8
APPENDS = 200  # to all lists; then new ones take over, so that reads stay short
ACCOUNTS = ["account%d" % i for i in range(6)]
COUNTER = "transfers"
ERRORS_OF_FAULTS = ("INDETERMINATE ", "CLUSTERDOWN ")
# Two arguments for each step: the key, and the element, or nothing for a read.
STEPS = """local replies = {}
for i = 1, #ARGV / 2 do
  local key, element = ARGV[2 * i - 1], ARGV[2 * i]
  replies[i] = element == '' and redis.call('LRANGE', key, 0, -1) or redis.call('RPUSH', key, element)
end
return replies"""
TRANSFER = """for i, change in ipairs({-ARGV[4], ARGV[4], 1}) do
  redis.call('SET', ARGV[i], (redis.call('GET', ARGV[i]) or 0) + change)
end
return {}"""


def command_of(key, element):
    return ["RPUSH", key, element] if element else ["LRANGE", key, 0, -1]


def step_text(key, element, reply):
    if element:
        return "append %s %d %d" % (key, element, reply or 0)
    return " ".join(["read", key, str(len(reply or [])), *(item.decode() for item in reply or [])])


class Load:
    def __init__(self, ports, directory, clients):
        self.ports, self.path = ports, os.path.join(directory, "history")
        self.history, self.lock = open(self.path, "w"), threading.Lock()
        self.elements, self.connections, self.keys = itertools.count(1), itertools.count(1), set()
        self.answered = self.transfers_acknowledged = self.transfers_possible = 0
        self.problems, self.ending = [], False
        self.threads = [threading.Thread(target=self.work, args=(number,), daemon=True) for number in range(clients)]
        for thread in self.threads:
            thread.wrong_results = lambda: self.problems
            thread.start()

    def advance(self, requests):
        mark = self.answered + requests
        wait_for(lambda: self.problems or self.answered > mark, "%d more answers" % requests, 30)
        expect(not self.problems, "; ".join(self.problems[:3]))

    def judge(self):
        """When all nodes run. Returns the checker's count."""
        self.ending = True
        for thread in self.threads:
            thread.join()
        with Client(self.ports[0], 30) as client:
            for key in 2 * sorted(self.keys):  # half of a transaction of unknown outcome shows in a read behind that of its other half
                expect(self.on_lists(client, 0, "command", [(key, None)], [command_of(key, None)]) == "ok", key + " cannot be read")
            expect(self.audit(client), "the accounts cannot be read")
        self.history.close()
        expect(not self.problems, "; ".join(self.problems[:3]))
        with open(self.path) as history:
            checker = subprocess.run([CHECKER], stdin=history, capture_output=True, text=True, timeout=600)
        expect(checker.returncode == 0, (checker.stdout + checker.stderr)[:3000])
        return checker.stdout.strip()

    def work(self, number):
        rng = random.Random(number)
        for port in itertools.islice(itertools.cycle(self.ports), number, None):
            try:
                with Client(port, 10) as client:
                    connection = next(self.connections)
                    for _ in range(200):  # and then to the next node, so that one that has restarted gets clients
                        if self.ending:
                            return
                        self.bank(client, rng) if number % 3 == 0 else self.lists(client, connection, rng)
            except OSError:
                if self.ending:
                    return
            except Exception as error:
                return self.problems.append("a reply does not fit its request: %r" % error)

    def outcome_of(self, commands, replies):
        for reply in replies:
            if isinstance(reply, Error) and not reply.startswith(ERRORS_OF_FAULTS):
                self.problems.append("%.300r answers %s" % (commands, reply))
        if isinstance(replies[-1], Error):
            return "unknown" if replies[-1].startswith("INDETERMINATE") else "refused"
        if replies[-1] is None:
            return "refused"
        self.answered += 1
        return "ok"

    def lists(self, client, connection, rng):
        form, steps = rng.choice(["command", "EXEC", "EXEC", "EVAL", "EVAL-undeclared"]), []
        for _ in range(1 if form == "command" else rng.randint(2, 4)):
            element = next(self.elements)
            steps.append(("list%d.%d" % (element // APPENDS, rng.randrange(LISTS)), element if rng.random() < 0.6 else None))
        commands = [command_of(*step) for step in steps]
        if form == "EXEC":
            commands = [["MULTI"], *commands, ["EXEC"]]
        elif form != "command":
            keys = [key for key, _ in steps][:rng.randrange(2) if form != "EVAL" else None]
            commands = [["EVAL", STEPS, len(keys), *keys, *(word for key, element in steps for word in (key, element or ""))]]
        self.on_lists(client, connection, form, steps, commands)

    def on_lists(self, client, connection, form, steps, commands):
        outcome, results, invoked = "unknown", [None] * len(steps), time.monotonic_ns()
        try:
            replies = client.pipeline(commands)
            outcome = self.outcome_of(commands, replies)
            if replies[-1] is None:
                self.problems.append("%.300r answers nil without WATCH" % commands)
            if outcome == "ok":
                results = replies if form == "command" else replies[-1]
            return outcome
        finally:
            line = "%d %d %s %s %d %d " % (connection, client.port, form, outcome, invoked, time.monotonic_ns())
            with self.lock:
                self.keys.update(key for key, _ in steps)
                self.history.write(line + " ".join(step_text(*step, result) for step, result in zip(steps, results, strict=True)) + "\n")

    def bank(self, client, rng):
        (source, target), amount, form = rng.sample(ACCOUNTS, 2), rng.randint(1, 1000), rng.choice(["WATCH", "EXEC", "EVAL"])
        changes = [["DECRBY", source, amount], ["INCRBY", target, amount]]
        if form == "WATCH":
            looks = [["WATCH", source, target], ["MGET", source, target]]
            replies = client.pipeline(looks)
            if self.outcome_of(looks, replies) != "ok" or replies[0] != b"OK":
                return client("UNWATCH")
            changes = [["SET", source, int(replies[1][0] or 0) - amount], ["SET", target, int(replies[1][1] or 0) + amount]]
        commands = [["MULTI"], *changes, ["INCR", COUNTER], ["EXEC"]]
        if form == "EVAL":
            keys = [source, target, COUNTER][:rng.choice([0, 1, 3, 3])]
            commands = [["EVAL", TRANSFER, len(keys), *keys, source, target, COUNTER, amount]]
        with self.lock:
            self.transfers_possible += 1
        outcome = self.outcome_of(commands, client.pipeline(commands))
        with self.lock:
            self.transfers_possible -= outcome == "refused"
            self.transfers_acknowledged += outcome == "ok"
        self.audit(client)

    def audit(self, client):
        least, commands = self.transfers_acknowledged, [["MGET", COUNTER, *ACCOUNTS]]
        replies = client.pipeline(commands)
        if self.outcome_of(commands, replies) != "ok":
            return False
        transfers, *balances = (int(value or 0) for value in replies[0])
        if sum(balances) != 0 or not least <= transfers <= self.transfers_possible:
            self.problems.append("port %d shows the accounts %s, which must add up to 0, and %d transfers, of %d to %d" %
                                 (client.port, balances, transfers, least, self.transfers_possible))
        return True
