#include "server/transfer/valkey_compression.h"

#include <fmt/format.h>
#include <lz4frame.h>
#include <zstd.h>

#include <utility>

#include "base/assert.h"

namespace cairn::server::transfer {
namespace {
constexpr size_t kEnvelopeBytes = 7, kExpandedBytes = 256U << 10U;
// The envelopes of an RDB file, in their first version.
constexpr std::string_view kLz4Envelope("VCS\1\1\0\1", kEnvelopeBytes), kZstdEnvelope("VCS\1\2\0\1", kEnvelopeBytes);
}  // namespace

std::string_view ValkeyDecompressor::next() {
  if (start_.empty()) read_envelope();
  while (fault_.empty() && (lz4_ || zstd_)) {
    if (const std::string_view bytes = expand_some(); !bytes.empty()) return bytes;
  }
  if (!fault_.empty()) return {};
  return rest_.empty() ? stored_() : std::exchange(rest_, {});
}

void ValkeyDecompressor::read_envelope() {
  while (start_.size() < kEnvelopeBytes) {
    const std::string_view bytes = stored_();
    if (bytes.empty()) break;
    start_ += bytes;
  }
  rest_ = start_;
  if (!start_.starts_with("VCS") || start_.size() < kEnvelopeBytes) return;
  rest_.remove_prefix(kEnvelopeBytes);
  expanded_.resize(kExpandedBytes);
  if (start_.starts_with(kLz4Envelope)) {
    LZ4F_dctx* context = nullptr;
    LZ4F_createDecompressionContext(&context, LZ4F_VERSION);
    lz4_.reset(context, LZ4F_freeDecompressionContext);
  } else if (start_.starts_with(kZstdEnvelope)) {
    zstd_.reset(ZSTD_createDCtx(), ZSTD_freeDCtx);
  } else {
    fault_ = "Valkey has compressed it in a way that Cairn does not know. Save it again with `rdbcompression yes`";
    return;
  }
  CAIRN_ASSERT_MSG(lz4_ || zstd_, "there is memory for a decompressor");
}

std::string_view ValkeyDecompressor::expand_some() {
  if (rest_.empty()) rest_ = stored_();
  const bool has_ended = rest_.empty();  // The codec may still hold output.
  ZSTD_inBuffer in{rest_.data(), rest_.size(), 0};
  ZSTD_outBuffer out{expanded_.data(), expanded_.size(), 0};
  size_t outcome = 0;  // Both codecs return 0 at the end of the frame.
  const char* error = nullptr;
  if (lz4_) {
    in.pos = in.size;
    out.pos = out.size;
    outcome = LZ4F_decompress(lz4_.get(), out.dst, &out.pos, has_ended ? "" : in.src, &in.pos, nullptr);
    if (LZ4F_isError(outcome) != 0) error = LZ4F_getErrorName(outcome);
  } else {
    outcome = ZSTD_decompressStream(zstd_.get(), &out, &in);
    if (ZSTD_isError(outcome) != 0) error = ZSTD_getErrorName(outcome);
  }
  if (error != nullptr || (has_ended && out.pos == 0 && outcome != 0)) {
    fault_ = error != nullptr ? fmt::format("the compressed file is corrupt: {}", error)
                              : "the compressed file is truncated";
    return {};
  }
  rest_.remove_prefix(in.pos);
  if (outcome == 0) {
    lz4_.reset();
    zstd_.reset();
  }
  return std::string_view(expanded_).substr(0, out.pos);
}

}  // namespace cairn::server::transfer
