import os
import sys
from datetime import timedelta

from redis import Redis
from rq import Queue, Retry, Worker, get_current_job


def job(name):
    print("ran", name, flush=True)
    if get_current_job().retries_left:
        raise RuntimeError("once")


if __name__ == "__main__":
    sys.tracebacklimit = 0  # keeps paths out of the recording
    queue = Queue(connection=Redis.from_url(os.environ["REDIS_URL"]))
    for name in ("a", "b", "flaky"):
        queue.enqueue("rq_jobs.job", name, retry=Retry(1) if name == "flaky" else None)
    queue.enqueue_in(timedelta(seconds=3), "rq_jobs.job", "delayed")
    Worker([queue], name="worker", connection=queue.connection).work(with_scheduler=True, max_jobs=5)
