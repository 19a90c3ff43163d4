// The one encoder turns the rows into RDB, and the one reader turns that into pieces. Only series go by themselves.
#include "server/transfer/out/row_source.h"

#include <fmt/format.h>

#include "consensus/protocol.h"
#include "server/cluster/cut/key_pages.h"
#include "server/cluster/cut/pinned_view.h"
#include "server/commands/databases.h"
#include "server/commands/dump/dump.h"
#include "server/commands/dump/rdb_value.h"
#include "server/commands/series/series.h"
#include "server/transfer/rdb_source.h"

namespace cairn::server::transfer {
namespace {
constexpr std::string_view kFullestDialect = "redis-7.4";
constexpr std::string_view kEndWithoutChecksum{"\xff\0\0\0\0\0\0\0\0", 9};

class RowReader final : Sink {
 public:
  RowReader(const sharding::RangeDescriptor& range, std::span<storage::PinnedRows* const> copies,
            const RowReading& reading, Sink& sink)
      : range_(range), copies_(copies), reading_(reading), sink_(sink), offset_(reading.first_offset) {}

  Result<uint64_t> read() {
    do {
      CAIRN_TRY_VOID(read_whole_keys());
      for (const KeyPage::Odd& key : std::exchange(odd_, {})) {
        if (key.kind == KeyPage::Odd::Kind::kSiblings) sink_.warn("a string with siblings keeps only the newest one");
        if (key.kind == KeyPage::Odd::Kind::kSeries) CAIRN_TRY_VOID(read_series(key));
      }
    } while (!wish_.place.empty());
    return offset_;
  }

 private:
  Result<void> take(const Piece& piece) override {
    if (piece.first()) key_ = {piece.key.database, piece.key.name, piece.key.expire_ms, offset_++};
    return sink_.take({key_, piece.value, piece.before, piece.last, piece.whole, piece.version});
  }

  Result<KeyPage> next_page() {
    if (!consensus::is_convergent(range_.keyspace_id)) return read_key_page(*copies_.front(), range_, wish_);
    std::vector<std::string> rows;
    for (storage::PinnedRows* copy : copies_) {
      CAIRN_TRY(rows.emplace_back(), read_versioned_rows(*copy, range_, wish_.place));
    }
    return merge_key_page(rows, range_, wish_);
  }

  // The pages up to one that ends between two keys are read as one file.
  Result<void> read_whole_keys() {
    Result<void> outcome;
    std::string bytes = rdb::find_dialect(kFullestDialect)->head(true);
    bool begun = false, ended = false;
    const auto more = [&]() -> std::string_view {
      if (!std::exchange(begun, true)) return bytes;
      for (bytes.clear(); bytes.empty() && !ended;) {
        Result<KeyPage> page = next_page();
        ended = !page || !page->inside_key;
        if (!page) return (outcome = page.error(), "");
        std::ranges::move(page->odd, std::back_inserter(odd_));
        wish_.place = std::move(page->place);
        bytes = std::move(page->bytes);
        if (ended) bytes += kEndWithoutChecksum;
      }
      return bytes;
    };
    const Result<void> read = read_rdb(more, reading_.piece_bytes, *this);
    return outcome ? read : outcome;
  }

  Result<void> read_series(const KeyPage::Odd& found) {
    storage::PinnedRows& rows = *copies_.front();
    PinnedView view(rows, reading_.now_ms);
    view.range = &range_;
    view.set_retention({reading_.retention_ms});
    std::string unused;
    RespWriter reply(unused, 2);
    EvalContext ctx{view, reply, range_.keyspace_id};
    if (has_databases(range_)) (void)enter_database(ctx, static_cast<uint8_t>(found.database));
    Call call(ctx, {});
    Key key{found.database, found.name, 0, offset_++};
    if (KeyAccess access(ctx, found.name); call.take(access.peek())) key.expire_ms = access.meta().expire_ms;
    uint64_t before = 0;
    for (std::optional<uint64_t> from_ms = 0; from_ms; view.drop_kept()) {
      series::Series series(call, found.name, series::Series::Reach::kOther);
      std::string bytes(1, static_cast<char>(rdb::Type::kSeries));
      if (series.found()) series::dump_head(series.head().options, series.settings(), bytes);
      const size_t blocks_at = bytes.size();
      if (series.found()) from_ms = series::dump_blocks(series, *from_ms, reading_.piece_bytes, bytes);
      if (rows.error()) return *rows.error();
      if (!call.ok() || !series.found()) return Error{ErrorCode::kCorruption, key.text() + " cannot be read"};
      rdb::Value value;
      value.type = ValueType::kSeries;
      value.series = {series.head().options, series.settings(), std::string_view(bytes).substr(blocks_at)};
      const bool whole = before == 0 && !from_ms;
      CAIRN_TRY_VOID(sink_.take({key, value, before, !from_ms, whole ? std::string_view(bytes) : "", 9}));
      for (Decoder blocks(value.series.blocks); !blocks.at_end(); blocks.bytes()) ++before;
    }
    return {};
  }

  const sharding::RangeDescriptor& range_;
  const std::span<storage::PinnedRows* const> copies_;
  const RowReading& reading_;
  Sink& sink_;
  PageWish wish_{std::string(kFullestDialect), false, reading_.now_ms, kPieceBytesMax};
  std::vector<KeyPage::Odd> odd_;
  Key key_;
  uint64_t offset_;
};
}  // namespace

Result<uint64_t> read_rows(const sharding::RangeDescriptor& range, std::span<storage::PinnedRows* const> copies,
                           const RowReading& reading, Sink& sink) {
  return RowReader(range, copies, reading, sink).read();
}

}  // namespace cairn::server::transfer
