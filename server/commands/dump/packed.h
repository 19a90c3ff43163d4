// Readers for the compact containers of Redis, as RDB has them inside strings. They accept any bytes, and return false
// for malformed ones.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace cairn::server::rdb {

// The sink gets each item, and integers as decimal text. If it returns false, the reading fails.
using ItemSink = std::function<bool(std::string_view item)>;

bool read_listpack(std::string_view bytes, const ItemSink& add);
bool read_ziplist(std::string_view bytes, const ItemSink& add);
bool read_zipmap(std::string_view bytes, const ItemSink& add);
bool read_intset(std::string_view bytes, const ItemSink& add);

// Returns the decimal text of a signed integer that has at most 8 bytes.
std::string signed_integer_as_text(std::string_view little_endian);

}  // namespace cairn::server::rdb
