#include "server/commands/series/search/search_reply.h"

#include <algorithm>
#include <map>

#include "server/commands/series/search/packed.h"

namespace cairn::server::series {
namespace {

// The values of one time are reduced in the order of their keys.
Samples reduce_across_series(const std::vector<Found>& members, Aggregator reducer, const Query& query) {
  Samples all;
  for (const Found& member : members) append_unpacked(all, member.samples);
  std::ranges::stable_sort(all, [&](Sample a, Sample b) { return query.reverse ? a.ms > b.ms : a.ms < b.ms; });
  size_t count = 0;
  std::vector<double> values;
  for (size_t at = 0; at < all.size() && count < query.count;) {
    const uint64_t ms = all[at].ms;
    for (values.clear(); at < all.size() && all[at].ms == ms; ++at) values.push_back(all[at].value);
    all[count++] = {ms, aggregate_values(reducer, values)};
  }
  all.resize(count);
  return all;
}

class SearchReply {
 public:
  SearchReply(const ReplyShape& shape, RespWriter& reply) : shape_(shape), reply_(reply) {}

  void write(const std::vector<Found>& found) {
    if (shape_.kind == Reading::Kind::kKey) {
      reply_.set(found.size());
      for (const Found& series : found) reply_.bulk(series.key);
    } else if (shape_.grouping) {
      write_groups(found);
    } else {
      begin_entries(found.size());
      for (size_t i = 0; i < found.size() && reply_.has_room(0); ++i) write_series(found[i]);
    }
  }

 private:
  void begin_entries(size_t count) { resp3_ ? reply_.map(count) : reply_.array(count); }

  // Starts the entry of one series. Its labels follow, then `maps` further maps in RESP3, and then its samples.
  void begin_entry(std::string_view key, size_t maps) {
    if (!resp3_) reply_.array(3);
    reply_.bulk(key);
    if (resp3_) reply_.array(2 + maps);
  }

  void write_series(const Found& series) {
    const bool newest = shape_.kind == Reading::Kind::kNewest;
    begin_entry(series.key, newest ? 0 : 1);
    unpack_labels(series.labels, labels_);
    write_labels();
    Samples samples;
    append_unpacked(samples, series.samples);
    if (newest) return samples.empty() ? reply_.array(0) : write_sample(reply_, samples[0]);
    if (resp3_) {
      begin_list("aggregators", shape_.query.aggregators.size());
      for (const Aggregator aggregator : shape_.query.aggregators) reply_.bulk(to_string(aggregator));
    }
    write_samples(samples);
  }

  void write_groups(const std::vector<Found>& found) {
    std::map<std::string, std::vector<Found>> groups;
    for (const Found& series : found) {
      unpack_labels(series.labels, labels_);
      if (!labels_.empty()) groups[labels_[0].value].push_back(series);
    }
    begin_entries(groups.size());
    for (const auto& [value, members] : groups) {
      if (reply_.has_room(0)) write_group(value, members);
    }
  }

  void write_group(const std::string& value, const std::vector<Found>& members) {
    const auto& [label, reducer] = *shape_.grouping;
    begin_entry(label + "=" + value, 2);
    labels_ = {{label, value}};
    if (!resp3_) {
      std::string keys;
      for (const Found& member : members) keys.append(member.key).push_back(',');
      keys.pop_back();
      labels_.push_back({"__reducer__", std::string(to_string(reducer))});
      labels_.push_back({"__source__", std::move(keys)});
    }
    write_labels();
    if (resp3_) {
      begin_list("reducers", 1);
      reply_.bulk(to_string(reducer));
      begin_list("sources", members.size());
      for (const Found& member : members) reply_.bulk(member.key);
    }
    write_samples(reduce_across_series(members, reducer, shape_.query));
  }

  void begin_list(std::string_view name, size_t count) {
    reply_.map(1);
    reply_.bulk(name);
    reply_.array(count);
  }

  void write_labels() {
    if (shape_.with_labels) {
      begin_entries(labels_.size());
      for (const Label& label : labels_) write_label(label.name, &label.value);
      return;
    }
    begin_entries(shape_.selected_labels.size());
    for (const std::string& name : shape_.selected_labels) {
      const auto label = std::ranges::find(labels_, name, &Label::name);
      write_label(name, label == labels_.end() ? nullptr : &label->value);
    }
  }

  void write_label(std::string_view name, const std::string* value) {
    if (!resp3_) reply_.array(2);
    reply_.bulk(name);
    value == nullptr ? reply_.null() : reply_.bulk(*value);
  }

  void write_samples(const Samples& samples) {
    reply_.array(samples.size() / shape_.query.values_per_result());
    write_results(reply_, shape_.query, samples);
  }

  const ReplyShape& shape_;
  RespWriter& reply_;
  const bool resp3_ = reply_.proto() == 3;
  Labels labels_;  // The labels of the entry that is being written.
};
}  // namespace

std::string build_multi_series_reply(const ReplyShape& shape, const SamplePages& pages, int proto) {
  std::string bytes;
  RespWriter reply(bytes, proto);
  SearchReply(shape, reply).write(decode_series_sorted_by_key(pages));
  if (!reply.has_room(0)) {
    reply.rollback(0);
    reply.error(kReplyTooLong);
  }
  return bytes;
}

}  // namespace cairn::server::series
