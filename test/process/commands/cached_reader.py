"""cached_reader.py PORT... reads through the client-side cache of redis-py 7 or later, at the master that these sentinels name.

For each line of its input, it prints the value of the key `price`."""
import sys

from redis import Redis
from redis.backoff import NoBackoff
from redis.cache import CacheConfig
from redis.exceptions import RedisError
from redis.retry import Retry
from redis.sentinel import Sentinel

NO_RETRY = {"retry": Retry(NoBackoff(), 0)}
sentinel = Sentinel([("127.0.0.1", int(port)) for port in sys.argv[1:]], sentinel_kwargs=NO_RETRY)
client = None
for _ in sys.stdin:
    try:
        # With a cache, the pool of master_for() expects port 6379, and closes other connections after each command.
        client = client or Redis(*sentinel.discover_master("mymaster"), protocol=3, cache_config=CacheConfig(), **NO_RETRY)
        print(client.get("price").decode(), flush=True)
    except RedisError as error:
        client = None
        print("error", error, flush=True)
