"""Django's cache. One thread writes, and another checks what get_many() shows."""
import threading

import django
from django.conf import settings
from django.core.cache import cache

from common import PORTS, repeat, say

# Django has its own backend since version 4.
BACKEND = "django.core.cache.backends.redis.RedisCache" if django.VERSION >= (4,) else "django_redis.cache.RedisCache"
settings.configure(CACHES={"default": {"BACKEND": BACKEND, "LOCATION": "redis://127.0.0.1:%d/1" % PORTS[0]}})
PAGES = ["page%d" % i for i in range(8)]


def expect(feature, got, wanted):
    say(*(("ok", feature) if got == wanted else ("wrong", feature, "gave", got, "and not", wanted)))


def write(n):
    pages = dict.fromkeys(PAGES, {"version": n})
    cache.set_many(pages, 300)
    expect("many", cache.get_many(PAGES), pages)
    if n % 3 == 0:
        cache.delete_many(PAGES)
        expect("many", cache.get_many(PAGES), {})
    expect("add", [cache.add("once%d" % n, value) for value in "ab"] + [cache.touch("once%d" % n, 60)], [True, False, True])
    expect("counter", cache.incr("visits"), n + 1)


def read(_):
    pages = list(cache.get_many(PAGES).values())
    if pages and pages != pages[:1] * len(PAGES):
        say("wrong", "get_many shows a part of a set_many or delete_many:", pages)


cache.set("visits", 0, None)
threading.Thread(target=repeat, args=(0.02, read), daemon=True).start()
repeat(0.05, write)
