"""redis_py_tls.py CA PORT: redis-py over TLS, as a plain client and as a cluster client."""
import sys

import redis

options = {"host": "127.0.0.1", "port": int(sys.argv[2]), "ssl": True, "ssl_ca_certs": sys.argv[1], "ssl_check_hostname": True}
for mode, client in (("plain", redis.Redis(**options)), ("cluster", redis.RedisCluster(**options))):
    keys = ["py-%s-%d" % (mode, i) for i in range(40)]
    for key in keys:
        client.set(key, key)
    assert [client.get(key) for key in keys] == [key.encode() for key in keys], mode
    assert sorted(client.scan_iter("py-%s-*" % mode)) == sorted(key.encode() for key in keys), mode
print("nodes", len(client.get_nodes()))
