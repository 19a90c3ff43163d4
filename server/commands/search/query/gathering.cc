#include "server/commands/search/query/gathering.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "server/commands/search/text.h"

namespace cairn::server::search {
namespace {

constexpr size_t kHintBytesMax = 1024;

}  // namespace

void decode_result_row(std::string_view encoded, Row& row) {
  for (Value& value : row) value = take_sortable_value(encoded);
}

bool Gathering::filter_then_group_or_rank(Row& row, std::string_view order, Work& work) {
  for (const Step& step : stage_.steps) {
    Value value = step.expression.evaluate(row, stack_, work);
    if (!work.ok() || (!step.slot && !value.is_true())) return false;
    if (step.slot) row[*step.slot] = std::move(value);
  }
  ++passed_;
  if (stage_.groups) {
    add_to_groups(row, order, work);
    return false;
  }
  rank_.clear();
  for (const SortKey& key : stage_.by) {
    if (!work.add(1, row[key.slot].text.size())) return false;
    put_sortable_value(rank_, row[key.slot], key.descending);
  }
  return is_rank_within_limit(rank_.append(order));
}

void Gathering::keep_ranked_row(const Row& row, Work& work) {
  std::string encoded;
  for (const Value& value : row) put_sortable_value(encoded, value);
  work.add_free(3 + row.size() / 4, encoded.size());
  insert_and_evict_worst(rank_, std::move(encoded));
}

bool Gathering::is_rank_within_limit(std::string_view rank) const {
  if (!hint_.empty() && rank >= hint_) return false;
  return rows_.size() < stage_.to || (!rows_.empty() && rank < rows_.rbegin()->first);
}

void Gathering::insert_and_evict_worst(std::string_view rank, std::string encoded) {
  const size_t bytes = kGatheredRowBytes + rank.size() + encoded.size();
  if (rows_.emplace(rank, std::move(encoded)).second) bytes_ += bytes;
  if (rows_.size() <= stage_.to) return;
  const auto worst = std::prev(rows_.end());
  bytes_ -= kGatheredRowBytes + worst->first.size() + worst->second.size();
  rows_.erase(worst);
}

Gathering::Group& Gathering::find_or_create_group(std::string_view values) {
  const auto found = groups_.lower_bound(values);
  if (found != groups_.end() && found->first == values) return found->second;
  Group& made = groups_.emplace_hint(found, values, Group())->second;
  bytes_ += kGatheredRowBytes + values.size();
  for (const Reducer& reducer : stage_.reducers)
    bytes_ += made.emplace_back(ReducerState::create(reducer.kind))->bytes();
  return made;
}

// A row with lists belongs to a group for each combination of their items.
void Gathering::add_to_groups(const Row& row, std::string_view order, Work& work) {
  // A list can have an item every few bytes, so its cost is estimated from its size.
  const auto cost = [&row](size_t slot) {
    return row[slot].text.size() * (row[slot].kind == Value::Kind::kList ? 8 : 1);
  };
  std::vector<std::string> names(1);
  for (const SortKey& key : stage_.by) {
    const Value none,
        &value = row[key.slot].kind == Value::Kind::kList && row[key.slot].text.empty() ? none : row[key.slot];
    if (value.kind != Value::Kind::kList) {
      if (!work.add(names.size(), names.size() * value.text.size())) return;
      for (std::string& name : names) put_sortable_value(name, value);
      continue;
    }
    if (!work.add(1, cost(key.slot))) return;
    std::vector<std::string> items = value.encoded_items(), longer;
    std::sort(items.begin(), items.end());
    items.erase(std::unique(items.begin(), items.end()), items.end());
    for (const std::string& name : names) {
      if (!work.add(items.size(), items.size() * name.size() + value.text.size())) return;
      for (const std::string& item : items) longer.push_back(name + item);
    }
    names = std::move(longer);
  }
  for (const std::string& name : names) {
    if (!work.add(2, name.size())) return;
    Group& reductions = find_or_create_group(name);
    for (size_t at = 0; at < reductions.size(); ++at) {
      const Reducer& reducer = stage_.reducers[at];
      size_t bytes = reducer.kind == Reducer::Kind::kCount ? 0 : cost(reducer.slot) + order.size();
      for (const SortKey& key : reducer.by) bytes += 32 + row[key.slot].text.size();
      if (!work.add(1, bytes)) return;
      bytes_ -= reductions[at]->bytes();
      reductions[at]->add(reducer, row, order);
      bytes_ += reductions[at]->bytes();
    }
  }
}

// The number of rows that passed the filters. Then each row with its rank, or each group with its reductions.
std::string Gathering::encode_partial_result() const {
  std::string out;
  put_varint(out, passed_);
  for (const auto& [rank, encoded] : rows_) {
    put_bytes(out, rank);
    put_bytes(out, encoded);
  }
  for (const auto& [values, reductions] : groups_) {
    put_bytes(out, values);
    for (const auto& reduction : reductions) reduction->write(out);
  }
  return out;
}

bool Gathering::merge_partial_result(std::string_view page) {
  Decoder in(page);
  passed_ += in.varint();
  while (!in.at_end()) {
    const std::string_view name = in.bytes();
    if (!stage_.groups) {
      if (const std::string_view encoded = in.bytes(); is_rank_within_limit(name))
        insert_and_evict_worst(name, std::string(encoded));
      continue;
    }
    for (const auto& reduction : find_or_create_group(name)) {
      bytes_ -= reduction->bytes();
      reduction->merge(in);
      bytes_ += reduction->bytes();
    }
  }
  return in.ok();
}

std::string Gathering::cutoff_rank() const {
  if (rows_.empty() || rows_.size() < stage_.to) return {};
  const std::string& worst = rows_.rbegin()->first;
  return worst.size() <= kHintBytesMax ? worst
                                       : first_string_after_prefix(std::string_view(worst).substr(0, kHintBytesMax));
}

double Gathering::first_sort_key_cutoff() const {
  constexpr double kInfinity = std::numeric_limits<double>::infinity();
  if (stage_.to == 0) return -kInfinity;
  const auto number_at_front = [](std::string_view rank) {
    const Value first = take_sortable_value(rank);
    return first.kind == Value::Kind::kNumber ? first.number : kInfinity;
  };
  return std::min(number_at_front(hint_),
                  rows_.size() < stage_.to ? kInfinity : number_at_front(rows_.rbegin()->first));
}

std::optional<double> Gathering::number_at_cutoff() const {
  std::string rank = !rows_.empty() && rows_.size() == stage_.to ? rows_.rbegin()->first : hint_;
  if (stage_.by.front().descending)
    for (char& byte : rank) byte = static_cast<char>(~byte);
  if (rank.size() <= sizeof(double) || rank[0] != static_cast<char>(Value::Kind::kNumber)) return std::nullopt;
  return decode_sortable_double(&rank[1]);
}

RankedRows Gathering::take_final_rows() {
  for (; !groups_.empty(); groups_.erase(groups_.begin())) {
    const auto& [values, reductions] = *groups_.begin();
    std::string& encoded = rows_.emplace_hint(rows_.end(), values, values)->second;
    for (size_t at = 0; at < reductions.size(); ++at)
      put_sortable_value(encoded, reductions[at]->result(stage_.reducers[at]));
  }
  for (size_t left = stage_.from; left > 0 && !rows_.empty(); --left) rows_.erase(rows_.begin());
  bytes_ = 0;
  return std::exchange(rows_, {});
}

}  // namespace cairn::server::search
