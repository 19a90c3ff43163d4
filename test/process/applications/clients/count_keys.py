"""count_keys.py PORT: the cluster client of redis-py writes 60 keys, and prints what it counts over all masters."""
import json
import sys

import redis

LIBRARY = "#!lua name=shop\nredis.register_function('price', function() return 7 end)"

client = redis.RedisCluster(host="127.0.0.1", port=int(sys.argv[1]), socket_timeout=10)
assert list(client.function_load(LIBRARY).values()) == [b"shop"] * 3
listeners = [client.pubsub(node=node) for node in client.get_primaries()]
for listener in listeners:
    listener.subscribe("__keyevent@0__:set", "end")
    assert listener.get_message(timeout=10) and listener.get_message(timeout=10)
assert client.pubsub_numsub("end", target_nodes="all")[0][1] == 3
for i in range(60):
    client.set("user:%d" % i, i)
events = []
while len(events) < 60:
    events += filter(None, (listener.get_message(timeout=0.01) for listener in listeners))
client.publish("end", "")
for listener in listeners:
    events += iter(lambda: (message := listener.get_message(timeout=10))["channel"] != b"end" and message, False)
assert sorted(event["data"] for event in events) == sorted(client.keys(target_nodes="primaries")), len(events)
print(json.dumps([client.dbsize(target_nodes="primaries"), len(client.keys(target_nodes="primaries")), len(list(client.scan_iter()))]))
