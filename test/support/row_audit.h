// Looks at all rows of a range in their order, for rows that no key owns, for missing chunks and for wrong marks.
#pragma once

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "server/commands/rows/row_format.h"
#include "server/commands/rows/string_layout.h"
#include "sharding/key_encoding.h"

namespace cairn::test {

class RowAudit {
 public:
  void see(std::string_view row_key, std::string_view value) {
    const auto key = sharding::decode_row_key(row_key);
    if (!key) return;
    if (key->user_key != user_key_) end_key({});
    user_key_ = key->user_key;
    marked_ |= key->kind == sharding::RowKind::kMark;
    if (key->kind == sharding::RowKind::kCollection || key->kind == sharding::RowKind::kElement ||
        key->kind == sharding::RowKind::kBlock)
      versions_.insert(key->version);
    if (key->kind == sharding::RowKind::kChunk) chunks_.insert({key->owner, key->version});
    if (key->kind == sharding::RowKind::kChunk) ++chunk_rows_;
    if (server::ElementValue field; key->kind == sharding::RowKind::kElement &&
                                    decode_element(server::Encoding::kExplodedHash, value, field) && field.chunked)
      named_.insert({key->version, field.version});
    if (server::MetaRow meta; key->kind == sharding::RowKind::kMeta && decode_meta_row(value, meta)) end_key(meta);
  }
  // Empty: all is well.
  std::string problem() {
    end_key({});
    return problem_;
  }

 private:
  void end_key(const server::MetaRow& meta) {
    versions_.erase(meta.version);
    if (!versions_.empty()) problem_ = "nobody owns some rows of " + user_key_;
    if (meta.encoding == server::Encoding::kChunkedString) {
      const server::StringLayout layout = server::StringLayout::decode(meta.payload).value();
      const uint64_t rows = layout.chunks() + layout.patches;
      if (rows != 0) named_.insert({0, meta.version});
      if (rows != chunk_rows_) problem_ = "the meta row miscounts the chunks of " + user_key_;
    }
    chunk_rows_ = 0;
    if (!std::ranges::includes(named_, chunks_)) problem_ = "nobody owns some chunks of " + user_key_;
    if (!std::ranges::includes(chunks_, named_)) problem_ = "chunks are missing of " + user_key_;
    if (marked_ != meta.has_more_rows()) problem_ = (marked_ ? "a mark is left of " : "no row marks ") + user_key_;
    versions_.clear();
    chunks_.clear();
    named_.clear();
    marked_ = false;
  }

  std::string user_key_, problem_;
  std::set<uint64_t> versions_;
  std::set<std::pair<uint64_t, uint64_t>> chunks_, named_;  // The owner and the version of each long value.
  uint64_t chunk_rows_ = 0;
  bool marked_ = false;
};

}  // namespace cairn::test
