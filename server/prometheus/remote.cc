#include "server/prometheus/remote.h"

#include <fmt/format.h>
#include <snappy.h>

#include <algorithm>
#include <map>
#include <protozero/pbf_reader.hpp>
#include <protozero/pbf_writer.hpp>
#include <unordered_map>

#include "base/checksum.h"
#include "server/commands/series/search/packed.h"
#include "sharding/slot.h"

namespace cairn::server::prometheus {
namespace {
using protozero::pbf_reader;
using protozero::pbf_wire_type;
using protozero::pbf_writer;

constexpr size_t kUnpackedBytesMax = size_t{32} << 20;
constexpr size_t kSeriesMax = 100'000, kSamplesMax = 1'000'000, kQueriesMax = 16;  // of one request
constexpr size_t kSymbolsMax = 1'000'000;

// A field is known by its number and its type on the wire.
constexpr uint32_t nested(uint32_t field) { return protozero::tag_and_type(field, pbf_wire_type::length_delimited); }
constexpr uint32_t varint(uint32_t field) { return protozero::tag_and_type(field, pbf_wire_type::varint); }
constexpr uint32_t fixed64(uint32_t field) { return protozero::tag_and_type(field, pbf_wire_type::fixed64); }

std::string_view read_protobuf_string(pbf_reader& in) {
  const protozero::data_view view = in.get_view();
  return {view.data(), view.size()};
}

Error invalid_remote_request(std::string text) { return {ErrorCode::kInvalidArgument, std::move(text)}; }

template <class T, class Decode>
Result<T> decode_snappy_protobuf(std::string_view body, Decode decode) {
  CAIRN_TRY_VOID(uncompressed_body_size(body));
  std::string message;
  if (!snappy::Uncompress(body.data(), body.size(), &message))
    return invalid_remote_request("the body is not in snappy's block format");
  try {
    return decode(pbf_reader(message));
  } catch (const protozero::exception&) {
    return invalid_remote_request("the body is not a protobuf message");
  }
}

// A sender may name a series once for each of its samples. They all join one parcel.
class WriteDecoder {
 public:
  explicit WriteDecoder(WriteVersion version) : has_symbols_(version == WriteVersion::kTwo) {}

  Result<WriteRequest> decode(pbf_reader in) {
    if (has_symbols_) CAIRN_TRY_VOID(take_symbols(in));
    while (in.next()) {
      if (in.tag_and_type() != nested(has_symbols_ ? 5 : 1)) {
        skip(in, !has_symbols_);
        continue;
      }
      take_series(in.get_message());
      if (!fault_.empty()) return invalid_remote_request(std::string(fault_));
      if (request_.samples > kSamplesMax || request_.sample_batches.size() > kSeriesMax)
        return invalid_remote_request("a request takes at most 1000000 samples of 100000 series");
    }
    std::ranges::sort(request_.sample_batches, {}, &series::SampleBatch::slot);
    return std::move(request_);
  }

 private:
  using LabelView = std::pair<std::string_view, std::string_view>;

  void skip(pbf_reader& in, bool counts) {
    in.skip();
    if (counts) ++request_.skipped;
  }

  // The symbols may stand behind the series. A message of version 1 would look empty, so its field is refused.
  Result<void> take_symbols(pbf_reader in) {
    while (in.next()) {
      if (in.tag() == 1) return invalid_remote_request("the body is of version 1, and its Content-Type of version 2");
      in.tag_and_type() == nested(4) ? symbols_.push_back(read_protobuf_string(in)) : in.skip();
      if (symbols_.size() > kSymbolsMax) return invalid_remote_request("a request takes at most 1000000 symbols");
    }
    return {};
  }

  // The references name the name and the value of each label in turn.
  void take_reference(uint64_t reference) {
    if (reference >= symbols_.size()) return void(fault_ = "a label refers to a symbol that the request lacks");
    const std::string_view symbol = symbols_[reference];
    label_bytes_ += symbol.size();
    if (label_bytes_ > kUnpackedBytesMax)
      fault_ = "the labels of a request take at most 32 MiB when they are spelled out";
    if (open_name_) add_label({*open_name_, symbol});
    open_name_ = open_name_ ? std::nullopt : std::optional(symbol);
  }

  void add_label(const LabelView& label) {
    if (!label.second.empty() && labels_.size() <= series::kLabelsMax) labels_.push_back(label);
  }

