// Encodes rows as RDB with the encoder of DUMP, and reads that back as pieces. Only time series are converted directly.
#include "server/transfer/row_source.h"

#include <fmt/format.h>

#include "consensus/protocol.h"
#include "server/commands/bitmap/sparse_bitmap.h"
#include "server/commands/databases.h"
#include "server/commands/dump/dump.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/series/series.h"
#include "server/coordination/cut/cut.h"
#include "server/coordination/cut/key_pages.h"
#include "server/coordination/cut/pinned_view.h"
#include "server/transfer/rdb_source.h"

namespace cairn::server::transfer {
namespace {
constexpr std::string_view kEndWithoutChecksum{"\xff\0\0\0\0\0\0\0\0", 9};

class RowReader final : Sink {
 public:
  RowReader(const sharding::RangeDescriptor& range, std::span<storage::PinnedRows* const> copies,
            const RowReading& reading, Sink& sink)
      : range_(range), copies_(copies), reading_(reading), sink_(sink) {
    page_request_.skips_unreadable = reading.skips_unreadable;
    page_request_.only_counts = false;
    page_request_.retention_ms = reading.retention_ms;
    page_request_.left_out = reading.left_out;
  }

  Result<Census> read() {
    do {
      CAIRN_TRY_VOID(read_whole_keys());
      for (const KeyPage::Odd& key : std::exchange(odd_, {})) {
        if (key.kind == KeyPage::Odd::Kind::kSiblings) sink_.warn("a string with siblings keeps only the newest one");
        if (key.kind == KeyPage::Odd::Kind::kSeries) CAIRN_TRY_VOID(read_series(key));
      }
    } while (!page_request_.place.empty());
    if (offset_ == census_.total_keys()) return std::move(census_);
    return Error{ErrorCode::kCorruption,
                 fmt::format("range {} has {} keys, but {} were read", range_.id.value, census_.total_keys(), offset_)};
  }

 private:
  Result<void> take_key_piece(const Piece& piece) override {
    if (piece.key.database != range_.number && !has_databases(range_))
      return Error{ErrorCode::kCorruption,
                   fmt::format("range {} has yielded {}", range_.id.value, piece.key.describe_with_location())};
    if (piece.first()) key_ = {piece.key.database, piece.key.name, piece.key.expire_ms, offset_++};
    if (piece.first()) joins_string_ = looks_sparse(piece.value) && !is_stored_sparse(key_);
    if (joins_string_) return join_string_piece(piece);
    return sink_.take_key_piece({key_, piece.value, piece.before, piece.last, piece.whole, piece.version});
  }

  static bool looks_sparse(const rdb::Value& value) {
    constexpr size_t kNeverSparseBytes = 4096;
    if (value.type != ValueType::kString || value.bitmap_bytes > kStringBytesMax) return false;
    return value.bitmap_bytes != 0 || (value.items[0].size() > kNeverSparseBytes && is_sparse_text(value.items[0], 0));
  }

  bool is_stored_sparse(const Key& key) {
    if (consensus::is_convergent(range_.keyspace_id)) return false;
    PinnedView view(*copies_.front(), range_, {reading_.retention_ms}, reading_.now_ms);
    std::string unused;
    RespWriter reply(unused, 2);
    EvalContext ctx{view, reply, range_.keyspace_id};
    if (has_databases(range_)) (void)enter_database(ctx, static_cast<uint8_t>(key.database));
    KeyAccess access(ctx, key.name);
    if (access.peek() != KeyState::kFound) return true;  // The sparse form is never much larger.
    return access.chunked() && access.layout().counted_bytes() < access.text_size() - (access.text_size() / 16);
  }

  // A string that was stored with its zeros keeps that form, in which they compress better than patches do.
  Result<void> join_string_piece(const Piece& piece) {
    const rdb::Value& value = piece.value;
    if (value.bitmap_bytes == 0) return sink_.take_key_piece({key_, value});
    if (piece.first()) joined_.items.assign(1, std::string(value.bitmap_bytes, '\0'));
    for (size_t i = 0; i < value.items.size(); ++i)
      joined_.items[0].replace(value.offsets[i], value.items[i].size(), value.items[i]);
    return piece.last ? sink_.take_key_piece({key_, std::exchange(joined_, {})}) : Result<void>();
  }

  Result<void> skip_or_reject_unsupported(const Key* key, const std::string& what) override {
    return Error{ErrorCode::kUnsupported,
                 fmt::format("{} holds {}", key != nullptr ? key->describe_with_location() : "a range", what)};
  }

