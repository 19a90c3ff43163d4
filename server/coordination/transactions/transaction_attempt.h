// One attempt of a transaction across ranges, on its origin, the node that coordinates it
// (docs/design/transactions.md). The attempt locks its keys and gathers their rows, evaluates the
// commands, and commits in two rounds. First every range but one keeps its writes as an intent. Then the remaining
// range, the anchor, commits its own writes together with the decision. An attempt that writes nothing only releases
// its locks.
//
// Invariant: a round of steps begins only when the round before is answered, and no lock is asked for once the first
// intent is on its way.
// Invariant: the anchor is asked to commit only after all other ranges have confirmed their intents, or in the very
// moment in which they confirm their locks (commit_without_intents()).
// Invariant: from then on the attempt aborts nothing, unless the anchor has said that it did not commit.
#pragma once

#include <set>
#include "base/memory_budget.h"
#include "server/coordination/transactions/intent_resolver.h"
#include "server/coordination/transactions/transaction_evaluator.h"

namespace cairn::server {

// After running for this long, a transaction is not retried, and an attempt stops waiting in a leader's queue for
// locks.
inline constexpr Duration kAttemptsFor = 120 * kSecond;

// The errors of all transactions that would fit into a single range begin with this.
inline constexpr std::string_view kTooLargeAcrossRanges = "-ERR a transaction across ranges may ";

// A key that an attempt locks although no command names it.
struct FurtherKey {
  std::string name;
  std::optional<KeyspaceId> stands_in = {};  // If this is set, the key only stands for its range in that keyspace.

  auto operator<=>(const FurtherKey&) const = default;
};
using FurtherKeys = std::set<FurtherKey>;

// The callbacks of its unanswered requests keep an attempt alive. Thread safety: on the range loop.
class TransactionAttempt : public std::enable_shared_from_this<TransactionAttempt> {
 public:
  // What the TransactionGroups have chosen for one attempt.
  struct Plan {
    std::string id;  // Names the attempt in the whole cluster.
    LockMode mode = LockMode::kShared;
    // True: the attempt waits for the locks of its first keys, range by range. False: it tries all ranges at once.
    bool in_order = false;
    // If set, the attempt first waits for the range of this key, while it holds no lock, and then tries all others.
    std::optional<std::string> contested_key = {};
    // `watches`: the leaders watch the keys. `without_text`: no command reads the text of a string. `takes_room`: a
    // full disk refuses the transaction.
    bool watches = false, without_text = false, takes_room = false, runs_scripts = false;
    bool overwrites = false;  // See RowRequest::overwrites.
    bool is_group = false;    // The attempt runs several transactions under one set of locks.
    // They are commands of pipelines, which need no common commit, so they divide rather than delay others.
    bool has_only_runs = false;
    std::optional<RangeId> anchor =
        {};               // The range that is to store the decision, if it is not the one with most effects.
    uint64_t writer = 0;  // The connection that has sent the commands. 0: they are from several.
    // A key that its range refuses is moving to another keyspace, where a later attempt will find it.
    bool follows_moves = false;
    std::shared_ptr<const PrefixFences> known_fences = {};  // They belong to the routes that the attempt follows.
    bool must_divide = false;  // The commands cannot run together, whatever their keys hold.
    // The attempt ends only when every range has applied its writes, and not as soon as the commit is decided.
    bool awaits_all = false;
    // For each key that an EXEC watches, the token that WATCH got for it, which shows whether the key has changed
    // since.
    std::map<std::string, std::string, std::less<>> marks = {};
    uint64_t script_time_us = 0;  // The last TIME that a script on this node has seen.
    // All attempts of a script share this. It becomes true when a leader says that SCRIPT KILL has counted one of them.
    std::shared_ptr<bool> killed = {};
  };
  // How an attempt has ended. Data may have changed only after kDone and kUnknown.
  enum class End : uint8_t {
    kDone,
    kAgain,      // A lock was not to be had, or was lost.
    kCollision,  // A key that was discovered only while the commands ran was held by another transaction or command.
    kLists,      // A script lists the keys of a range that is not locked as a whole.
    kWrites,     // The commands want to write, but the attempt has only shared locks.
    kApart,      // The transactions that this attempt has batched together have to run one by one.
    // They need too much time on the event loop or too many bytes of receipts, or some commands of a run cannot commit
    // together. Fewer of them may fit.
    kTooLarge,
    kFailed,   // Nothing was changed, and error() has the reply.
    kUnknown,  // The transaction may have committed, and error() has the reply.
  };
  struct Owner {
    std::function<bool()> before_prepare;  // It may add receipts or refuse. False makes the attempt give up.
    std::function<void(End)> ended;  // Called once, perhaps inside start(), and never after cancel_for_shutdown().
  };