  void take_series(pbf_reader in) {
    labels_.clear();
    samples_.clear();
    while (in.next() && request_.samples <= kSamplesMax) {
      const uint32_t field = in.tag_and_type();
      if (field == nested(2)) {
        take_sample(in.get_message());
      } else if (field == nested(3) || field == nested(4)) {  // Exemplars and histograms, in either order.
        ++request_.skipped_data;
        skip(in, true);
      } else if (!has_symbols_) {
        field == nested(1) ? take_label(in.get_message()) : skip(in, true);
      } else if (field == nested(1)) {
        for (const uint64_t reference : in.get_packed_uint64()) take_reference(reference);
      } else {
        field == varint(1) ? take_reference(in.get_uint64()) : in.skip();
      }
    }
    if (open_name_ && fault_.empty()) fault_ = "a series has an odd number of references to symbols";
    if (!fault_.empty()) return;
    if (samples_.empty()) return;
    if (const std::string_view error = pack_labels(); !error.empty())
      return request_.refusals.count_refused_samples(samples_.size(), error);
    series::pack_samples(sample_batch().bytes, samples_);
  }

  void take_label(pbf_reader in) {
    LabelView label;
    while (in.next()) {
      switch (in.tag_and_type()) {
        case nested(1): label.first = read_protobuf_string(in); break;
        case nested(2): label.second = read_protobuf_string(in); break;
        default: in.skip();
      }
    }
    add_label(label);
  }

  void take_sample(pbf_reader in) {
    series::Sample sample;
    while (in.next()) {
      switch (in.tag_and_type()) {
        case fixed64(1): sample.value = std::bit_cast<double>(in.get_fixed64()); break;
        case varint(2): sample.ms = in.get_uint64(); break;
        default: in.skip();
      }
    }
    ++request_.samples;
    sample.ms <= series::kTimeMax ? samples_.push_back(sample)
                                  : request_.refusals.count_refused_samples(1, "a time is before 1970");
  }

  std::string_view pack_labels() {
    if (!std::ranges::is_sorted(labels_)) std::ranges::sort(labels_);
    if (labels_.empty() || labels_[0].first.empty()) return "a series has no labels, or one without a name";
    if (std::ranges::adjacent_find(labels_, {}, &LabelView::first) != labels_.end())
      return "a series has a label twice";
    size_t bytes = 0;
    for (const auto& [name, value] : labels_) bytes += name.size() + value.size();
    if (labels_.size() > series::kLabelsMax || bytes > series::kLabelsBytesMax)
      return "a series has more than 256 labels, or more than 65536 bytes of them";
    packed_.clear();
    for (const auto& [name, value] : labels_) series::pack_label(packed_, name, value);
    return {};
  }

  // Stored keys are made like this, so it is fixed for ever.
  series::SampleBatch& sample_batch() {
    std::string key = "prom:";
    key.reserve(key.size() + 32);
    for (const uint64_t seed : {1, 2}) {
      const uint64_t hash = hash64(packed_, seed);
      for (int shift = 60; shift >= 0; shift -= 4) key.push_back("0123456789abcdef"[hash >> shift & 15]);
    }
    const auto [place, first] = places_.try_emplace(key, request_.sample_batches.size());
    if (!first) return request_.sample_batches[place->second];
    series::SampleBatch& made = request_.sample_batches.emplace_back();
    made.slot = sharding::key_slot(key);
    made.key = std::move(key);
    made.bytes.reserve(sizeof(uint32_t) + packed_.size() + samples_.size() * sizeof(series::Sample));
    put_bytes(made.bytes, packed_);
    return made;
  }

