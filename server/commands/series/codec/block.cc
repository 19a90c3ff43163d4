#include "server/commands/series/codec/block.h"

#include "server/commands/series/codec/decimal.h"
#include "server/commands/series/codec/gorilla.h"

namespace cairn::server::series {
namespace {

std::optional<BlockHeader> take_block_header(Decoder& in) {
  const auto codec = static_cast<Codec>(in.u8());
  const uint64_t count = in.varint(), first_ms = in.varint(), span_ms = in.varint();
  if (!in.ok() || (codec != Codec::kGorilla && codec != Codec::kDecimal)) return std::nullopt;
  if (count == 0 || count > kBlockSamplesMax || first_ms > kTimeMax || span_ms > kTimeMax - first_ms)
    return std::nullopt;
  return BlockHeader{codec, static_cast<uint32_t>(count), first_ms, first_ms + span_ms};
}

}  // namespace

void append_encoded_sample_block(std::string& out, std::span<const Sample> samples, Codec codec) {
  std::string gorilla, decimal;
  append_gorilla(gorilla, samples, samples.front().ms);
  if (codec == Codec::kDecimal) append_decimal_stream(decimal, samples);
  if (decimal.size() > gorilla.size()) codec = Codec::kGorilla;
  put_u8(out, static_cast<uint8_t>(codec));
  put_varint(out, samples.size());
  put_varint(out, samples.front().ms);
  put_varint(out, samples.back().ms - samples.front().ms);
  out += codec == Codec::kDecimal ? decimal : gorilla;
}

std::optional<BlockHeader> decode_block_header(std::string_view block) {
  Decoder in(block);
  return take_block_header(in);
}

bool decode_block(std::string_view block, Samples& out) {
  Decoder in(block);
  const std::optional<BlockHeader> header = take_block_header(in);
  if (!header) return false;
  const size_t before = out.size();
  bool whole = false;
  if (header->codec == Codec::kGorilla) {
    whole = decode_gorilla(in.rest(), header->count, out, header->first_ms);
  } else {
    out.resize(before + header->count);
    whole = decode_decimal_stream(in.rest(), header->first_ms, std::span(out).subspan(before));
  }
  if (whole && out[before].ms == header->first_ms && out.back().ms == header->last_ms) return true;
  out.resize(before);
  return false;
}

}  // namespace cairn::server::series
