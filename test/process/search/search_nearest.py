"""A check of run_search.py: KNN through packed vectors finds the hits that NumPy does."""
import random

import numpy

from harness.cluster import expect, wait_for
from harness.resp import Error
from search_cluster import Crowd, hits_of
from search_documents import equal

DIMENSIONS = 24
DISTANCES = {"L2": lambda rows, point: ((rows - point) ** 2).sum(axis=1), "IP": lambda rows, point: 1 - rows @ point,
             "COSINE": lambda rows, point: 1 - rows @ point / numpy.linalg.norm(rows, axis=1) / numpy.linalg.norm(point)}


class Corpus:
    """Hashes with a vector, a tag and a text, and what they should hold."""

    def __init__(self, keyspace, count):
        self.keyspace, self.chance, self.numbers = keyspace, random.Random(1), numpy.random.default_rng(1)
        self.keys, self.vectors = ["v:%d" % i for i in range(count)], {}
        keyspace.write([[self.put(key, self.draw())] for key in self.keys])

    def draw(self):
        return self.numbers.standard_normal(DIMENSIONS, dtype=numpy.float32)

    def put(self, key, vector):
        self.vectors[key] = vector
        return ["HSET", key, "v", vector.tobytes(), "last", key[-1], "text", "a passage of " + key]

    def nearest(self, metric, point, count, last=""):
        keys = [key for key in self.vectors if key.endswith(last)]
        distances = DISTANCES[metric](numpy.array([self.vectors[key] for key in keys], dtype=numpy.float64), point.astype(numpy.float64))
        return [keys[at] for at in numpy.argsort(distances)[:count]]

    def change_near(self, client, metric, point):
        """Takes hits away, and brings documents close that were far, each in another way."""
        first, second, third = self.nearest(metric, point, 3)
        far = self.chance.sample(sorted(set(self.keys) - {first, second, third}), 4)
        close = [self.put(key, point * numpy.float32(1.5) + self.draw() / 4) for key in far[:3]]
        self.vectors[far[3]] = self.vectors.pop(third)
        del self.vectors[first], self.vectors[second]
        for command in (close[0], ["MULTI"], close[1], ["DEL", first], ["EXEC"], ["EVAL", "redis.call(unpack(ARGV))", 0, *close[2]],
                        ["PEXPIREAT", second, 1], ["RENAME", third, far[3]], ["HSET", far[3], "last", far[3][-1]]):
            client.must(*command)

    def compare(self, rounds):
        """Each round asks through another node, before and after writes that change the answer."""
        for _ in range(rounds):
            with self.keyspace.connect() as client:
                metric, point = self.chance.choice(list(DISTANCES)), self.draw()
                for changes in (True, False):
                    for count, last in ((10, ""), (100, ""), (5, "7")):
                        query = "%s=>[KNN %d @v $p]" % ("@last:{%s}" % last if last else "*", count)
                        found = hits_of(client.must("FT.SEARCH", metric, query, "NOCONTENT", "LIMIT", 0, count, "PARAMS", 2, "p", point.tobytes()), False)[1]
                        equal(found, self.nearest(metric, point, count, last), "%s of %s" % (query, metric))
                    if changes:
                        self.change_near(client, metric, point)


def beside_numpy(shared, count, rounds):
    """KNN queries agree with NumPy under writes, splits, merges and a failover, and read only few documents."""
    keyspace = shared.keyspace(ranges=2)
    corpus, client = Corpus(keyspace, count), keyspace.connect()
    for metric in DISTANCES:
        keyspace.create(metric, "local", "v:", "last TAG text TEXT v VECTOR FLAT 6 TYPE FLOAT32 DIM %d DISTANCE_METRIC %s" % (DIMENSIONS, metric), settle=False)
    corpus.compare(rounds)
    for metric in DISTANCES:
        keyspace.settle(metric)

    def documents_read():
        asked = client.profile("L2", "*=>[KNN 10 @v $p]", "PARAMS", 2, "p", corpus.draw().tobytes())[2]
        return sum(one["documents"] for one in asked)
    wait_for(lambda: documents_read() < count / 10, "a query that reads only the nearest documents", 10)

    # These writes change no answer, but keep documents unread and writes under way.
    noise = random.Random(2)
    with Crowd(keyspace, [lambda own: own.must("HINCRBY", noise.choice(corpus.keys), "views", 1)] * 2) as crowd:
        for kind in ("split", "merge", "transfer"):
            corpus.compare(rounds)
            keyspace.reshape(corpus.chance, kind)
        corpus.compare(rounds)
        with crowd.without(keyspace.leader(keyspace.ranges()[0]["id"])):
            client = keyspace.connect()
            wait_for(lambda: not isinstance(client("FT.SEARCH", "L2", "*"), Error), "new leaders")
            corpus.compare(rounds)
    expect(len(corpus.vectors) > count / 2, "most documents are gone")
    print("  %d queries of %d vectors have the hits of NumPy" % (6 * 6 * rounds, count), flush=True)
