// PFADD, PFCOUNT and PFMERGE. A dense sketch is a string in small chunks, so that a change replicates one of them.
// Its meta row has the histogram of its registers, so that PFCOUNT reads no chunk.
#include <algorithm>
#include <bit>
#include <boost/container/static_vector.hpp>

#include "base/codec.h"
#include "server/commands/hyperloglog/hyperloglog_commands.h"
#include "server/commands/hyperloglog/sketch.h"
#include "sharding/key_encoding.h"

namespace cairn::server {
namespace {
constexpr uint32_t kSketchChunkBytes = 1024;
constexpr size_t kSketchChunks = (hll::kDenseBytes + kSketchChunkBytes - 1) / kSketchChunkBytes;
constexpr size_t kLookedAtMax = 4;  // With more elements, one is probably new, so has_seen() does not check them.
constexpr std::string_view kCorruptSketch = "INVALIDOBJ Corrupted HLL object detected";

std::string& sketch_scratch() {
  static thread_local std::string memory;
  return memory;
}

// The HyperLogLog of one key. It uses thread-local buffers, so only one may exist per thread at a time.
class StoredSketch {
 public:
  StoredSketch(Call& call, std::string_view key) : call_(call), key_(call.ctx, key) {
    call.record_read_result(key_.load());
    if (key_.chunked()) layout_ = key_.layout();
  }
  StoredSketch(const StoredSketch&) = delete;
  StoredSketch& operator=(const StoredSketch&) = delete;
  ~StoredSketch() {
    if (bytes.capacity() > 2 * hll::kDenseBytes) std::string().swap(bytes);  // The key held a long string.
  }

  bool exists() const { return key_.found(); }
  std::optional<hll::Histogram> stored_histogram() const { return hll::Histogram::decode(layout_.histogram); }

  // Returns true if adding the elements would change no register, which is usual for a large sketch. It copies no
  // chunk.
  bool has_seen(Argv elements) {
    if (!call_.ok() || !in_chunks() || elements.size() > kLookedAtMax) return false;
    const auto chunk_at = [&](size_t byte) {
      return call_.ctx.rows.get(chunk_row(key_.meta().version, byte / kSketchChunkBytes)).value;
    };
    const std::string_view first = chunk_at(0);
    if (first.size() != kSketchChunkBytes || !first.starts_with("HYLL") || !hll::is_dense(first)) return false;
    return std::ranges::all_of(elements, [&](std::string_view element) {
      const auto seen = hll::Observation::from_element_hash(element);
      const size_t at = seen.dense_byte() % kSketchChunkBytes;
      const std::string_view chunk = chunk_at(seen.dense_byte());
      return at + 2 <= chunk.size() && hll::read_dense_register(chunk.substr(at), seen.index) >= seen.value;
    });
  }

  // These two return false if the command ends.
  bool open() {
    if (!call_.ok()) return false;
    if (key_.meta().type() != ValueType::kString) return call_.reject_with_error(kWrongType);
    if (!exists()) {
      bytes = hll::empty_sketch();
    } else if (in_chunks()) {
      chunks_.resize(kSketchChunks);
      bytes.clear();
      extend(bytes, hll::kDenseBytes);
      histogram_ = stored_histogram();
      if (!histogram_ || (read(0, hll::kHeaderBytes) && !hll::is_dense(bytes))) read(0, bytes.size());
    } else {
      bytes.clear();
      if (std::string_view text; key_.text_size() <= kStringBytesMax && call_.record_read_result(key_.read_text(text)))
        bytes = text;
    }
    return call_.ok() && (hll::has_valid_hll_header_and_size(bytes) ||
                          call_.reject_with_error("WRONGTYPE Key is not a valid HyperLogLog string value."));
  }
  bool read(size_t from, size_t to) {
    for (size_t number = from / kSketchChunkBytes; number < chunks_.size() && number * kSketchChunkBytes < to;
         ++number) {
      if (!chunks_[number].empty()) continue;
      const RowResult row = call_.ctx.rows.get(chunk_row(key_.meta().version, number));
      if (row.state == RowState::kNeedsRows) call_.rows_missing();
      if (row.value.size() != chunk(number).size()) call_.refuse(kCorruptRow);
      if (call_.ok()) (chunks_[number] = row.value).copy(&bytes[number * kSketchChunkBytes], kSketchChunkBytes);
    }
    return call_.ok();
  }

  // As hll::raise_register_if_lower(). Requires: the register has been read.
  std::optional<bool> observe(hll::Observation seen) {
    if (!histogram_) return hll::raise_register_if_lower(bytes, seen);
    const uint8_t before = hll::read_dense_register(std::string_view(bytes).substr(seen.dense_byte()), seen.index);
    if (before >= seen.value) return false;
    --histogram_->with_value[before];
    ++histogram_->with_value[seen.value];
    return hll::raise_register_if_lower(bytes, seen);
  }

  void save() {
    write();
    notify(call_.ctx, kStringEvent, "pfadd", key_.user_key());
  }

  std::string& bytes = sketch_scratch();  // For a sketch in chunks, only the chunks that were read are valid here.

