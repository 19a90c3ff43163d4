// Lets the leader of a range tell a node what became of a write whose reply was lost. A receipt is the reply of one
// forwarded write, under the request number that its origin (the forwarding node) gave it. Receipts travel in the log
// entry of their effects (docs/internals/formats/batch.md), so every replica has them. Pure.
//
// Invariant: the answer kNotApplied is final. A request that was asked about is never admitted afterwards, and a
// replica that may have dropped or missed the receipt answers kCannotTell.
// Invariant: an origin's floor (the lowest request whose reply it needs) and fence (the highest request that is
// refused) never fall.
//
// Example: node 2 forwards INCR hits as request 41 to node 1, which leads in term 3.
// 1. Node 1 admits it, and proposes entry 100 with hits = 8 and the receipt (node 2, request 41, ":8").
// 2. The entry commits, but node 1 dies before the reply leaves. Node 3 applies entry 100, and leads in term 4.
// 3. Node 2 asks about request 41. settle() finds the receipt, so the client gets 8, and the INCR has counted once.
// 4. Node 2 also asks about request 42, which never reached the log. The answer is kNotApplied, and the fence rises to
//    42. Node 2 sends that command again as request 43.
// 5. Later node 2 sends request 50 with the floor 50, which says that it needs no earlier reply. When that entry is
//    applied, the replicas drop the receipts of 41 and 43.
#pragma once

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "base/lazy_queue.h"
#include "server/call/in_doubt_write.h"

namespace cairn::server {

class WriteReceipts {
 public:
  // The recorded reply of a forwarded write is kept this long, unless the forwarding node confirms sooner that it has
  // the reply.
  static constexpr uint64_t kKeptMs = kReceiptsKeptMs;
  static constexpr size_t kBytesMax = 16U << 20U;  // Above this size the oldest receipts are dropped.
  // For a longer reply, the receipt says only that the write was applied.
  static constexpr size_t kReplyMax = 1U << 20U;
  static constexpr size_t kIdleReplyMax = 1024;  // A write that has changed nothing gets no receipt for a longer reply.
  static constexpr size_t kInheritedBytesMax = 4 * kStoredReceiptBytesMax;  // For all merged ranges together.
  static constexpr size_t kTermsMax = 16;  // The last entry of this many terms is remembered.

  struct Answer {
    WriteStatus finding = WriteStatus::kNotApplied;
    std::string_view reply = {};  // The view is valid until the receipts next change.
  };

  explicit WriteReceipts(LogIndex applied) : missed_to_(applied) {}

  // The leader asks this before it runs a forwarded write. `floor`: the origin needs no reply of a lower request.
  // False: the request must not run, because its origin has asked about it or has given it up.
  bool admit(NodeId origin, uint64_t request, uint64_t floor);
  // The receipt goes into the next entry.
  void add_to_next_entry(NodeId origin, uint64_t request, std::string_view reply);
  // Adds the receipt of a command that has changed nothing. Such a receipt forces no log entry, so it may be dropped
  // unless `entry_follows`. A reply above `reply_max` gets no receipt.
  void add_for_noop_write(NodeId origin, uint64_t request, std::string_view reply, bool entry_follows,
                          size_t reply_max = kIdleReplyMax);
  size_t open_bytes() const { return open_bytes_; }  // The size of the receipts that wait for the next entry.
  std::string take_unproposed(Term term);            // Encodes the term and the waiting receipts for the next entry.
  // The log has taken the result of take_unproposed() at `index`.
  void record_proposed_receipts(LogIndex index, std::string receipts);
  // Drops the receipts that are not applied, when the leader gives up its pending writes.
  void drop_unapplied_receipts();
  // Tells what became of a write, and makes sure that its request is never admitted from now on. Requires: all entries
  // of earlier terms are applied.
  Answer settle(NodeId origin, const InDoubtWrite& write);

  // Every replica calls this for each entry that it applies.
  void store_applied_receipts(LogIndex index, uint64_t time_ms, std::string_view receipts);
  // Notes that receipts of entries up to `index` may be missing here, as after a snapshot.
  void missed_up_to(LogIndex index) { missed_to_ = std::max(missed_to_, index); }
  size_t bytes() const { return bytes_; }

  // The stored form has what answers need of the applied entries. Floors and fences concern only one leader's term.
  std::string encode() const;
  static std::optional<WriteReceipts> decode(std::string_view bytes);
  // Takes over the receipts that `parent` has inherited, for a range that a split or a merge has made of it.
  void inherit_from(const WriteReceipts& parent);
  // Also takes over the parent's own receipts. Requires: `range` has merged, so no write can reach its log any more.
  void inherit_from_merged(RangeId range, const WriteReceipts& parent, uint64_t now_ms);

 private:
  // The recorded replies (receipts) for one forwarding node in one log entry.
  struct Group {
    uint64_t highest = 0;  // The highest request that has a receipt in the group.
    uint64_t time_ms = 0;
    std::string receipts;
  };
  struct Origin {
    uint64_t floor = 0;      // The forwarding node needs no reply of a request below this number.
    uint64_t fence = 0;      // Requests up to this number are refused.
    uint64_t forgotten = 0;  // The highest request whose receipt was dropped.
    uint64_t last = 0;       // The request of the newest receipt in `open`.
    Group open;              // The receipts that wait for the next entry.
    LazyQueue<Group> kept;   // The applied receipts, the oldest first.
  };

  // The receipts of a range that has ended in a merge.
  struct Inherited {
    uint64_t merged_ms = 0;
    std::string receipts;  // The result of encode_own().
  };

  std::string encode_own() const;
  Answer settle_inherited(NodeId origin, InDoubtWrite write);
  void drop_excess_inherited();
  void drop_unproposed();
  void drop_oldest(Origin& origin);
  void record_last_index_of_term(Term term, LogIndex index);
  bool is_pending(NodeId origin, uint64_t request) const;

  LogIndex missed_to_;  // Receipts of entries up to this index may be missing.
  std::map<NodeId, Origin> origins_;
  // For each recent term, the newest applied entry that the leader of that term had proposed.
  std::map<Term, LogIndex> last_of_term_;
  LazyQueue<std::pair<LogIndex, std::string>> proposed_;  // The receipts of entries that are not applied yet.
  std::map<RangeId, Inherited> inherited_;
  std::string inherited_reply_;  // The last answer of settle_inherited() points into this.
  size_t open_bytes_ = 0;
  size_t bytes_ = 0;  // The size of the applied receipts of all origins.
};

}  // namespace cairn::server
