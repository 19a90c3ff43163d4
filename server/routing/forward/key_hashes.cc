#include "server/routing/forward/key_hashes.h"

#include "base/checksum.h"
#include "consensus/protocol.h"
#include "server/commands/keys.h"

namespace cairn::server {
namespace {
constexpr size_t kHashedKeysMax = 64;

// The commands of a plain client keep their order whatever their keys, and those of a cluster client in each slot.
bool is_ordered_with_all_keys(const OwnedCommand& command) {
  return !consensus::is_convergent(command.place().keyspace) && command.target().consistency < Consistency::kOne;
}
}  // namespace

KeyHashes::KeyHashes(const OwnedCommand& command)
    : any_((command.spec()->flags & kRunsScripts) != 0 || is_ordered_with_all_keys(command)) {
  if (any_) return;
  std::vector<std::string_view> argv;
  const Argv words = command.call(argv).argv;
  any_ = follows_rules(*command.spec(), words);
  for_each_key(*command.spec(), words, [&](std::string_view key) {
    any_ = any_ || hashes_.size() == kHashedKeysMax;
    if (!any_) hashes_.push_back(hash64(key));
  });
  std::ranges::sort(hashes_);
}

}  // namespace cairn::server
