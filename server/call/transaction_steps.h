// What the coordinating node (the origin) of a transaction across ranges asks of their leaders
// (docs/design/transactions.md).
// The steps are internal commands, so they are routed, repeated and answered like any other.
#pragma once

#include <array>
#include <optional>
#include <string>
#include <vector>

#include "base/types.h"
#include "server/commands/command.h"
#include "storage/rows/row_page.h"

namespace cairn::server {

// Locks last this long from the arrival of a step, unless the transaction's coordinator renews them.
inline constexpr Duration kLockLease = 2 * kSecond;
inline constexpr Duration kLockRenewal = 500 * kMillisecond;

// The prefix of a transaction's row. The id of the transaction follows it, and the value is a PrepareRequest.
inline constexpr std::string_view kTransactionRows = "\xff\xff\xff\xff\x06";

// The arguments that every step of a transaction has, after its name and a key that finds the range.
struct TransactionStep {
  static constexpr size_t kWords = 5;  // The number of words in front of the keys.
  std::string_view id;  // Identifies one attempt of a transaction. It begins with the origin's node as a varint.
  // Identifies the locks that a leader has granted. It becomes invalid when that node stops leading.
  std::string_view token;
  std::string_view body;
  Argv keys;

  static TransactionStep of(Argv argv) { return {argv[2], argv[3], argv[4], argv.subspan(kWords)}; }
};

// The numbers are on the wire.
enum class LockMode : uint8_t { kShared = 0, kExclusive = 1, kWholeRange = 2 };

// Asks for the next page of keys, as their meta rows, from a range that the transaction has locked as a whole.
struct KeysRequest {
  std::string start_after;
  uint64_t rows_max = 0;  // The leader looks at no more rows than this.
  std::string pattern;
};

// What a kLockStep or kTryStep asks of a leader: how to lock its keys, and which rows to return.
struct RowRequest {
  LockMode mode = LockMode::kShared;
  bool watches = false;       // The transaction watches the keys of this step.
  bool without_text = false;  // The meta rows of strings are to come without their payload.
  std::string marks = {};     // The state of each watched key at its WATCH (WatchMark), encoded as in EXEC.
  std::vector<std::string> rows = {};
  std::vector<storage::RowPage> pages = {};
  bool wants_script_time = false;
  std::optional<KeysRequest> keys = {};
  // The keys are going to be overwritten unread. So a meta row may be reported as absent if its key has no other rows.
  bool overwrites = false;
  bool wants_awaited_keys = false;  // See RowAnswer::awaited_keys.

  std::string encode() const;
  static std::optional<RowRequest> decode(std::string_view bytes);
};
std::string encode_row_page_request(const storage::RowPage& page);

// The leader's answer to a RowRequest. If it would be too long, it has only the first rows and pages that were asked
// for.
struct RowAnswer {
  struct Page {
    std::vector<std::pair<std::string, std::string>> rows;
    RowView::PageEnd end;
  };
  std::string token;
  uint64_t version_counter = 0;
  uint64_t now_ms = 0;
  RowView::Moment moment;  // The point in the leader's history from which WATCH detects changes of the requested keys.
  bool changed = false;    // A watched key has changed since its WATCH.
  std::vector<std::optional<std::string>> rows;
  std::vector<Page> pages;
  uint64_t script_time_us = 0;  // No script of the range has seen a later TIME.
  // The keys that match a KeysRequest. `end.reached` is the last row that the leader has examined, or the end of the
  // range. `end.reached` is empty if KeysRequest::start_after lies outside of the range.
  std::optional<Page> keys;
  std::vector<std::string> awaited_keys;  // Those keys of the step on which clients are blocked.
  std::vector<std::string> fenced;        // With `keys` or a lock on the whole range, the prefixes that it refuses.

  // Encodes the beginning of an answer. The evaluation appends the rest.
  static std::string encode_header(std::string_view token, uint64_t version_counter);
  static std::string encode_awaited_key(std::string_view key);  // This is appended to a complete answer.
  static std::optional<RowAnswer> decode(std::string_view reply);
};

// The reply to a request that another node has forwarded to `range` in `term`, and that commits with the transaction.
// It becomes one of the range's WriteReceipts. The view points into the encoded bytes.
struct TransactionReceipt {
  NodeId origin;
  uint64_t request = 0;
  RangeId range;
  Term term;
  std::string_view reply = {};

