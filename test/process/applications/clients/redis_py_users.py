"""redis_py_users.py PORT USER PASSWORD: redis-py logs in by name, as a plain client and as a cluster client, and reads ACL's replies."""
import sys

import redis

user = sys.argv[2]
options = {"host": "127.0.0.1", "port": int(sys.argv[1]), "username": user, "password": sys.argv[3]}
plain = redis.Redis(**options)
for mode, client in (("plain", plain), ("cluster", redis.RedisCluster(**options))):
    keys = ["%s:py-%s-%d" % (user, mode, i) for i in range(10)]
    for key in keys:
        client.set(key, key)
    assert [client.get(key) for key in keys] == [key.encode() for key in keys], mode
    try:
        client.get("other")
        raise AssertionError(mode)
    except redis.exceptions.NoPermissionError:
        pass
assert plain.acl_whoami() == user and plain.acl_getuser(user)["enabled"]
assert any(entry["object"] == "other" and entry["client-info"]["user"] == user for entry in plain.acl_log())
