#include "server/resp/key_skimmer.h"

#include <array>
#include <catch2/catch.hpp>
#include <string>
#include <vector>

namespace cairn::server {
namespace {

std::string request_of(const std::vector<std::string>& words) {
  std::string out = "*" + std::to_string(words.size()) + "\r\n";
  for (const std::string& word : words) out += "$" + std::to_string(word.size()) + "\r\n" + word + "\r\n";
  return out;
}

TEST_CASE("skimming finds the keys of the whole commands, wherever the input ends") {
  const std::vector<std::string> commands{request_of({"GET", "a"}), request_of({"PING"}),
                                          request_of({"SET", "b\r\n$1", "*2\r\n"}), request_of({"TTL", "b\r\n$1"})};
  std::string input;
  for (const std::string& command : commands) input += command;
  const std::array<size_t, 5> keys_by_commands{0, 1, 1, 2, 2};
  for (size_t end = 0; end <= input.size(); ++end) {
    size_t whole = 0;
    size_t bytes = 0;
    while (whole < commands.size() && bytes + commands[whole].size() <= end) bytes += commands[whole++].size();
    const std::string part = input.substr(0, end);
    std::array<std::string_view, 4> keys;
    const SkimmedKeys skimmed = skim_keys(part, keys);
    CHECK(skimmed.bytes == bytes);
    REQUIRE(skimmed.keys == keys_by_commands.at(whole));
    if (skimmed.keys == 2) CHECK((keys[0] == "a" && keys[1] == "b\r\n$1"));
  }
}

TEST_CASE("skimming stops at what is long or malformed, and when it has enough") {
  const std::string get = request_of({"GET", "a"});
  std::array<std::string_view, 2> keys;
  for (const std::string& other : {std::string("PING\r\n"), std::string("*-1\r\n"), std::string("*1\r\n$\r\n"),
                                   std::string("*1\r\n$99999999999999999999999\r\n"),
                                   request_of({"SET", "b", std::string(10'000, 'v')})})
    CHECK(skim_keys(std::string(get).append(other).append(get), keys).bytes == get.size());
  CHECK(skim_keys(get + get + get, keys).bytes == 2 * get.size());
}

}  // namespace
}  // namespace cairn::server
