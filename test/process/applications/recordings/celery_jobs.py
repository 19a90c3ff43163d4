import os
import signal
import sys

from celery import Celery

sys.tracebacklimit = 0  # keeps paths out of the recording
app = Celery("app", broker=os.environ["REDIS_URL"], backend=os.environ["REDIS_URL"])
app.conf.worker_redirect_stdouts = False


@app.task(bind=True)
def job(self, name):
    print("ran", name)
    if name == "flaky" and not self.request.retries:
        raise self.retry(countdown=1)
    if name == "delayed":
        os.kill(os.getpid(), signal.SIGTERM)


for name in ("a", "b", "flaky"):
    job.delay(name)
job.apply_async(["delayed"], countdown=10)
app.worker_main(["worker", "--pool=solo"])
