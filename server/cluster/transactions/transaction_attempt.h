// One attempt of a transaction across ranges, at its origin: it locks and reads, evaluates, and commits in two rounds
// (docs/internals/decisions/across-ranges.md).
#pragma once

#include "server/cluster/transactions/group_evaluation.h"
#include "server/cluster/transactions/intent_resolver.h"

namespace cairn::server {

inline constexpr size_t kTransactionKeysMax = 100'000, kTransactionKeyBytesMax = 16U << 20;

// A transaction begins no further attempt after this time, and an attempt gives up its place in a queue.
inline constexpr Duration kAttemptsFor = 120 * kSecond;

// Its callbacks keep it alive. Thread safety: on the range loop.
class TransactionAttempt : public std::enable_shared_from_this<TransactionAttempt> {
 public:
  struct Plan {
    std::string id;
    LockMode mode = LockMode::kShared;
    bool in_order = false;  // it waits for its first keys, range by range; else it tries all at once
    bool watches = false, without_text = false, takes_room = false, runs_scripts = false;
    bool is_group = false;
    uint64_t writer = 0;
    bool awaits_all = false;                                     // it ends only when every range has its effects
    std::map<std::string, std::string, std::less<>> marks = {};  // of watched keys
    uint64_t script_time_us = 0;                                 // The last TIME that a script of this origin has seen.
  };
  // Only after kDone and kUnknown may anything be changed.
  enum class End : uint8_t {
    kDone,
    kAgain,      // a lock was not to be had, or was lost
    kCollision,  // the same with a key that only the evaluation has named
    kLists,      // a script lists the keys of a range that is not locked wholly
    kWrites,     // its locks were shared
    kApart,      // the commands of the group have to run by themselves
    kFailed,     // with error()
    kUnknown,    // likewise
  };
  struct Owner {
    std::function<bool()> is_wanted;  // asked before it changes anything
    std::function<void(End)> ended;   // once; perhaps inside start()
  };

  TransactionAttempt(const Loop& loop, IntentResolver& intent_resolver, StepSender sender, Plan plan,
                     std::shared_ptr<GroupEvaluation> evaluation, Owner owner);

  void start(KeyNames further_keys);  // It locks these beside the keys that its commands name.
  void tick();
  void abandon();  // the node stops

  // Requires that no background thread has it. That holds while the owner is told of kDone. After any other end a
  // cancelled run may go on.
  GroupEvaluation& evaluation();
  // After its end: the further keys of start(), and those that its evaluation has found.
  KeyNames take_further_keys() { return std::move(further_keys_); }
  size_t listed_ranges() const;
  const std::string& error() const { return error_; }  // a whole reply
  bool wrote() const { return deciding_; }             // or may have

 private:
  using Key = GatheredRows::Key;
  using Next = void (TransactionAttempt::*)();
  using Send = size_t (TransactionAttempt::*)(size_t share);  // It returns the number of keys that it has dealt with.
  struct RangeShare {
    std::optional<RangeId> range;
    std::string first_key;  // Steps find the range by it.
    std::vector<std::string_view> keys = {};
    std::vector<Key*> lacking = {};
    std::string token = {};
    // While its first answer has not come: when it was asked, or when its leader has last answered a renewal.
    Instant asked = kNever;
    bool renewing = false;
    bool whole = false;                      // The lock is on the whole range.
    bool lists = false, has_listed = false;  // Its next step fetches names of keys; an earlier one has.
    bool needs_rows() const { return lists || !lacking.empty(); }
  };

  void want_first_keys();
  void gather();
  bool ends_at_limit();
  void place(Key& key);
  bool place_listing();
  size_t try_share(size_t share);
  void ask_rows(size_t share, const CommandSpec& spec, size_t key_count);
  void take_rows(size_t share, size_t key_count, const RowRequest& request, std::string_view reply);
  bool begin_run();
  void evaluate();
  void take_any_range();
  void evaluated(GroupEvaluation::Result result);
  void confirm();
  void prepare();
  void decide();
  void decided(std::string_view reply);
  void commit();
  size_t release_share(size_t share);
  size_t prepare_share(size_t share);
  void send_share(size_t share, ReplyDone done);
  std::vector<std::string> step_words();
  std::vector<std::string> others() const;  // a key of each range but the anchor
  void renew();

  // Steps go out between begin_round() and answered(). `next` runs when all are answered, unless one has had trouble.
  void begin_round(Next next);
  void send_to_shares(Send send, size_t first = 0);  // It ends with answered().
  void answered();
  void go_on_later(Next next);
  ReplyDone expect_done();
  void note_trouble(std::string_view reply);
  void let_go();
  void end(End how, std::string_view error = {});
  void free_rows();

  const Loop& loop_;
  IntentResolver& intent_resolver_;
  const StepSender sender_;
  const Plan plan_;
  std::shared_ptr<GroupEvaluation> evaluation_;
  bool lent_ = false;  // to a background thread: only cancel() and time_passed() may bypass evaluation()
  Owner owner_;
  const size_t keys_in_turn_max_;  // A turn of the loop deals with about so many keys; then other clients are served.
  size_t keys_in_turn_ = 0;
  KeyNames further_keys_;
  std::vector<std::string_view> unwanted_;  // first keys that the evaluation does not know yet
  std::vector<Key*> unplaced_;              // missed keys that are in no `lacking` yet; the next one is the last
  std::vector<RangeShare> shares_;
  size_t anchor_ = 0;
  GroupEvaluation::Time time_;             // what the leaders have told
  uint32_t evaluations_ = 0, rounds_ = 0;  // A run that pauses counts once.
  const Instant began_;
  Instant renew_at_ = 0;
  Instant script_began_ = kNever;  // to wait for rows, or to run in the background
  Instant run_began_ = kNever;     // in the background
  bool was_in_background_ = false;
  uint32_t overruns_ = 0;  // So many runs of a group of scripts have taken too long.
  size_t unanswered_ = 0;
  Next next_ = nullptr;
  std::optional<End> trouble_;
  std::string error_;
  bool preparing_ = false, deciding_ = false, over_ = false;
};

}  // namespace cairn::server
