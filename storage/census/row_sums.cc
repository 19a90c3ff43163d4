#include "storage/census/row_sums.h"

#include <algorithm>

#include "base/checksum.h"
#include "base/codec.h"

namespace cairn::storage {
namespace {
constexpr uint64_t kSumsMagic = 0x53574F524E524943ull;  // "CIRNROWS"
constexpr uint32_t kSumsVersion = 1, kWeightsVersion = 2, kPartlyExpiringVersion = 3;
constexpr size_t kHashBytes = 8;
}  // namespace

std::string encode_row_sums(const StoredSums& sums) {
  std::string out;
  put_u64(out, kSumsMagic);
  uint32_t version = kSumsVersion;
  for (const auto& [life, stored] : sums) {
    if (stored.sum.bytes != 0) version = std::max(version, kWeightsVersion);
    if (stored.sum.partly_expiring > 0) version = kPartlyExpiringVersion;
  }
  put_u32(out, version);
  put_varint(out, sums.size());
  for (const auto& [life, stored] : sums) {
    put_varint(out, life);
    put_varint(out, stored.flushed.value);
    put_varint(out, static_cast<uint64_t>(stored.sum.rows));
    put_varint(out, static_cast<uint64_t>(stored.sum.expiring));
    if (version >= kWeightsVersion) put_varint(out, static_cast<uint64_t>(stored.sum.bytes));
    if (version >= kPartlyExpiringVersion)
      put_varint(out, static_cast<uint64_t>(std::max<int64_t>(stored.sum.partly_expiring, 0)));
  }
  put_u64(out, hash64(out));
  return out;
}

StoredSums decode_row_sums(std::string_view bytes) {
  if (bytes.size() < kHashBytes) return {};
  const std::string_view body = bytes.substr(0, bytes.size() - kHashBytes);
  if (get_fixed<uint64_t>(bytes.data() + body.size()) != hash64(body)) return {};
  Decoder in(body);
  if (in.u64() != kSumsMagic) return {};
  const uint32_t version = in.u32();
  if (version < kSumsVersion || version > kPartlyExpiringVersion) return {};
  StoredSums sums;
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const uint64_t life = in.varint();
    StoredSum& stored = sums[life];
    stored.flushed = in.number<LogIndexTag>();
    stored.sum.rows = static_cast<int64_t>(in.varint());
    stored.sum.expiring = static_cast<int64_t>(in.varint());
    if (version >= kWeightsVersion) stored.sum.bytes = static_cast<int64_t>(in.varint());
    if (version >= kPartlyExpiringVersion) stored.sum.partly_expiring = static_cast<int64_t>(in.varint());
  }
  return in.ok() && in.at_end() ? sums : StoredSums{};
}

}  // namespace cairn::storage
