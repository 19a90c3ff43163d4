// The stored form: docs/internals/formats/convergent.md.
#include "consensus/convergent/versioned.h"

#include <utility>

#include "base/codec.h"
#include "base/plant.h"

namespace cairn::consensus {
namespace {
constexpr uint8_t kAnyState = 0, kReplacedText = 1, kExpiredState = 2, kExpiredByTypeState = 3;
constexpr uint8_t kTimedPart = 0x80;  // A flag in the stored byte for Part::Kind.

void put_stamp(std::string& out, Stamp stamp) {
  put_u64(out, stamp.time);
  put_u64(out, stamp.actor);
}
Stamp get_stamp(Decoder& in) { return {in.u64(), in.u64()}; }

void advance_version_vector(std::vector<Stamp>& seen, Stamp stamp) {
  const auto at = std::ranges::lower_bound(seen, stamp.actor, {}, &Stamp::actor);
  if (at == seen.end() || at->actor != stamp.actor) {
    seen.insert(at, stamp);
  } else {
    at->time = std::max(at->time, stamp.time);
  }
}

Versioned decode_versioned_header(Decoder& in) {
  Versioned state;
  const uint8_t form = in.u8();
  if (form == kReplacedText || form > kExpiredByTypeState) in.fail();
  state.replaced = get_stamp(in);
  state.deleted = get_stamp(in);
  if (form >= kExpiredState) state.expired = get_stamp(in);
  if (form == kExpiredByTypeState) {
    for (Stamp& stamp : state.expired_by_type) stamp = get_stamp(in);
  }
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const Stamp stamp = get_stamp(in);
    if (stamp <= state.replaced || (!state.seen.empty() && stamp.actor <= state.seen.back().actor)) in.fail();
    state.seen.push_back(stamp);
  }
  return state;
}

Part decode_versioned_part(Decoder& in, const Versioned& state) {
  const uint8_t kind = in.u8();
  Part part{.dot = {}, .kind = static_cast<Part::Kind>(kind & ~kTimedPart)};
  const uint64_t actor = in.varint();
  part.dot = actor < state.seen.size() ? Stamp{in.u64(), state.seen[actor].actor} : state.replaced;
  part.name = in.bytes();
  part.value = in.bytes();
  if (!part.is_value() && !part.value.empty()) {
    const auto type = static_cast<uint8_t>(part.value.front());
    if (part.value.size() > 1 || type >= kKeyTypes) in.fail();
    part.expires = static_cast<KeyType>(type);
    part.value.clear();
  }
  if (part.is_count() || part.kind == Part::Kind::kExpiry) part.number = in.u64();
  if (part.is_count()) part.increments = in.varint();
  if ((kind & kTimedPart) != 0) {
    const uint64_t stamp_ms = Stamp::ms_of(part.dot.time), ahead_ms = in.varint();
    if (ahead_ms >= stamp_ms || part.kind == Part::Kind::kText) in.fail();
    part.written_ms = stamp_ms - ahead_ms;
  }
  const bool in_order = state.parts.empty() ? part.dot >= state.replaced : part.dot > state.parts.back().dot;
  if (part.kind == Part::Kind::kText && !part.name.empty()) in.fail();
  if (part.kind > Part::Kind::kExpiry || !in_order || !state.has_seen(part) || state.is_deleted_or_expired(part))
    in.fail();
  return part;
}
}  // namespace

std::optional<KeyType> Part::key_type() const {
  if (!is_value()) return expires;
  if (kind == Kind::kMember) return KeyType::kSet;
  return kind == Kind::kText || kind == Kind::kCount ? KeyType::kString : KeyType::kHash;
}

// A deletion does not remove elements that were added concurrently, so it must not remove their expiry either.
bool Versioned::is_deleted_or_expired(const Part& part) const {
  if (part.kind == Part::Kind::kText) return part.dot <= deleted;
  if (!part.is_value()) return part.written_ms == 0 && part.dot <= deleted;
  const auto type = static_cast<size_t>(part.key_type().value_or(KeyType::kString));
  return part.dot <= expired || part.dot <= expired_by_type.at(type);
}

bool Versioned::has_seen(const Part& part) const {
  if (part.dot <= replaced || is_deleted_or_expired(part)) return true;
  const auto at = std::ranges::lower_bound(seen, part.dot.actor, {}, &Stamp::actor);
  return at != seen.end() && at->actor == part.dot.actor && part.dot.time <= at->time;
}

uint64_t Versioned::newest_stamp_time() const {
  uint64_t time = std::max({replaced.time, deleted.time, expired.time, std::ranges::max(expired_by_type).time});
  for (const Stamp& stamp : seen) time = std::max(time, stamp.time);
  return time;
}

void Versioned::add_part(Part part) {
  advance_version_vector(seen, part.dot);
  parts.push_back(std::move(part));
}

void Versioned::replace_with_string(Stamp stamp, std::string text) {
  *this = {stamp, {}, {}, {}};
  parts.push_back({.dot = stamp, .value = std::move(text)});
}

// Each actor adds to its own existing counter part. Deleting that part also deletes its concurrent increments, so they
// can never bring the deleted sum back.
void Versioned::increment_counter(Stamp stamp, Part::Kind kind, std::string_view name, uint64_t increment,
                                  uint64_t written_ms) {
  const auto own = std::ranges::find_if(parts, [&](const Part& part) {
    const bool same_actor = part.dot.actor == stamp.actor || CAIRN_PLANTED("count-shared");
    return same_actor && part.kind == kind && part.name == name;
  });
  if (own == parts.end()) return add_part({stamp, kind, std::string(name), {}, increment, 1, written_ms});
  own->number += increment;
  ++own->increments;
}

