// A key during one evaluation, as indexes see it.
#pragma once

#include "server/commands/hash/hash_fields.h"
#include "server/commands/search/terms.h"

namespace cairn::server::indexing {

// Reads a stored key for indexing. It remembers its first failure, and finds nothing from then on. It writes no reply.
class StoredDocument final : public search::Document {
 public:
  enum class State : uint8_t { kRead, kNeedsRows, kHasLongValue, kCorrupt };

  // The key is seen as it is stored, even if it has expired. `keyspace` is the id in its rows.
  StoredDocument(RowView& rows, std::string key_prefix);
  StoredDocument(const StoredDocument&) = delete;
  StoredDocument& operator=(const StoredDocument&) = delete;
  ~StoredDocument() override = default;

  // The chunks of a long value may not be readable yet in the evaluation that writes them.
  void refuse_long_values() { reads_long_values_ = false; }
  void delete_what_is_due();

  State state() const { return state_; }
  // The error for State::kCorrupt, which also covers a hash that is too large for a reply.
  std::string_view error() const;
  const std::string& key_prefix() const { return key_prefix_; }
  bool is(ValueType type) const { return found_ && meta_.type() == type; }
  bool is_one_live_row() const {
    return state_ == State::kRead && !(found_ && (meta_.is_exploded() || meta_.is_due(ctx_.rows.expired_by_ms())));
  }
  bool belongs_to(const search::Definition& index) const;
  // The document's terms in the index, or none if it does not belong there. They include kTakenTerm or kLeftOutTerm, or
  // both if an expiry may make the document indexable.
  search::DocumentTerms terms(const search::Definition& index);

  std::string_view key() const override { return key_; }
  std::optional<std::string_view> value(std::string_view field) override;
  void visit_fields(const FieldVisit& visit) override;

 private:
  void read_meta();
  void take(Answered answered);
  std::vector<std::string> label_terms();

  const std::string key_prefix_, key_;
  std::string no_reply_;
  RespWriter reply_{no_reply_, 2};
  EvalContext ctx_;
  State state_ = State::kRead;
  bool found_ = false, reads_long_values_ = true;
  MetaRow meta_;
  std::vector<HashField> fields_;  // The fields of the hash, if it is stored inline.
};

std::string label_term(std::string_view name, std::string_view value);

}  // namespace cairn::server::indexing
