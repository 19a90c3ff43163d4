// Clients add samples to time series, late ones too, delete some, and read. Each time is written once, so a reply tells
// whether its sample is there. Every read has to agree with that, and in the end the destination of each rule equals
// the aggregation of its source.
#include <fmt/format.h>

#include <map>
#include <set>

#include "server/resp/reply_parser.h"
#include "test/sim/protocol_workload.h"

namespace cairn::sim {
namespace {

class SeriesWorkload final : public ProtocolWorkload {
 public:
  explicit SeriesWorkload(Stage stage) : stage_(std::move(stage)) {
    for (size_t series = 0; series < kSeries; ++series) {
      setup_.push_back({"TS.CREATE", name_of(series), "LABELS", "kind", "source"});
      setup_.push_back({"TS.CREATE", sums_of(series)});
      setup_.push_back({"TS.CREATERULE", name_of(series), sums_of(series), "AGGREGATION", "sum", kBucketMs});
    }
  }

  void drive(SimClient& client) override {
    stage_.world.after(stage_.world.exponential(15 * kMillisecond), [this, &client] {
      if (stopped_) return;
      drive(client);
      if (client.idle()) set_up_ < setup_.size() ? set_up(client) : act(client);
    });
  }
  void stop() override { stopped_ = true; }
  uint64_t operations() const override { return operations_; }
  uint64_t answered() const override { return answered_; }

  std::vector<std::string> judge(SimClient& client) override {
    if (set_up_ < setup_.size()) return problems_;
    const auto ask = [&](const Words& words) {
      std::string text;
      client.ask(words, [&](std::string_view reply) { text = reply; });
      stage_.run_until(stage_.world.now() + 20 * kSecond, [&] { return client.idle(); });
      if (!text.starts_with('*')) problems_.push_back(fmt::format("{} fails after healing: {}", words[0], text));
      return text;
    };
    check_read(ask({"TS.MRANGE", "-", "+", "FILTER", "kind=source"}), kSeries, ++moment_);
    for (size_t series = 0; series < kSeries; ++series) {
      if (ask({"TS.RANGE", sums_of(series), "-", "+", "LATEST"}) !=
          ask({"TS.RANGE", name_of(series), "-", "+", "AGGREGATION", "sum", kBucketMs}))
        problems_.push_back(sums_of(series) + " is not the sum of its source");
    }
    return problems_;
  }

 private:
  using Words = std::vector<std::string>;
  static constexpr size_t kSeries = 4;
  static constexpr uint64_t kNotYet = ~uint64_t{0};
  // The times begin twenty days before the world does, and stay in its past.
  static constexpr uint64_t kFirstMs = 1'700'000'000'000 - uint64_t{20} * 86'400'000, kStepMs = 100'000;
  static constexpr const char* kBucketMs = "3600000";

  // The moments at which the clients have learned of a sample.
  struct Fate {
    uint64_t added = kNotYet;
    uint64_t doomed = kNotYet;  // TS.DEL was sent
    uint64_t gone = kNotYet;    // It was deleted, or it was refused.
  };

  static std::string name_of(size_t series) { return fmt::format("{{s{}}}", series); }
  static std::string sums_of(size_t series) { return name_of(series) + "sum"; }
  static size_t series_of(uint64_t ms) { return ms % kSeries; }
  static std::string value_of(uint64_t ms) { return std::to_string(ms / kStepMs % 1000) + ".5"; }

  void set_up(SimClient& client) {
    client.ask(setup_[set_up_], [this, step = set_up_](std::string_view reply) {
      if (reply == "+OK\r\n" || reply.contains("already")) set_up_ = std::max(set_up_, step + 1);
    });
  }

  uint64_t fresh_time() {
    Random& random = stage_.world.random;
    const uint64_t step = random.chance(0.15) ? random.below(++steps_) : steps_++;
    uint64_t ms = kFirstMs + step * kStepMs + random.below(kSeries);
    while (!fates_.try_emplace(ms).second) ms += kSeries;
    return ms;
  }

