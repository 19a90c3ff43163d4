"""redis_py_search.py PORT RESP: `ft()` of redis-py, as its users call it. RESP 3 needs release 5 or later."""
import sys

import redis
from redis.commands.search import reducers
from redis.commands.search.aggregation import AggregateRequest, Desc
from redis.commands.search.field import GeoField, NumericField, TagField, TextField
from redis.commands.search.query import GeoFilter, NumericFilter, Query

try:
    from redis.commands.search.index_definition import IndexDefinition, IndexType
except ImportError:  # before release 6
    from redis.commands.search.indexDefinition import IndexDefinition, IndexType

port, resp = int(sys.argv[1]), int(sys.argv[2])
client = redis.Redis(host="127.0.0.1", port=port, decode_responses=True, **({"protocol": resp} if redis.VERSION[0] >= 5 else {}))
ft = client.ft("huts")
HUTS = {"hut:1": {"name": "Old stone hut", "kind": "hut,open", "beds": "12", "place": "11.0,47.0"},
        "hut:2": {"name": "Stone bridge inn", "kind": "inn,open", "beds": "40", "place": "11.01,47.0"},
        "hut:3": {"name": "Hut of the north ridge", "kind": "hut", "beds": "8", "place": "12.0,46.0"}}


def equal(got, wanted):
    assert got == wanted, f"{got!r} is not {wanted!r}"


def fails(call, words):
    try:
        call()
    except redis.ResponseError as error:
        assert words in str(error), error
    else:
        raise AssertionError(f"no error with {words!r}")


def search(query, **parameters):
    """(total, {key: fields}). Some releases hand a reply of RESP3 over as it comes."""
    result = ft.search(query, query_params=parameters or None)
    if isinstance(result, dict):
        return result["total_results"], {hit["id"]: hit.get("extra_attributes", {}) for hit in result["results"]}
    return result.total, {doc.id: {name: value for name, value in vars(doc).items() if name not in ("id", "payload")} for doc in result.docs}


def keys(query, **parameters):
    return list(search(query, **parameters)[1])


def rows(request):
    result = ft.aggregate(request)
    if isinstance(result, dict):
        return [row["extra_attributes"] for row in result["results"]]
    return [dict(zip(row[::2], row[1::2])) for row in result.rows]


def create():
    fields = [TextField("name", weight=2.0), TagField("kind"), NumericField("beds", sortable=True), GeoField("place")]
    return ft.create_index(fields, definition=IndexDefinition(prefix=["hut:"], index_type=IndexType.HASH))


fails(ft.info, "Unknown index name")
client.hset("hut:1", mapping=HUTS["hut:1"])
equal(create(), "OK")
fails(create, "Index already exists")
for key, hut in HUTS.items():
    client.hset(key, mapping=hut)
info = ft.info()
equal((info["index_name"], int(info["num_docs"]), len(info["attributes"])), ("huts", 3, 4))

equal(search("stone"), (2, {key: HUTS[key] for key in ("hut:1", "hut:2")}))
equal(search(Query("*").sort_by("beds", asc=False).paging(1, 1).return_fields("beds")), (3, {"hut:1": {"beds": "12"}}))
equal(search(Query("@kind:{hut}").return_field("beds", as_field="places"))[1], {"hut:1": {"places": "12"}, "hut:3": {"places": "8"}})
equal(search(Query("@kind:{open} -inn").no_content().verbatim()), (1, {"hut:1": {}}))
equal(keys(Query("@beds:[$low +inf] @kind:{$kind}").dialect(2), low=10, kind="hut"), ["hut:1"])
equal(keys(Query("*").add_filter(NumericFilter("beds", 8, NumericFilter.INF, minExclusive=True))), ["hut:1", "hut:2"])
equal(keys(Query("hut").add_filter(GeoFilter("place", 11, 47, 5, GeoFilter.KILOMETERS))), ["hut:1"])
equal(keys(Query("sto*").limit_ids("hut:2", "hut:3").limit_fields("name")), ["hut:2"])
equal(keys('"north ridge"'), ["hut:3"])
fails(lambda: ft.search(Query("stone").with_scores()), "does not support")

request = (AggregateRequest("*").load("@beds").apply(large="@beds > 10")
           .group_by("@large", reducers.count().alias("huts"), reducers.avg("@beds").alias("mean")).sort_by(Desc("@huts")).limit(0, 5))
equal(rows(request), [{"large": "1", "huts": "2", "mean": "26"}, {"large": "0", "huts": "1", "mean": "8"}])
equal(sorted(ft.tagvals("kind")), ["hut", "inn", "open"])
equal("stone" in ft.explain("stone @beds:[1 5]"), True)

equal(ft.dropindex(), "OK")
equal(client.exists(*HUTS), 3)
create()
equal(ft.dropindex(delete_documents=True), "OK")
equal(client.exists(*HUTS), 0)
print("done")
