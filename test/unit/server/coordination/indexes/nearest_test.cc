// KNN through packed vectors gives the hits of a scan, whatever way a write has taken.
#include <catch2/catch.hpp>

#include "base/random.h"
#include "server/cluster/planner/index_grants.h"
#include "server/commands/index/packed_vectors.h"
#include "server/commands/index/vector_cache.h"
#include "server/commands/search/query/query_vector.h"
#include "test/support/quiet_range.h"
#include "test/unit/server/commands/search/hashes.h"

namespace cairn::server {
namespace nearest_test {

template <class Element>
std::string blob_of(const std::vector<double>& elements) {
  std::string blob;
  for (const double element : elements) put_fixed(blob, static_cast<Element>(element));
  return blob;
}

std::vector<double> draw_vector(Random& random, size_t dimensions, double scale = 1) {
  std::vector<double> elements(dimensions);
  for (double& element : elements) element = (static_cast<double>(random.below(2'000'001)) / 1e6 - 1) * scale;
  return elements;
}

search::Definition index_of(const std::string& attributes) {
  const std::string words = "FT.CREATE i SCHEMA v VECTOR FLAT 6 " + attributes;
  return search::parse_definition(search::split_at(words, ' ')).value();
}

TEST_CASE("the quantized codes of a vector give correct bounds on its distance") {
  const std::string metric = GENERATE("L2", "IP", "COSINE");
  const size_t dimensions = GENERATE(1U, 3U, 17U, 384U, 32'768U);
  const search::Definition index =
      index_of("TYPE FLOAT64 DIM " + std::to_string(dimensions) + " DISTANCE_METRIC " + metric);
  const search::VectorFormat& format = index.fields[0].vector;
  SeededRandom random(dimensions);
  constexpr std::array kScales{1.0, 1.0, 0.0, 1e-9, 1e9, 1e-170, 1e140};
  for (size_t round = 0; round < 2 * kScales.size() * kScales.size(); ++round) {
    std::vector<double> first = draw_vector(random, dimensions, kScales.at(round % kScales.size()));
    std::vector<double> second = draw_vector(random, dimensions, kScales.at(round / kScales.size() % kScales.size()));
    // Equal elements round alike, and give the largest inner product.
    if (round >= kScales.size() * kScales.size()) {
      std::ranges::fill(first, first[0]);
      std::ranges::fill(second, second[0]);
    }
    search::Failure failure;
    const search::QueryVector query(index, 0, blob_of<double>(first), failure);
    search::TestHash document("d", {{"v", blob_of<double>(second)}});
    search::FieldValues values;
    values.read(document, index.fields[0]);
    search::Work work;
    const double distance = query.distance_to(values, work).value();
    std::vector<int16_t> codes(search::codes_per_vector(format));
    const double length = search::quantize_vector(format, values.items()[0], codes);
    search::DistanceBounds::Interval bounds{};
    query.bounds().compute_for_vectors(codes.data(), {&length, 1}, {&bounds, 1});
    INFO(metric << ", " << dimensions << " dimensions, round " << round);
    REQUIRE((bounds.low <= distance && distance <= bounds.high));
    if (round == 0 && metric == "COSINE") CHECK(bounds.high - bounds.low < 0.012);
  }
}

TEST_CASE("packed vectors stay within the memory budget, and are evicted under pressure") {
  const auto budget = std::make_shared<MemoryBudget>(4U << 20);
  const search::Definition index = index_of("TYPE FLOAT32 DIM 512 DISTANCE_METRIC L2");
  SeededRandom random(1);
  const std::string blob = blob_of<float>(draw_vector(random, 512));
  const std::array<std::string_view, 1> one{blob};
  indexing::VectorCache cache(budget.get());
  indexing::PackedVectors& vectors = *cache.find_or_create_field_vectors(index, 0, 0);
  std::vector<std::string> packed;
  for (int n = 0; n < 3000; ++n) {
    const std::string position = std::to_string(random.next());
    if (vectors.should_cache_vector(position, 0)) vectors.store_or_erase_vector(packed.emplace_back(position), one);
  }
  const auto used = [&] { return budget->used(MemoryConsumer::kKeyCaches); };
  CHECK((packed.size() > 700 && used() > packed.size() * 1024 && used() < (1U << 20) + (32U << 10)));

  for (size_t i = 2; i < 600; ++i) vectors.store_or_erase_vector(packed[i], {});  // This makes room.
  for (const std::string& position : {packed[0], packed[1]}) vectors.mark_known_as_indexed(position, 0);
  CHECK(vectors.is_known_as_indexed(packed[0], 0));
  vectors.mark_key_stale(packed[0], 5);
  CHECK((!vectors.is_known_as_indexed(packed[0], 5) && !vectors.is_known_as_indexed(packed[1], 4)));
  CHECK(vectors.is_known_as_indexed(packed[1], 5));
  vectors.mark_key_stale(packed[1], 5);
  CHECK((!vectors.should_cache_vector(packed[0], 4) && vectors.should_cache_vector(packed[0], 5)));
  for (const std::string& position : packed) vectors.store_or_erase_vector(position, {});
  CHECK(used() < 1024);

  cache.evict_under_memory_pressure(0);
  CHECK_FALSE(cache.empty());
  budget->set_measured(MemoryConsumer::kMemtables, budget->total());
  cache.evict_under_memory_pressure(0);
  CHECK((used() == 0 && cache.find_or_create_field_vectors(index, 0, 0) == nullptr));
}

struct Neighbourhood : test::QuietRange {
  static constexpr size_t kDimensions = 20, kKeys = 400;

  std::string any_key() { return "d" + std::to_string(random.below(kKeys)); }
  std::string any_blob(double scale = 1) { return blob_of<float>(draw_vector(random, kDimensions, scale)); }

  // A short vector is near the point of the query, which is the origin or close to it.
  Commands any_write() {
    const std::string key = any_key(), other = any_key(), near = any_blob(0.5);
    Words in_background{"HSET", key, "v", near};
    for (int n = 0; n < 60; ++n)
      in_background.insert(in_background.end(), {"f" + std::to_string(n), std::string(90, 'x')});
    const std::vector<Commands> ways{
        {{"HSET", key, "v", near, "t", "a"}},
        {{"HSET", key, "v", any_blob()}},
        {in_background},
        {long_script("redis.call('HSET', KEYS[1], 'v', redis.call('HGET', '" + other + "', 'v') or '')", key)},
        {{"HSET", key, "v", near, "n", "no number"}},
        {{"HDEL", key, "n", random.chance(0.3) ? "v" : "t"}},
        {{"DEL", key}},
        {{"RENAME", key, other}},
        {{"COPY", key, other, "REPLACE"}},
        {{"HSET", key, "v", near}, {"PEXPIRE", key, "1"}},
        {{"HSET", key, "v", near, "hidden", "1"}, {"HPEXPIRE", key, "1", "FIELDS", "1", "hidden"}},
        {{"MULTI"}, {"HSET", key, "v", near}, {"DEL", other}, {"EXEC"}}};
    return ways.at(random.below(ways.size()));
  }

  SeededRandom random{1};
};

TEST_CASE_METHOD(Neighbourhood, "KNN through packed vectors finds the hits of a scan") {
  Session &writer = client(leader()), &reader = client(follower());
  REQUIRE(last_reply(writer, {{"FT.CREATE", "i", "FILTER", "!exists(@hidden)", "SCHEMA", "t", "TAG", "n", "NUMERIC",
                               "v", "VECTOR", "FLAT", "6", "TYPE", "FLOAT32", "DIM", "20", "DISTANCE_METRIC", "L2"}}) ==
          "+OK\r\n");
  for (int round = 0; round < 150; ++round) {
    if (round % 100 == 0) {
      Commands anew{{"MULTI"}, {"FLUSHDB"}, {"EXEC"}};
      for (size_t n = 0; n < kKeys; ++n)
        anew.push_back({"HSET", "d" + std::to_string(n), "v", any_blob(), "t", n % 3 == 0 ? "a" : "b"});
      last_reply(writer, anew);
    }
    const std::string filter = std::array{"*", "*", "@t:{a}", "-@t:{b}"}.at(random.below(4));
    const std::string count = std::array{"1", "10", "70"}.at(random.below(3));
    Words query{"FT.SEARCH",
                "i",
                "(" + filter + ")=>[KNN " + count + " @v $p]",
                "RETURN",
                "1",
                "__v_score",
                "LIMIT",
                "0",
                count,
                "PARAMS",
                "2",
                "p",
                any_blob(round % 5 == 0 ? 0 : 0.1)};
    // Queries run beside the writes, so that they might pack what is not committed or not applied yet.
    const Commands writes = any_write();
    send(writer, writes);
    send(reader, Commands(8, query));
    replies(writer, writes.size());
    replies(reader, 8);
    h.run_for(5 * kMillisecond);
    if (round % 20 == 19) replica(leader()).tablet().flush();
    const std::string packed = last_reply(reader, {query});
    query.emplace_back("BYSCAN");
    INFO("round " << round << ": " << query[2]);
    REQUIRE(packed.starts_with('*'));
    REQUIRE(packed == last_reply(reader, {query}));
  }
}

}  // namespace nearest_test
}  // namespace cairn::server
