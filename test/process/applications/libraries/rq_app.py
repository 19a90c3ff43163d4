"""rq_app.py worker|producer"""
import sys
import time
from datetime import timedelta

from redis import Redis
from rq import Queue, Retry, Worker, get_current_job

from common import PORTS, repeat, say


def job(kind, n):
    if kind == "retried" and get_current_job().retries_left == 2:
        raise RuntimeError("once")
    say("ran", kind, n)
    return n


def submit(n):
    queue.enqueue_in(timedelta(seconds=1), "rq_app.job", "delayed", n)
    say("sent", "delayed", n)
    for kind in ("retried", "plain"):
        last = queue.enqueue("rq_app.job", kind, n, retry=Retry(2))
        say("sent", kind, n)
    end = time.monotonic() + 10
    while not last.is_finished and time.monotonic() < end:
        time.sleep(0.05)
    if last.return_value() == n:
        say("ok", "result")


if __name__ == "__main__":
    queue = Queue(connection=Redis("127.0.0.1", PORTS[0]))
    if sys.argv[1] == "worker":
        Worker([queue], connection=queue.connection).work(with_scheduler=True, logging_level="WARNING")
    else:
        repeat(0.2, submit)