 private:
  void write() {
    hll::void_cached_count(bytes);
    const uint64_t expire_ms = key_.meta().expire_ms;
    if (!hll::is_dense(bytes)) return key_.put_string(bytes, {}, expire_ms);
    const bool fresh = chunks_.empty();
    const uint64_t version = fresh ? call_.ctx.rows.next_version(key_.key_prefix()) : key_.meta().version;
    if (fresh) {
      key_.drop();
      mark_key(call_.ctx, key_.key_prefix());
    }
    for (size_t number = 0; number * kSketchChunkBytes < bytes.size(); ++number) {
      if (fresh || (!chunks_[number].empty() && chunks_[number] != chunk(number)))
        call_.ctx.rows.put(chunk_row(version, number), chunk(number));
    }
    std::string& row = value_scratch();
    if (!histogram_) histogram_ = hll::Histogram::from_sketch(bytes);
    const std::string_view histogram = histogram_ ? histogram_->encoded() : "";
    const StringLayout layout{
        .version = version, .length = bytes.size(), .chunk_bytes = kSketchChunkBytes, .histogram = histogram};
    layout.append_meta_row(row, expire_ms);
    key_.put_meta(row);  // Written after the chunks, because the meta row marks them as part of a string.
  }
  bool in_chunks() const {
    return layout_.chunk_bytes == kSketchChunkBytes && layout_.length == hll::kDenseBytes && !layout_.patched();
  }
  std::string_view chunk(size_t number) const {
    return std::string_view(bytes).substr(number * kSketchChunkBytes, kSketchChunkBytes);
  }
  std::string_view chunk_row(uint64_t version, size_t number) {
    if (row_key_.empty() || row_version_ != version) {
      row_key_.clear();
      sharding::append_chunk_prefix(row_key_, key_.key_prefix(), row_version_ = version);
      extend(row_key_, sizeof(uint32_t));
    }
    write_fixed(&row_key_[row_key_.size() - sizeof(uint32_t)], std::byteswap(static_cast<uint32_t>(number)));
    return row_key_;
  }

  Call& call_;
  KeyAccess key_;
  std::string& row_key_ = value_scratch();  // The key of the last chunk row, until write() makes the meta row there.
  uint64_t row_version_ = 0;
  StringLayout layout_;
  std::optional<hll::Histogram> histogram_;  // If it has a value, it is that of all registers, read or not.
  boost::container::static_vector<std::string_view, kSketchChunks> chunks_;  // The chunks before any change.
};

struct SketchUnion {
  hll::Registers registers{};
  bool any_dense = false;
};

// Merges the sketches of all keys of the command. Returns false if the command must stop.
bool merge_sketches_of_all_keys(Call& call, SketchUnion& united) {
  const Asking asking(call.ctx);
  for (const std::string_view key : call.argv.subspan(1)) {
    StoredSketch sketch(call, key);
    if (!call.spend(hll::kRegisters / 64) || !sketch.open() || !sketch.read(0, hll::kDenseBytes)) {
      if (call.ok()) return false;
      continue;  // Continue, so that the rows of the other keys are fetched too.
    }
    united.any_dense |= hll::is_dense(sketch.bytes);
    if (!hll::merge_sketch_into_registers(united.registers, sketch.bytes))
      return call.reject_with_error(kCorruptSketch);
  }
  return call.ok();
}
}  // namespace

void run_pfadd(Call& call) {
  StoredSketch sketch(call, call.argv[1]);
  if (sketch.has_seen(call.argv.subspan(2))) return call.count(0);
  if (!sketch.open()) return;
  bool changed = !sketch.exists();
  for (const std::string_view element : call.argv.subspan(2)) {
    const auto seen = hll::Observation::from_element_hash(element);
    if (!sketch.read(seen.dense_byte(), seen.dense_byte() + 2)) return void(sketch.read(0, hll::kDenseBytes));
    const auto risen = sketch.observe(seen);
    if (!risen) return call.reply.error(kCorruptSketch);
    changed |= *risen;
  }
  if (changed) sketch.save();
  call.count(changed);
}

void run_pfcount(Call& call) {
  if (call.argv.size() == 2) {
    StoredSketch sketch(call, call.argv[1]);
    if (const auto histogram = sketch.stored_histogram()) return call.count(hll::estimate_hll_cardinality(*histogram));
    if (!sketch.open()) return;
    if (const auto count = hll::cached_count(sketch.bytes)) return call.count(*count);
    if (!call.spend(hll::kRegisters / 64) || !sketch.read(0, hll::kDenseBytes)) return;
    const auto histogram = hll::Histogram::from_sketch(sketch.bytes);
    return histogram ? call.count(hll::estimate_hll_cardinality(*histogram)) : call.reply.error(kCorruptSketch);
  }
  if (SketchUnion united; merge_sketches_of_all_keys(call, united))
    call.count(hll::estimate_hll_cardinality(hll::Histogram::from_registers(united.registers)));
}

void run_pfmerge(Call& call) {
  SketchUnion united;
  if (!merge_sketches_of_all_keys(call, united)) return;
  StoredSketch target(call, call.argv[1]);
  if (!target.open() || !target.read(0, hll::kDenseBytes)) return;
  if (united.any_dense) hll::make_dense(target.bytes);
  for (size_t index = 0; index < hll::kRegisters; ++index) {
    if (united.registers[index] != 0) target.observe({index, united.registers[index]});
  }
  target.save();
  call.reply.ok();
}

}  // namespace cairn::server
