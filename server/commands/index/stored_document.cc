#include "server/commands/index/stored_document.h"

#include <algorithm>
#include <map>

#include "base/checksum.h"
#include "server/commands/hash/hash_elements.h"
#include "server/commands/index/index_rows.h"
#include "server/commands/json/document.h"
#include "server/commands/search/document_filter.h"
#include "server/commands/search/json_access.h"
#include "server/commands/series/series_format.h"
#include "server/resp/messages.h"
#include "sharding/key_encoding.h"

namespace cairn::server::indexing {
namespace {
constexpr size_t kBytesOfWorkUnit = 16;  // Splitting this many bytes of text into words costs one unit of work.

class NoFields final : public search::Document {
 public:
  std::string_view key() const override { return {}; }
  std::optional<std::string_view> read_field_value(std::string_view /*field*/) override { return std::nullopt; }
  void visit_fields(const FieldVisit& /*visit*/) override {}
};

void sort_and_deduplicate_terms(std::vector<std::string>& terms) {
  std::ranges::sort(terms);
  terms.erase(std::ranges::unique(terms).begin(), terms.end());
}
}  // namespace

// Keeps the pieces of a JSON document that have been read, so that the walks of all fields read each row once.
class StoredDocument::JsonPieces {
 public:
  // The source of one walk, with its own count of steps.
  class Walk final : public json::Source {
   public:
    Walk(JsonPieces& pieces, WorkBudget& work) : Source(work), pieces_(pieces) {
      raise_step_limit_for(pieces.bytes_max_);
    }

   private:
    PieceState read_piece(uint64_t id, std::string_view& bytes) override {
      std::optional<std::string_view>& piece = pieces_.read_[id];
      if (!piece) piece = pieces_.stored_.charge_and_read_piece(id);
      bytes = piece.value_or("");
      return piece                              ? PieceState::kFound
             : pieces_.stored_.must_run_again() ? PieceState::kNotInMemory
                                                : PieceState::kAbsent;
    }

    JsonPieces& pieces_;
  };

  JsonPieces(RowView& rows, std::string_view key_prefix, const MetaRow& meta)
      : stored_(rows, key_prefix, meta), bytes_max_(meta.payload.size() + meta.count * rows.json_piece_bytes) {}

  const json::StoredSource& stored() const { return stored_; }

