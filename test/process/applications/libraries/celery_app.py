"""celery_app.py worker|producer"""
import sys

from celery import Celery, exceptions

from common import PORTS, STOCK, TAG, make_pool_locks_reentrant, repeat, say

make_pool_locks_reentrant()
URL = "redis://127.0.0.1:%d" % PORTS[0]
app = Celery("app", broker=URL + "/1" * STOCK, backend=URL + "/2" * STOCK)
app.conf.update(worker_redirect_stdouts=False, task_acks_late=True)
if TAG:
    app.conf.broker_transport_options = {"global_keyprefix": TAG}


@app.task(bind=True, name="job")
def job(self, kind, n):
    if kind == "retried" and not self.request.retries:
        raise self.retry(countdown=0.1)
    say("ran", kind, n)
    return n


def value_of(result):
    """A result is stored and published. The message can die with a node, and the stored value cannot."""
    try:
        return result.get(timeout=10)
    except exceptions.TimeoutError:
        if not result.ready():
            raise
        return result.result


def submit(n):
    # On a busy machine the worker needs longer to start than a result may take.
    while n == 0 and not app.control.ping(limit=1, timeout=1):
        pass
    for kind, countdown in (("delayed", 0.3), ("retried", None), ("plain", None)):
        result = job.apply_async((kind, n), countdown=countdown)
        say("sent", kind, n)
    value = value_of(result)
    say(*(("ok", "result") if value == n else ("wrong", "job", n, "gave", value)))
    if app.control.ping(limit=1, timeout=5):
        say("ok", "ping")


if sys.argv[1] == "worker":
    app.worker_main(["--quiet", "worker", "--concurrency=1"])
else:
    repeat(0.1, submit)
