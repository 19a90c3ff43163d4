#include "test/sim/transactions/list_checker.h"

#include <fmt/format.h>

#include <algorithm>
#include <initializer_list>
#include <map>
#include <set>
#include <unordered_map>
#include <utility>

#include "test/sim/transactions/dependency_graph.h"

namespace cairn::sim::transactions {
namespace {
constexpr size_t kCyclesMax = 10;

struct StepAt {
  size_t transaction = 0;
  size_t step = 0;
};

// All that the history says about one key.
struct ListFacts {
  std::string_view key;
  std::map<uint64_t, StepAt> appends;              // by element
  std::vector<StepAt> reads;                       // that were answered
  StepAt longest;                                  // of these
  std::vector<uint64_t> order;                     // what that one has read
  std::unordered_map<uint64_t, size_t> positions;  // in `order`
};

// The newest transactions of one connection on one key.
struct PipelineEnd {
  std::optional<size_t> write, answered_write, read;
  std::vector<size_t> reads_since_write;
};

class ListChecker {
 public:
  explicit ListChecker(const History& history) : history_(history), happened_(history.size()), graph_(history.size()) {}

  std::vector<Anomaly> run() {
    gather();
    std::vector<const ListFacts*> ordered;
    for (auto& [key, list] : lists_) {
      if (find_order(list)) ordered.push_back(&list);
    }
    for (const ListFacts* list : ordered) {
      if (has_all_acknowledged(*list) && has_true_lengths(*list) && keeps_own_steps(*list)) add_versions(*list);
    }
    add_pipelines();
    add_connection_order();
    if (ordered.size() == lists_.size()) find_writes_behind_failures();
    add_real_time();
    for (const DependencyGraph::Cycle& cycle : graph_.cycles(kCyclesMax)) report_cycle(cycle);
    return std::move(anomalies_);
  }

 private:
  using Kind = Anomaly::Kind;

  const Step& step(StepAt at) const { return history_[at.transaction].steps[at.step]; }
  bool answered(size_t transaction) const { return history_[transaction].outcome == Outcome::kOk; }

  // Returns false, for the checks that end with it.
  bool report(Kind kind, const ListFacts& list, const std::string& what, std::initializer_list<StepAt> witnesses) {
    std::string text = fmt::format("{}: {}", list.key, what);
    for (const StepAt& witness : witnesses) text += "\n    " + describe(history_, witness.transaction);
    anomalies_.push_back({kind, std::move(text)});
    return false;
  }

  void report_cycle(const DependencyGraph::Cycle& cycle) {
    std::string path, members;
    for (const DependencyGraph::Edge& edge : cycle) {
      path += fmt::format("T{} -{}{}{}-> ", edge.node, name_of(edge.dependency), edge.key.empty() ? "" : " ", edge.key);
      members += "\n    " + describe(history_, edge.node);
    }
    anomalies_.push_back({Kind::kCycle, fmt::format("cycle: {}T{}{}", path, cycle.front().node, members)});
  }

  void gather() {
    for (size_t transaction = 0; transaction < history_.size(); ++transaction) {
      happened_[transaction] = answered(transaction);
      for (StepAt at{transaction, 0}; at.step < history_[transaction].steps.size(); ++at.step) {
        ListFacts& list = lists_[step(at).key];
        list.key = step(at).key;
        if (step(at).appended) {
          list.appends[*step(at).appended] = at;
        } else if (answered(transaction)) {
          list.reads.push_back(at);
        }
      }
    }
  }

  // False: the reads of the key give no order of versions.
  bool find_order(ListFacts& list) {
    if (list.reads.empty()) return true;
    list.longest = std::ranges::max(list.reads, {}, [&](StepAt at) { return step(at).read.size(); });
    list.order = step(list.longest).read;
    for (const uint64_t element : list.order) {
      const auto append = list.appends.find(element);
      if (append == list.appends.end())
        return report(Kind::kInvented, list, fmt::format("nobody has appended {}", element), {list.longest});
      const StepAt writer = append->second;
      if (!list.positions.emplace(element, list.positions.size()).second)
        return report(Kind::kDouble, list, fmt::format("{} is there twice", element), {writer, list.longest});
      if (history_[writer.transaction].outcome == Outcome::kNotApplied)
        return report(Kind::kAbortedRead, list, fmt::format("{} was refused, and is there", element),
                      {writer, list.longest});
      happened_[writer.transaction] = true;
    }
    for (const StepAt& at : list.reads) {
      const std::vector<uint64_t>& read = step(at).read;
      const auto [one, other] = std::ranges::mismatch(read, list.order);
      if (one == read.end()) continue;
      return report(Kind::kIncompatibleOrder, list,
                    fmt::format("two reads have {} and {} at index {}", *one, *other, one - read.begin()),
                    {at, list.longest});
    }
    return true;
  }