  void append_to(std::string& receipts) const;
  static std::vector<TransactionReceipt> decode_all(std::string_view receipts);
};

// What a transaction does in one range. The views point into the encoded bytes.
struct PrepareRequest {
  bool decides = false;  // This range is the anchor: its log entry decides whether the whole transaction commits.
  uint64_t writer = 0;   // The connection that has sent the transaction, if there is only one.
  uint64_t last_version = 0;
  std::string_view keys = {};  // The transaction's keys in this range, encoded as words.
  // Keys by which the transaction's other ranges are found, encoded as words. The deciding range (the anchor) gets one
  // key of each other range, and the others get a key of the anchor.
  std::string_view others = {};
  std::string_view effects = {};
  std::string_view notices = {};
  std::string_view receipts = {};  // Encoded TransactionReceipts.
  bool has_listed = false;         // Only in an intent: the transaction has listed the keys of this range.

  std::string encode() const;
  static std::optional<PrepareRequest> decode(std::string_view bytes);
};
std::string encode_commit_or_abort(bool commits, uint64_t writer = 0);
bool decode_commits(std::string_view body);
uint64_t decode_step_writer_id(Argv argv);

// The words that follow the body of a kShareStep or kReleaseStep, in the place of keys. Each is a varint.
enum class StepWord : uint8_t {
  kCatalogVersion = 0,  // The version of the catalog of indexes that the coordinator knows.
  kScriptTime = 1,      // The last TIME that a script has seen, in microseconds.
  kFeedVersion = 2,     // The version of the keyspace's feed that the coordinator knows.
  kFence = 3,           // The fence under which the coordinator has evaluated.
};
uint64_t numeric_step_argument(const TransactionStep& step,
                               StepWord word);  // Returns 0 if the step does not have this word.

// Locks all its keys or none, and waits for them. Its body is a RowRequest, and its reply a RowAnswer.
extern const CommandSpec kLockStep;
// Locks as kLockStep does, but never waits for a key. With a token, it adds to the locks that the token names.
extern const CommandSpec kTryStep;
// kLockStep and kTryStep become this step in the leader once they have their locks.
extern const CommandSpec kRowsStep;
// Releases the locks. +OK says that they were held until now, and that the rows that were read are committed.
extern const CommandSpec kReleaseStep;
// Renews the lease of a transaction's locks. A body that is not empty says that a long script runs. With the token
// kAwaitsLocks, it keeps a waiting kLockStep in its queue instead.
extern const CommandSpec kRenewStep;
inline constexpr std::string_view kAwaitsLocks = "awaits";
// Brings a range its part of a transaction's writes, as a PrepareRequest. The deciding range (the anchor) applies them
// and records the commit. Any other range stores them as an intent, until it learns the decision.
extern const CommandSpec kShareStep;
extern const CommandSpec kShareDeletingStep;  // A kShareStep that runs on a full disk too.
// Brings the deciding range rows of new versions ahead of its kShareStep (staged_effects.h). The body is a
// PrepareRequest whose `keys` are the version prefixes of all such rows. They are deleted if the locks end otherwise.
extern const CommandSpec kStageStep;
// Commits or aborts a transaction's prepared writes (its intent). Its body is made by encode_commit_or_abort().
extern const CommandSpec kResolveStep;
// Asks the range that decides a transaction (the anchor) for the outcome. The reply is kCommitted, or kAborted, which
// is final.
extern const CommandSpec kAskAnchorStep;
// Lets the deciding range forget the commit records that all other ranges have acted on. The step's keys are the ids of
// those transactions.
extern const CommandSpec kForgetStep;
// Waits for a change of keys on behalf of a blocked client. The id names the client, and the body has the WatchMarks of
// the keys. The reply comes when one of them may have changed. After the reply kKeyReserved, other commands of that key
// wait for the client's next attempt, or for this step without WatchMarks.
extern const CommandSpec kListenStep;

inline constexpr std::string_view kStepDone = "+OK\r\n", kCommitted = ":1\r\n", kAborted = ":0\r\n";
// The keys are locked by others, or the range takes no transaction just now.
inline constexpr std::string_view kKeysTaken = "-\x01TAKEN\r\n";
inline constexpr std::string_view kKeyReserved = "+RESERVED\r\n";
inline constexpr std::string_view kLocksLost = "-\x01LOST\r\n";

inline bool is_transaction_step(const CommandSpec& spec) { return spec.step_kind != StepKind::kNone; }

// Other nodes may send these steps.
inline constexpr std::array kTransactionSteps{&kLockStep,      &kTryStep,    &kRowsStep,          &kReleaseStep,
                                              &kRenewStep,     &kShareStep,  &kShareDeletingStep, &kResolveStep,
                                              &kAskAnchorStep, &kForgetStep, &kListenStep,        &kStageStep};

}  // namespace cairn::server
