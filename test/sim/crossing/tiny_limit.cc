#include "test/sim/crossing/tiny_limit.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <map>

#include "server/commands/rows/row_class.h"
#include "server/commands/rows/row_format.h"
#include "server/replica/replica.h"
#include "storage/tablet/tablet.h"
#include "test/sim/crossing/forms.h"
#include "test/sim/crossing/meanwhile.h"

namespace cairn::sim::crossing {
namespace {
using server::EvictionPolicy;

constexpr size_t kUnitsUnderLimit = 30, kLimitedCounters = 6, kCountingRounds = 25;
constexpr std::array<std::string_view, 8> kEventsUnderLimit{"split", "merge",      "move",    "transfer",
                                                            "flush", "compaction", "restart", "other node dies"};
constexpr std::array<std::string_view, 5> kFormsUnderLimit{"alone", "pipelined", "MULTI", "script", "CAIRN.ONCE"};

class TinyLimit {
 public:
  TinyLimit(Stage& stage, const Choices& life)
      : stage_(stage),
        cluster_(stage.subject()),
        life_(life),
        policy_(static_cast<EvictionPolicy>(stage.random().between(1, server::kEvictionPolicyNames.size() - 1))) {}

  void run() {
    // The keys of the trials were written without a weight.
    set_limit(uint64_t{1} << 30U, EvictionPolicy::kNoEviction);
    check_weights();
    set_limit(stage_.random().between(300, 3000), policy_);
    run_commands_beside_event();
    await_size();
    check_weights();
    check_index();
    cluster_.audit_rows();
    stage_.connect(0)->require({"FLUSHALL"});
    count_in_transactions();
    check_weights();
    set_limit(0, EvictionPolicy::kNoEviction);
  }

 private:
  void set_limit(uint64_t bytes, EvictionPolicy policy) {
    limit_ = bytes;
    stage_.connect(stage_.number())
        ->require(
            {"CONFIG", "SET", "maxmemory", std::to_string(bytes), "maxmemory-policy", std::string(to_string(policy))});
    cluster_.settle();
  }

  struct Recount {
    int64_t bytes = 0;
    size_t victims = 0;  // The policy may evict so many keys.
  };

  // Returns what the replica's rows weigh, and checks that its tablet knows that.
  Recount recount(SimMachine& machine, storage::Tablet& tablet) {
    struct Answers {
      Recount rows;
      std::optional<Result<storage::RowSum>> sum;
      bool visited = false;
    };
    const auto answers = std::make_shared<Answers>();
    const auto visit = [answers, only_expiring = is_volatile(policy_)](std::string_view key, std::string_view value) {
      if (server::is_counted_in_size_limit(key)) answers->rows.bytes += std::ssize(key) + std::ssize(value);
      server::MetaRow meta;
      if (server::classify_row_for_key_stats(key, value).counted && server::decode_meta_row(value, meta))
        answers->rows.victims += !only_expiring || meta.expire_ms != 0 ? 1 : 0;
      return true;
    };
    machine.run_on_loop([&tablet, answers, visit] {
      tablet.count([answers](Result<storage::RowSum> sum) { answers->sum = std::move(sum); });
      tablet.fetch({{}, {}, visit},
                   [answers](const Result<storage::FetchResult>& /*rows*/) { answers->visited = true; });
    });
    if (!cluster_.run_until([&] { return answers->sum && answers->visited; }, Cluster::kPatience) || !*answers->sum)
      throw Violation(machine.address() + " does not weigh its rows");
    if ((*answers->sum)->bytes != answers->rows.bytes) {
      throw Violation(fmt::format("{} gives a range the weight {}, and its rows have {} bytes", machine.address(),
                                  (*answers->sum)->bytes, answers->rows.bytes));
    }
    return answers->rows;
  }

  // Checks every replica, and returns the sum of the leaders.
  Recount check_weights() {
    Recount all;
    for (const auto& span : cluster_.directory().range_map().spans(stage_.keyspace())) {
      for (const auto& machine : cluster_.machines()) {
        server::Replica* replica = cluster_.replica(*machine, span.range);
        if (replica == nullptr) continue;
        const Recount own = recount(*machine, replica->tablet());
        if (machine.get() == cluster_.leader_of(span.range)) all = {all.bytes + own.bytes, all.victims + own.victims};
      }
    }
    return all;
  }

  void await_size() {
    Recount all;
    for (int looks = 0; looks < 20; ++looks) {
      cluster_.run_for(250 * kMillisecond);
      cluster_.settle();
      all = check_weights();
      if (std::cmp_less_equal(all.bytes, limit_) || all.victims == 0) return;
    }
    throw Violation(fmt::format("under {} the keyspace keeps {} bytes above its limit of {}, and {} keys that could go",
                                to_string(policy_), all.bytes, limit_, all.victims));
  }

  Commands draw_unit() {
    CommandDraw& draw = stage_.commands();
    if (stage_.random().chance(0.4)) {
      const std::string key = draw.key_for("");
      Commands filling = draw.fill("", key, stage_.random().chance(0.3));
      if (stage_.random().chance(0.7)) filling.emplace_back(Words{"EXPIRE", key, "100000"});
      return filling;
    }
    Commands unit;
    for (const auto table = server::command_table(); unit.size() < 4;) {
      Command command = draw.draw(table[stage_.random().below(table.size())]);
      if (!command.of_node() && !command.may_block() && !command.keys().empty()) unit.push_back(std::move(command));
    }
    return unit;
  }

