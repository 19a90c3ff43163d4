"""sentinel_app.py redis-py|worker|producer

Finds its node through SENTINEL; the worker and the producer are Celery's. With CA it uses TLS, PASSWORD, and the user `sentinel`
for its sentinels."""
import os
import ssl
import sys

from common import PORTS, make_pool_locks_reentrant, repeat, say

NAME = "mymaster"
PASSWORD = os.environ.get("PASSWORD")
TLS = {"ssl_ca_certs": os.environ["CA"], "ssl_cert_reqs": ssl.CERT_REQUIRED} if "CA" in os.environ else {}
FOR_SENTINELS = {"ssl": True, **TLS, "username": "sentinel", "password": os.environ["SENTINEL_PASSWORD"]} if TLS else {}


def count():
    from redis.backoff import NoBackoff
    from redis.retry import Retry
    from redis.sentinel import Sentinel
    no_retry = {"retry": Retry(NoBackoff(), 0)}  # From release 6 on, redis-py would try a dead sentinel again for seconds.
    sentinel = Sentinel([("127.0.0.1", port) for port in PORTS], min_other_sentinels=2, sentinel_kwargs={**FOR_SENTINELS, **no_retry})
    options = {"password": PASSWORD, "ssl": bool(TLS), **TLS}
    master, replica = sentinel.master_for(NAME, client_name="redis-py", **options), sentinel.slave_for(NAME, **options)
    values = [0]

    def write(_):
        value = master.incr("redis-py")
        say(*(("ok", "write") if value > values[-1] else ("wrong", "the counter went from", values[-1], "to", value)))
        values[-1] = value
        if int(replica.get("redis-py")) < value:
            say("wrong", "a replica lacks the write of", value)
    repeat(0.02, write)


def celery(role):
    from celery import Celery
    make_pool_locks_reentrant()
    url = ";".join("sentinel://%s127.0.0.1:%d" % (":%s@" % PASSWORD if PASSWORD else "", port) for port in PORTS)
    options = {"master_name": NAME, "sentinel_kwargs": FOR_SENTINELS}
    app = Celery("app", broker=url, backend=url)
    app.conf.update(worker_redirect_stdouts=False, broker_transport_options=options, result_backend_transport_options=options,
                    broker_use_ssl=TLS or None, redis_backend_use_ssl=TLS or None)

    @app.task(name="job")
    def job(n):
        say("ok", "write")
        return n

    earlier, oldest_since = [], [0]

    def submit(n):
        earlier.append((n, job.delay(n)))
        # A slow worker may lag behind by any number of jobs. A kill may lose the oldest one, so that gets only 20 looks.
        while earlier:
            number, result = earlier[0]
            if result.successful():
                say(*(("ok", "result") if result.result == number else ("wrong", "job", number, "gave", result.result)))
            elif n < oldest_since[0] + 20:
                break
            del earlier[0]
            oldest_since[0] = n

    if role == "worker":
        app.worker_main(["--quiet", "worker", "--concurrency=1", "--without-mingle"])
    else:
        repeat(0.05, submit)


if sys.argv[1] == "redis-py":
    count()
else:
    celery(sys.argv[1])