void Versioned::add_expiry_to_last_string(uint64_t deadline_ms, uint64_t written_ms, std::optional<KeyType> expires) {
  const Stamp text = parts.back().dot;
  const Stamp dot = CAIRN_PLANTED("set-keeps-other-expiry") ? Stamp{text.time + 1, text.actor} : text.twin();
  add_part(
      {.dot = dot, .kind = Part::Kind::kExpiry, .number = deadline_ms, .written_ms = written_ms, .expires = expires});
}

Versioned merge(const Versioned& a, const Versioned& b) {
  Versioned out{
      std::max(a.replaced, b.replaced), std::max(a.deleted, b.deleted), a.seen, {}, std::max(a.expired, b.expired)};
  for (const Stamp& stamp : b.seen) advance_version_vector(out.seen, stamp);
  std::erase_if(out.seen, [&](Stamp stamp) { return stamp <= out.replaced; });
  if (out.deleted <= out.replaced) out.deleted = {};
  if (out.expired <= out.replaced) out.expired = {};
  for (size_t type = 0; type < kKeyTypes; ++type) {
    const Stamp later = std::max(a.expired_by_type.at(type), b.expired_by_type.at(type));
    if (later > out.replaced) out.expired_by_type.at(type) = later;
  }
  out.parts.reserve(std::max(a.parts.size(), b.parts.size()) + 1);
  const auto keep_unseen = [&](const Part& part, const Versioned& other) {
    const bool kept = CAIRN_PLANTED("removal-forgotten") && part.kind == Part::Kind::kMember && part.dot > out.replaced;
    if (!other.has_seen(part) || kept) out.parts.push_back(part);
  };
  auto left = a.parts.begin(), right = b.parts.begin();
  while (left != a.parts.end() || right != b.parts.end()) {
    if (right == b.parts.end() || (left != a.parts.end() && left->dot < right->dot)) {
      keep_unseen(*left++, b);
    } else if (left == a.parts.end() || right->dot < left->dot) {
      keep_unseen(*right++, a);
    } else {
      out.parts.push_back(left->increments >= right->increments ? *left : *right);
      ++left;
      ++right;
    }
  }
  return out;
}

void Versioned::encode_single_string(std::string& out, Stamp stamp, std::string_view text) {
  put_u8(out, kReplacedText);
  put_stamp(out, stamp);
  out += text;
}

bool Versioned::decode_single_string(std::string_view bytes, Stamp& stamp, std::string_view& text) {
  Decoder in(bytes);
  if (in.u8() != kReplacedText) return false;
  stamp = get_stamp(in);
  text = in.rest();
  return in.ok();
}

void Versioned::encode(std::string& out) const {
  const bool by_type = std::ranges::max(expired_by_type) != Stamp();
  const bool has_expired = by_type || expired != Stamp();
  if (seen.empty() && deleted == Stamp() && !has_expired && parts.size() == 1 &&
      parts.front().kind == Part::Kind::kText)
    return encode_single_string(out, replaced, parts.front().value);
  const uint8_t expired_form = by_type ? kExpiredByTypeState : kExpiredState;
  put_u8(out, has_expired ? expired_form : kAnyState);
  put_stamp(out, replaced);
  put_stamp(out, deleted);
  if (has_expired) put_stamp(out, expired);
  if (by_type) {
    for (const Stamp& stamp : expired_by_type) put_stamp(out, stamp);
  }
  put_varint(out, seen.size());
  for (const Stamp& stamp : seen) put_stamp(out, stamp);
  for (const Part& part : parts) {
    put_u8(out, static_cast<uint8_t>(part.kind) | (part.written_ms != 0 ? kTimedPart : 0));
    const auto actor = std::ranges::lower_bound(seen, part.dot.actor, {}, &Stamp::actor);
    put_varint(out, part.dot == replaced ? seen.size() : static_cast<size_t>(actor - seen.begin()));
    if (part.dot != replaced) put_u64(out, part.dot.time);
    put_bytes(out, part.name);
    part.expires ? put_bytes(out, std::string(1, static_cast<char>(*part.expires))) : put_bytes(out, part.value);
    if (part.is_count() || part.kind == Part::Kind::kExpiry) put_u64(out, part.number);
    if (part.is_count()) put_varint(out, part.increments);
    if (part.written_ms != 0) put_varint(out, Stamp::ms_of(part.dot.time) - part.written_ms);
  }
}

std::optional<Versioned> Versioned::decode(std::string_view bytes) {
  Versioned state;
  Stamp stamp;
  if (std::string_view text; decode_single_string(bytes, stamp, text)) {
    state.replace_with_string(stamp, std::string(text));
    return state;
  }
  Decoder in(bytes);
  state = decode_versioned_header(in);
  while (!in.at_end()) state.parts.push_back(decode_versioned_part(in, state));
  if (!in.ok()) return std::nullopt;
  return state;
}

std::optional<Versioned> Versioned::decode_stamps(std::string_view bytes) {
  Versioned state;
  if (std::string_view text; decode_single_string(bytes, state.replaced, text)) return state;
  Decoder in(bytes);
  state = decode_versioned_header(in);
  if (!in.ok()) return std::nullopt;
  return state;
}

}  // namespace cairn::consensus
