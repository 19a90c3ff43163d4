"""redis_py_series.py plain|cluster PORT: the time series of redis-py, as its users call them."""
import sys

import redis

mode, port = sys.argv[1], int(sys.argv[2])
client = (redis.RedisCluster if mode == "cluster" else redis.Redis)(host="127.0.0.1", port=port, decode_responses=True)
ts = client.ts()
rooms = [f"py:{mode}:{room}" for room in ("attic", "cellar", "hall", "kitchen")]
mine = [f"test=py-{mode}"]


def equal(got, wanted):
    assert got == wanted, f"{got!r} is not {wanted!r}"


for floor, room in enumerate(rooms):
    equal(ts.create(room, retention_msecs=10**9, labels={"test": f"py-{mode}", "floor": floor % 2}, duplicate_policy="last"), True)
    for time in range(10, 50, 10):
        equal(ts.add(room, time, floor + time / 4), time)
attic = rooms[0]
equal(ts.madd([(attic, 50, 1.5), (attic, 5, -2)]), [50, 5])
equal(ts.get(attic), (50, 1.5))
equal(ts.range(attic, 0, 20), [(5, -2.0), (10, 2.5), (20, 5.0)])
equal(ts.revrange(attic, "-", "+", count=2), [(50, 1.5), (40, 10.0)])
equal(ts.range(attic, 0, 100, aggregation_type="max", bucket_size_msec=25, filter_by_min_value=0, filter_by_max_value=9),
      [(0, 5.0), (25, 7.5), (50, 1.5)])
equal(ts.delete(attic, 0, 5), 1)
equal(ts.incrby(attic, 2, timestamp=60), 60)
equal(ts.decrby(attic, 0.5, timestamp=60), 60)
equal(ts.get(attic), (60, 3.0))
equal(ts.alter(attic, retention_msecs=10**8), True)
info = ts.info(attic)
# Newer releases of redis-py have renamed these two fields.
first, last = (info.first_timestamp, info.last_timestamp) if hasattr(info, "last_timestamp") else (info.first_time_stamp, info.lastTimeStamp)
equal((info.total_samples, info.retention_msecs, first, last, info.duplicate_policy, info.labels),
      (6, 10**8, 10, 60, "last", {"test": f"py-{mode}", "floor": "0"}))

hourly = "{%s}:avg" % attic
ts.create(hourly)
equal(ts.createrule(attic, hourly, "avg", 100), True)
ts.madd([(attic, 110, 1), (attic, 120, 2), (attic, 200, 9)])
equal(ts.range(hourly, "-", "+"), [(100, 1.5)])
equal(ts.info(hourly).source_key, attic)
equal(ts.deleterule(attic, hourly), True)
try:
    ts.add(hourly, 100, 7)
    equal("no error", "an error")
except redis.ResponseError as error:
    equal("BLOCK" in str(error), True)

if mode == "plain":  # This release of RedisCluster looks for a key in these commands.
    equal(ts.queryindex(mine + ["floor=1"]), [rooms[1], rooms[3]])
    equal(ts.mget(mine + ["floor=1"], with_labels=True)[0], {rooms[1]: [{"test": "py-plain", "floor": "1"}, 40, 11.0]})
    equal(ts.mrange(10, 10, mine), [{room: [{}, [(10, floor + 2.5)]]} for floor, room in enumerate(rooms)])
    equal(ts.mrevrange(10, 20, mine, groupby="floor", reduce="sum"),
          [{"floor=0": [{}, [(20, 12.0), (10, 7.0)]]}, {"floor=1": [{}, [(20, 14.0), (10, 9.0)]]}])
    pipeline = ts.pipeline()
    pipeline.add(attic, 300, 4).get(attic)
    equal(pipeline.execute(), [300, (300, 4.0)])
print("done")
