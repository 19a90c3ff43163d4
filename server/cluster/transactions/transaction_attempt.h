// One attempt of a transaction across ranges, on its origin, the node of the client
// (docs/internals/decisions/across-ranges.md). The attempt locks its keys and gathers their rows, evaluates the
// commands, and commits in two rounds. First every range but one keeps its writes as an intent. Then the remaining
// range, the anchor, commits its own writes together with the decision. An attempt that writes nothing only releases
// its locks.
//
// Invariant: a round of steps begins only when the round before is answered, and no lock is asked for once the first
// intent is on its way.
// Invariant: the anchor is asked to commit only after all other ranges have confirmed their intents.
// Invariant: from then on the attempt aborts nothing, unless the anchor has said that it did not commit.
#pragma once

#include "server/cluster/transactions/intent_resolver.h"
#include "server/cluster/transactions/transaction_evaluator.h"

namespace cairn::server {

// The most keys that one transaction may use, and the most bytes that their names may have together.
inline constexpr size_t kTransactionKeysMax = 100'000, kTransactionKeyBytesMax = 16U << 20;

// A transaction begins no further attempt after this time, and an attempt gives up its place in a leader's queue.
inline constexpr Duration kAttemptsFor = 120 * kSecond;

// The callbacks of its open steps keep an attempt alive. Thread safety: on the range loop.
class TransactionAttempt : public std::enable_shared_from_this<TransactionAttempt> {
 public:
  // What the TransactionCoordinator has chosen for one attempt.
  struct Plan {
    std::string id;  // Names the attempt in the whole cluster.
    LockMode mode = LockMode::kShared;
    // True: the attempt waits for the locks of its first keys, range by range. False: it tries all ranges at once.
    bool in_order = false;
    // `watches`: the leaders watch the keys. `without_text`: no command reads the text of a string. `takes_room`: a
    // full disk refuses the transaction.
    bool watches = false, without_text = false, takes_room = false, runs_scripts = false;
    bool is_group = false;    // The attempt runs several transactions under one set of locks.
    uint64_t writer = 0;      // The connection that has sent the commands. 0: they are from several.
    bool awaits_all = false;  // The attempt ends only when every range has its effects, and not at the decision.
    // For each key that an EXEC watches, the mark that its WATCH has got.
    std::map<std::string, std::string, std::less<>> marks = {};
    uint64_t script_time_us = 0;  // The last TIME that a script of this origin has seen.
  };
  // How an attempt has ended. Data may have changed only after kDone and kUnknown.
  enum class End : uint8_t {
    kDone,
    kAgain,      // A lock was not to be had, or was lost.
    kCollision,  // Another transaction or command held a key that only the evaluation has named.
    kLists,      // A script lists the keys of a range that is not locked wholly.
    kWrites,     // The commands want to write, but the attempt has only shared locks.
    kApart,      // The transactions of the group have to run one by one.
    kFailed,     // Nothing was changed, and error() has the reply.
    kUnknown,    // The transaction may have committed, and error() has the reply.
  };
  struct Owner {
    std::function<bool()> is_wanted;  // The attempt asks this before it prepares. False makes it give up.
    std::function<void(End)> ended;   // Called once, perhaps inside start(), and never after abandon().
  };

  TransactionAttempt(const Loop& loop, IntentResolver& intent_resolver, TransactionStepSender sender, Plan plan,
                     std::shared_ptr<TransactionEvaluator> evaluation, Owner owner);

  void start(KeyNames further_keys);  // The attempt locks `further_keys` beside the keys that its commands name.
  void tick();                        // Renews the locks, and enforces the time limits.
  void abandon();                     // The node stops: cancels the evaluation, and tells the owner nothing more.

  // Requires: no background thread has the evaluation. That holds while the owner is told of kDone. After any other
  // end, a cancelled run may still go on in the background.
  TransactionEvaluator& evaluation();
  // After the end, returns the further keys of start() and the keys that the evaluation has found, for the next
  // attempt.
  KeyNames take_further_keys() { return std::move(further_keys_); }
  size_t listed_ranges() const;                        // The number of ranges whose keys a script has listed.
  const std::string& error() const { return error_; }  // The error as a complete RESP reply.
  bool wrote() const { return deciding_; }             // True: the anchor was asked to commit, and has not refused.

