"""django_patterns.py PORT fill|delete: fills a cache of django-redis, or deletes from it and prints what is left."""
import sys

from django.conf import settings
from django.core.cache import cache

settings.configure(CACHES={"default": {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": "redis://127.0.0.1:%s/0" % sys.argv[1]}})
NAMES = ["%s/%d" % (kind, number) for kind in ("page", "user") for number in range(300)]

if sys.argv[2] == "fill":
    cache.set_many(dict.fromkeys(NAMES, "value"), 3600)
else:
    print("listed:", len(cache.keys("*")), len(set(cache.iter_keys("page/*"))))
    for pattern in ("page/1*", "*/2?"):
        print("deleted by %s:" % pattern, cache.delete_pattern(pattern), "left:", len(cache.get_many(NAMES)))
    cache.clear()
    print("after clear:", len(cache.get_many(NAMES)))
