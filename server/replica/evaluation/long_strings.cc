#include "server/replica/evaluation/long_strings.h"

#include "base/assert.h"
#include "server/commands/rows/row_format.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
constexpr std::string_view kFirstNumber("\0\0\0\0", 4);
}  // namespace

std::string LongString::rows_prefix() const {
  std::string prefix;
  if (owner == 0) {
    sharding::append_chunk_prefix(prefix, key_prefix, version);
  } else {
    sharding::append_element_chunk_prefix(prefix, key_prefix, owner, version);
  }
  return prefix;
}

size_t LongString::put_chunk(storage::WriteBatch& batch, size_t chunk_bytes) {
  CAIRN_ASSERT_MSG(proposed % chunk_bytes == 0, "only the last chunk of a string may be short");
  const std::string_view chunk = std::string_view(bytes).substr(proposed, chunk_bytes);
  std::string key = rows_prefix();
  put_big_u32(key, static_cast<uint32_t>(proposed / chunk_bytes));
  batch.put(key, chunk);
  proposed += chunk.size();
  return chunk.size();
}

void OpenChunks::applied(std::string_view operations) {
  storage::BatchReader reader(operations);
  storage::Op op;
  while (reader.next(op)) {
    switch (op.kind) {
      case storage::OpKind::kPut: applied_put(op.key, op.value); break;
      case storage::OpKind::kPrefixDelete:
        std::erase_if(prefixes_, [&](const auto& open) { return open.second.starts_with(op.key); });
        break;
      case storage::OpKind::kClear: prefixes_.clear(); break;
      case storage::OpKind::kDelete: break;
    }
  }
}

void OpenChunks::applied_put(std::string_view row_key, std::string_view value) {
  const std::string_view key_prefix = sharding::key_prefix_of(row_key);
  if (key_prefix.empty()) return;
  const std::string_view rest = row_key.substr(key_prefix.size());
  const auto of_key = [&](uint64_t version) { return KeyVersion(version, key_prefix); };
  MetaRow meta;
  ElementValue element;
  switch (static_cast<sharding::RowKind>(rest[0])) {
    case sharding::RowKind::kMeta:
      if (decode_meta_row(value, meta) && meta.encoding == Encoding::kChunkedString)
        prefixes_.erase(of_key(meta.version));
      break;
    case sharding::RowKind::kElement:
      if (decode_element(Encoding::kExplodedHash, value, element) && element.chunked)
        prefixes_.erase(of_key(element.version));
      break;
    case sharding::RowKind::kIndex:
    case sharding::RowKind::kMark:
    case sharding::RowKind::kBlock:
    case sharding::RowKind::kCollection: break;
    case sharding::RowKind::kChunk:
      if (!rest.ends_with(kFirstNumber)) break;
      if (const auto key = sharding::decode_row_key(row_key)) {
        prefixes_.emplace(of_key(key->version),
                          LongString{std::string(key_prefix), key->owner, {}, key->version}.rows_prefix());
      }
      break;
  }
}

}  // namespace cairn::server
