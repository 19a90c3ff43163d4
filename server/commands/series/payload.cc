#include "server/commands/series/payload.h"

#include "server/commands/series/series.h"

namespace cairn::server::series {
namespace {
constexpr uint8_t kPayloadFormat = 1;
constexpr std::string_view kTooManyDumped = "ERR TSDB: DUMP and RESTORE take at most 100000000 samples";
constexpr std::string_view kBadPayload = "ERR Bad data format";

// Looks at the headers of the blocks. Returns an error text, which is empty on success.
std::string_view check_dumped_block_headers(Call& call, std::string_view blocks) {
  const RowView& rows = call.ctx.rows;
  uint64_t samples = 0, next_ms = 0;
  for (Decoder in(blocks); !in.at_end();) {
    const std::optional<BlockHeader> header = decode_block_header(in.bytes());
    if (!header || header->first_ms < next_ms || header->last_ms > kTimeMax) return kBadPayload;
    next_ms = header->last_ms + 1;
    samples += header->count;
    if (samples > kDumpedSamplesMax) return kTooManyDumped;
  }
  if (rows.retention_ms != 0 && next_ms > rows.now_ms() + kAheadMsMax + 1)
    return "ERR TSDB: the payload has samples more than an hour ahead, and this keyspace has a retention";
  call.spend(samples);
  return {};
}
}  // namespace

void dump_series(Call& call, std::string_view key, std::string& out) {
  Series series(call, key, Series::Reach::kOther);
  if (!series.found()) return;
  dump_options_and_labels(series.head().options, series.settings(), out);
  if (dump_blocks(series, 0, kReplyBytesMax, out)) call.refuse(kReplyTooLong);
}

void dump_options_and_labels(const Options& options, Settings settings, std::string& out) {
  put_u8(out, kPayloadFormat);
  options.encode(out);
  settings.source.reset();
  settings.rules.clear();
  std::string bytes;
  settings.encode(bytes);
  put_bytes(out, bytes);
}

namespace {
std::optional<uint64_t> dump_stored_blocks(Series& series, uint64_t from_ms, size_t bytes_max, std::string& out) {
  Call& call = series.call();
  Samples block;
  std::string bytes;
  uint64_t samples = 0;
  std::optional<uint64_t> next_ms;
  const auto end_block = [&] {
    if (block.empty() || !call.spend(work_to_encode(block.size()))) return;
    bytes.clear();
    append_encoded_sample_block(bytes, block, Codec::kDecimal);
    put_bytes(out, bytes);
    block.clear();
  };
  series.scan_samples(from_ms, kTimeMax, End::kLow, [&](std::span<const Sample> piece) {
    for (const Sample& sample : piece) {
      if (block.empty() && samples > 0 && out.size() >= bytes_max) {
        next_ms = sample.ms;
        return false;
      }
      block.push_back(sample);
      ++samples;
      if (block.size() == kDumpedBlockSamples) end_block();
    }
    if (samples > kDumpedSamplesMax) call.refuse(kTooManyDumped);
    return call.ok();
  });
  if (call.ok()) end_block();
  return next_ms;
}
}  // namespace

std::optional<uint64_t> dump_blocks(Series& series, uint64_t from_ms, size_t bytes_max, std::string& out) {
  return dump_stored_blocks(series, std::max(from_ms, series.visible_from_ms()), bytes_max, out);
}

std::optional<uint64_t> dump_blocks_for_rules(Series& series, uint64_t from_ms, size_t bytes_max, std::string& out) {
  uint64_t needed_ms = series.retained_from_ms();
  for (const Rule& rule : series.settings().rules)
    needed_ms = std::min(needed_ms, rule.seen_from_ms(series.retained_from_ms()));
  const uint64_t kept_ms = keyspace_retention_start_ms(series.call().ctx.rows);
  return dump_stored_blocks(series, std::max({from_ms, needed_ms, kept_ms}), bytes_max, out);
}

void encode_dumped_series(const Dumped& dumped, std::string& out) {
  dump_options_and_labels(dumped.options, dumped.settings, out);
  out += dumped.blocks;
}

std::optional<Dumped> parse_dumped_series(Call& call, std::string_view bytes) {
  Dumped dumped;
  Decoder in(bytes);
  const bool known = in.u8() == kPayloadFormat;
  dumped.options.decode(in);
  const bool valid = known && dumped.settings.decode(in.bytes()) && in.ok() && !dumped.settings.source &&
                     dumped.settings.rules.empty();
  dumped.blocks = in.rest();
  std::string_view error = valid ? check_dumped_block_headers(call, dumped.blocks) : kBadPayload;
  for (Samples samples; error.empty() && call.ok() && !in.at_end(); samples.clear()) {
    if (!decode_block(in.bytes(), samples)) error = kBadPayload;
  }
  if (!error.empty()) call.reject_with_error(error);
  return error.empty() && call.ok() ? std::optional(std::move(dumped)) : std::nullopt;
}

void restore_series(Call& call, std::string_view key, const Dumped& dumped, uint64_t expire_ms) {
  Series series(call, key);
  series.create(dumped.options, dumped.settings);
  series.set_expiry(expire_ms);
  const uint64_t kept_ms = keyspace_retention_start_ms(call.ctx.rows);
  Samples samples;
  for (Decoder in(dumped.blocks); !in.at_end() && call.ok() && decode_block(in.bytes(), samples); samples.clear()) {
    for (const Sample& sample : samples) {
      if (sample.ms >= kept_ms) series.upsert_sample(sample, Policy::kLast);
    }
  }
  series.save();
}

bool merge_dump_into_series(Call& call, std::string_view key, const Dumped& dumped) {
  Series series(call, key);
  if (!series.usable()) return false;
  if (series.head().has_rules)
    return call.reject_with_error("ERR TSDB: RESTORE adds no samples to a series that has rules");
  Samples samples;
  for (Decoder in(dumped.blocks); !in.at_end() && call.ok() && decode_block(in.bytes(), samples); samples.clear()) {
    for (const Sample& sample : samples) {
      if (call.ok() && series.check_timestamp_allowed(sample.ms).empty()) series.upsert_sample(sample, Policy::kLast);
    }
  }
  series.save();
  return call.ok();
}

}  // namespace cairn::server::series
