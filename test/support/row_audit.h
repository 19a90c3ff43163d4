// Looks at all rows of a range in their order, for rows of collections and series that no key owns and for wrong marks.
#pragma once

#include <set>
#include <string>

#include "server/commands/rows/row_format.h"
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
    if (marked_ != meta.has_more_rows()) problem_ = (marked_ ? "a mark is left of " : "no row marks ") + user_key_;
    versions_.clear();
    marked_ = false;
  }

  std::string user_key_, problem_;
  std::set<uint64_t> versions_;
  bool marked_ = false;
};

}  // namespace cairn::test
