#include "server/commands/dump/exported_series.h"

#include "server/commands/series/codec/block.h"

namespace cairn::server::rdb {

uint64_t exported_series_module_id() { return module_id("CairnTSDB", 1); }

void append_exported_series_head(const series::Options& options, const series::Settings& settings, std::string& out) {
  std::string head;
  options.encode(head);
  settings.encode(head);
  put_length(out, exported_series_module_id());
  put_length(out, kModuleText);
  put_string(out, head);
}

void append_exported_series_blocks(std::string_view blocks, bool are_last, std::string& out) {
  for (Decoder in(blocks); !in.at_end();) {
    put_length(out, kModuleText);
    put_string(out, in.bytes());
  }
  if (are_last) put_length(out, kModuleEnd);
}

bool read_exported_series(ModuleParts& parts, series::Dumped& into, const SampleSink& sample_sink) {
  const std::string head = parts.read_string();
  Decoder in(head);
  into.options.decode(in);
  parts.need(in.ok() && into.settings.decode(in.rest()));
  for (uint64_t next_ms = 0; parts.next() == kModuleText;) {
    series::Samples samples;
    const bool is_valid = series::decode_block(parts.read_string(), samples) && !samples.empty() &&
                          samples.size() <= series::kDumpedBlockSamples && samples.front().ms >= next_ms &&
                          samples.back().ms <= series::kTimeMax;
    if (parts.need(is_valid && sample_sink(samples))) next_ms = samples.back().ms + 1;
  }
  return parts.expect_end_and_skip_remainder();
}

}  // namespace cairn::server::rdb