  void act(SimClient& client) {
    Random& random = stage_.world.random;
    ++operations_;
    const uint64_t dice = random.below(100);
    if (dice < 80) return add(client, dice < 55 ? 1 : random.between(2, 6));
    if (dice < 90) return remove(client, kFirstMs + random.below(steps_ + 1) * kStepMs);
    const size_t series = dice < 95 ? random.below(kSeries) : kSeries;
    const Words words = series < kSeries ? Words{dice % 2 == 0 ? "TS.RANGE" : "TS.REVRANGE", name_of(series), "-", "+"}
                                         : Words{"TS.MRANGE", "-", "+", "FILTER", "kind=source"};
    client.ask(words, [this, series, began = ++moment_](std::string_view reply) {
      if (!reply.starts_with('*')) return;
      ++answered_;
      check_read(reply, series, began);
    });
  }

  void add(SimClient& client, uint64_t count) {
    std::vector<uint64_t> times(count);
    Words words{count == 1 ? "TS.ADD" : "TS.MADD"};
    for (uint64_t& ms : times) {
      ms = fresh_time();
      words.insert(words.end(), {name_of(series_of(ms)), std::to_string(ms), value_of(ms)});
    }
    client.ask(words, [this, times](std::string_view reply) {
      if (reply.contains("TSDB") || reply.contains("internal error")) problems_.emplace_back(reply);
      if (reply.starts_with('-') && times.size() > 1) return;  // Some of its parts may be done.
      answered_ += reply.contains(':') ? 1U : 0U;
      for (const uint64_t ms : times) {
        if (reply.contains(fmt::format(":{}\r\n", ms))) {
          fates_[ms].added = ++moment_;
        } else if (!reply.empty() && !reply.contains("-INDETERMINATE")) {
          fates_[ms].gone = ++moment_;
        }
      }
    });
  }

  void remove(SimClient& client, uint64_t from_ms) {
    const auto found = fates_.lower_bound(from_ms);
    if (found == fates_.end() || found->second.added == kNotYet || found->second.doomed != kNotYet) return;
    found->second.doomed = ++moment_;
    const std::string time = std::to_string(found->first);
    client.ask({"TS.DEL", name_of(series_of(found->first)), time, time}, [this, found, time](std::string_view reply) {
      if (!reply.starts_with(':')) return;
      ++answered_;
      found->second.gone = ++moment_;
      if (reply != ":1\r\n") problems_.push_back("TS.DEL does not find the sample " + time);
    });
  }

  // `series` is kSeries for all of them.
  void check_read(std::string_view reply, size_t series, uint64_t began) {
    std::set<uint64_t> seen;
    uint64_t ms = 0;
    for (server::ReplyHead head; server::read_reply_head(reply, head) == server::ReplyState::kComplete;
         reply.remove_prefix(head.bytes)) {
      if (head.type == ':') ms = static_cast<uint64_t>(head.number);
      if (head.type == '+' && (!seen.insert(ms).second || !fates_.contains(ms) || head.text != value_of(ms)))
        return problems_.push_back(fmt::format("nobody has written the sample {} {}", ms, head.text));
    }
    for (const auto& [time, fate] : fates_) {
      const bool asked = series == kSeries || series == series_of(time);
      if (seen.contains(time) && (!asked || fate.gone < began))
        return problems_.push_back(fmt::format("the sample {} was deleted or refused, and is there", time));
      if (!seen.contains(time) && asked && fate.added < began && fate.doomed == kNotYet)
        return problems_.push_back(fmt::format("the sample {} is lost", time));
    }
  }

  Stage stage_;
  std::vector<Words> setup_;
  size_t set_up_ = 0;
  bool stopped_ = false;
  uint64_t operations_ = 0, answered_ = 0, steps_ = 0, moment_ = 0;
  std::map<uint64_t, Fate> fates_;  // by time
  std::vector<std::string> problems_;
};
}  // namespace

std::unique_ptr<ProtocolWorkload> make_series_workload(ProtocolWorkload::Stage stage) {
  return std::make_unique<SeriesWorkload>(std::move(stage));
}

}  // namespace cairn::sim
