#include "server/replica/waiting/write_receipts.h"

#include <algorithm>
#include <optional>
#include <ranges>
#include <vector>

#include "base/assert.h"

namespace cairn::server {
namespace {
constexpr std::string_view kPlainOk = "+OK\r\n";  // The most common reply is not stored in a receipt.
constexpr std::string_view kReplyNotKept =
    "-INDETERMINATE the command was applied, but its reply of more than 1048576 bytes was lost with its leader\r\n";
constexpr size_t kIdleBytesMax = 64U << 10U;
constexpr size_t kGroupOverhead = 64, kStoredGroupOverhead = 20;

uint64_t zigzag_delta_between(uint64_t from, uint64_t to) { return to >= from ? (to - from) * 2 : (from - to) * 2 - 1; }
uint64_t apply_zigzag_delta(uint64_t from, uint64_t delta) {
  return delta % 2 == 0 ? from + delta / 2 : from - (delta + 1) / 2;
}

std::optional<std::string_view> find_reply_in_receipts(std::string_view receipts, uint64_t request_id) {
  uint64_t request = 0;
  for (Decoder in(receipts); in.ok() && !in.at_end();) {
    request = apply_zigzag_delta(request, in.varint());
    const std::string_view reply = in.bytes();
    if (in.ok() && request == request_id) return reply.empty() ? kPlainOk : reply;
  }
  return std::nullopt;
}

struct EncodedGroup {
  NodeId origin;
  uint64_t floor = 0;
  uint64_t highest = 0;
  std::string_view receipts;
};

// False: the bytes are malformed.
template <class Visit>
bool for_each_receipt_group(Decoder& in, Visit visit) {
  while (in.ok() && !in.at_end()) {
    const EncodedGroup group{in.number<NodeIdTag>(), in.varint(), in.varint(), in.bytes()};
    if (in.ok()) visit(group);
  }
  return in.ok();
}
}  // namespace

bool WriteReceipts::admit(NodeId origin, uint64_t request, uint64_t floor) {
  Origin& known = origins_[origin];
  known.floor = std::max(known.floor, floor);
  // A request below the floor was delayed in the network. Its sender has abandoned it, and may have sent later writes.
  return request > known.fence && request >= known.floor;
}

void WriteReceipts::add_to_next_entry(NodeId origin, uint64_t request, std::string_view reply) {
  Origin& known = origins_[origin];
  std::string& out = known.open.receipts;
  const size_t before = out.size();
  put_varint(out, zigzag_delta_between(std::exchange(known.last, request), request));
  if (reply == kPlainOk) reply = {};
  put_bytes(out, reply.size() > kReplyMax ? kReplyNotKept : reply);
  known.open.highest = std::max(known.open.highest, request);
  open_bytes_ += out.size() - before;
}

void WriteReceipts::add_for_noop_write(NodeId origin, uint64_t request, std::string_view reply, bool entry_follows,
                                       size_t reply_max) {
  if (!entry_follows && open_bytes_ > kIdleBytesMax) drop_unproposed();
  if (reply.size() <= reply_max && open_bytes_ <= kReplyMax) add_to_next_entry(origin, request, reply);
}

std::string WriteReceipts::take_unproposed(Term term) {
  std::string out;
  put_varint(out, term.value);
  if (open_bytes_ == 0) return out;
  out.reserve(open_bytes_ + kGroupOverhead);
  for (const auto& [node, origin] : origins_) {
    if (origin.open.receipts.empty()) continue;
    for (const uint64_t part : {uint64_t{node.value}, origin.floor, origin.open.highest}) put_varint(out, part);
    put_bytes(out, origin.open.receipts);
  }
  drop_unproposed();
  return out;
}

void WriteReceipts::drop_unproposed() {
  for (auto& [node, origin] : origins_) {
    origin.last = origin.open.highest = 0;
    origin.open.receipts.clear();
    if (origin.open.receipts.capacity() > kIdleReplyMax) origin.open.receipts.shrink_to_fit();
  }
  open_bytes_ = 0;
}

void WriteReceipts::record_proposed_receipts(LogIndex index, std::string receipts) {
  CAIRN_ASSERT(proposed_.empty() || proposed_.back().first < index);
  Decoder in(receipts);
  (void)in.varint();
  if (in.ok() && !in.at_end()) proposed_.emplace_back(index, std::move(receipts));
}

void WriteReceipts::drop_unapplied_receipts() {
  drop_unproposed();
  proposed_.clear();
}

bool WriteReceipts::is_pending(NodeId origin, uint64_t request) const {
  bool found = find_reply_in_receipts(origins_.at(origin).open.receipts, request).has_value();
  for (const auto& [index, receipts] : proposed_) {
    Decoder in(receipts);
    (void)in.varint();
    for_each_receipt_group(in, [&](const EncodedGroup& group) {
      found = found ||
              (group.origin == origin && group.highest >= request && find_reply_in_receipts(group.receipts, request));
    });
  }
  return found;
}

WriteReceipts::Answer WriteReceipts::settle(NodeId origin, const InDoubtWrite& write) {
  // No leader has term 0, so none can have accepted the write.
  if (write.term.value == 0) return {WriteStatus::kNotApplied};
  if (write.merged.value != 0) return settle_inherited(origin, write);
  const bool complete = write.after >= missed_to_;
  if (write.request == 0) {
    // If a later entry of the same term is committed, so is everything that its leader proposed before.
    const auto last = last_of_term_.find(write.term);
    if (last != last_of_term_.end() && last->second > write.after) return {WriteStatus::kApplied};
    return {complete ? WriteStatus::kNotApplied : WriteStatus::kCannotTell};
  }
  Origin& known = origins_[origin];
  known.fence = std::max(known.fence, write.request);
  for (const Group& group : known.kept) {
    if (group.highest < write.request) continue;
    if (const auto reply = find_reply_in_receipts(group.receipts, write.request))
      return {WriteStatus::kApplied, *reply};
  }
  if (is_pending(origin, write.request)) return {WriteStatus::kNotYet};
  return {complete && write.request > known.forgotten ? WriteStatus::kNotApplied : WriteStatus::kCannotTell};
}

WriteReceipts::Answer WriteReceipts::settle_inherited(NodeId origin, InDoubtWrite write) {
  const auto found = inherited_.find(std::exchange(write.merged, {}));
  std::optional<WriteReceipts> parent = found != inherited_.end() ? decode(found->second.receipts) : std::nullopt;
  if (!parent) return {WriteStatus::kCannotTell};
  const Answer answer = parent->settle(origin, write);
  inherited_reply_ = answer.reply;
  return {answer.finding, inherited_reply_};
}

void WriteReceipts::inherit_from(const WriteReceipts& parent) {
  inherited_.insert(parent.inherited_.begin(), parent.inherited_.end());
  drop_excess_inherited();
}

void WriteReceipts::inherit_from_merged(RangeId range, const WriteReceipts& parent, uint64_t now_ms) {
  inherited_[range] = {now_ms, parent.encode_own()};
  inherit_from(parent);
}

void WriteReceipts::drop_excess_inherited() {
  size_t bytes = 0;
  for (const auto& [range, parent] : inherited_) bytes += parent.receipts.size();
  while (bytes > kInheritedBytesMax) {
    const auto oldest = std::ranges::min_element(inherited_, {}, [](const auto& one) { return one.second.merged_ms; });
    bytes -= oldest->second.receipts.size();
    inherited_.erase(oldest);
  }
}

std::string WriteReceipts::encode_own() const {
  std::string out;
  put_varint(out, missed_to_.value);
  put_varint(out, last_of_term_.size());
  for (const auto& [term, index] : last_of_term_) {
    put_varint(out, term.value);
    put_varint(out, index.value);
  }
  put_varint(out, origins_.size());
  const auto sharers = std::ranges::count_if(origins_, [](const auto& one) { return !one.second.kept.empty(); });
  for (const auto& [node, origin] : origins_) {
    std::vector<const Group*> stored;
    uint64_t forgotten = origin.forgotten;
    size_t room = kStoredReceiptBytesMax / static_cast<size_t>(std::max<ptrdiff_t>(sharers, 1));
    for (size_t at = origin.kept.size(); at-- > 0;) {
      const Group& group = origin.kept[at];
      const size_t bytes = group.receipts.size() + kStoredGroupOverhead;
      if (bytes <= room) {
        room -= bytes;
        stored.push_back(&group);
      } else {
        forgotten = std::max(forgotten, group.highest);
      }
    }
    for (const uint64_t part : {uint64_t{node.value}, forgotten, stored.size()}) put_varint(out, part);
    for (const Group* group : stored | std::views::reverse) {
      put_varint(out, group->highest);
      put_varint(out, group->time_ms);
      put_bytes(out, group->receipts);
    }
  }
  return out;
}

std::string WriteReceipts::encode() const {
  std::string out = encode_own();
  for (const auto& [range, parent] : inherited_) {
    put_varint(out, range.value);
    put_varint(out, parent.merged_ms);
    put_bytes(out, parent.receipts);
  }
  return out;
}

std::optional<WriteReceipts> WriteReceipts::decode(std::string_view bytes) {
  Decoder in(bytes);
  WriteReceipts all(in.number<LogIndexTag>());
  for (uint64_t terms = in.varint(); terms > 0 && in.ok(); --terms) {
    const Term term = in.number<TermTag>();
    all.last_of_term_[term] = in.number<LogIndexTag>();
  }
  for (uint64_t origins = in.varint(); origins > 0 && in.ok(); --origins) {
    Origin& origin = all.origins_[in.number<NodeIdTag>()];
    origin.forgotten = in.varint();
    for (uint64_t groups = in.varint(); groups > 0 && in.ok(); --groups) {
      origin.kept.push_back({in.varint(), in.varint(), std::string(in.bytes())});
      all.bytes_ += origin.kept.back().receipts.size() + kGroupOverhead;
    }
  }
  while (in.ok() && !in.at_end()) {
    const RangeId range = in.number<RangeIdTag>();
    all.inherited_[range] = {in.varint(), std::string(in.bytes())};
  }
  return in.ok() ? std::optional(std::move(all)) : std::nullopt;
}

void WriteReceipts::store_applied_receipts(LogIndex index, uint64_t time_ms, std::string_view receipts) {
  if (!inherited_.empty())
    std::erase_if(inherited_, [&](const auto& parent) { return parent.second.merged_ms + kKeptMs < time_ms; });
  while (!proposed_.empty() && proposed_.front().first <= index) proposed_.pop_front();
  if (receipts.empty()) return;
  Decoder in(receipts);
  record_last_index_of_term(in.number<TermTag>(), index);
  const bool whole = for_each_receipt_group(in, [&](const EncodedGroup& group) {
    Origin& origin = origins_[group.origin];
    origin.floor = std::max(origin.floor, group.floor);
    origin.kept.push_back({group.highest, time_ms, std::string(group.receipts)});
    bytes_ += group.receipts.size() + kGroupOverhead;
  });
  if (!whole) missed_up_to(index);
  if (bytes_ == 0) return;
  for (auto& [node, origin] : origins_) {
    const auto is_over = [&, floor = origin.floor](const Group& group) {
      return group.highest < floor || group.time_ms + kKeptMs < time_ms;
    };
    while (!origin.kept.empty() && is_over(origin.kept.front())) drop_oldest(origin);
  }
  const auto oldest = [](const auto& origin) {
    return origin.second.kept.empty() ? UINT64_MAX : origin.second.kept.front().time_ms;
  };
  while (bytes_ > kBytesMax) drop_oldest(std::ranges::min_element(origins_, {}, oldest)->second);
}

void WriteReceipts::record_last_index_of_term(Term term, LogIndex index) {
  last_of_term_[term] = index;
  if (last_of_term_.size() <= kTermsMax) return;
  missed_up_to(last_of_term_.begin()->second);
  last_of_term_.erase(last_of_term_.begin());
}

void WriteReceipts::drop_oldest(Origin& origin) {
  const Group& group = origin.kept.front();
  origin.forgotten = std::max(origin.forgotten, group.highest);
  CAIRN_ASSERT(bytes_ >= group.receipts.size() + kGroupOverhead);
  bytes_ -= group.receipts.size() + kGroupOverhead;
  origin.kept.pop_front();
}

}  // namespace cairn::server
