// TS.GET, TS.RANGE, TS.REVRANGE and TS.INFO.
#include <algorithm>
#include <cctype>

#include "server/commands/series/query_run.h"
#include "server/commands/series/rules.h"
#include "server/commands/series/series_commands.h"

namespace cairn::server::series {
namespace {

struct ReadFlags {
  bool latest = false;  // LATEST of TS.GET.
  bool debug = false;   // DEBUG of TS.INFO.
  bool blocks = false;  // BLOCKS of TS.INFO.
};

// Reads the options of TS.GET or TS.INFO. Returns nothing after answering an error.
std::optional<ReadFlags> parse_get_or_info_flags(Call& call, Syntax syntax) {
  OptionReader options(call.argv.subspan(2), option_specs_for_syntax(syntax));
  ReadFlags flags;
  while (options.next())
    (options.is("LATEST") ? flags.latest : options.is("DEBUG") ? flags.debug : flags.blocks) = true;
  if (options.error().empty()) return flags;
  call.reply.error(tsdb_option_error(options));
  return std::nullopt;
}

void answer_ts_range(Call& call, bool reverse) {
  Query query;
  query.reverse = reverse;
  if (const std::string error = parse_query(call.argv.subspan(2), query); !error.empty())
    return call.reply.error(error);
  Series series(call, call.argv[1]);
  if (!series.usable()) return;
  const size_t start = call.reply.size();
  size_t count = 0;
  const QuerySource source{series, series.visible_from_ms(),
                           query.latest ? compute_unfinished_bucket(series) : std::nullopt};
  run_query(source, query, [&](std::span<const Sample> piece) {
    write_results(call.reply, query, piece);
    count += piece.size() / query.values_per_result();
    if (!call.reply.has_room(0)) call.refuse(kReplyTooLong);
    return call.ok();
  });
  if (call.ok()) call.insert_array_header(start, count);
}

// What TS.INFO reports about the visible samples of one block.
struct Chunk {
  uint64_t first_ms = 0;
  uint64_t last_ms = 0;
  uint64_t samples = 0;
  uint64_t bytes = 0;
};

// Only a block in which the retention ends is decoded. The open block is always the last chunk.
std::vector<Chunk> collect_chunk_summaries(Series& series) {
  const uint64_t from_ms = series.visible_from_ms();
  const auto visible = [&](const Samples& samples, uint64_t bytes) {
    const auto first = std::ranges::lower_bound(samples, from_ms, {}, &Sample::ms);
    if (first == samples.end()) return Chunk{.bytes = bytes};
    return Chunk{first->ms, samples.back().ms, static_cast<uint64_t>(samples.end() - first), bytes};
  };
  std::vector<Chunk> chunks;
  series.blocks().visit_blocks(from_ms, kTimeMax, End::kLow, 64, [&](const BlockRows::Block& block) {
    const BlockHeader& header = block.header;
    if (header.first_ms >= from_ms) {
      chunks.push_back({header.first_ms, header.last_ms, header.count, block.bytes.size()});
    } else if (Samples samples; header.last_ms >= from_ms && series.blocks().decode(block, samples)) {
      chunks.push_back(visible(samples, block.bytes.size()));
    }
    return true;
  });
  const Head& head = series.head();
  chunks.push_back(visible(series.open_block_samples(), head.earlier_bytes + head.tail.size() + sizeof(Sample)));
  return chunks;
}

std::string convert_letter_case(std::string_view name, int (*convert)(int)) {
  std::string text(name);
  for (char& letter : text) letter = static_cast<char>(convert(letter));
  return text;
}

class InfoReply {
 public:
  explicit InfoReply(Series& series) : series_(series), call_(series.call()), reply_(call_.reply) {}

  void write(ReadFlags flags) {
    const bool debug = flags.debug;
    const std::optional<std::string> source = existing_source_key(series_);
    const std::vector<Rule> rules = rules_with_existing_destination(series_);
    const std::vector<Chunk> chunks = collect_chunk_summaries(series_);
    if (!call_.ok() || !call_.spend(debug ? WorkBudget::kRow * chunks.size() : 0)) return;
    const Options& options = series_.head().options;
    reply_.map(14 + (debug ? 2 : 0) + (flags.blocks ? 1 : 0));
    write_totals(chunks);
    number("retentionTime", options.retention_ms);
    number("chunkCount", chunks.size());
    number("chunkSize", series_.settings().chunk_size);
    field("chunkType")
        .status(convert_letter_case(kPackingNames.at(static_cast<size_t>(options.packing)), std::tolower));
    field("duplicatePolicy")
        .status(convert_letter_case(kPolicyNames.at(static_cast<size_t>(options.policy)), std::tolower));
    write_labels();
    source ? field("sourceKey").bulk(*source) : field("sourceKey").null();
    write_rules(rules);
    number("ignoreMaxTimeDiff", options.ignore_ms);
    fraction("ignoreMaxValDiff", options.ignore_value);
    if (flags.blocks) write_blocks();
    if (!debug) return;
    field("keySelfName").bulk(series_.key());
    write_chunks(chunks);
  }

