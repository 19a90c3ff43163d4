// A long bitmap in memory. It has only the patches that are not all zero, each as its row.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "server/commands/collection/call.h"

namespace cairn::server {

// Whether a string takes clearly less space in the patches that SETBIT would have made than in chunks. Each patch costs
// `row_overhead` bytes besides its own.
bool is_sparse_text(std::string_view text, uint64_t row_overhead, uint64_t patch_bytes = 2048,
                    uint64_t saved_share = 16);

// Replaces the value of a loaded key like KeyAccess::put_string(), but stores a sparse text in patches, if they
// save 1/`saved_share` of its length.
void put_string_keeping_sparse(Call& call, KeyAccess& key, std::string_view text, uint64_t expire_ms,
                               uint64_t saved_share = 16);

// Its memory and work count for the command. Once the Call has failed, the contents mean nothing.
class SparseBitmap {
 public:
  // Combines eight bytes of two bitmaps. Requires: it treats all bits alike, and gives zero for two zeros.
  using Combine = uint64_t (*)(uint64_t own, uint64_t other);

  explicit SparseBitmap(Call& call);
  static SparseBitmap read(Call& call, std::string_view key);  // The key holds a string, or is absent.

  // The bytes of all calls of add() must ascend, and finish() must follow the last one.
  void add(uint64_t offset, std::string_view bytes);
  void finish();

  void combine_with(const SparseBitmap& other, Combine combine);
  void invert(uint64_t length);
  // Makes the bitmap the value of a key that is absent. Requires: no set bit lies behind `length` bytes.
  void store(KeyAccess& key, uint64_t length, uint64_t expire_ms) const;

 private:
  struct Patch {
    uint64_t number = 0;
    std::string row;
  };

  void append_patch(std::vector<Patch>& patches, uint64_t number, std::string_view bytes) const;
  void unpack_to_whole_words(const Patch& patch, std::string& bytes) const;

  Call* call_;
  uint32_t patch_bytes_;
  std::vector<Patch> patches_;  // They ascend.
  uint64_t open_number_ = 0;    // The patch that add() is filling, and its bytes so far.
  std::string open_bytes_;
};

}  // namespace cairn::server
