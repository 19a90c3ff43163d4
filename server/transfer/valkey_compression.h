// Expands the files that Valkey 9.2 writes with `rdbcompression lz4` or `zstd`: "VCS", four bytes that name the
// version, the codec and the content, and then one frame of the codec.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

struct LZ4F_dctx_s;
struct ZSTD_DCtx_s;

namespace cairn::server::transfer {

// Stands between a file and its reader. A file without the envelope passes unchanged, as do the bytes behind the frame.
class ValkeyDecompressor {
 public:
  // `stored` returns the next bytes of the file, which are valid until its next call. Empty: the file has ended.
  explicit ValkeyDecompressor(std::function<std::string_view()> stored) : stored_(std::move(stored)) {}

  std::string_view next();  // Works like `stored`, and also ends at a fault.
  const std::string& fault() const { return fault_; }

 private:
  void read_envelope();
  std::string_view expand_some();

  std::function<std::string_view()> stored_;
  std::string start_;      // The first bytes of the file, enough to hold the envelope.
  std::string_view rest_;  // The stored bytes that have been fetched and not used yet.
  std::string expanded_, fault_;
  // One of these is set until the end of the frame.
  std::shared_ptr<LZ4F_dctx_s> lz4_;
  std::shared_ptr<ZSTD_DCtx_s> zstd_;
};

}  // namespace cairn::server::transfer
