#include "server/commands/search/query/reducer_state.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "server/commands/search/query/exact_sum.h"

namespace cairn::server::search {
namespace {

// Numeric reducers ignore values that are not numbers.
std::optional<double> as_non_nan_number(const Value& value) {
  const auto number = value.as_number();
  return number && !std::isnan(*number) ? number : std::nullopt;
}

class Counting final : public ReducerState {
  void add(const Reducer&, const Row&, std::string_view) override { ++count_; }
  void write(std::string& out) const override { put_varint(out, count_); }
  void merge(Decoder& in) override { count_ += in.varint(); }
  Value result(const Reducer&) override { return Value::of_number(static_cast<double>(count_)); }
  size_t bytes() const override { return sizeof *this; }

  uint64_t count_ = 0;
};

class Summing final : public ReducerState {
  void add(const Reducer& reducer, const Row& row, std::string_view) override {
    const auto number = as_non_nan_number(row[reducer.slot]);
    if (!number) return;
    ++count_;
    if (std::isinf(*number)) {
      infinite_ += *number;
    } else {
      sum_.add(*number);
      if (reducer.kind == Reducer::Kind::kStddev) squares_.add_square(*number);
    }
  }
  void write(std::string& out) const override {
    put_varint(out, count_);
    put_fixed(out, infinite_);
    sum_.encode_to(out);
    squares_.encode_to(out);
  }
  void merge(Decoder& in) override {
    count_ += in.varint();
    infinite_ += in.fixed<double>();
    sum_.add_encoded_sum(in);
    squares_.add_encoded_sum(in);
  }
  Value result(const Reducer& reducer) override {
    const auto count = static_cast<long double>(count_);
    const auto rounded = [](long double number) { return Value::of_number(static_cast<double>(number)); };
    if (reducer.kind == Reducer::Kind::kSum) return rounded(sum_.value() + infinite_);
    if (count_ == 0) return {};
    if (reducer.kind == Reducer::Kind::kAvg) return rounded(sum_.value() / count + infinite_);
    if (count_ == 1 || infinite_ != 0) return Value::of_number(count_ == 1 ? 0 : NAN);
    return rounded(std::sqrt(ExactSum::variance_numerator(count_, sum_, squares_) / (count * (count - 1))));
  }
  size_t bytes() const override { return sizeof *this + sum_.bytes() + squares_.bytes(); }

  uint64_t count_ = 0;
  double infinite_ = 0;  // the sum of the infinite numbers
  ExactSum sum_, squares_;
};

// Keeps the value of the row with the lowest rank.
class Choosing final : public ReducerState {
  void add(const Reducer& reducer, const Row& row, std::string_view order) override {
    std::string rank;
    if (reducer.kind == Reducer::Kind::kFirstValue) {
      for (const SortKey& key : reducer.by) put_sortable_value(rank, row[key.slot], key.descending);
      if (wins(rank.append(order).append(1, '\0'))) put_sortable_value(value_, row[reducer.slot]);
    } else if (const auto number = as_non_nan_number(row[reducer.slot])) {
      put_sortable_value(rank, Value::of_number(*number), reducer.kind == Reducer::Kind::kMax);
      if (wins(rank)) put_sortable_value(value_, Value::of_number(*number));
    }
  }
  void write(std::string& out) const override {
    put_bytes(out, rank_);
    put_bytes(out, value_);
  }
  void merge(Decoder& in) override {
    const std::string_view rank = in.bytes(), value = in.bytes();
    if (!rank.empty() && wins(rank)) value_ = value;
  }
  Value result(const Reducer&) override {
    std::string_view in = value_;
    return take_sortable_value(in);
  }
  size_t bytes() const override { return sizeof *this + rank_.size() + value_.size(); }

  bool wins(std::string_view rank) {
    if (!rank_.empty() && rank_ <= rank) return false;
    rank_ = rank;
    value_.clear();
    return true;
  }

  std::string rank_, value_;  // empty: no row yet
};

class Collecting final : public ReducerState {
  void add(const Reducer& reducer, const Row& row, std::string_view) override {
    for (std::string& item : row[reducer.slot].encoded_items()) insert(std::move(item));
  }
  void write(std::string& out) const override {
    put_varint(out, items_.size());
    for (const std::string& item : items_) put_bytes(out, item);
  }
  void merge(Decoder& in) override {
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) insert(std::string(in.bytes()));
  }
  Value result(const Reducer& reducer) override {
    if (reducer.kind == Reducer::Kind::kCountDistinct) return Value::of_number(static_cast<double>(items_.size()));
    Value list{Value::Kind::kList};
    for (const std::string& item : items_) list.text += item;
    return list;
  }
  size_t bytes() const override { return sizeof *this + 64 * items_.size() + item_bytes_; }

  void insert(std::string item) {
    const size_t bytes = item.size();
    if (items_.insert(std::move(item)).second) item_bytes_ += bytes;
  }

  std::set<std::string> items_;
  size_t item_bytes_ = 0;
};

// Computes a quantile: the smallest number that the given fraction of all numbers does not exceed.
class Ranking final : public ReducerState {
  void add(const Reducer& reducer, const Row& row, std::string_view) override {
    if (const auto number = as_non_nan_number(row[reducer.slot])) numbers_.push_back(*number);
  }
  void write(std::string& out) const override {
    put_varint(out, numbers_.size());
    for (const double number : numbers_) put_fixed(out, number);
  }
  void merge(Decoder& in) override {
    for (uint64_t left = in.varint(); left > 0 && in.ok(); --left)
      if (numbers_.emplace_back(in.fixed<double>()); std::isnan(numbers_.back())) in.fail();
  }
  Value result(const Reducer& reducer) override {
    if (numbers_.empty()) return {};
    // 0.07 * 100 is a little more than 7.
    const double rank = std::ceil(reducer.quantile * static_cast<double>(numbers_.size()) * (1 - 1e-15));
    const auto chosen = numbers_.begin() + static_cast<ptrdiff_t>(std::max(rank, 1.0)) - 1;
    std::nth_element(numbers_.begin(), chosen, numbers_.end());
    return Value::of_number(*chosen);
  }
  size_t bytes() const override { return sizeof *this + sizeof(double) * numbers_.size(); }

  std::vector<double> numbers_;
};

}  // namespace

std::unique_ptr<ReducerState> ReducerState::create(Reducer::Kind kind) {
  using enum Reducer::Kind;
  using Made = std::unique_ptr<ReducerState>;
  switch (kind) {
    case kCount: return Made(new Counting);
    case kCountDistinct:
    case kToList: return Made(new Collecting);
    case kSum:
    case kAvg:
    case kStddev: return Made(new Summing);
    case kQuantile: return Made(new Ranking);
    default: return Made(new Choosing);
  }
}

}  // namespace cairn::server::search