  std::optional<Happening> prepare_event() {
    std::vector<size_t> fitting = life_.fitting(kMeanwhile);
    std::erase_if(fitting, [](size_t at) { return std::ranges::count(kEventsUnderLimit, meanwhiles()[at].name) == 0; });
    const Meanwhile& event = meanwhiles()[fitting.at(stage_.random().below(fitting.size()))];
    return event.prepare(
        {stage_, stage_.commands().key_for("string"), &cluster_.any_running(stage_.random()), true, true});
  }

  // Each command gets one reply in time, whatever is evicted around it.
  void run_commands_beside_event() {
    stage_.avoid(nullptr);
    const Happening happening = prepare_event().value_or(Happening());
    const uint64_t event_at = stage_.random().below(kUnitsUnderLimit);
    for (size_t i = 0; i < kUnitsUnderLimit; ++i) {
      if (i == event_at) {
        cluster_.world().after(0, [&happening] { happening.begin(); });
        cluster_.run_for(kMicrosecond);
      }
      const auto some_node_runs = [&] {
        return std::ranges::any_of(cluster_.machines(), [](const auto& one) { return one->running(); });
      };
      if (!cluster_.poll_until(some_node_runs, Cluster::kPatience)) throw Violation("no node starts again");
      Connection client(cluster_, cluster_.any_running(stage_.random()));
      if (client.ask({"SELECT", std::to_string(stage_.number())}).type != '+') continue;
      const Commands unit = draw_unit();
      Manner manner{.level = {}, .declared = unit.front().keys(), .token = stage_.new_token()};
      const Form& form = form_named(kFormsUnderLimit.at(stage_.random().below(kFormsUnderLimit.size())));
      if (!form.once) manner.token.clear();
      (void)perform(client, form, unit, manner);
    }
    if (!cluster_.poll_until(happening.over, 60 * kSecond)) throw Violation("the event does not end");
    cluster_.settle();
    happening.finish();
  }

  void check_index() {
    const auto client = stage_.connect(stage_.number());
    if (!stage_.indexed() || client->require({"FT._LIST"}).items.empty()) return;
    for (const char* query : {"*", "@a:{0}", "@b:{1}", "@n:[-5 5]"}) {
      const Words search{"FT.SEARCH", std::string(kIndexName), query, "NOCONTENT"};
      Words by_scan = search;
      by_scan.emplace_back("BYSCAN");
      const Reply found = client->ask(search), scanned = client->ask(by_scan);
      if (!Command(search).agree(found, scanned))
        throw Violation(fmt::format("after evictions {} answers {}; by scan: {}", to_text(search), to_text(found),
                                    to_text(scanned)));
    }
  }

  // Transactions raise counters that lie in different ranges, while hardly one of them fits into the keyspace. A
  // counter begins at 1 exactly once for each `evicted` event, and once more if it is left at the end. One that is
  // evicted while a transaction has it would come back with its old value.
  void count_in_transactions() {
    set_limit(60, is_volatile(policy_) ? EvictionPolicy::kAllKeysLru : policy_);
    cluster_.run_for(300 * kMillisecond);  // The nodes learn who listens after a restart.
    const auto listener = stage_.connect(stage_.number());
    listener->require({"SUBSCRIBE", fmt::format("__keyevent@{}__:evicted", stage_.by_rule() ? 0 : stage_.number())});
    const auto counter = [&](uint64_t number) { return stage_.key_with_tag(number % kLimitedCounters, "counter"); };
    const std::array clients{stage_.connect(stage_.number()), stage_.connect(stage_.number())};
    std::map<std::string, int64_t> lives;
    for (size_t round = 0; round < kCountingRounds; ++round) {
      const uint64_t first = stage_.random().below(kLimitedCounters);
      for (size_t i = 0; i < clients.size(); ++i)
        clients.at(i)->send(
            {{"MULTI"}, {"INCR", counter(first + 2 * i)}, {"INCR", counter(first + 2 * i + 1)}, {"EXEC"}});
      for (size_t i = 0; i < clients.size(); ++i) {
        Reply reply;
        for (int left = 4; left > 0; --left) reply = clients.at(i)->receive();
        if (reply.items.size() != 2) throw Violation("under a tiny limit EXEC answers " + to_text(reply));
        for (size_t k = 0; k < 2; ++k) lives[counter(first + 2 * i + k)] += reply.items[k].number == 1 ? 1 : 0;
      }
    }
    cluster_.run_for(500 * kMillisecond);
    cluster_.settle();
    const std::vector<Reply> events = listener->take_pushes();
    if (events.empty()) throw Violation("no counter is evicted under a tiny limit");
    for (const Reply& event : events) --lives[event.items.back().text];
    for (const auto& [key, left] : lives) {
      if (const int64_t exists = clients.front()->require({"EXISTS", key}).number; exists != left)
        throw Violation(
            fmt::format("{} has begun {} times more than it was evicted, and EXISTS answers {}", key, left, exists));
    }
  }

  Stage& stage_;
  Cluster& cluster_;
  const Choices& life_;
  const EvictionPolicy policy_;
  uint64_t limit_ = 0;
};
}  // namespace

void live_under_tiny_limit(Stage& stage, const Choices& life) { TinyLimit(stage, life).run(); }

}  // namespace cairn::sim::crossing
