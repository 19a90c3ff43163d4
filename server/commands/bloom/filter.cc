#include "server/commands/bloom/filter.h"

#include <algorithm>
#include <cmath>
#include <numbers>

#include "base/checksum.h"
#include "base/codec.h"

namespace cairn::server::bloom {
namespace {
constexpr uint64_t kBlockBits = 8 * kBlockBytes, kLayerCapacityMax = uint64_t{1} << 40;
constexpr uint32_t kHashesMax = 80;
constexpr size_t kRowNameBytes = 10;

// The rate of false hits if a block has `items_per_block` items on average. Their number follows Poisson's
// distribution, and the fuller blocks cause most of the false hits.
double blocked_bloom_false_positive_rate(double items_per_block, uint32_t hashes) {
  const double clear_after_item = std::pow(1 - 1.0 / kBlockBits, hashes);
  const auto most = static_cast<uint32_t>(items_per_block + 12 * std::sqrt(items_per_block) + 30);
  double rate = 0, log_share = -items_per_block, clear = 1;
  for (uint32_t items = 1; items <= most; ++items) {
    log_share += std::log(items_per_block / items);
    clear *= clear_after_item;
    rate += std::exp(log_share + hashes * std::log1p(-clear));
  }
  return rate;
}

// The rates of all layers add up to less than that of the filter: 1/2 + 1/6 + 1/12 + ... is 1.
double layer_error_rate(const Shape& shape, size_t number) {
  return shape.expansion == 0 ? shape.error_rate : shape.error_rate / static_cast<double>((number + 1) * (number + 2));
}

// The bits of one item in one layer. The stored filters depend on every detail of these hashes.
class Probe {
 public:
  Probe(uint64_t item_hash, size_t number, const Layer& layer)
      : state_(item_hash + (number << 56)), hashes_(layer.hashes) {
    name_ = {'b', static_cast<char>(number)};
    put_big_u64(name_, next() % layer.blocks);
  }

  const std::string& row_name() const { return name_; }
  // Each Probe serves one call of is_in() or set_in().
  bool is_in(std::string_view block) {
    for (uint32_t i = 0; i < hashes_; ++i) {
      const uint64_t bit = next() % kBlockBits;
      if ((static_cast<uint8_t>(block[bit / 8]) >> (bit % 8) & 1) == 0) return false;
    }
    return true;
  }
  void set_in(std::span<char, kBlockBytes> block) {
    for (uint32_t i = 0; i < hashes_; ++i) {
      const uint64_t bit = next() % kBlockBits;
      block[bit / 8] = static_cast<char>(block[bit / 8] | 1 << (bit % 8));
    }
  }

 private:
  uint64_t next() {  // This is the generator SplitMix64.
    uint64_t mixed = state_ += 0x9E3779B97F4A7C15;
    mixed = (mixed ^ mixed >> 30) * 0xBF58476D1CE4E5B9;
    mixed = (mixed ^ mixed >> 27) * 0x94D049BB133111EB;
    return mixed ^ mixed >> 31;
  }

