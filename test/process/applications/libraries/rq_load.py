"""rq_load.py QUEUE SECONDS: a producer and workers that do not fork keep a queue busy. It prints the counts that scripts/bench reads."""
import json
import multiprocessing
import os
import sys
import time

from redis import Redis
from rq import Queue, SimpleWorker

WORKERS = 2
JOBS_MAX = 1 << 20
shared = {}


def job(number):
    with shared["done"].get_lock():
        shared["runs"][number] += 1
        shared["done"].value += 1


def queue_named(name):
    return Queue(name, connection=Redis("127.0.0.1", int(os.environ["PORT"])))


def work(name):
    queue = queue_named(name)
    SimpleWorker([queue], connection=queue.connection).work(logging_level="WARNING")


def main(name, seconds):
    runs, done = multiprocessing.RawArray("b", JOBS_MAX), multiprocessing.Value("i")
    shared.update(runs=runs, done=done)
    workers = [multiprocessing.Process(target=work, args=(name,), daemon=True) for _ in range(WORKERS)]
    for worker in workers:
        worker.start()
    queue, added, end = queue_named(name), 0, time.monotonic() + seconds
    while time.monotonic() < end:
        if added - done.value > 20:
            time.sleep(0.005)
            continue
        queue.enqueue("rq_load.job", added, result_ttl=5)
        added += 1
    in_time = done.value
    while done.value < added and time.monotonic() < end + 40:
        time.sleep(0.005)
    errors = sum(not worker.is_alive() for worker in workers) + queue.failed_job_registry.count
    for worker in workers:
        worker.kill()
    print(json.dumps({"jobs": in_time, "errors": errors, "lost": runs[:added].count(0), "twice": sum(count > 1 for count in runs[:added])}))


if __name__ == "__main__":
    import rq_load  # The workers find job() under this name.
    rq_load.main(sys.argv[1], float(sys.argv[2]))