  // The pages up to one that ends between two keys are read as one file.
  Result<void> read_whole_keys() {
    Result<void> outcome;
    std::string bytes = rdb::find_rdb_dialect(page_request_.dialect)->rdb_magic_and_version(true);
    bool begun = false, ended = false;
    const auto more = [&]() -> std::string_view {
      if (!std::exchange(begun, true)) return bytes;
      for (bytes.clear(); bytes.empty() && !ended;) {
        Result<KeyPage> page = read_local_page(copies_, range_, page_request_);
        ended = !page || !page->inside_key;
        if (!page) return (outcome = page.error(), "");
        std::ranges::move(page->odd, std::back_inserter(odd_));
        census_.merge_from(page->census);
        page_request_.place = std::move(page->place);
        bytes = std::move(page->bytes);
        if (ended) bytes += kEndWithoutChecksum;
      }
      return bytes;
    };
    const Result<void> read = read_rdb(more, reading_.piece_bytes, *this, FilePlace::kAlone, SIZE_MAX);
    return outcome ? read : outcome;
  }

  Result<void> read_series(const KeyPage::Odd& found) {
    storage::PinnedRows& rows = *copies_.front();
    PinnedView view(rows, range_, {reading_.retention_ms}, reading_.now_ms);
    std::string unused;
    RespWriter reply(unused, 2);
    EvalContext ctx{view, reply, range_.keyspace_id};
    if (has_databases(range_)) (void)enter_database(ctx, static_cast<uint8_t>(found.database));
    Call call(ctx, {});
    Key key{found.database, found.name, 0, offset_++};
    if (KeyAccess access(ctx, found.name); call.record_read_result(access.peek()))
      key.expire_ms = access.meta().expire_ms;
    uint64_t before = 0;
    for (std::optional<uint64_t> from_ms = 0; from_ms; view.drop_kept()) {
      series::Series series(call, found.name, series::Series::Reach::kOther);
      std::string bytes(1, static_cast<char>(rdb::Type::kSeries));
      if (series.found()) series::dump_options_and_labels(series.head().options, series.settings(), bytes);
      const size_t blocks_at = bytes.size();
      if (series.found()) from_ms = series::dump_blocks_for_rules(series, *from_ms, reading_.piece_bytes, bytes);
      if (rows.error()) return *rows.error();
      if (!call.ok() || !series.found())
        return Error{ErrorCode::kCorruption, key.describe_with_location() + " cannot be read"};
      rdb::Value value;
      value.type = ValueType::kSeries;
      value.series = {series.head().options, series.settings(), bytes.substr(blocks_at)};
      const bool whole = before == 0 && !from_ms;
      const Piece piece{key, value, before, !from_ms, whole ? std::string_view(bytes) : "", 9};
      CAIRN_TRY_VOID(sink_.take_key_piece(piece));
      before = piece.elements_so_far();
    }
    return {};
  }

  const sharding::RangeDescriptor& range_;
  const std::span<storage::PinnedRows* const> copies_;
  const RowReading& reading_;
  Sink& sink_;
  ExportPageRequest page_request_ = make_count_and_digest_request(reading_.now_ms);
  Census census_;
  std::vector<KeyPage::Odd> odd_;
  Key key_;
  bool joins_string_ = false;  // The pieces of the current key are collected in `joined_`.
  rdb::Value joined_;
  uint64_t offset_ = 0;  // the number of keys that were begun
};
}  // namespace

Result<Census> read_range_keys_into_sink(const sharding::RangeDescriptor& range,
                                         std::span<storage::PinnedRows* const> replicas, const RowReading& reading,
                                         Sink& sink) {
  return RowReader(range, replicas, reading, sink).read();
}

Result<Census> compute_key_count_and_digest(const CutPart& part, storage::PinnedRows& copy, uint64_t now_ms,
                                            const std::function<Result<void>()>& check_cancelled) {
  Census census;
  ExportPageRequest page_request = make_count_and_digest_request(now_ms);
  page_request.left_out = part.left_out;
  do {
    CAIRN_TRY_VOID(check_cancelled());
    CAIRN_TRY(KeyPage page, read_local_page(std::array{&copy}, part.range, page_request));
    census.merge_from(page.census);
    page_request.place = std::move(page.place);
  } while (!page_request.place.empty());
  return census;
}

}  // namespace cairn::server::transfer
