// The compact containers of Redis, as RDB has them inside strings. Foreign bytes are fine: false means malformed.
#pragma once

#include <functional>
#include <string>
#include <string_view>

namespace cairn::server::rdb {

// Integers come as decimal text. With false the reading ends, and fails.
using ItemSink = std::function<bool(std::string_view item)>;

bool read_listpack(std::string_view bytes, const ItemSink& add);
bool read_ziplist(std::string_view bytes, const ItemSink& add);
bool read_zipmap(std::string_view bytes, const ItemSink& add);
bool read_intset(std::string_view bytes, const ItemSink& add);

bool expand_lzf(std::string_view bytes, size_t length, std::string& out);
// Returns the decimal text of a signed integer that has at most 8 bytes.
std::string signed_text(std::string_view little_endian);

}  // namespace cairn::server::rdb