  const bool has_symbols_;
  std::vector<std::string_view> symbols_;
  std::optional<std::string_view> open_name_;  // The name of the label whose value is the next reference.
  size_t label_bytes_ = 0;                     // The bytes of all symbols that were referred to.
  std::string_view fault_;                     // Why the whole request is refused.
  WriteRequest request_;
  std::unordered_map<std::string, size_t> places_;  // of the parcels, by key
  std::vector<LabelView> labels_;                   // These three are of the series that is being read.
  series::Samples samples_;
  std::string packed_;
};

Result<series::Matcher> decode_matcher(pbf_reader in) {
  series::Matcher matcher{"", {""}};
  uint64_t type = 0;  // =, !=, =~, !~
  while (in.next()) {
    switch (in.tag_and_type()) {
      case varint(1): type = in.get_uint64(); break;
      case nested(2): matcher.label = read_protobuf_string(in); break;
      case nested(3): matcher.values[0] = read_protobuf_string(in); break;
      default: in.skip();
    }
  }
  if (type > 3) return invalid_remote_request("a matcher is of an unknown type");
  matcher.negated = type % 2 == 1;
  matcher.pattern = type >= 2;
  return matcher;
}

Result<series::Search> decode_query(pbf_reader in) {
  if (in.length() > series::kSearchBytesMax) return invalid_remote_request("a query takes at most 262144 bytes");
  series::Search search{{}, {.kind = series::Reading::Kind::kSamples, .skips_empty = true, .all_labels = true}};
  int64_t start = 0, end = 0;
  while (in.next()) {
    switch (in.tag_and_type()) {
      case varint(1): start = in.get_int64(); break;
      case varint(2): end = in.get_int64(); break;
      case nested(3): {
        CAIRN_TRY(search.matchers.emplace_back(), decode_matcher(in.get_message()));
        break;
      }
      default: in.skip();
    }
  }
  if (search.matchers.size() > series::kMatchersMax)
    return invalid_remote_request("a query takes at most 256 matchers");
  if (series::Filter::decode_cached(series::encode(search.matchers)) == nullptr)
    return invalid_remote_request("the pattern of a matcher is malformed, or too large");
  start = std::max<int64_t>(start, end < 0 ? 1 : 0);  // No sample lies before 1970.
  search.reading.query = {std::to_string(start), std::to_string(std::max<int64_t>(end, 0))};
  return search;
}

Result<std::vector<series::Search>> decode_queries(pbf_reader in) {
  std::vector<series::Search> searches;
  bool names_types = false, takes_samples = false;
  const auto accepts = [&](uint64_t type) {
    names_types = true;
    takes_samples = takes_samples || type == 0;
  };
  while (in.next()) {
    switch (in.tag_and_type()) {
      case nested(1): {
        if (searches.size() == kQueriesMax) return invalid_remote_request("a request takes at most 16 queries");
        CAIRN_TRY(searches.emplace_back(), decode_query(in.get_message()));
        break;
      }
      case varint(2): accepts(in.get_uint64()); break;
      case nested(2):
        for (const uint64_t type : in.get_packed_uint64()) accepts(type);
        break;
      default: in.skip();
    }
  }
  if (names_types && !takes_samples) return invalid_remote_request("the request must accept the response type SAMPLES");
  return searches;
}

// Keys with the same labels are one series to Prometheus. Of their samples at one time, that of the lowest key counts.
void encode_protobuf_series(pbf_writer out, const series::Labels& labels,
                            const std::vector<std::string_view>& packed_samples) {
  for (const auto& [name, value] : labels) {
    pbf_writer label(out, 1);
    label.add_string(1, name);
    label.add_string(2, value);
  }
  series::Samples samples;
  for (const std::string_view packed : packed_samples) series::append_unpacked(samples, packed);
  if (packed_samples.size() > 1) {
    std::ranges::stable_sort(samples, {}, &series::Sample::ms);
    samples.erase(std::ranges::unique(samples, {}, &series::Sample::ms).begin(), samples.end());
  }
  for (const series::Sample sample : samples) {
    pbf_writer one(out, 2);
    one.add_fixed64(1, sample.bits());
    one.add_uint64(2, sample.ms);
  }
}
}  // namespace

Result<size_t> uncompressed_body_size(std::string_view body) {
  size_t bytes = 0;
  if (!snappy::GetUncompressedLength(body.data(), body.size(), &bytes))
    return invalid_remote_request("the body is not in snappy's block format");
  if (bytes > kUnpackedBytesMax)
    return invalid_remote_request(fmt::format("the body unpacks to {} bytes; the limit is 32 MiB", bytes));
  return bytes;
}

Result<WriteRequest> decode_remote_write_request(std::string_view body, WriteVersion version) {
  return decode_snappy_protobuf<WriteRequest>(
      body, [version](const pbf_reader& in) { return WriteDecoder(version).decode(in); });
}

Result<std::vector<series::Search>> decode_remote_read_request(std::string_view body) {
  return decode_snappy_protobuf<std::vector<series::Search>>(body, decode_queries);
}

std::string encode_remote_read_response(const std::vector<series::SamplePages>& results) {
  std::string message, result, body;
  for (const series::SamplePages& pages : results) {
    std::map<series::Labels, std::vector<std::string_view>> by_labels;
    for (const series::Found& found : series::decode_series_sorted_by_key(pages)) {
      series::Labels labels;
      series::unpack_labels(found.labels, labels);
      std::ranges::sort(labels);
      by_labels[std::move(labels)].push_back(found.samples);
    }
    result.clear();
    pbf_writer out(result);
    for (const auto& [labels, samples] : by_labels) encode_protobuf_series(pbf_writer(out, 1), labels, samples);
    pbf_writer(message).add_message(1, result);  // also an empty one
  }
  snappy::Compress(message.data(), message.size(), &body);
  return body;
}

}  // namespace cairn::server::prometheus
