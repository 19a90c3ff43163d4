// A key during one evaluation, as indexes see it.
#pragma once

#include "server/commands/hash/hash_fields.h"
#include "server/commands/search/terms.h"

namespace cairn::server::indexing {

// Returns the type of the keys that the index holds.
ValueType indexed_key_type(const search::Definition& index);

// Reads a stored key for indexing. It remembers its first failure, and finds nothing from then on. It writes no reply.
class StoredDocument final : public search::Document {
 public:
  enum class State : uint8_t { kRead, kNeedsRows, kHasLongValue, kCorrupt };

  // The key is seen as it is stored, even if it has expired. `keyspace` is the id in its rows.
  StoredDocument(RowView& rows, std::string key_prefix);
  StoredDocument(const StoredDocument&) = delete;
  StoredDocument& operator=(const StoredDocument&) = delete;
  ~StoredDocument() override;

  // The chunks of a long value may not be readable yet in the evaluation that writes them.
  void refuse_long_values() { reads_long_values_ = false; }
  void delete_expired_key_or_fields();

  State state() const { return state_; }
  // The error for State::kCorrupt, which also covers a hash that is too large for a reply.
  std::string_view error() const;
  const std::string& key_prefix() const { return key_prefix_; }
  bool is(ValueType type) const { return found_ && meta_.type() == type; }
  bool has_rows_of_values() const {
    return found_ && (meta_.is_exploded() || (is(ValueType::kJson) && meta_.version != 0));
  }
  size_t inline_hash_bytes() const { return fields_.empty() ? 0 : meta_.payload.size(); }
  bool is_one_live_row() const {
    return state_ == State::kRead && !(found_ && (has_rows_of_values() || meta_.is_due(ctx_.rows.expired_by_ms())));
  }
  std::optional<bool> passes_filter(const search::Definition& index);  // See DocumentFilter::passes().
  // Whether the index has terms of the key. That stays so until the key is written.
  bool belongs_to(const search::Definition& index);
  // The document's terms in the index, or none if it does not belong there. They include kTakenTerm or kLeftOutTerm, or
  // both if an expiry may make the document indexable.
  search::DocumentTerms compute_index_terms(const search::Definition& index);
  // Returns a hash of all that compute_index_terms() depends on, at a small part of its cost. It reads no chunks of a
  // long value. None: the document does not belong to the index.
  std::optional<uint64_t> hash_indexed_content(const search::Definition& index);

  std::string_view key() const override { return key_; }
  std::optional<std::string_view> read_field_value(std::string_view field) override;
  void visit_fields(const FieldVisit& visit) override;
  std::string walk_json(const JsonWalk& walk) override;
  // The object meets only one index. The expiry of a field can change the answer, so such a hash is never known.
  bool is_known_as_indexed() const override { return is_indexed_ && meta_.first_due.ms == 0; }
  void note_as_indexed() override { is_indexed_ = true; }

 private:
  class JsonPieces;

  std::optional<ElementValue> read_hash_element(std::string_view field);
  void read_meta();
  void record_read_failure(Answered answered);
  std::vector<std::string> label_terms();
  // Returns the doubt_term() that the key's expiries or the FILTER call for, or an empty string.
  std::string doubt_apart_from_values(const search::Definition& index);

  const std::string key_prefix_, key_;
  std::string no_reply_;
  RespWriter reply_{no_reply_, 2};
  EvalContext ctx_;
  State state_ = State::kRead;
  bool found_ = false, reads_long_values_ = true, is_indexed_ = false;
  MetaRow meta_;
  std::vector<HashField> fields_;            // The fields of the hash, if it is stored inline.
  std::unique_ptr<JsonPieces> json_pieces_;  // It is made for the first walk through a JSON document of several rows.
};

std::string label_term(std::string_view name, std::string_view value);

}  // namespace cairn::server::indexing