 private:
  using Key = TransactionReadCache::Key;
  using Next = void (TransactionAttempt::*)();
  // Sends one step to the range of shares_[share], and returns the number of keys that the step deals with.
  using Send = size_t (TransactionAttempt::*)(size_t share);
  // The part of the transaction that lies in one range.
  struct RangeShare {
    std::optional<RangeId> range;
    std::string first_key;  // Steps find their range by this key.
    std::vector<std::string_view> keys = {};
    std::vector<Key*> lacking = {};  // The keys whose lock or rows are still to be fetched.
    std::string token = {};          // The leader's name for the locks. Empty: the attempt holds none there.
    // While the first lock step has no answer: when it was sent, or when the leader last answered a renewal.
    Instant asked = kNever;
    bool renewing = false;  // A renewal is under way.
    bool whole = false;     // The lock is on the whole range.
    // `lists`: the next step fetches names of keys for a script. `has_listed`: some step was to do that.
    bool lists = false, has_listed = false;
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
  void evaluated(TransactionEvaluator::Result result);
  void confirm();
  void prepare();
  void decide();
  void decided(std::string_view reply);
  void commit();
  size_t release_share(size_t share);
  size_t prepare_share(size_t share);
  void send_prepare(size_t share, ReplyDone done);
  std::vector<std::string> step_words();
  std::vector<std::string> others() const;  // Returns one key of each range but the anchor.
  void renew();

  // The steps of a round go out between begin_round() and answered(). `next` runs when all of them are answered, unless
  // one has failed.
  void begin_round(Next next);
  void send_to_shares(Send send, size_t first = 0);  // Sends a step to each range, and calls answered().
  void answered();
  void go_on_later(Next next);
  ReplyDone expect_done();
  void note_trouble(std::string_view reply);
  void let_go();
  void end(End how, std::string_view error = {});
  void free_rows();

  const Loop& loop_;
  IntentResolver& intent_resolver_;
  const TransactionStepSender sender_;
  const Plan plan_;
  std::shared_ptr<TransactionEvaluator> evaluation_;
  // A background thread has the evaluation. Meanwhile only its cancel() and time_passed() may be called.
  bool lent_ = false;
  Owner owner_;
  const size_t keys_in_turn_max_;  // One turn of the loop deals with about so many keys. Then other clients are served.
  size_t keys_in_turn_ = 0;
  KeyNames further_keys_;
  // The first keys of the attempt that the evaluation has not been told of yet.
  std::vector<std::string_view> unwanted_;
  // Keys that the evaluation has missed and that are in no RangeShare::lacking yet. They are taken from the back.
  std::vector<Key*> unplaced_;
  std::vector<RangeShare> shares_;
  size_t anchor_ = 0;                      // The index of the anchor range in shares_.
  TransactionEvaluator::Time time_;        // The latest time that a leader has told with its locks.
  uint32_t evaluations_ = 0, rounds_ = 0;  // A run that pauses counts as one evaluation.
  const Instant began_;
  Instant renew_at_ = 0;
  Instant script_began_ = kNever;  // When a script first ran in the background, or in a run that may wait for rows.
  Instant run_began_ = kNever;     // When the present run in the background began.
  bool was_in_background_ = false;
  uint32_t overruns_ = 0;  // So many runs of a group of scripts have taken too long.
  size_t unanswered_ = 0;  // The open steps of this round, plus one while steps are still being sent.
  Next next_ = nullptr;
  std::optional<End> trouble_;  // How the attempt will end when this round is answered, if a step has failed.
  std::string error_;
  // `preparing_`: intents may exist. `deciding_`: the anchor was asked to commit, and has not refused.
  bool preparing_ = false, deciding_ = false, over_ = false;
};

}  // namespace cairn::server