  bool has_all_acknowledged(const ListFacts& list) {
    if (list.reads.empty()) return true;
    const StepAt last = std::ranges::max(list.reads, {}, [&](StepAt at) { return history_[at.transaction].invoked; });
    for (const auto& [element, at] : list.appends) {
      if (!answered(at.transaction) || list.positions.contains(element)) continue;
      if (history_[at.transaction].returned < history_[last.transaction].invoked)
        return report(Kind::kLost, list, fmt::format("{} was acknowledged, and is lost", element), {at, last});
    }
    return true;
  }

  bool has_true_lengths(const ListFacts& list) {
    for (const auto& [element, at] : list.appends) {
      const std::optional<size_t> length = step(at).length;
      if (!answered(at.transaction) || !length) continue;
      const auto position = list.positions.find(element);
      if (position == list.positions.end() ? *length > list.order.size() : *length == position->second + 1) continue;
      return report(Kind::kWrongLength, list, fmt::format("{} is not at index {}", element, *length - 1),
                    {at, list.longest});
    }
    return true;
  }

  // The graph has no edges within a transaction.
  bool keeps_own_steps(const ListFacts& list) {
    const auto is_own_future = [&](uint64_t element, StepAt at) {
      const StepAt writer = list.appends.at(element);
      return writer.transaction == at.transaction && writer.step > at.step;
    };
    for (const StepAt& at : list.reads) {
      const std::vector<uint64_t>& read = step(at).read;
      const std::optional<uint64_t> own = appended_before(at);
      if (own ? read.empty() || read.back() != *own : !read.empty() && is_own_future(read.back(), at))
        return report(Kind::kInternal, list, "a read does not fit the appends of its transaction", {at});
    }
    for (size_t position = 0; position < list.order.size(); ++position) {
      const uint64_t element = list.order[position];
      const StepAt at = list.appends.at(element);
      const std::optional<uint64_t> own = appended_before(at);
      if (own && (position == 0 || list.order[position - 1] != *own))
        return report(Kind::kInternal, list, fmt::format("{} does not follow {}", element, *own), {at, list.longest});
    }
    return true;
  }

  // The last element that the transaction has appended to the key of this step, before it.
  std::optional<uint64_t> appended_before(StepAt at) const {
    for (StepAt earlier = at; earlier.step-- > 0;) {
      if (step(earlier).appended && step(earlier).key == step(at).key) return step(earlier).appended;
    }
    return std::nullopt;
  }

  void add_versions(const ListFacts& list) {
    const auto writer = [&](size_t position) { return list.appends.at(list.order[position]).transaction; };
    for (size_t position = 1; position < list.order.size(); ++position)
      graph_.add(writer(position - 1), writer(position), Dependency::kWriteWrite, list.key);
    std::set<size_t> read_all;
    for (const StepAt& at : list.reads) {
      const size_t length = step(at).read.size();
      if (length > 0) graph_.add(writer(length - 1), at.transaction, Dependency::kWriteRead, list.key);
      if (length < list.order.size()) {
        graph_.add(at.transaction, writer(length), Dependency::kReadWrite, list.key);
      } else {
        read_all.insert(at.transaction);
      }
    }
    add_unread(list, read_all);
  }

  // Elements that nobody has read follow the longest reads, in any order.
  void add_unread(const ListFacts& list, const std::set<size_t>& read_all) {
    std::set<size_t> writers;
    for (const auto& [element, at] : list.appends) {
      if (happened_[at.transaction] && !list.positions.contains(element)) writers.insert(at.transaction);
    }
    // A junction would give a transaction on both of its sides a cycle with itself.
    const auto both = std::ranges::find_if(writers, [&](size_t writer) { return read_all.contains(writer); });
    const size_t middle = both != writers.end() ? *both : graph_.add_junction();
    for (const size_t reader : read_all) graph_.add(reader, middle, Dependency::kReadWrite, list.key);
    for (const size_t writer : writers) graph_.add(middle, writer, Dependency::kReadWrite, list.key);
  }

  void add_pipelines() {
    std::map<std::pair<uint64_t, std::string_view>, PipelineEnd> ends;
    for (size_t transaction = 0; transaction < history_.size(); ++transaction) {
      if (!happened_[transaction]) continue;
      std::map<std::string_view, bool> writes;
      std::set<std::string_view> declared;
      for (const Step& one : history_[transaction].steps) {
        writes[one.key] |= one.appended.has_value();
        if (one.declared) declared.insert(one.key);
      }
      for (const auto& [key, is_write] : writes) {
        PipelineEnd& end = ends[{history_[transaction].connection, key}];
        PipelineEnd unheeded = declared.contains(key) ? PipelineEnd() : end;  // by later transactions
        extend_pipeline(declared.contains(key) ? end : unheeded, transaction, key, is_write);
      }
    }
  }

