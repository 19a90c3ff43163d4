// Encodes the steps of a transaction, and applies them to rows. The leader's TransactionParticipant decides whether a
// step may run.
#include "server/call/transaction_steps.h"

#include "base/assert.h"
#include "base/fields.h"
#include "base/plant.h"
#include "server/commands/databases.h"
#include "server/commands/generic/scan.h"
#include "server/commands/key_access.h"
#include "server/commands/keyspaces/row_translation.h"
#include "server/commands/rows/glob.h"
#include "server/commands/rows/row_class.h"
#include "server/commands/transaction.h"
#include "sharding/key_encoding.h"
#include "sharding/range_descriptor.h"
#include "sharding/slot.h"
#include "storage/rows/write_batch.h"

namespace cairn::storage {
void fields(auto& io, RowPage& page) {
  io(page.prefix, page.start_after, as_fixed(page.start_included), as_fixed(page.reverse));
  for (uint64_t* limit : {&page.rows_max, &page.bytes_max, &page.value_bytes_max}) {
    uint64_t sent = *limit + 1;  // The largest number, which means no limit, becomes 0 and takes one byte.
    io(sent);
    if (io.kReads) *limit = sent - 1;
  }
  io(page.bound, page.written_from_ms);
}
}  // namespace cairn::storage

