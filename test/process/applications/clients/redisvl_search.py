"""redisvl_search.py PORT START: an application of RedisVL. At its second START it finds the indexes and the data of the first."""
import sys
import zlib

from redisvl.extensions.cache.llm import SemanticCache
from redisvl.extensions.message_history import SemanticMessageHistory
from redisvl.extensions.router import Route, SemanticRouter
from redisvl.index import SearchIndex
from redisvl.query import VectorQuery
from redisvl.query.filter import Tag
from redisvl.utils.vectorize import CustomVectorizer

url, is_first = "redis://127.0.0.1:" + sys.argv[1], sys.argv[2] == "1"


def embed(text, **_):
    """Texts with the same words are near."""
    return [float(sum(zlib.crc32(word.encode()) % 32 == place for word in text.split())) for place in range(32)]


common = {"redis_url": url, "vectorizer": CustomVectorizer(embed)}
cache, history = SemanticCache("answers", **common), SemanticMessageHistory("chat", session_tag="ada", **common)
router = SemanticRouter("topics", [Route(name="huts", references=["old stone hut"]), Route(name="rivers", references=["wide cold river"])], **common)
index = SearchIndex.from_dict({"index": {"name": "passages", "prefix": "passage", "stopwords": ["zu", "ab"]}, "fields": [
    {"name": "kind", "type": "tag"}, {"name": "text", "type": "text", "attrs": {"weight": 2, "no_stem": True}},
    {"name": "look", "type": "vector", "attrs": {"dims": 32, "algorithm": "hnsw"}}]}, redis_url=url)
if is_first:
    cache.store("where is the hut", "on the ridge")
    history.add_message({"role": "user", "content": "the bridge is closed"})
    index.create()
    index.load([{"kind": "hut", "text": text, "look": common["vectorizer"].embed(text, as_buffer=True)} for text in ("old stone hut", "new inn")])

assert SearchIndex.from_existing("passages", redis_url=url).schema.to_dict() == index.schema.to_dict()
assert [hit["response"] for hit in cache.check("where is the hut")] == ["on the ridge"]
assert history.get_relevant("the bridge is closed", as_text=True) == ["the bridge is closed"]
assert router("wide cold river").name == "rivers"
assert index.query(VectorQuery(embed("stone hut"), "look", ["text"], Tag("kind") == "hut", num_results=1))[0]["text"] == "old stone hut"
assert int(index.info()["num_docs"]) == 2
print("done")