  // As in extend_pipeline(), a read need not follow a write of unknown outcome.
  void add_connection_order() {
    std::map<uint64_t, PipelineEnd> ends;
    for (size_t transaction = 0; transaction < history_.size(); ++transaction) {
      if (happened_[transaction] && !history_[transaction].passes_reads)
        extend_pipeline(ends[history_[transaction].connection], transaction, {}, appends(transaction));
    }
  }

  bool appends(size_t transaction) const {
    return std::ranges::any_of(history_[transaction].steps, [](const Step& one) { return one.appended.has_value(); });
  }

  // True: the transaction has no effect, and the cause is a fault. An error such as MISCONF stops no pipeline, in Redis
  // neither. An append of unknown outcome is missing only if its list was read after all others.
  bool was_dropped(size_t transaction, Instant last_write) const {
    const Transaction& dropped = history_[transaction];
    if (happened_[transaction] || !appends(transaction)) return false;
    if (dropped.outcome == Outcome::kNotApplied) return dropped.error.starts_with("-CLUSTERDOWN");
    const auto is_read_later = [&](const Step& one) {
      const auto is_later = [&](StepAt at) { return history_[at.transaction].invoked > last_write; };
      return one.appended && std::ranges::any_of(lists_.at(one.key).reads, is_later);
    };
    return dropped.error.starts_with("-INDETERMINATE") && std::ranges::any_of(dropped.steps, is_read_later);
  }

  void find_writes_behind_failures() {
    Instant last_write = 0;
    for (size_t transaction = 0; transaction < history_.size(); ++transaction) {
      if (appends(transaction)) last_write = std::max(last_write, history_[transaction].returned);
    }
    std::map<uint64_t, size_t> dropped;  // by pipeline
    for (size_t transaction = 0; transaction < history_.size(); ++transaction) {
      const Transaction& one = history_[transaction];
      if (one.pipeline == 0 || one.passes_reads) continue;
      if (was_dropped(transaction, last_write)) dropped.emplace(one.pipeline, transaction);
      const auto earlier = dropped.find(one.pipeline);
      if (earlier == dropped.end() || !happened_[transaction] || !appends(transaction)) continue;
      anomalies_.push_back({Kind::kBehindFailure, "a write has happened behind one that has not\n    " +
                                                      describe(history_, earlier->second) + "\n    " +
                                                      describe(history_, transaction)});
      return;
    }
  }

  // A read need not see a write of unknown outcome, which may still be under way.
  void extend_pipeline(PipelineEnd& end, size_t transaction, std::string_view key, bool writes) {
    const auto follow = [&](std::optional<size_t> earlier) {
      if (earlier) graph_.add(*earlier, transaction, Dependency::kPipeline, key);
    };
    if (writes) {
      follow(std::exchange(end.write, transaction));
      for (const size_t read : std::exchange(end.reads_since_write, {})) follow(read);
      if (answered(transaction)) end.answered_write = transaction;
    } else if (answered(transaction)) {
      follow(end.answered_write);
      if (!history_[transaction].passes_reads) follow(end.read);
      end.read = transaction;
      end.reads_since_write.push_back(transaction);
    }
  }

  // A chain of junctions, one for each reply, stands for the time.
  void add_real_time() {
    std::multimap<Instant, size_t> replies;
    for (size_t transaction = 0; transaction < history_.size(); ++transaction) {
      if (answered(transaction)) replies.emplace(history_[transaction].returned, transaction);
    }
    std::optional<size_t> before;
    for (auto& [time, node] : replies) {
      const size_t junction = graph_.add_junction();
      graph_.add(std::exchange(node, junction), junction, Dependency::kRealTime);
      if (before) graph_.add(*before, junction, Dependency::kRealTime);
      before = junction;
    }
    for (size_t transaction = 0; transaction < history_.size(); ++transaction) {
      const auto later = replies.lower_bound(history_[transaction].invoked);
      if (happened_[transaction] && later != replies.begin())
        graph_.add(std::prev(later)->second, transaction, Dependency::kRealTime);
    }
  }

  const History& history_;
  std::map<std::string_view, ListFacts> lists_;
  std::vector<bool> happened_;  // by transaction
  DependencyGraph graph_;
  std::vector<Anomaly> anomalies_;
};
}  // namespace

std::vector<Anomaly> check_lists(const History& history) { return ListChecker(history).run(); }

}  // namespace cairn::sim::transactions
