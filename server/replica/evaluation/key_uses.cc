#include "server/replica/evaluation/key_uses.h"

#include <algorithm>
#include <utility>

#include "base/checksum.h"
#include "server/call/transaction_steps.h"
#include "server/commands/keys.h"
#include "server/replica/evaluation/key_use_table.h"
#include "server/resp/number.h"

namespace cairn::server {

void KeyUses::set_table_and_policy(KeyUseTable* table, KeyspaceId keyspace, EvictionPolicy policy) {
  keyspace_ = keyspace;
  policy_ = policy;
  if (std::exchange(table_, table) == nullptr) begin_leading();
}

void KeyUses::begin_leading() {
  if (active()) since_ = table_->now();
}

uint64_t KeyUses::hash_of(std::string_view key) const { return hash64(key, keyspace_.value); }

KeyUse KeyUses::access_stats_by_hash(uint64_t hash) const {
  const std::optional<KeyUse> known = table_->find(hash);
  return known ? *known : table_->unused_since(since_);
}

void KeyUses::prefetch(std::string_view key) const { table_->prefetch(hash_of(key)); }

void KeyUses::note(const CommandCall& call, bool wrote, const KeyNames& used) const {
  const CommandSpec& spec = *call.spec;
  const Manner manner{call.target.no_touch, wrote};
  for (const std::string& key : used) record_key_access(key, manner);
  if (!is_internal(spec.name) || is_attempt(spec)) return record_command_accesses(spec, call.argv, manner);
  if (is_exec(spec)) {
    std::vector<std::string_view> words;
    for (const std::string_view bytes : call.argv.subspan(std::min<size_t>(2, call.argv.size()))) {
      const CommandSpec* queued = read_words(bytes, words) && !words.empty() ? find_command(words[0]) : nullptr;
      if (queued != nullptr) record_command_accesses(*queued, words, manner);
    }
  } else if (spec.step_kind == StepKind::kRead) {  // A transaction across ranges has locked these keys.
    for (const std::string_view key : TransactionStep::of(call.argv).keys) record_key_access(key, manner);
  } else if ((spec.flags & (kRunsScripts | kFollowsRules)) != 0 && used.empty()) {
    record_command_accesses(spec, call.argv, manner);
  }
}

void KeyUses::record_command_accesses(const CommandSpec& spec, Argv argv, Manner manner) const {
  if ((spec.flags & kKeepsIdle) != 0 || spec.place == CommandPlace::kHome) return;
  if ((spec.flags & kRestoresUse) != 0) return manner.wrote ? apply_restore_idletime_or_freq(argv) : void();
  if ((spec.flags & kTouches) != 0) manner.no_touch = false;
  for_each_key(spec, argv, [&](std::string_view key) { record_key_access(key, manner); });
}

// A new key gets an entry in spite of CLIENT NO-TOUCH. Without one it would look as old as the leadership.
void KeyUses::record_key_access(std::string_view key, Manner manner) const {
  const uint64_t hash = hash_of(key);
  if (!manner.no_touch || (manner.wrote && !table_->find(hash))) table_->record_access(hash);
}

// Applies IDLETIME or FREQ of RESTORE. As in Redis, the first counts only under LRU and the second only under LFU.
void KeyUses::apply_restore_idletime_or_freq(Argv argv) const {
  constexpr size_t kFirstOption = 4;
  KeyUse use{0, KeyUseTable::kFirstFrequency};
  for (size_t at = kFirstOption; at + 1 < argv.size(); ++at) {
    int64_t number = 0;
    if (!equals_ignoring_case(argv[at], is_lfu(policy_) ? "FREQ" : "IDLETIME") || !parse_integer(argv[at + 1], number))
      continue;
    if (is_lfu(policy_)) {
      use.frequency = static_cast<uint8_t>(number);
    } else {
      use.idle_ms = std::min<uint64_t>(static_cast<uint64_t>(number), UINT32_MAX) * 1000;
    }
  }
  table_->put(hash_of(argv[1]), use);
}

}  // namespace cairn::server
