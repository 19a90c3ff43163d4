"""Clients that keep a node busy while a test does something to the cluster."""
import threading
import time

from harness.cluster import Failure, wait_for
from harness.resp import Client

ERRORS_MAX = 10


class BusyClient(threading.Thread):
    """Calls `step(client, number)` again and again, from its creation until stop_all(). A step reports a wrong reply with expect().

    With `reconnects`, each step has a new connection."""

    def __init__(self, port, step, reconnects=False):
        super().__init__(daemon=True)
        self.port, self.step, self.reconnects = port, step, reconnects
        self.done, self.longest, self.errors, self.ending = 0, 0.0, [], False
        self.start()

    def goes_on(self):
        return not self.ending and len(self.errors) < ERRORS_MAX

    def wrong_results(self):
        return self.errors

    def run(self):
        while self.goes_on():
            try:
                with Client(self.port, 30) as client:
                    self.take_step(client)
                    while self.goes_on() and not self.reconnects:
                        self.take_step(client)
            except OSError as error:
                self.errors.append("connection: %r" % error)

    def take_step(self, client):
        began = time.monotonic()
        try:
            self.step(client, self.done)
        except Failure as failure:
            self.errors.append(str(failure))
        self.longest = max(self.longest, time.monotonic() - began)
        self.done += 1


def advance_all(clients, steps, what, limit=30):
    """Waits until each client has made more than so many further steps, or has met an error."""
    marks = [client.done + steps for client in clients]
    wait_for(lambda: all(client.errors or client.done > mark for client, mark in zip(clients, marks)), what, limit)


def stop_all(clients):
    """Returns their errors."""
    for client in clients:
        client.ending = True
    for client in clients:
        client.join()
    return [error for client in clients for error in client.errors]
