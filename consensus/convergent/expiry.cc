#include "consensus/convergent/expiry.h"

#include <algorithm>

#include "base/plant.h"

namespace cairn::consensus {

Expiries::Expiries(const Versioned& state) {
  for (const Part& part : state.parts) {
    if (part.is_value()) continue;
    const bool timed = part.written_ms != 0;
    const bool of_set = timed && part.dot.is_twin();
    for (Expiry& older : expiries_) {
      if (part.written_ms >= older.deadline_ms || !older.concerns(part.expires)) continue;
      older.holds_for_others = false;
      older.holds_for_texts = older.holds_for_texts && of_set;
    }
    const bool holds = part.number != 0;
    expiries_.push_back({part.dot, part.number, timed, of_set, holds, holds, part.expires});
  }
}

bool Expiries::Expiry::applies_to(const Part& value) const {
  if (!concerns(value.key_type())) return false;
  if (CAIRN_PLANTED("purge-takes-new-counter") && value.is_count()) return holds_for_others;
  if (value.kind != Part::Kind::kText) return holds_for_others && (value.dot < dot || value.written_ms < deadline_ms);
  return holds_for_texts && (!timed || (of_set ? value.dot.twin() == dot : value.dot < dot));
}

uint64_t Expiries::earliest_deadline_ms(const Part& value) const {
  uint64_t first = 0;
  for (const Expiry& expiry : expiries_) {
    if (expiry.applies_to(value) && (first == 0 || expiry.deadline_ms < first)) first = expiry.deadline_ms;
  }
  return first;
}

uint64_t Expiries::last_value_deadline_ms(std::span<const Part> parts) const {
  uint64_t last = 0;
  for (const Part& part : parts) {
    if (!part.is_value()) continue;
    const uint64_t deadline = earliest_deadline_ms(part);
    if (deadline == 0) return 0;
    last = std::max(last, deadline);
  }
  return last;
}

bool Expiries::has_expired(const Part& value, uint64_t now_ms) const {
  const uint64_t deadline = earliest_deadline_ms(value);
  return deadline != 0 && deadline <= now_ms;
}

void Expiries::remove_expired(Versioned& state, uint64_t now_ms) const {
  if (expiries_.empty()) return;
  std::vector<Stamp> over;
  const uint64_t key_deadline_ms = last_value_deadline_ms(state.parts);
  for (const Expiry& expiry : expiries_) {
    const bool due = expiry.deadline_ms <= now_ms;
    if (expiry.deadline_ms != 0 && (due || !expiry.holds_for_texts)) over.push_back(expiry.dot);
    // The expiry of a type without values may outlast the key. A purge may have removed it from other replicas by then,
    // so it must not void what they have taken since.
    const bool outlasts_key = expiry.type && key_deadline_ms != 0 && key_deadline_ms < expiry.deadline_ms;
    if (!due || outlasts_key) continue;
    if (expiry.holds_for_texts && !expiry.of_set && expiry.concerns(KeyType::kString))
      state.deleted = std::max(state.deleted, expiry.dot);
    if (!expiry.holds_for_others) continue;
    Stamp& expired = expiry.type ? state.expired_by_type.at(static_cast<size_t>(*expiry.type)) : state.expired;
    expired = std::max({expired, expiry.dot, Stamp{Stamp::time_at(expiry.deadline_ms), 0}});
  }
  if (over.empty()) return;
  std::erase_if(state.parts, [&](const Part& part) {
    return state.is_deleted_or_expired(part) ||
           (part.is_value() ? has_expired(part, now_ms) : std::ranges::binary_search(over, part.dot));
  });
}

}  // namespace cairn::consensus
