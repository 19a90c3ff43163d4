// One attempt of a transaction across ranges, at its origin: it locks and reads, evaluates, and commits in two rounds
// (docs/internals/decisions/across-ranges.md).
#pragma once

#include "server/cluster/transactions/group_evaluation.h"
#include "server/cluster/transactions/settlement.h"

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
  };
  // Only after kDone and kUnknown may anything be changed.
  enum class End : uint8_t {
    kDone,
    kAgain,      // a lock was not to be had, or was lost
    kCollision,  // the same with a key that only the evaluation has named
    kWrites,     // its locks were shared
    kApart,      // the commands of the group have to run by themselves
    kFailed,     // with error()
    kUnknown,    // likewise
  };
  struct Owner {
    std::function<bool()> is_wanted;  // asked before it changes anything
    std::function<void(End)> ended;   // once; perhaps inside start()
  };

  TransactionAttempt(const Loop& loop, Settlement& settlement, StepSender sender, Plan plan,
                     std::shared_ptr<GroupEvaluation> evaluation, Owner owner);

  void start(const KeyNames& keys);
  void tick();
  void abandon();  // the node stops

  // Requires that no background thread has it. That holds while the owner is told of kDone. After any other end a
  // cancelled run may go on.
  GroupEvaluation& evaluation();
  KeyNames asked_keys() const;                         // the keys that it has locked, or tried to
  const std::string& error() const { return error_; }  // a whole reply
  bool wrote() const { return deciding_; }             // or may have

 private:
  using Key = GatheredRows::Key;
  using Next = void (TransactionAttempt::*)();
  struct RangeShare {
    std::optional<RangeId> range;
    std::vector<std::string_view> keys = {};
    std::vector<Key*> lacking = {};
    std::string token = {};
    // While its first answer has not come: when it was asked, or when its leader has last answered a renewal.
    Instant asked = kNever;
    bool renewing = false;
  };

  void gather();
  bool place_missed_keys();
  void ask_rows(size_t share, const CommandSpec& spec);
  void take_rows(size_t share, const RowRequest& request, std::string_view reply);
  void evaluate();
  void take_any_range();
  void evaluated(GroupEvaluation::Result result);
  void confirm();
  void prepare();
  void decide();
  void decided(std::string_view reply);
  void commit();
  void send_share(size_t share, ReplyDone done);
  std::vector<std::string> others() const;  // a key of each range but the anchor
  void renew();

  // Steps go out between begin_round() and answered(). `next` runs when all are answered, unless one has had trouble.
  void begin_round(Next next);
  void answered();
  ReplyDone expect_done();
  void note_trouble(std::string_view reply);
  void let_go();
  void end(End how, std::string_view error = {});
  void free_rows();

  const Loop& loop_;
  Settlement& settlement_;
  const StepSender sender_;
  const Plan plan_;
  std::shared_ptr<GroupEvaluation> evaluation_;
  bool lent_ = false;  // to a background thread: only cancel() and time_passed() may bypass evaluation()
  Owner owner_;
  std::vector<RangeShare> shares_;
  size_t anchor_ = 0;
  uint64_t now_ms_ = 0;
  uint32_t evaluations_ = 0, rounds_ = 0;
  const Instant began_;
  Instant renew_at_ = 0, script_began_ = kNever, run_began_ = kNever;  // the last two in the background
  size_t unanswered_ = 0;
  Next next_ = nullptr;
  std::optional<End> trouble_;
  std::string error_;
  bool preparing_ = false, deciding_ = false, over_ = false;
};

}  // namespace cairn::server
