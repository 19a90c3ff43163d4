#include "server/commands/stream/stream_id.h"

#include "base/text.h"

namespace cairn::server {
namespace {
bool parse_id_part(std::string_view text, uint64_t& number) {
  if (text.starts_with('+')) text.remove_prefix(1);
  return parse_whole_text(text, number);
}
}  // namespace

std::optional<StreamId> parse_stream_id(std::string_view text, uint64_t sequence) {
  StreamId id{0, sequence};
  const size_t dash = text.find('-');
  if (!parse_id_part(text.substr(0, dash), id.ms)) return std::nullopt;
  if (dash != std::string_view::npos && !parse_id_part(text.substr(dash + 1), id.sequence)) return std::nullopt;
  return id;
}

std::optional<StreamId> parse_stream_id_or_min_max(std::string_view text, uint64_t sequence) {
  if (text == "-") return kLowestId;
  return text == "+" ? kHighestId : parse_stream_id(text, sequence);
}

bool parse_stream_id_argument(Call& call, size_t at, StreamId& id) {
  const auto parsed = parse_stream_id(call.argv[at]);
  if (parsed) id = *parsed;
  return parsed || call.reject_with_error(kInvalidId);
}

bool parse_id_bound_argument(Call& call, size_t at, End end, StreamId& id) {
  const std::string_view text = call.argv[at];
  const bool low = end == End::kLow, open = text.starts_with('(');
  const uint64_t sequence = low ? 0 : kHighestId.sequence;
  const auto parsed = open ? parse_stream_id(text.substr(1), sequence) : parse_stream_id_or_min_max(text, sequence);
  if (!parsed) return call.reject_with_error(kInvalidId);
  if (open && parsed == (low ? kHighestId : kLowestId)) {
    return call.reject_with_error(low ? "ERR invalid start ID for the interval"
                                      : "ERR invalid end ID for the interval");
  }
  id = !open ? *parsed : low ? parsed->next() : parsed->previous();
  return true;
}

}  // namespace cairn::server