namespace cairn::server {
namespace {

constexpr char kAnswerTag = 'R';
constexpr size_t kAnswerBytes = 4U << 20;  // An answer of this size takes no further row or page.
constexpr std::string_view kMalformedStep = "ERR internal error: the step of a transaction could not be read";
// The tag in front of each item of an encoded RowAnswer.
enum class Item : uint8_t {
  kAbsentRow,
  kRow,
  kRowOfPage,
  kLastPage,
  kPage,
  kScriptTime,
  kKeys,
  kAwaitedKey,
  kFencedPrefix
};

// The coordinator of a transaction across keyspaces evaluates all keys as if they were in one keyspace. So a leader
// translates the rows that it is asked for, and those that it is to write.
std::string own_row_key(const EvalContext& ctx, std::string_view row_key) {
  return RowTranslation(row_key, ctx.keyspace).to_target(row_key);
}

bool any_watched_key_changed(EvalContext& ctx, std::string_view marks) {
  for (Decoder in(marks); !in.at_end();) {
    const std::string prefix = prefix_of_key(ctx.keyspace, in.bytes());
    const auto mark = WatchMark::decode(in.bytes());
    if (!mark || mark->database != 0 || ctx.rows.changed_since(prefix, mark->moment)) return true;
    if (has_databases(ctx) && ctx.rows.leader != nullptr && ctx.rows.leader->database_changed_since(0, mark->moment))
      return true;
  }
  return false;
}

void put_answer_item_tag(std::string& out, Item item) { put_u8(out, static_cast<uint8_t>(item)); }

// Whether the key of this meta row certainly has no element rows, which overwriting it would have to delete. The same
// test lets SET go without a read (load_to_overwrite()).
bool is_only_row_of_key(RowView& rows, std::string row_key) {
  if (!sharding::is_meta_row(row_key)) return false;
  if (!rows.may_be_exploded(row_key) || CAIRN_PLANTED("overwrite-keeps-elements")) return true;
  row_key.back() = static_cast<char>(sharding::RowKind::kMark);
  return rows.has_marks(std::string_view(row_key).substr(0, row_key.size() - 1)) &&
         rows.get(row_key).state == RowState::kAbsent;
}

// Returns false if the row must first be read from disk.
bool read_row_into_answer(RowView& rows, const std::string& row_key, const RowRequest& request, std::string& out) {
  RowResult row = request.overwrites && is_only_row_of_key(rows, row_key) ? RowResult() : rows.get(row_key);
  put_answer_item_tag(out, row.state == RowState::kFound ? Item::kRow : Item::kAbsentRow);
  if (row.state != RowState::kFound) return row.state == RowState::kAbsent;
  if (MetaRow meta; request.without_text && sharding::is_meta_row(row_key) && decode_meta_row(row.value, meta) &&
                    meta.encoding == Encoding::kString)
    row.value.remove_suffix(meta.payload.size());
  put_bytes(out, row.value);
  return true;
}

// With a `translation`, the answer has the row keys of its source.
bool read_row_page_into_answer(RowView& rows, const storage::RowPage& page, std::string& out,
                               const RowTranslation* translation = nullptr) {
  const auto put_row_key = [&](std::string_view key) {
    translation != nullptr ? put_bytes(out, translation->to_source(key)) : put_bytes(out, key);
  };
  const auto append = [&](std::string_view key, std::string_view value) {
    put_answer_item_tag(out, Item::kRowOfPage);
    put_row_key(key);
    put_bytes(out, value);
    return true;
  };
  RowView::PageEnd end;
  const RowState state = rows.page(page, append, end);
  put_answer_item_tag(out, end.complete ? Item::kLastPage : Item::kPage);
  put_row_key(end.reached);
  return state != RowState::kNeedsRows;
}

bool read_page_of_other_keyspace(EvalContext& ctx, storage::RowPage page, std::string& out) {
  const RowTranslation translation(page.prefix, ctx.keyspace);
  for (std::string* part : {&page.prefix, &page.start_after, &page.bound}) *part = translation.to_target(*part);
  return read_row_page_into_answer(ctx.rows, page, out, &translation);
}

// Returns false if the keys must first be read from disk.
bool read_matching_keys_into_answer(EvalContext& ctx, const KeysRequest& request, std::string& out) {
  const sharding::RangeDescriptor& range = *ctx.rows.range;
  const bool is_renumbered = ctx.keyspace != range.keyspace_id;  // FLUSHDB or SWAPDB has given database 0 another id.
  const std::string end_key = range.whole ? sharding::slot_bound(range.keyspace_id, sharding::kSlots) : range.end_key;
  std::string key;
  const auto append = [&](std::string_view row_key, std::string_view value) {
    if (!sharding::user_key_of_meta_row(row_key, key)) return true;
    if (request.pattern != "*" && !glob_matches(request.pattern, key)) return true;
    put_answer_item_tag(out, Item::kRowOfPage);
    is_renumbered ? put_bytes(out, position_in_keyspace(row_key, range.keyspace_id)) : put_bytes(out, row_key);
    put_bytes(out, value);
    return true;
  };
  RowView::PageEnd end;
  if (range.contains(request.start_after)) {
    const uint64_t rows_max = std::clamp<uint64_t>(request.rows_max, 1, kScanPageKeysMax);
    storage::RowPage page =
        page_of_meta_rows(ctx.keyspace, position_in_keyspace(request.start_after, ctx.keyspace), rows_max);
    page.bound = position_in_keyspace(end_key, ctx.keyspace);
    if (ctx.rows.page(page, append, end) == RowState::kNeedsRows) return false;
  }
  put_answer_item_tag(out, Item::kKeys);
  put_bytes(out, end.complete ? end_key : position_in_keyspace(end.reached, range.keyspace_id));
  return true;
}

EvalStatus evaluate_row_read_step(EvalContext& ctx, Argv argv) {
  const TransactionStep step = TransactionStep::of(argv);
  const auto request = RowRequest::decode(step.body);
  if (!request) return fail(ctx, kMalformedStep);
  std::string& out = ctx.reply.buffer();
  const size_t end = out.size() + kAnswerBytes;
  RowView::Moment moment;
  for (const std::string_view key : request->watches ? step.keys : Argv())
    moment = ctx.rows.watch(prefix_of_key(ctx.keyspace, key));
  for (const uint64_t part : {ctx.rows.now_ms(), moment.range, moment.term, moment.leadership, moment.number})
    put_varint(out, part);
  put_u8(out, any_watched_key_changed(ctx, request->marks) ? 1 : 0);
  if (request->wants_script_time) {
    put_answer_item_tag(out, Item::kScriptTime);
    put_varint(out, ctx.rows.script_time_us());
  }
  if ((request->keys || request->mode == LockMode::kWholeRange) && ctx.rows.level >= kDatabaseZeroLevel) {
    for (const std::string& prefix : ctx.rows.range->fenced) {
      put_answer_item_tag(out, Item::kFencedPrefix);
      put_bytes(out, prefix);
    }
  }
  bool complete = !request->keys || read_matching_keys_into_answer(ctx, *request->keys, out), begun = false;
  const auto has_room = [&] { return !std::exchange(begun, true) || out.size() < end; };
  for (const std::string& row : request->rows) {
    if (!has_room()) break;
    const bool is_read = is_row_of_other_keyspace(row, ctx.keyspace)
                             ? read_row_into_answer(ctx.rows, own_row_key(ctx, row), *request, out)
                             : read_row_into_answer(ctx.rows, row, *request, out);
    complete = is_read && complete;
  }
  for (const storage::RowPage& page : request->pages) {
    if (!has_room()) break;
    const bool is_read = is_row_of_other_keyspace(page.prefix, ctx.keyspace)
                             ? read_page_of_other_keyspace(ctx, page, out)
                             : read_row_page_into_answer(ctx.rows, page, out);
    complete = is_read && complete;
  }
  return complete ? EvalStatus::kDone : EvalStatus::kNeedsRows;
}

std::string transaction_row_key(std::string_view id) { return std::string(kTransactionRows).append(id); }

void apply_prepared_writes(const PrepareRequest& share, EvalContext& ctx) {
  RowView& rows = ctx.rows;
  storage::BatchReader reader(share.effects);
  std::string translated;
  for (storage::Op op{}; reader.next(op);) {
    if (is_row_of_other_keyspace(op.key, ctx.keyspace)) op.key = translated = own_row_key(ctx, op.key);
    if (op.kind == storage::OpKind::kPut) rows.put(op.key, op.value);
    if (op.kind == storage::OpKind::kDelete) rows.remove(op.key);
    if (op.kind == storage::OpKind::kPrefixDelete) rows.remove_prefix(op.key);
  }
  for (Decoder in(share.notices); !in.at_end();) {
    if (auto notice = Notice::decode(in)) rows.notices.push_back(std::move(*notice));
  }
}

EvalStatus prepare_or_commit_writes(EvalContext& ctx, Argv argv) {
  const TransactionStep step = TransactionStep::of(argv);
  const auto share = PrepareRequest::decode(step.body);
  if (!share) return fail(ctx, kMalformedStep);
  if (!share->decides) {
    ctx.rows.put(transaction_row_key(step.id), step.body);
    return answer_ok(ctx);
  }
  apply_prepared_writes(*share, ctx);
  if (!share->others.empty())
    ctx.rows.put(transaction_row_key(step.id),
                 PrepareRequest{.decides = true, .keys = share->keys, .others = share->others}.encode());
  return answer_ok(ctx);
}

EvalStatus store_staged_rows(EvalContext& ctx, Argv argv) {
  const auto piece = PrepareRequest::decode(TransactionStep::of(argv).body);
  if (!piece) return fail(ctx, kMalformedStep);
  // The leader has listed these rows under the id of its keyspace, and would not find them after an abort.
  if (ctx.keyspace != ctx.rows.range->keyspace_id)
    return fail(ctx,
                "ERR a transaction across keyspaces may write 41943040 bytes or 500000 rows in a flushed database; "
                "nothing was changed");
  apply_prepared_writes(*piece, ctx);
  return answer_ok(ctx);
}

EvalStatus resolve_intent(EvalContext& ctx, Argv argv) {
  const TransactionStep step = TransactionStep::of(argv);
  const std::string row_key = transaction_row_key(step.id);
  if (decode_commits(step.body)) {
    const RowResult row = ctx.rows.get(row_key);
    if (row.state == RowState::kNeedsRows) return EvalStatus::kNeedsRows;
    if (const auto share = PrepareRequest::decode(row.value)) apply_prepared_writes(*share, ctx);
  }
  ctx.rows.remove(row_key);
  return answer_ok(ctx);
}

EvalStatus delete_transaction_decision_rows(EvalContext& ctx, Argv argv) {
  for (const std::string_view id : TransactionStep::of(argv).keys) ctx.rows.remove(transaction_row_key(id));
  return answer_ok(ctx);
}

EvalStatus check_watched_keys(EvalContext& ctx, Argv argv) {
  return any_watched_key_changed(ctx, TransactionStep::of(argv).body) ? answer_ok(ctx) : EvalStatus::kDone;
}

EvalStatus evaluate_noop_step(EvalContext& ctx, Argv /*argv*/) { return answer_ok(ctx); }

constexpr CommandSpec step_spec(std::string_view name, StepKind kind, uint64_t flags, EvaluateFn evaluate,
                                bool in_line = false) {
  constexpr int kWords = TransactionStep::kWords;
  CommandSpec spec = internal_command(name, -kWords, flags | kPlacedByArgument, evaluate, in_line);
  spec.first_key = in_line ? kWords : 0;
  spec.step_kind = kind;
  return spec;
}

}  // namespace

std::string encode_row_page_request(const storage::RowPage& page) { return to_bytes(page); }

void fields(auto& io, KeysRequest& keys) { io(keys.start_after, keys.rows_max, keys.pattern); }
void fields(auto& io, RowRequest& r) {
  bool wants_keys = r.keys.has_value();
  io(as_fixed(r.mode), as_fixed(r.watches));
  io(as_bits<uint8_t>(r.without_text, r.wants_script_time, wants_keys, r.overwrites, r.wants_awaited_keys), r.marks);
  if (wants_keys) io(as_present(r.keys));
  io(r.rows);
  io.until_end(r.pages);
}
std::string RowRequest::encode() const { return to_bytes(*this); }
std::optional<RowRequest> RowRequest::decode(std::string_view bytes) { return from_bytes<RowRequest>(bytes); }

std::string RowAnswer::encode_header(std::string_view token, uint64_t version_counter) {
  std::string out(1, kAnswerTag);
  put_bytes(out, token);
  put_varint(out, version_counter);
  return out;
}

std::string RowAnswer::encode_awaited_key(std::string_view key) {
  std::string out;
  put_answer_item_tag(out, Item::kAwaitedKey);
  put_bytes(out, key);
  return out;
}

std::optional<RowAnswer> RowAnswer::decode(std::string_view reply) {
  if (!reply.starts_with(kAnswerTag)) return std::nullopt;
  Decoder in(reply.substr(1));
  RowAnswer answer;
  answer.token = in.bytes();
  for (uint64_t* part : {&answer.version_counter, &answer.now_ms, &answer.moment.range, &answer.moment.term,
                         &answer.moment.leadership, &answer.moment.number})
    *part = in.varint();
  answer.changed = in.u8() != 0;
  Page page;
  while (!in.at_end()) {
    const auto item = static_cast<Item>(in.u8());
    if (item == Item::kAbsentRow) {
      answer.rows.emplace_back();
    } else if (item == Item::kRow) {
      answer.rows.emplace_back(in.bytes());
    } else if (item == Item::kRowOfPage) {
      const std::string_view key = in.bytes();
      page.rows.emplace_back(key, in.bytes());
    } else if (item == Item::kScriptTime) {
      answer.script_time_us = in.varint();
    } else if (item == Item::kAwaitedKey) {
      answer.awaited_keys.emplace_back(in.bytes());
    } else if (item == Item::kFencedPrefix) {
      answer.fenced.emplace_back(in.bytes());
    } else if (item == Item::kKeys) {
      page.end.reached = in.bytes();
      answer.keys = std::exchange(page, {});
    } else {
      page.end = {item == Item::kLastPage, std::string(in.bytes())};
      answer.pages.push_back(std::exchange(page, {}));
    }
  }
  return in.ok() ? std::optional(std::move(answer)) : std::nullopt;
}

std::string encode_commit_or_abort(bool commits, uint64_t writer) {
  std::string out;
  put_u8(out, commits ? 1 : 0);
  put_varint(out, writer);
  return out;
}

namespace {
constexpr uint8_t kDecision = 1, kIntentOfListing = 2;  // The first byte of a PrepareRequest. 0 is any other intent.
}  // namespace

std::string PrepareRequest::encode() const {
  CAIRN_ASSERT(!(decides && has_listed));
  std::string out = encode_commit_or_abort(decides, writer);
  if (has_listed) out.front() = kIntentOfListing;
  put_varint(out, last_version);
  for (const std::string_view part : {keys, others, effects, notices}) put_bytes(out, part);
  out += receipts;
  return out;
}

std::optional<PrepareRequest> PrepareRequest::decode(std::string_view bytes) {
  Decoder in(bytes);
  const uint8_t kind = in.u8();
  const PrepareRequest share{kind == kDecision, in.varint(), in.varint(),
                             in.bytes(),        in.bytes(),  in.bytes(),
                             in.bytes(),        in.rest(),   kind == kIntentOfListing};
  return in.ok() ? std::optional(share) : std::nullopt;
}

void fields(auto& io, TransactionReceipt& r) { io(r.origin, r.request, r.range, r.term, r.reply); }
void TransactionReceipt::append_to(std::string& receipts) const { receipts += to_bytes(*this); }

std::vector<TransactionReceipt> TransactionReceipt::decode_all(std::string_view receipts) {
  FieldReader reader{Decoder(receipts)};
  std::vector<TransactionReceipt> all;
  reader.until_end(all);
  if (!reader.in.ok()) all.pop_back();  // The last one is malformed.
  return all;
}

bool decode_commits(std::string_view body) { return Decoder(body).u8() != 0; }

// The bodies of kShareStep and kResolveStep start with the same fields, so this reads both.
uint64_t decode_step_writer_id(Argv argv) {
  Decoder in(TransactionStep::of(argv).body);
  in.u8();
  return in.varint();
}

uint64_t numeric_step_argument(const TransactionStep& step, StepWord word) {
  const auto at = static_cast<size_t>(word);
  return at < step.keys.size() && !step.keys[at].empty() ? Decoder(step.keys[at]).varint() : 0;
}

const CommandSpec kLockStep = step_spec("\x01LOCK", StepKind::kLock, kReadOnly, &evaluate_row_read_step, true);
const CommandSpec kTryStep = step_spec("\x01TRYLOCK", StepKind::kLock, kReadOnly, &evaluate_row_read_step);
const CommandSpec kRowsStep = step_spec("\x01ROWS", StepKind::kRead, kReadOnly, &evaluate_row_read_step);
const CommandSpec kReleaseStep = step_spec("\x01RELEASE", StepKind::kRelease, kReadOnly, &evaluate_noop_step);
const CommandSpec kRenewStep = step_spec("\x01RENEW", StepKind::kRenew, kReadOnly, &evaluate_noop_step);
const CommandSpec kShareStep = step_spec("\x01SHARE", StepKind::kPrepare, kWrite | kDenyOom, &prepare_or_commit_writes);
const CommandSpec kShareDeletingStep = step_spec("\x01SHAREDEL", StepKind::kPrepare, kWrite, &prepare_or_commit_writes);
const CommandSpec kStageStep = step_spec("\x01STAGE", StepKind::kStage, kWrite | kDenyOom, &store_staged_rows);
const CommandSpec kResolveStep = step_spec("\x01RESOLVE", StepKind::kResolve, kWrite, &resolve_intent);
const CommandSpec kAskAnchorStep = step_spec("\001ANCHOR", StepKind::kRelease, kReadOnly, &evaluate_noop_step);
const CommandSpec kForgetStep = step_spec("\001FORGET", StepKind::kForget, kWrite, &delete_transaction_decision_rows);
const CommandSpec kListenStep = step_spec("\x01LISTEN", StepKind::kListen, kReadOnly, &check_watched_keys);

}  // namespace cairn::server
