#include "server/replica/evaluation/long_strings.h"

#include "base/assert.h"
#include "base/codec.h"
#include "sharding/key_encoding.h"

namespace cairn::server {

std::string LongString::rows_prefix() const {
  std::string prefix;
  if (owner == 0) {
    sharding::append_chunk_prefix(prefix, key_prefix, version);
  } else {
    sharding::append_element_chunk_prefix(prefix, key_prefix, owner, version);
  }
  return prefix;
}

size_t LongString::put_next_chunk(storage::WriteBatch& batch, size_t chunk_bytes) {
  CAIRN_ASSERT_MSG(proposed % chunk_bytes == 0, "only the last chunk of a string may be short");
  const std::string_view chunk = std::string_view(bytes).substr(proposed, chunk_bytes);
  std::string key = rows_prefix();
  put_big_u32(key, static_cast<uint32_t>(proposed / chunk_bytes));
  batch.put(key, chunk);
  proposed += chunk.size();
  return chunk.size();
}

}  // namespace cairn::server
