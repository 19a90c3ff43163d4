#include "storage/io/file_hash.h"

#if defined(__x86_64__)
#include <xxh_x86dispatch.h>  // This header gives the same sums, with the widest registers that the processor has.
#else
#include <xxhash.h>
#endif

namespace cairn::storage {

struct FileHash::State {
  XXH3_state_t* xxh = XXH3_createState();
  State() { XXH3_64bits_reset(xxh); }
  State(const State&) = delete;
  State& operator=(const State&) = delete;
  ~State() { XXH3_freeState(xxh); }
};

FileHash::FileHash() : state_(std::make_unique<State>()) {}

FileHash::~FileHash() = default;

void FileHash::update(std::string_view bytes) { XXH3_64bits_update(state_->xxh, bytes.data(), bytes.size()); }

uint64_t FileHash::digest() const { return XXH3_64bits_digest(state_->xxh); }

}  // namespace cairn::storage