 private:
  json::StoredSource stored_;
  const size_t bytes_max_;
  std::map<uint64_t, std::optional<std::string_view>> read_;
};

ValueType indexed_key_type(const search::Definition& index) {
  return index.of_labels() ? ValueType::kSeries : index.on_json ? ValueType::kJson : ValueType::kHash;
}

std::string label_term(std::string_view name, std::string_view value) {
  std::string label, term(1, '\1');
  put_bytes(label, name);
  put_big_u64(term, hash64(label += value));
  return term;
}

StoredDocument::StoredDocument(RowView& rows, std::string key_prefix)
    : key_prefix_(std::move(key_prefix)),
      key_(user_key_from_row_prefix(key_prefix_)),
      ctx_{rows,
           reply_,
           {get_big_u32(key_prefix_.data())},
           static_cast<uint16_t>(slot_of_key_position(strip_keyspace_prefix(key_prefix_)))} {
  read_meta();
}

StoredDocument::~StoredDocument() = default;

void StoredDocument::read_meta() {
  const RowResult row = ctx_.rows.get(key_prefix_ + static_cast<char>(sharding::RowKind::kMeta));
  if (row.state == RowState::kNeedsRows) state_ = State::kNeedsRows;
  fields_.clear();
  json_pieces_.reset();
  found_ = row.state == RowState::kFound && decode_meta_row(row.value, meta_) &&
           (meta_.encoding != Encoding::kInlineHash || decode_fields(meta_.payload, fields_));
  if (row.state == RowState::kFound && !found_) state_ = State::kCorrupt;
}

void StoredDocument::delete_expired_key_or_fields() {
  if (!found_ || !(meta_.is_due(ctx_.rows.expired_by_ms()) || has_due_fields(ctx_, meta_))) return;
  KeyAccess key(ctx_, key_);
  record_read_failure(load_key(ctx_, key));
  if (state_ == State::kRead) read_meta();
}

void StoredDocument::record_read_failure(Answered answered) {
  if (answered && state_ == State::kRead)
    state_ = answered == EvalStatus::kNeedsRows ? State::kNeedsRows : State::kCorrupt;
}

std::string_view StoredDocument::error() const {
  return no_reply_.starts_with('-') ? first_line_of(no_reply_) : kCorruptRow;
}

std::optional<bool> StoredDocument::passes_filter(const search::Definition& index) {
  if (index.filter == nullptr) return true;
  uint64_t work = 0;
  const std::optional<bool> passes = index.filter->passes(*this, work);
  if (!ctx_.rows.work.spend(work)) record_read_failure(EvalStatus::kNeedsRows);
  return passes;
}

// The expiry of a field may let a hash pass the filter without any write. So such a hash keeps its terms. So
// does a document that the filter cannot judge, and the queries that find it fail.
bool StoredDocument::belongs_to(const search::Definition& index) {
  return is(indexed_key_type(index)) && index.has_prefix_matching(key_) &&
         (meta_.first_due.ms != 0 || passes_filter(index).value_or(true));
}

std::optional<ElementValue> StoredDocument::read_hash_element(std::string_view field) {
  std::string row_key;
  sharding::append_element_key(row_key, ctx_.keyspace, ctx_.slot, key_, meta_.version, field);
  const RowResult row = ctx_.rows.get(row_key);
  if (row.state == RowState::kNeedsRows) record_read_failure(EvalStatus::kNeedsRows);
  if (row.state != RowState::kFound) return std::nullopt;
  ElementValue found;
  if (!decode_element(meta_.encoding, row.value, found)) record_read_failure(EvalStatus::kRefused);
  return found;
}

std::optional<std::string_view> StoredDocument::read_field_value(std::string_view field) {
  if (!meta_.is_exploded()) {
    const auto found = std::ranges::find(fields_, field, &HashField::name);
    return found == fields_.end() ? std::nullopt : std::optional(found->value);
  }
  const std::optional<ElementValue> found = read_hash_element(field);
  if (!found) return std::nullopt;
  if (found->chunked && !reads_long_values_ && state_ == State::kRead) state_ = State::kHasLongValue;
  if (!ctx_.rows.work.spend(found->size() / kBytesOfWorkUnit)) record_read_failure(EvalStatus::kNeedsRows);
  std::string_view text;
  if (state_ == State::kRead) record_read_failure(element_text(ctx_, key_prefix_, meta_.version, *found, text));
  return state_ == State::kRead ? std::optional(text) : std::nullopt;
}

std::string StoredDocument::walk_json(const JsonWalk& walk) {
  if (!is(ValueType::kJson) || state_ == State::kCorrupt) return {};
  const auto run = [&](json::Source& source, const json::Value& root) {
    walk({source, root});
    if (source.must_run_again()) record_read_failure(EvalStatus::kNeedsRows);
    if (source.error() == kCorruptRow) record_read_failure(EvalStatus::kRefused);
    return source.error();
  };
  if (!has_rows_of_values()) {
    json::StoredSource source(ctx_.rows, key_prefix_, meta_);
    return run(source, source.root());
  }
  if (json_pieces_ == nullptr) json_pieces_ = std::make_unique<JsonPieces>(ctx_.rows, key_prefix_, meta_);
  if (!json_pieces_->stored().error().empty()) record_read_failure(EvalStatus::kRefused);
  JsonPieces::Walk source(*json_pieces_, ctx_.rows.work);
  return run(source, json_pieces_->stored().root());
}

void StoredDocument::visit_fields(const FieldVisit& visit) {
  for (const HashField& field : fields_) visit(field.name, field.value);
  if (!meta_.is_exploded()) return;
  HashRows hash(key_prefix_, meta_);
  std::vector<std::pair<std::string, std::string>> all;
  record_read_failure(visit_elements(
      ctx_, hash, Values::kRead, [&](size_t /*count*/) { all.clear(); },
      [&](std::string_view name, std::string_view value) { all.emplace_back(name, value); }));
  if (state_ != State::kRead) return;
  for (const auto& [name, value] : all) visit(name, value);
}

std::vector<std::string> StoredDocument::label_terms() {
  const RowResult row =
      ctx_.rows.get(sharding::version_prefix(key_prefix_, sharding::RowKind::kCollection, meta_.version) + 'l');
  if (row.state == RowState::kNeedsRows) record_read_failure(EvalStatus::kNeedsRows);
  series::Settings settings;
  if (row.state != RowState::kFound || !settings.decode(row.value) || key_.size() > kIndexedKeyBytesMax)
    return {std::string(kLeftOutTerm)};
  std::vector<std::string> terms;
  terms.reserve(settings.labels.size());
  for (const series::Label& label : settings.labels) terms.push_back(label_term(label.name, label.value));
  sort_and_deduplicate_terms(terms);
  return terms;
}

// The term does not depend on the cluster's level. A new leader may not know the level yet, and would leave out a term
// that the segment's head promises. The previous release keeps or removes it like any term that no query asks for.
std::string StoredDocument::doubt_apart_from_values(const search::Definition& index) {
  if (index.scope != search::Scope::kLocal) return {};
  if (meta_.first_due.ms != 0 || !passes_filter(index).has_value()) return doubt_term(0);
  return meta_.due_ms() != 0 ? doubt_term(meta_.due_ms()) : "";
}

std::optional<uint64_t> StoredDocument::hash_indexed_content(const search::Definition& index) {
  if (!belongs_to(index)) return std::nullopt;
  std::string summary(1, meta_.first_due.ms != 0 ? '\1' : '\0');
  summary += doubt_apart_from_values(index);
  const auto add = [&](std::string_view value) {
    if (!ctx_.rows.work.spend(WorkBudget::of_scanned(value.size()))) record_read_failure(EvalStatus::kNeedsRows);
    put_u8(summary, 'v');
    put_u64(summary, hash64(value));
  };
  search::FieldValues values;
  for (const search::Field& field : index.fields) {
    if (field.no_index) continue;
    put_u8(summary, 'f');
    if (!meta_.is_exploded()) {
      values.read(*this, field);
      put_varint(summary, values.bytes());
      put_bytes(summary, values.is_cut() ? "cut" : values.fault());
      for (const std::string_view value : values.items()) add(value);
    } else if (const std::optional<ElementValue> found = read_hash_element(field.name); found && found->chunked) {
      // Chunks never change, and no version is given twice.
      put_u8(summary, 'c');
      for (const uint64_t number : {meta_.version, found->version, found->length}) put_u64(summary, number);
    } else if (found) {
      add(found->whole);
    }
  }
  return hash64(summary);
}

search::DocumentTerms StoredDocument::compute_index_terms(const search::Definition& index) {
  if (!belongs_to(index)) return {};
  if (index.of_labels()) return {label_terms(), {}};
  search::DocumentTerms found = search::extract_document_terms(index, *this);
  if (key_.size() > kIndexedKeyBytesMax) {
    found.terms.clear();
    found.excess = "its key has more than 1024 bytes";
  }
  if (!found.excess.empty()) {
    const bool is_taken = index.scope == search::Scope::kLocal && ctx_.rows.level >= kIndexRepairsLevel;
    if (!is_taken && found.failure.empty()) found.failure = "the document is too large: " + std::string(found.excess);
    if (is_taken) found.terms = {std::string(kLargeTerm)};
  }
  // A field is missing from the moment of its expiry, and not only when somebody has deleted it.
  if (meta_.first_due.ms != 0 && key_.size() <= kIndexedKeyBytesMax) {
    NoFields none;
    std::ranges::move(search::extract_document_terms(index, none).terms, std::back_inserter(found.terms));
    if (!found.failure.empty()) found.terms.emplace_back(kTakenTerm);
  }
  found.terms.emplace_back(found.failure.empty() ? kTakenTerm : kLeftOutTerm);
  if (meta_.first_due.ms != 0 || !found.excess.empty()) sort_and_deduplicate_terms(found.terms);
  const bool is_irregular = index.scope == search::Scope::kLocal && !(found.failure.empty() && found.excess.empty());
  if (std::string doubt = is_irregular ? doubt_term(0) : doubt_apart_from_values(index); !doubt.empty())
    found.terms.push_back(std::move(doubt));
  return found;
}

}  // namespace cairn::server::indexing
