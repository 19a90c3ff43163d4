// The lengths that end the items of a listpack.
#include <catch2/catch.hpp>

#include "base/codec.h"
#include "server/commands/dump/packed.h"

using namespace cairn;

namespace {
// The items of a listpack with a long string and "y"; none: it is refused.
std::vector<std::string> items_around(size_t item_bytes, std::string_view back_length) {
  std::string items = "\xf0";
  put_u32(items, static_cast<uint32_t>(item_bytes - 5));
  items.resize(item_bytes, 'x');
  items.append(back_length).append("\x81y\x02\xff");
  std::string pack;
  put_u32(pack, static_cast<uint32_t>(items.size() + 6));
  put_u16(pack, 2);
  std::vector<std::string> read;
  const bool whole = server::rdb::read_listpack(pack + items, [&](std::string_view item) {
    read.emplace_back(item);
    return true;
  });
  return whole ? read : std::vector<std::string>();
}
}  // namespace

TEST_CASE("a listpack is read with the back lengths of older and of newer servers") {
  using namespace std::string_view_literals;
  const std::pair<size_t, std::string_view> forms[] = {
      {127, "\x7f"},           {128, "\x01\x80"},       {16382, "\x7f\xfe"},       {16383, "\x7f\xff"},
      {16383, "\0\xff\xff"sv}, {16384, "\x01\x80\x80"}, {2097151, "\x7f\xff\xff"}, {2097151, "\0\xff\xff\xff"sv}};
  for (const auto& [bytes, back_length] : forms) {
    const std::vector<std::string> items = items_around(bytes, back_length);
    REQUIRE(items.size() == 2);
    CHECK(items[0].size() == bytes - 5);
    CHECK(items[1] == "y");
  }
  CHECK(items_around(16383, "\x7f\xfe").empty());
  CHECK(items_around(200, "\x01").empty());
}
