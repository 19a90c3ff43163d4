// What the origin of a transaction across ranges asks of their leaders (docs/internals/decisions/across-ranges.md).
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

inline constexpr Duration kLockLease = 2 * kSecond;  // from the arrival of a step; the origin renews it
inline constexpr Duration kLockRenewal = 500 * kMillisecond;

// The prefix of a transaction's row. The id of the transaction follows it, and the value is a PrepareRequest.
inline constexpr std::string_view kTransactionRows = "\xff\xff\xff\xff\x06";

// The arguments that every step has, behind its name and a key that finds the range.
struct TransactionStep {
  static constexpr size_t kWords = 5;  // The number of words in front of the keys.
  std::string_view id;     // Identifies one attempt of a transaction. It begins with the origin's node as a varint.
  std::string_view token;  // Names the locks that a leader has given. It ends with that leadership.
  std::string_view body;
  Argv keys;

  static TransactionStep of(Argv argv) { return {argv[2], argv[3], argv[4], argv.subspan(kWords)}; }
};

// The numbers are on the wire.
enum class LockMode : uint8_t { kShared = 0, kExclusive = 1, kWholeRange = 2 };

// Asks the leader of a wholly locked range for the meta rows of the next keys.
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
  std::string marks = {};     // The marks of watched keys, encoded as in EXEC.
  std::vector<std::string> rows = {};
  std::vector<storage::RowPage> pages = {};
  // These two need kSoleRangeLevel.
  bool wants_script_time = false;
  std::optional<KeysRequest> keys = {};

  std::string encode() const;
  static std::optional<RowRequest> decode(std::string_view bytes);
};
std::string encode_page(const storage::RowPage& page);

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
  RowView::Moment moment;  // The keys of the step are watched from this moment on.
  bool changed = false;    // A key with a mark has changed since that mark.
  std::vector<std::optional<std::string>> rows;
  std::vector<Page> pages;
  uint64_t script_time_us = 0;  // No script of the range has seen a later TIME.
  // For a KeysRequest: the keys that match. `end.reached` is the last row that was looked at, or the end of the range.
  // It is empty if the range does not have the position.
  std::optional<Page> keys;

  // Encodes the beginning of an answer. The evaluation appends the rest.
  static std::string head(std::string_view token, uint64_t version_counter);
  static std::optional<RowAnswer> decode(std::string_view reply);
};

// What a transaction does in one range. The views point into the encoded bytes.
struct PrepareRequest {
  bool decides = false;  // This range is the anchor, whose entry decides the transaction.
  uint64_t writer = 0;   // The connection that has sent the transaction, if there is only one.
  uint64_t last_version = 0;
  std::string_view keys = {};    // The transaction's keys in this range, encoded as words.
  std::string_view others = {};  // Encoded as words: a key of the anchor, or in the anchor one key of each other range.
  std::string_view effects = {};
  std::string_view notices = {};

  std::string encode() const;
  static std::optional<PrepareRequest> decode(std::string_view bytes);
};
std::string resolution(bool commits, uint64_t writer = 0);
uint64_t writer_of_step(Argv argv);

// The words that follow the body of a kShareStep or kReleaseStep, in the place of keys. Each is a varint.
enum class StepWord : uint8_t {
  kCatalogVersion = 0,  // The version of the catalog of indexes that the origin knows.
  kScriptTime = 1,      // The last TIME that a script has seen, in microseconds.
};
uint64_t step_word(const TransactionStep& step, StepWord word);  // Returns 0 if the step does not have this word.

// Locks all its keys or none, and waits for them. Its body is a RowRequest, and its reply a RowAnswer.
extern const CommandSpec kLockStep;
// Locks as kLockStep does, but never waits for a key. With a token, it adds to the locks that the token names.
extern const CommandSpec kTryStep;
// kLockStep and kTryStep become this step in the leader once they have their locks.
extern const CommandSpec kRowsStep;
// Releases the locks. +OK says that they were held until now, and that the rows that were read are committed.
extern const CommandSpec kReleaseStep;
// Renews the lease of the locks. A body says that a long script runs. With the token kAwaitsLocks it keeps the place of
// a kLockStep in its queue.
extern const CommandSpec kRenewStep;
inline constexpr std::string_view kAwaitsLocks = "awaits";
// Body: a PrepareRequest. The anchor applies it and records the decision. Any other range keeps it as an intent.
extern const CommandSpec kShareStep;
extern const CommandSpec kShareDeletingStep;  // A kShareStep that runs on a full disk too.
extern const CommandSpec kResolveStep;        // Commits or aborts an intent. Its body is made by resolution().
// Asks the anchor for its decision. The reply is kCommitted, or kAborted, which is final.
extern const CommandSpec kAskAnchorStep;
// Lets the anchor forget decisions that every range has followed. Its keys are their ids.
extern const CommandSpec kForgetStep;
// The id names a blocked client, and the body has marks. The reply comes when one of these keys may have changed. After
// the reply kKeyReserved, other commands of that key wait for the client's next attempt, or for this step without
// marks.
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
                                              &kAskAnchorStep, &kForgetStep, &kListenStep};

}  // namespace cairn::server
