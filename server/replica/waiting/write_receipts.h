// What the writes of a range have answered, for nodes that have lost the reply. Receipts travel behind the effects of
// their entry (docs/internals/formats/batch.md). Every replica keeps their bytes, and reads them only when asked. Pure.
#pragma once

#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "base/lazy_queue.h"
#include "server/call/in_doubt_write.h"

namespace cairn::server {

class WriteReceipts {
 public:
  static constexpr uint64_t kKeptMs = 60'000;  // if the origin does not confirm sooner that it has the replies
  static constexpr size_t kBytesMax = 16U << 20U;
  static constexpr size_t kReplyMax = 1U << 20U;  // of a longer reply the receipt says only that there was one
  static constexpr size_t kIdleReplyMax = 1024;  // A write that has changed nothing gets no receipt for a longer reply.
  static constexpr size_t kTermsMax = 16;

  struct Answer {
    WriteStatus finding = WriteStatus::kNotApplied;
    std::string_view reply = {};  // valid until the next change
  };

  explicit WriteReceipts(LogIndex applied) : missed_to_(applied) {}

  // On the leader. `floor`: the origin has the replies of all lower requests. False: the request is behind a fence.
  bool admit(NodeId origin, uint64_t request, uint64_t floor);
  void add(NodeId origin, uint64_t request, std::string_view reply);
  // The command has changed nothing. Its receipt forces no entry, so it may be dropped unless `entry_follows`. A reply
  // above `reply_max` gets none.
  void add_idle(NodeId origin, uint64_t request, std::string_view reply, bool entry_follows,
                size_t reply_max = kIdleReplyMax);
  size_t open_bytes() const { return open_bytes_; }
  std::string take_open(Term term);  // for the next entry
  void proposed(LogIndex index, std::string receipts);
  void forget_pending();
  // Sets the fence: from now on the request is not admitted. The caller has applied all entries of earlier terms.
  Answer settle(NodeId origin, const InDoubtWrite& doubt);

  // On every replica, for every entry.
  void applied(LogIndex index, uint64_t time_ms, std::string_view receipts);
  void missed_up_to(LogIndex index) { missed_to_ = std::max(missed_to_, index); }
  size_t bytes() const { return bytes_; }

 private:
  struct Group {  // of one origin in one entry
    uint64_t highest = 0;
    uint64_t time_ms = 0;
    std::string receipts;
  };
  struct Origin {
    uint64_t floor = 0;
    uint64_t fence = 0;      // requests up to this one are refused
    uint64_t forgotten = 0;  // the highest request whose receipt is gone
    uint64_t last = 0;       // the request of the newest receipt in `open`
    Group open;
    LazyQueue<Group> kept;
  };

  void drop_open();
  void drop_oldest(Origin& origin);
  void note_term(Term term, LogIndex index);
  bool is_pending(NodeId origin, uint64_t request) const;

  LogIndex missed_to_;
  std::map<NodeId, Origin> origins_;
  std::map<Term, LogIndex> last_of_term_;  // the newest entry with effects that its leader had proposed
  LazyQueue<std::pair<LogIndex, std::string>> proposed_;
  size_t open_bytes_ = 0;
  size_t bytes_ = 0;  // of what is kept
};

}  // namespace cairn::server
