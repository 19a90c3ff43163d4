// JSON values in their binary form, and the walk through their items (docs/internals/formats/documents.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "base/codec.h"
#include "base/result.h"
#include "server/commands/rows/work_budget.h"

namespace cairn::server::json {

inline constexpr size_t kDepthMax = 128;                       // The limit on arrays and objects within each other.
inline constexpr size_t kDocumentBytesMax = size_t{32} << 20;  // The limit on all pieces of a document together.
inline constexpr std::string_view kTooDeep = "ERR a document may have 128 arrays and objects within each other";
inline constexpr std::string_view kTooLarge = "ERR a document may have 33554432 bytes in its stored form";

// The first byte of a value is its kind, plus kSplit if its content lies in other pieces. These numbers are stored.
enum class Kind : uint8_t { kNull, kFalse, kTrue, kInteger, kUnsigned, kDouble, kString, kArray, kObject };
inline constexpr uint8_t kSplit = 0x10;

__extension__ using Whole = __int128;  // It holds every signed and every unsigned integer of 64 bits.

// A view of one value. It lasts as long as the bytes from which it was read.
struct Value {
  Kind kind = Kind::kNull;
  bool split = false;
  uint64_t count = 0;        // The items of an array or object, or the bytes of a string.
  uint64_t bits = 0;         // The 64 bits of a number.
  std::string_view content;  // The items or bytes. Of a split value: the list of its runs.
  std::string_view encoded;  // The whole value with its first byte.

  bool is_boolean() const { return kind == Kind::kFalse || kind == Kind::kTrue; }
  bool is_whole() const { return kind == Kind::kInteger || kind == Kind::kUnsigned; }
  bool is_number() const { return is_whole() || kind == Kind::kDouble; }
  bool is_container() const { return kind == Kind::kArray || kind == Kind::kObject; }
  Whole whole() const { return kind == Kind::kInteger ? Whole{static_cast<int64_t>(bits)} : Whole{bits}; }
  double number() const { return is_whole() ? static_cast<double>(whole()) : std::bit_cast<double>(bits); }
  std::string_view type_name() const;  // Returns the name that JSON.TYPE answers.
};

void read_value(Decoder& in, Value& value);         // Malformed bytes fail `in`.
Value decode_json_value(std::string_view encoded);  // Requires: the bytes are one well-formed value.

// put_json_integer() requires a number that fits 64 bits, and put_double() a finite one.
void put_json_integer(std::string& out, Whole number);
void put_double(std::string& out, double number);
void put_string(std::string& out, std::string_view text);
// Appends an array or object with its items, or a split value with the list of its runs.
void put_container(std::string& out, Kind kind, bool split, uint64_t count, std::string_view content);

// An entry in the list of a split value. The piece holds `count` of its items or bytes.
struct Run {
  uint64_t piece = 0, count = 0;
};
inline Run read_run(Decoder& list) { return {list.varint(), list.varint()}; }

// Gives the pieces of one document, bounds the work on it, and keeps the first failure. A walk passes over a piece that
// is not in memory, so that all such pieces are fetched together. Its result counts only if complete() holds.
// This base class has no pieces, and serves values that are not split.
class Source {
 public:
  explicit Source(WorkBudget& work) : work_(work) {}
  Source(const Source&) = delete;
  Source& operator=(const Source&) = delete;
  virtual ~Source() = default;

  // The command has to run again, when rows have come from disk or in the background.
  bool must_run_again() const { return lacks_pieces_ || work_.exceeded(); }
  const std::string& error() const { return error_; }  // The text of an error reply, or nothing.
  bool complete() const { return !must_run_again() && error_.empty(); }
  bool stopped() const { return stopped_; }
  void fail(std::string_view error);
  void fail_as_corrupt();

  // Counts work, of which looking at one item is one step. False: the walk must end.
  [[gnu::always_inline]] bool spend(uint64_t steps) {
    unpaid_steps_ += steps;
    if (unpaid_steps_ >= kStepsPaidTogether) charge_pending_steps();
    return !stopped_;
  }
  bool spend_on_bytes(size_t bytes) { return spend(1 + bytes / kBytesOfStep); }
  // The limit on the steps of a command grows with the bytes of its document and of its arguments.
  void raise_step_limit_for(size_t bytes);
  uint64_t work_units_spent() const;  // Returns the steps so far, in units of the WorkBudget.

  // None: the piece is not in memory, or the walk has failed.
  std::optional<std::string_view> charge_and_read_piece(uint64_t id);
  // Returns all bytes of a string. `joined` holds them if the string is split.
  std::string_view read_whole_string(const Value& string, std::string& joined);

 protected:
  enum class PieceState : uint8_t { kFound, kAbsent, kNotInMemory };
  virtual PieceState read_piece(uint64_t id, std::string_view& bytes);

 private:
  friend class Items;
  static constexpr uint64_t kStepsPaidTogether = 256, kBytesOfStep = 16;
  void charge_pending_steps();

  WorkBudget& work_;
  std::string error_;
  uint64_t unpaid_steps_ = 0, paid_steps_ = 0, steps_max_ = 1'000'000;
  size_t walks_ = 0;  // The number of Items that are alive. A cycle among corrupt pieces would raise it for ever.
  bool stopped_ = false, lacks_pieces_ = false;
};

// Walks through the items of an array or object, in their order. Other values have none.
class Items {
 public:
  Items(Source& source, const Value& container, uint64_t first = 0);
  Items(const Items&) = delete;
  Items& operator=(const Items&) = delete;
  ~Items() { --source_.walks_; }

  bool next();  // Moves to the next item. False: there is none, or the source has stopped.

  uint64_t index = 0;
  std::string_view name;  // The name of an object's member.
  Value value;

 private:
  bool load_next_piece();

  Source& source_;
  Decoder runs_{{}}, items_{{}};
  const uint64_t first_;
  uint64_t next_index_ = 0, run_end_ = 0;
  const bool named_;
};

}  // namespace cairn::server::json