  TransactionAttempt(const Loop& loop, IntentResolver& intent_resolver, TransactionStepSender sender, Plan plan,
                     std::shared_ptr<TransactionEvaluator> evaluation, Owner owner);

  // The attempt locks `extra_keys_to_lock` besides the keys that its commands name.
  void start(FurtherKeys extra_keys_to_lock);
  void renew_locks_and_check_timeouts();  // Renews the locks, and enforces the time limits.
  void cancel_for_shutdown();             // The node stops: cancels the evaluation, and tells the owner nothing more.

  void add_receipt(const TransactionReceipt& receipt);
  Instant last_progress() const { return progress_at_; }  // When the attempt began, or its last round was answered.

  // Requires: no background thread is using the evaluator. That holds while Owner::ended runs with kDone. After any
  // other end, a cancelled run may still continue in the background.
  TransactionEvaluator& evaluator();
  // After the attempt has ended, returns the keys that the next attempt should lock besides those that the commands
  // name: the ones given to start(), and the ones discovered while the commands ran.
  FurtherKeys take_further_keys() { return std::move(further_keys_); }
  size_t scanned_range_count() const;  // The number of ranges whose keys a script has listed.
  // After End::kLists, this is the keyspace whose keys the script was listing.
  KeyspaceId listed_keyspace() const { return listed_keyspace_; }
  const std::string& error() const { return error_; }  // The error as a complete RESP reply.
  // True: the range that decides the transaction was asked to commit, and has not refused.
  bool wrote() const { return deciding_; }

 private:
  using Key = TransactionReadCache::Key;
  using Next = void (TransactionAttempt::*)();
  // Sends one request to the range of shares_[share], and returns the number of keys that the request deals with.
  using Send = size_t (TransactionAttempt::*)(size_t share);
  // The part of the transaction that lies in one range.
  struct RangeShare {
    std::optional<RangeId> range;
    TransactionStepSender sender;  // For the keyspace of the range.
    std::string first_key;         // The requests of the transaction are routed to the range by this key.
    std::vector<std::string_view> keys = {};
    size_t name_bytes = 0;           // Of `keys`.
    std::vector<Key*> lacking = {};  // The keys whose lock or rows are still to be fetched.
    std::string token = {};          // The leader's name for the locks. Empty: the attempt holds none there.
    // While the first lock request has no answer: when it was sent, or when the leader last answered a renewal of the
    // locks.
    Instant asked = kNever;
    bool renewing = false;  // A request that extends the locks in this range is under way.
    bool whole = false;     // The lock is on the whole range.
    // `lists`: the next request fetches names of keys for a script. `has_listed`: this or an earlier request was to do
    // so.
    bool lists = false, has_listed = false;
    RangeKey range_key() const { return {sender.keyspace(), first_key}; }
    bool needs_rows() const { return lists || !lacking.empty(); }
  };

