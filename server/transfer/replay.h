// Writes the keys of a source, and then its commands, into keyspaces that follow the import.
#pragma once

#include <bitset>

#include "server/transfer/deed.h"
#include "server/transfer/following.h"
#include "server/transfer/survey.h"
#include "sharding/slot.h"

namespace cairn::server::transfer {

using Slots = std::bitset<sharding::kSlots>;
inline constexpr std::string_view kSlotHasMoved =
    "a slot of the source is changing its shard. Run the import again when the resharding is over";

// It numbers what it takes, so a new start gives it all from the beginning, or names the positions.
class Replay final : public Sink {
 public:
  // `slots`: those that the source may write.
  Replay(Target& target, Following& following, const Plan& plan, const Slots& slots = Slots().set())
      : target_(target), following_(following), plan_(plan), slots_(slots) {}

  Result<void> take(const Piece& piece) override;
  Result<void> take_command(const Command& command) override;  // only as many as the plan has seen
  Result<void> apply(const Command& command, const Deed& deed, uint64_t position);

 private:
  using What = std::function<std::string()>;
  Result<void> send(uint64_t database, std::string_view key, uint64_t position, std::span<const std::string> words,
                    What what);
  Result<void> split(const Command& command, const Deed& deed, uint64_t position, const What& what);
  Result<void> carry(const Command& command, const Deed& deed, uint64_t position, const What& what);
  Result<void> load_code(const Command& command);
  uint64_t& place_of(uint64_t database);

  Target& target_;
  Following& following_;
  const Plan& plan_;
  const Slots slots_;
  std::map<uint64_t, uint64_t> places_;  // as Plan::databases, after the SWAPDBs so far
  uint64_t position_ = Following::kFirstPosition, commands_ = 0;
};

}  // namespace cairn::server::transfer
