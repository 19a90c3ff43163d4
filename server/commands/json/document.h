// The JSON document under a key during one evaluation (docs/internals/formats/documents.md).
#pragma once

#include <vector>

#include "server/commands/collection/collection.h"
#include "server/commands/json/builder.h"
#include "server/commands/json/editor.h"

namespace cairn::server::json {

inline constexpr std::string_view kTypeName = to_string(ValueType::kJson);
inline constexpr size_t kMatchesMax = 1'000'000;        // The limit on the values that a command keeps in memory.
inline constexpr size_t kPlaceNumbersMax = 16'000'000;  // The limit on the numbers of all their places together.
inline constexpr std::string_view kTooManyMatches =
    "ERR a command takes at most 1000000 values of a document, whose depths add up to at most 16000000";

struct Match {
  Value value;
  Place place;

  bool is_same_or_ancestor_of(const Match& inner) const;  // A match contains itself too.
};
using Matches = std::vector<Match>;
void sort_and_deduplicate_matches(Matches& matches);  // Keeps each value once, and sorts them by their places.
// Keeps each value once, and none that lies within another match.
void remove_nested_matches(Matches& matches);

// A command's access to a document. Its values last until it is changed, which happens once at most.
class Document final : public Source {
 public:
  Document(Call& call, std::string_view key);

  // An error ends the command: the key has another type, a limit was reached, or the command has to run again.
  Result<void> status();
  bool exists() const { return rows_.exists(); }
  bool wrong_type() const { return rows_.wrong_type(); }
  const Value& root() const { return root_; }  // Requires: exists(), and status() is no error.
  Result<Matches> find_path_matches(std::span<const Step> steps, size_t max_matches = SIZE_MAX);
  std::string_view retain_bytes(std::string bytes);  // Keeps the bytes of an edit as long as the document.

  // These change nothing if they return an error. `event` is the name of the notification, or empty for none.
  Result<void> apply_and_store_edits(std::vector<Edit> edits, std::string_view event);
  Result<void> replace_root(const Parsed& value, std::string_view event);  // The key keeps its expiry.
  void delete_key_and_notify(std::string_view event);
  void set_expiry(uint64_t expire_ms) { rows_.expire_ms = expire_ms; }  // The next change stores it.

 private:
  PieceState read_piece(uint64_t id, std::string_view& bytes) override;
  void store_piece_changes(const PieceChanges& changes, std::string_view event);

  Collection rows_;
  Head head_;
  Value root_;
};

// Reads a document as it is stored, even if it has expired, and writes nothing. Indexes use it.
class StoredSource final : public Source {
 public:
  // `meta` is the meta row of a document, and `key_prefix` what all its rows begin with.
  StoredSource(RowView& rows, std::string_view key_prefix, const MetaRow& meta);

  const Value& root() const { return root_; }  // It is null if the meta row is corrupt, and error() says so.

 private:
  PieceState read_piece(uint64_t id, std::string_view& bytes) override;

  RowView& rows_;
  std::string row_prefix_;        // It is empty if the pieces lie in the meta row.
  std::string_view inline_rows_;  // The names and values of those pieces.
  Value root_;
};

}  // namespace cairn::server::json