  uint64_t state_;
  const uint32_t hashes_;
  std::string name_;
};

std::optional<std::string_view> read_block(Collection& rows, const Probe& probe) {
  const std::optional<std::string_view> block = rows.get_row(probe.row_name());
  if (!block || block->size() == kBlockBytes) return block;
  rows.call().refuse(kCorruptRow);
  return std::nullopt;
}
}  // namespace

Layer Layer::sized_for(uint64_t capacity, double error_rate) {
  // A plain Bloom filter has this mean. Blocks need a lower one, and some room for the spread of their fill.
  constexpr double kLn2 = std::numbers::ln2, kMargin = 0.9, kStep = 0.97, kMeanMax = kBlockBits;
  const auto hashes = static_cast<uint32_t>(std::clamp(std::round(-std::log2(error_rate)), 1.0, double{kHashesMax}));
  double mean = std::min(kBlockBits * kLn2 * kLn2 / -std::log(error_rate), kMeanMax) * kStep;
  while (blocked_bloom_false_positive_rate(mean, hashes) > error_rate * kMargin) mean *= kStep;
  return {capacity, 0, static_cast<uint64_t>(std::ceil(static_cast<double>(capacity) / mean)), hashes};
}

std::string Shape::encode() const {
  std::string out;
  put_u64(out, std::bit_cast<uint64_t>(error_rate));
  put_varint(out, expansion);
  for (const Layer& layer : layers) {
    for (const uint64_t number : {layer.capacity, layer.items, layer.blocks, uint64_t{layer.hashes}})
      put_varint(out, number);
  }
  return out;
}

std::optional<Shape> Shape::decode(std::string_view bytes) {
  Decoder in(bytes);
  Shape shape{std::bit_cast<double>(in.u64()), in.varint()};
  while (!in.at_end() && shape.layers.size() < kLayersMax) {
    const uint64_t capacity = in.varint(), items = in.varint(), blocks = in.varint(), hashes = in.varint();
    if (capacity == 0 || capacity > kLayerCapacityMax || items > capacity || blocks == 0 ||
        blocks > kLayerCapacityMax || hashes == 0 || hashes > kHashesMax)
      return std::nullopt;
    shape.layers.push_back({capacity, items, blocks, static_cast<uint32_t>(hashes)});
  }
  const bool valid = in.ok() && in.at_end() && !shape.layers.empty() && shape.expansion <= kExpansionMax &&
                     shape.error_rate >= kErrorRateMin && shape.error_rate < 1;
  return valid ? std::optional(std::move(shape)) : std::nullopt;
}

bool Shape::is_valid_block_row(std::string_view name, std::string_view value) const {
  if (name.size() != kRowNameBytes || name[0] != 'b' || value.size() != kBlockBytes) return false;
  const size_t number = static_cast<uint8_t>(name[1]);
  return number < layers.size() && get_big_u64(&name[2]) < layers[number].blocks;
}

Filter::Filter(Call& call, std::string_view key) : rows(call, key, Encoding::kBloom) {
  if (!call.ok() || !rows.exists() || rows.wrong_type()) return;
  std::optional<Shape> stored = Shape::decode(rows.header());
  if (stored) shape = std::move(*stored);
  if (!stored) call.refuse(kCorruptRow);
}

void Filter::create(double error_rate, uint64_t capacity, uint64_t expansion) {
  shape = {error_rate, expansion};
  shape.layers.push_back(Layer::sized_for(capacity, layer_error_rate(shape, 0)));
  rows.count = 1;
  changed_ = true;
}

bool Filter::contains(std::string_view item) {
  if (!rows.call().spend(shape.layers.size() + WorkBudget::of_scanned(item.size()))) return false;
  const uint64_t hash = hash64(item);
  for (size_t number = shape.layers.size(); number-- > 0;) {
    Probe probe(hash, number, shape.layers[number]);
    const std::optional<std::string_view> block = read_block(rows, probe);
    if (block && probe.is_in(*block)) return true;
  }
  return false;
}

Filter::Added Filter::add(std::string_view item) {
  if (contains(item) || !rows.call().ok()) return Added::kKnown;
  if (const Layer last = shape.layers.back(); last.items == last.capacity) {
    if (shape.expansion == 0 || shape.layers.size() == kLayersMax) return Added::kFull;
    constexpr uint64_t kWorkOfSizing = 500;
    if (!rows.call().spend(kWorkOfSizing)) return Added::kKnown;
    shape.layers.push_back(Layer::sized_for(std::min(last.capacity * shape.expansion, kLayerCapacityMax),
                                            layer_error_rate(shape, shape.layers.size())));
  }
  Probe probe(hash64(item), shape.layers.size() - 1, shape.layers.back());
  std::array<char, kBlockBytes> block{};
  const std::optional<std::string_view> before = read_block(rows, probe);
  if (before) before->copy(block.data(), block.size());
  if (!before) ++rows.count;
  probe.set_in(block);
  rows.put_row(probe.row_name(), {block.data(), block.size()});
  ++shape.layers.back().items;
  changed_ = true;
  return Added::kNew;
}

void Filter::save_and_notify_if_changed(std::string_view event) {
  if (!changed_) return;
  rows.save_or_delete_if_empty(shape.encode());
  rows.announce(event);
}

}  // namespace cairn::server::bloom