 private:
  RespWriter& field(std::string_view name) {
    reply_.status(name);
    return reply_;
  }
  void number(std::string_view name, uint64_t value) { field(name).integer(static_cast<int64_t>(value)); }
  // RESP2 has a bulk string here, unlike in a sample.
  void fraction(std::string_view name, double value) {
    std::string line;
    RespWriter writer(line, reply_.proto());
    write_sample_value(writer, value);
    reply_.proto() == 3 ? field(name).raw(line) : field(name).bulk(line.substr(1, line.size() - 3));
  }

  void write_totals(const std::vector<Chunk>& chunks) {
    uint64_t samples = 0;
    std::string rows;
    series_.head().encode(rows);
    series_.settings().encode(rows);
    uint64_t bytes = rows.size();
    for (const Chunk& chunk : chunks) {
      samples += chunk.samples;
      bytes += chunk.bytes;
    }
    number("totalSamples", samples);
    number("memoryUsage", bytes);
    number("firstTimestamp", chunks.front().first_ms);
    number("lastTimestamp", chunks.back().last_ms);
  }

  void write_labels() {
    const Labels& labels = series_.settings().labels;
    reply_.proto() == 3 ? field("labels").map(labels.size()) : field("labels").array(labels.size());
    for (const Label& label : labels) {
      if (reply_.proto() != 3) reply_.array(2);
      reply_.bulk(label.name);
      reply_.bulk(label.value);
    }
  }

  void write_rules(const std::vector<Rule>& rules) {
    reply_.proto() == 3 ? field("rules").map(rules.size()) : field("rules").array(rules.size());
    for (const Rule& rule : rules) {
      if (reply_.proto() != 3) reply_.array(4);
      reply_.bulk(rule.destination);
      if (reply_.proto() == 3) reply_.array(3);
      call_.count(rule.bucket_ms);
      reply_.status(convert_letter_case(to_string(rule.aggregator), std::toupper));
      call_.count(rule.align_ms);
    }
  }

  // Writes the newest sealed blocks as they are stored. A block with samples that a retention hides is left out.
  void write_blocks() {
    constexpr size_t kBlocksShown = 16;
    const uint64_t from_ms = series_.visible_from_ms();
    std::vector<std::string> blocks;
    series_.blocks().visit_blocks(from_ms, kTimeMax, End::kHigh, kBlocksShown, [&](const BlockRows::Block& block) {
      if (block.header.first_ms >= from_ms) blocks.emplace_back(block.bytes);
      return blocks.size() < kBlocksShown;
    });
    field("sealedBlocks").array(blocks.size());
    for (const std::string& block : blocks) reply_.bulk(block);
  }

  void write_chunks(const std::vector<Chunk>& chunks) {
    field("Chunks").array(chunks.size());
    for (const Chunk& chunk : chunks) {
      reply_.map(5);
      number("startTimestamp", chunk.first_ms);
      number("endTimestamp", chunk.last_ms);
      number("samples", chunk.samples);
      number("size", chunk.bytes);
      fraction("bytesPerSample",
               static_cast<double>(chunk.bytes) / static_cast<double>(std::max<uint64_t>(chunk.samples, 1)));
    }
  }

  Series& series_;
  Call& call_;
  RespWriter& reply_;
};
}  // namespace

void run_get(Call& call) {
  const std::optional<ReadFlags> flags = parse_get_or_info_flags(call, Syntax::kGet);
  if (!flags) return;
  Series series(call, call.argv[1]);
  if (!series.usable()) return;
  std::optional<Sample> sample = flags->latest ? compute_unfinished_bucket(series) : std::nullopt;
  if (!sample) sample = series.newest_visible_sample();
  sample ? write_sample(call.reply, *sample) : call.reply.array(0);
}

void run_range(Call& call) { answer_ts_range(call, false); }
void run_revrange(Call& call) { answer_ts_range(call, true); }

void run_info(Call& call) {
  const std::optional<ReadFlags> flags = parse_get_or_info_flags(call, Syntax::kInfo);
  if (!flags) return;
  Series series(call, call.argv[1]);
  if (series.usable()) InfoReply(series).write(*flags);
}

}  // namespace cairn::server::series
