#include "test/sim/crossing/contents.h"

#include <fmt/format.h>

namespace cairn::sim::crossing {
namespace {

std::vector<Words> reads_of(const std::string& key, std::string_view type) {
  if (type == "hash") return {{"HGETALL", key}, {"HPEXPIRETIME", key, "FIELDS", "4", "a", "b", "c", "1"}};
  if (type == "list") return {{"LRANGE", key, "0", "-1"}, {"LLEN", key}};
  if (type == "set") return {{"SMEMBERS", key}, {"SCARD", key}};
  if (type == "zset") return {{"ZRANGE", key, "0", "-1", "WITHSCORES"}, {"ZCARD", key}};
  if (type == "stream") return {{"XRANGE", key, "-", "+"}, {"XLEN", key}, {"XINFO", "STREAM", key, "FULL"}};
  if (type == "TSDB-TYPE") return {{"TS.RANGE", key, "-", "+", "LATEST"}, {"TS.INFO", key}};
  if (type == "ReJSON-RL") return {{"JSON.GET", key}};
  if (type == "MBbloom--") return {{"DUMP", key}, {"BF.MEXISTS", key, "a", "b", "c"}};
  if (type == "string" || type == "none") return {{"GET", key}};
  throw Violation(fmt::format("contents.cc cannot read a key of the type {}", type));
}

std::string first_difference(Connection& subject, Connection& plain, const std::vector<Words>& reads) {
  const std::vector<Reply> got = subject.ask_all(reads), expected = plain.ask_all(reads);
  for (size_t i = 0; i < reads.size(); ++i) {
    if (!Command(reads[i]).agree(got[i], expected[i]))
      return fmt::format("afterwards {} answers {}; on the plain path: {}", to_text(reads[i]), to_text(got[i]),
                         to_text(expected[i]));
  }
  return {};
}

std::string difference_of_keys(Connection& subject, Connection& plain, const std::set<std::string>& keys) {
  std::vector<Words> reads;
  for (const std::string& key : keys) {
    for (Words& read : reads_of(key, plain.require({"TYPE", key}).text)) reads.push_back(std::move(read));
    reads.push_back({"PEXPIRETIME", key});
  }
  return first_difference(subject, plain, reads);
}

std::string difference_of_index(Connection& subject, Connection& plain) {
  if (subject.require({"FT._LIST"}).items.empty()) return first_difference(subject, plain, {{"FT._LIST"}});
  std::vector<Words> queries;
  for (const char* query : {"*", "@a:{0}", "@a:{1}", "@b:{1}", "@n:[-5 5]", "ismissing(@a)"}) {
    queries.push_back({"FT.SEARCH", std::string(kIndexName), query, "NOCONTENT"});
    queries.push_back({"FT.SEARCH", std::string(kIndexName), query, "NOCONTENT", "BYSCAN"});
  }
  const std::vector<Reply> replies = subject.ask_all(queries);
  for (size_t i = 0; i < queries.size(); i += 2) {
    if (replies[i].error() || !Command(queries[i]).agree(replies[i], replies[i + 1]))
      return fmt::format("afterwards {} answers {}; by scan: {}", to_text(queries[i]), to_text(replies[i]),
                         to_text(replies[i + 1]));
  }
  return {};
}

std::set<std::string> keys_of(Connection& connection) {
  std::set<std::string> keys;
  for (const Reply& key : connection.require({"KEYS", "*"}).items) keys.insert(key.text);
  return keys;
}

std::string difference_in(Stage& stage, uint32_t number, uint32_t plain_number, const std::set<std::string>* chosen) {
  const auto subject = stage.connect(number), plain = stage.connect_plain(plain_number);
  std::set<std::string> got = keys_of(*subject), expected = keys_of(*plain);
  const size_t listed = got.size();
  // It may be in another keyspace.
  got.erase(std::string(kStranger));
  expected.erase(std::string(kStranger));
  if (got != expected) {
    return fmt::format("afterwards {} has the keys {}; on the plain path: {}", number,
                       to_text({got.begin(), got.end()}), to_text({expected.begin(), expected.end()}));
  }
  // Keys that have expired go by themselves. A convergent range counts them until they are purged.
  const auto counted = [&] { return std::cmp_equal(subject->require({"DBSIZE"}).number, listed); };
  for (int looks = 0; !stage.convergent() && !counted(); stage.subject().run_for(250 * kMillisecond)) {
    if (++looks == 20) return "DBSIZE goes on counting keys that KEYS does not list";
  }
  if (chosen != nullptr) std::erase_if(expected, [&](const std::string& key) { return !chosen->contains(key); });
  const std::string difference = difference_of_keys(*subject, *plain, expected);
  return difference.empty() && stage.indexed() ? difference_of_index(*subject, *plain) : difference;
}
}  // namespace

std::string difference_of_contents(Stage& stage, uint32_t selected, const std::set<std::string>* keys) {
  std::string difference = difference_in(stage, stage.number(), stage.plain_number(), keys);
  if (difference.empty() && stage.has_databases())
    difference = difference_in(stage, Stage::kSpareDatabase, Stage::kSpareDatabase, keys);
  if (difference.empty() && (keys == nullptr || keys->contains(std::string(kStranger))))
    difference = difference_of_keys(*stage.connect(selected), *stage.connect_plain(stage.plain_number()),
                                    {std::string(kStranger)});
  return difference;
}

}  // namespace cairn::sim::crossing