  void register_initial_keys();
  void lock_and_fetch_missing();
  bool end_if_over_limits();
  void assign_to_range(Key& key);
  bool assign_listing_to_range();
  size_t try_lock_range(size_t share);
  std::optional<size_t> range_to_wait_for() const;
  // Returns the request for the first `key_count` incomplete keys of the range. `keys` gets those that are not locked.
  RowRequest make_row_request(size_t share, LockMode mode, size_t key_count, std::vector<std::string_view>& keys);
  void request_locks_and_rows(size_t share, const CommandSpec& spec, size_t key_count);
  void on_rows_reply(size_t share, size_t key_count, const RowRequest& request, std::string_view reply);
  bool fetch_from_local_leaders();
  bool fetch_from_local_leader(Key& key);
  bool try_begin_evaluation();
  TransactionEvaluator::Result evaluate_on_loop();
  TransactionEvaluator::Time evaluation_time() const;
  void evaluate_commands();
  void evaluate_in_background(TransactionEvaluator::Time time, ScriptThread thread);
  void lock_dummy_key();
  void on_evaluated(TransactionEvaluator::Result result);
  void release_and_confirm_locks();
  void stage_next_piece_or_prepare();
  void request_page_to_copy(const storage::RowPage& page);
  bool can_commit_without_intents();
  void commit_without_intents();
  void begin_prepare_phase();
  void send_commit_decision();
  void on_decision_reply(std::string_view reply);
  void resolve_intents_and_finish();
  size_t release_locks_in_range(size_t share);
  size_t prepare_range(size_t share);
  void send_prepare(size_t share, ReplyDone done);
  std::vector<std::string> optional_step_arguments(const RangeShare& share);
  // Returns one key of each range that gets an intent.
  std::vector<RangeKey> non_anchor_range_keys() const;
  void renew_lock_leases();

  // Begins a round of parallel requests, which are sent between this call and continue_if_last_reply(). `next` runs
  // when all of them are answered, unless one has failed.
  void begin_parallel_requests(Next next);
  // Sends a request to each range of the transaction, and calls continue_if_last_reply().
  void send_to_ranges(Send send, size_t first = 0);
  void continue_if_last_reply();
  void continue_later(Next next);
  ReplyDone make_step_reply_callback();
  void record_retry_or_failure(std::string_view reply);
  void release_locks();
  void end_and_notify_owner(End outcome, std::string_view error = {});
  void free_large_state_in_background();

  const Loop& loop_;
  IntentResolver& intent_resolver_;
  const TransactionStepSender sender_;
  const Plan plan_;
  std::shared_ptr<TransactionEvaluator> evaluation_;
  // A background thread is using `evaluation_`. Meanwhile only its cancel() and time_passed() may be called.
  bool lent_ = false;
  Owner owner_;
  // One iteration of the event loop deals with about this many keys. Then other clients are served.
  const size_t keys_in_turn_max_;
  size_t keys_in_turn_ = 0;
  FurtherKeys further_keys_;
  KeyNames awaited_keys_;  // The keys of runs on which clients are blocked.
  // The keys to be locked at the start that have not been passed to TransactionEvaluator::want() yet.
  std::vector<std::string_view> unwanted_;
  // Keys whose rows the commands need, and that are not assigned to a range yet. They are taken from the back.
  std::vector<Key*> unplaced_;
  std::vector<RangeShare> shares_;
  KeyspaceId listed_keyspace_;
  size_t anchor_ = 0;                // The index in shares_ of the anchor, the range that stores the commit decision.
  TransactionEvaluator::Time time_;  // The latest clock reading that a leader has sent when it granted locks.
  uint32_t evaluations_ = 0, rounds_ = 0;  // A run that pauses counts as one evaluation.
  const Instant began_;
  Instant renew_at_ = 0, progress_at_ = 0;
  // When a script first ran in the background, or in a run that may wait for rows. Each wait for a thread moves it on.
  Instant script_began_ = kNever;
  bool awaits_thread_ = false;
  Instant run_began_ = kNever;  // When the current run in the background began.
  bool was_in_background_ = false;
  size_t unanswered_ = 0;  // The unanswered requests of this round, plus one while requests are still being sent.
  Next next_ = nullptr;
  MemoryReservation memory_;    // Counts the keys and rows that were gathered, if they are many.
  std::optional<End> trouble_;  // How the attempt will end when this round is answered, if a step has failed.
  std::string error_;
  // `preparing_`: ranges may hold prepared writes. `deciding_`: the range that decides the transaction was asked to
  // commit, and has not refused.
  bool preparing_ = false, deciding_ = false, over_ = false;
  bool skips_intents_ = false;  // Only the anchor is written, and the other ranges are merely unlocked.
};

}  // namespace cairn::server
