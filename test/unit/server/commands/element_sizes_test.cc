// The cost of a command as one element of its value grows. string_rows_test.cc checks the same for strings, and
// `cairn-bench growth` varies the number of elements.
#include <catch2/catch.hpp>

#include "test/support/command_lines.h"

namespace cairn::server {
namespace {

TEST_CASE("a command on a small element reads and logs a bounded number of bytes, however large its neighbour is") {
  constexpr size_t kBytesMax = size_t{3} * 4096;  // A command may read a packed value more than once.
  const std::string large(GENERATE(3000U, 20'000U, 900'000U), 'x');
  struct Type {
    std::vector<std::string> create;
    std::vector<std::string> lines;
  };
  std::vector<Type> types{
      {{"HSET", "k", "large", large},
       {"HSET k a 1 b 2", "HINCRBY k a 1", "HGET k a", "HEXISTS k b", "HLEN k", "HDEL k b"}},
      {{"RPUSH", "k", large}, {"RPUSH k a b c", "LINDEX k 1", "LSET k 2 d", "LRANGE k 1 2", "RPOP k", "LTRIM k 0 1"}},
      {{"SADD", "k", large}, {"SADD k a b", "SISMEMBER k a", "SCARD k", "SREM k a"}},
      {{"ZADD", "k", "0", large, "1", "first"},
       {"ZADD k 2 a 3 b", "ZINCRBY k 5 a", "ZSCORE k a", "ZRANK k b", "ZRANGE k -1 -1", "ZPOPMAX k", "ZREM k b"}},
      {{"XADD", "k", "1", "f", large},
       {"XADD k 2 f v", "XGROUP CREATE k g 1", "XREADGROUP GROUP g c STREAMS k >", "XACK k g 2", "XRANGE k 2 +",
        "XDEL k 2"}},
      {{"JSON.SET", "k", "$", R"({"n":1,"items":[],"large":")" + large + "\"}"},
       {"JSON.NUMINCRBY k $.n 1", "JSON.GET k $.n", "JSON.ARRAPPEND k $.items 7", "JSON.SET k $.n 5"}}};
  for (Type& type : types) {
    test::SessionHarness h;
    REQUIRE(!h(type.create).starts_with('-'));
    type.lines.insert(type.lines.end(), {"EXISTS k", "TYPE k", "EXPIRE k 100", "TTL k", "DEL k"});
    for (const std::string& line : type.lines) {
      INFO(line << " after " << type.create[0] << " of " << large.size() << " bytes");
      CHECK(!test::run_line(h, line).starts_with('-'));
      CHECK(h.sink.rows.read_bytes <= kBytesMax);
      CHECK(h.sink.rows.effect_bytes <= kBytesMax);
    }
  }
}

}  // namespace
}  // namespace cairn::server
