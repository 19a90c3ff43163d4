#include "storage/io/file_hash.h"

#include <xxhash.h>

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
