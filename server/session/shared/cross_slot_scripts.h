// What a node has learnt of scripts: whether they use keys outside of the slot of those that they name. Pure.
#pragma once

#include <cstdint>
#include <unordered_map>

namespace cairn::server {

// Later commands of a connection follow a script at once only if it is known to stay in its slot.
class CrossSlotScripts {
 public:
  enum class Kind : uint8_t { kUnknown, kOwnSlot, kAnySlot };

  // In these functions, `script` is a ScriptCall::program_identity_hash().
  Kind of(uint64_t script) const {
    const auto found = known_.find(script);
    return found == known_.end() ? Kind::kUnknown : found->second;
  }
  void stayed(uint64_t script) { note(script, of(script) == Kind::kAnySlot ? Kind::kAnySlot : Kind::kOwnSlot); }
  void left(uint64_t script) { note(script, Kind::kAnySlot); }

 private:
  static constexpr size_t kScriptsMax = 20'000;  // At this size the table is emptied, and learns anew.
  void note(uint64_t script, Kind kind) {
    if (known_.size() == kScriptsMax) known_.clear();
    known_[script] = kind;
  }

  std::unordered_map<uint64_t, Kind> known_;
};

}  // namespace cairn::server
