"""An application that keeps writing while nodes fail. It sets one key after the other, and prints each when it is stored."""
import argparse
import itertools
import logging
import os
import pathlib
import signal
import time
from typing import Any

import redis  # type: ignore[import]
from redis.cluster import ClusterNode, RedisCluster  # type: ignore[import]
from redis.sentinel import Sentinel  # type: ignore[import]

# A container that has died answers nothing, so only a timeout tells the client to look for another node.
CONNECT_TIMEOUT_S = 0.2
REPLY_TIMEOUT_S = 1
KEYS_EXPIRE_S = 3600


class ImpatientCluster(RedisCluster):  # type: ignore[misc]
    """redis-py 4 tries a dead node five times before it reads the slot map again. Two attempts are enough to follow a MOVED."""
    RedisClusterRequestTTL = 2


def connect(kind: str, nodes: list[tuple[str, int]], secrets: pathlib.Path) -> Any:
    options: dict[str, Any] = {"password": (secrets / "password").read_text().rstrip("\n"),
                               "socket_timeout": REPLY_TIMEOUT_S, "socket_connect_timeout": CONNECT_TIMEOUT_S}
    if (secrets / "ca.crt").exists():
        options.update(ssl=True, ssl_check_hostname=True, ssl_ca_certs=str(secrets / "ca.crt"))
    if kind == "sentinel":
        return Sentinel(nodes, sentinel_kwargs=options, **options).master_for("mymaster")
    return ImpatientCluster(startup_nodes=[ClusterNode(*node) for node in nodes], require_full_coverage=True, cluster_error_retry_attempts=1, **options)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("nodes", nargs="+", metavar="HOST:PORT")
    parser.add_argument("--client", choices=("cluster", "sentinel"), default="cluster")
    parser.add_argument("--secrets", type=pathlib.Path, default="/run/cairn", help="the folder with the files password and ca.crt")
    parser.add_argument("--prefix", default="example:")
    parser.add_argument("--every", type=float, default=0.5, help="seconds between two writes")
    arguments = parser.parse_args()
    nodes = [(host, int(port)) for host, _, port in (node.rpartition(":") for node in arguments.nodes)]
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))  # Process 1 of a container would ignore the signal.
    logging.disable()  # redis-py 4 logs a traceback for every MOVED.
    client = None
    for number in itertools.count(1):
        key, began = f"{arguments.prefix}{number}", time.monotonic()
        while True:  # A write that has failed may have been applied. This SET can safely be repeated.
            try:
                client = client or connect(arguments.client, nodes, arguments.secrets)
                client.set(key, number, ex=KEYS_EXPIRE_S)
                break
            except (redis.RedisError, redis.exceptions.RedisClusterException) as error:
                print(f"trying again: {error}")
                client, nodes = None, nodes[1:] + nodes[:1]  # The node that was asked first may be the dead one.
                time.sleep(0.1)
        print(f"stored {key} in {time.monotonic() - began:.3f} s")
        time.sleep(arguments.every)


if __name__ == "__main__":
    main()
