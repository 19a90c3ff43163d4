"""Clients of every node that move money between accounts of several ranges, and count their own transfers."""
import random
import threading

from harness.cluster import expect, wait_for
from harness.resp import Client, Error

ACCOUNTS = ["account:%d" % number for number in range(20)]
TRANSFER = "redis.call('DECR', KEYS[1]) redis.call('INCR', KEYS[2]) return redis.call('INCR', KEYS[3])"


class Bank:
    """All accounts begin at 0. A transfer that ran twice would keep their sum, so each also counts itself."""

    def __init__(self, ports, clients_per_node=3):
        self.down = set()  # The ports of nodes that are being stopped. Their clients may get errors.
        self.problems, self.transfers, self.over = [], 0, threading.Event()
        self.threads = [threading.Thread(target=self.work, args=(number, port), daemon=True)
                        for number, port in enumerate(ports * clients_per_node)]
        for thread in self.threads:
            thread.start()

    def work(self, number, port):
        rng, least, most = random.Random(number), 0, 0
        while not self.over.wait(0.02):
            try:
                with Client(port, 30) as client:
                    while port not in self.down and not self.over.is_set():
                        most += 1
                        count = self.checked(port, client("EVAL", TRANSFER, 3, *rng.sample(ACCOUNTS, 2), "count:%d" % number))
                        if not least < count <= most:
                            self.problems.append("transfer %d of a client is none of %d to %d" % (count, least + 1, most))
                        least = most = count
                        self.transfers += 1
                        self.audit(self.checked(port, client("MGET", *ACCOUNTS)))
            except OSError as error:
                if port not in self.down:
                    self.problems.append("port %d: %r" % (port, error))

    @staticmethod
    def checked(port, reply):
        if isinstance(reply, Error):
            raise ConnectionError("port %d has answered %s" % (port, reply))
        return reply

    def audit(self, balances):
        total = sum(int(balance or 0) for balance in balances)
        if total != 0:
            self.problems.append("the accounts add up to %d" % total)

    def await_transfers(self, count=300):
        goal = self.transfers + count
        wait_for(lambda: self.problems or self.transfers >= goal, "%d more transfers" % count, 60)
        expect(not self.problems, self.problems[:3])

    def close(self):
        self.over.set()
        for thread in self.threads:
            thread.join()
        print("  %d transfers, %d problems" % (self.transfers, len(self.problems)))
        expect(not self.problems, self.problems[:3])
