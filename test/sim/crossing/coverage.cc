#include "test/sim/crossing/coverage.h"

#include <fmt/format.h>
#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <memory>
#include <utility>

#include "base/assert.h"

namespace cairn::sim::crossing {
namespace {
constexpr auto kVerdictNames =
    std::to_array<std::string_view>({"missing", "only refused", "only answered", "only agreed", "judged"});

std::string_view sentence_of(GiveUp reason) {
  switch (reason) {
    case GiveUp::kNoEvent: return "the drawn event could not take place";
    case GiveUp::kNoLoadingNode: return "no node could be restarted as the door";
    case GiveUp::kFailure: return "an allowed failure ended the trial early";
    case GiveUp::kPartsRefused: return "the refusal of a command with parts ended the trial early";
    case GiveUp::kLostWatch: return "EXEC answered nil where a watch may be lost";
    case GiveUp::kUnitRefused: return "a transaction or script was refused for another command or key";
    case GiveUp::kUnitFailed: return "a transaction or script failed on both clusters";
    case GiveUp::kStaleRead: return "a read differed at the level ONE";
    case GiveUp::kLostReceivers: return "a message had other receivers beside the death of a node";
    case GiveUp::kOtherKeys: return "a command on all keys saw other keys";
    case GiveUp::kLostStream: return "a blocked consumer got another error for a lost stream";
    case GiveUp::kWeakQuorums: return "a reply or the data differed where quorums need not meet";
    case GiveUp::kFlushOfStranger: return "a reply or the data differed after a flush beside a foreign key";
    case GiveUp::kFlushOfEventKeys: return "the data differed after a flush beside the keys of an event";
    case GiveUp::kRefusedInPart: return "the data differed after a command with parts was refused";
    case GiveUp::kUnknownEffect: return "the data differed after a failure that the plain node cannot repeat";
    case GiveUp::kBlockedInDoubt: return "the data differed after a failure beside blocked clients";
    case GiveUp::kListenerLost: return "the listener lost its connection when a node died";
    case GiveUp::kListenerInDoubt: return "the listener heard something else where the writes are in doubt";
    case GiveUp::kReasons: break;
  }
  return {};
}

template <class Value>
void raise_shared(std::atomic<Value>& shared, Value value) {
  for (Value seen = shared; seen < value && !shared.compare_exchange_weak(seen, value);) {
  }
}
}  // namespace

struct Coverage::Counts {
  std::atomic<uint64_t> trials, commands_sent, commands_judged;
  std::array<std::atomic<uint64_t>, std::to_underlying(GiveUp::kReasons)> give_ups;
};

struct Coverage::Pair {
  std::atomic<Verdict> best;
  std::atomic<uint64_t> inverted_seed;  // the complement of the lowest seed that gave the pair a verdict
};

struct Coverage::Tally {
  std::array<size_t, kVerdictNames.size()> by_verdict{};
  size_t excluded = 0;
  uint64_t seed_needed = 0;
  std::string example;  // of a missing pair

  size_t missing() const { return by_verdict.front(); }
  std::string text() const {
    std::string out;
    for (size_t i = by_verdict.size() - 1; i > 0; --i)
      out += fmt::format("{} {}, ", by_verdict.at(i), kVerdictNames.at(i));
    out += fmt::format("{} excluded, {} missing", excluded, missing());
    return out + (missing() != 0 ? ", such as " + example : fmt::format(" from seed {} on", seed_needed));
  }
};

Coverage::Coverage(const Space& space) : space_(space) {
  void* shared = mmap(nullptr, shared_bytes(), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
  CAIRN_ASSERT(shared != MAP_FAILED);
  counts_ = std::construct_at(static_cast<Counts*>(shared));
  pairs_ = static_cast<Pair*>(static_cast<void*>(counts_ + 1));
  std::uninitialized_value_construct_n(pairs_, space.values() * space.values());
}

Coverage::~Coverage() { munmap(counts_, shared_bytes()); }

size_t Coverage::shared_bytes() const { return sizeof(Counts) + space_.values() * space_.values() * sizeof(Pair); }

void Coverage::note(const Choices& choices, Verdict verdict, Verdict of_listener) {
  for_each_two(kDimensions, [&](Dimension one, Dimension other) {
    const Verdict own = one == kListener || other == kListener ? std::min(verdict, of_listener) : verdict;
    // A reply that is not compared says nothing about two values beside its command.
    if (own == Verdict::kNone || (own == Verdict::kAnswered && other != kCommand)) return;
    Pair& pair = pairs_[space_.pair(one, choices.index(one), other, choices.index(other))];
    raise_shared(pair.best, own);
    raise_shared(pair.inverted_seed, ~seed_);
  });
}

void Coverage::count_trial(uint64_t commands_sent, uint64_t commands_judged) {
  ++counts_->trials;
  counts_->commands_sent += commands_sent;
  counts_->commands_judged += commands_judged;
}

void Coverage::count(GiveUp reason) { ++counts_->give_ups.at(std::to_underlying(reason)); }

std::vector<Aim> Coverage::missing_pairs() const {
  std::vector<Aim> aims;
  for_each_two(kDimensions, [&](Dimension one, Dimension other) {
    const Axis &first = space_.axis(one), &second = space_.axis(other);
    for (size_t a = 0; a < first.values.size(); ++a) {
      for (size_t b = 0; b < second.values.size(); ++b) {
        if (pairs_[space_.pair(one, a, other, b)].best != Verdict::kNone || !space_.refusal(one, a, other, b).empty())
          continue;
        Aim& aim = aims.emplace_back();
        aim.add(fmt::format("{}={}", first.name, first.values[a].name));
        aim.add(fmt::format("{}={}", second.name, second.values[b].name));
      }
    }
  });
  return aims;
}

void Coverage::print_give_ups(FILE* out) const {
  uint64_t all = 0;
  for (uint8_t reason = 0; reason < std::to_underlying(GiveUp::kReasons); ++reason) {
    const uint64_t times = counts_->give_ups.at(reason);
    fmt::print(out, "gave up {:>6} times: {}\n", times, sentence_of(GiveUp{reason}));
    all += times;
  }
  fmt::print(out, "trials: {}, with {} commands, of which {} were judged; gave up {} times\n", counts_->trials.load(),
             counts_->commands_sent.load(), counts_->commands_judged.load(), all);
}

void Coverage::tally(Dimension one, Dimension other, FILE* each_pair, Tally& some, Tally& all) const {
  const Axis &first = space_.axis(one), &second = space_.axis(other);
  for (size_t a = 0; a < first.values.size(); ++a) {
    for (size_t b = 0; b < second.values.size(); ++b) {
      const Pair& pair = pairs_[space_.pair(one, a, other, b)];
      const size_t verdict = std::to_underlying(pair.best.load());
      const bool met = pair.best != Verdict::kNone;
      const std::string_view exclusion = met ? "" : space_.refusal(one, a, other, b);
      for (Tally* sum : {&some, &all}) {
        ++(exclusion.empty() ? sum->by_verdict.at(verdict) : sum->excluded);
        if (met) sum->seed_needed = std::max(sum->seed_needed, ~pair.inverted_seed.load());
        if (!met && exclusion.empty())
          sum->example = fmt::format("{} with {}", first.values[a].name, second.values[b].name);
      }
      if (each_pair == nullptr) continue;
      fmt::print(each_pair, "pair {} {}, {} {}: {}{}\n", first.name, first.values[a].name, second.name,
                 second.values[b].name, exclusion.empty() ? kVerdictNames.at(verdict) : "excluded: ",
                 met ? fmt::format(", met in seed {}", ~pair.inverted_seed.load()) : std::string(exclusion));
    }
  }
}

size_t Coverage::print_pairs(FILE* out, bool each_pair) const {
  Tally all;
  for_each_two(kDimensions, [&](Dimension one, Dimension other) {
    Tally some;
    tally(one, other, each_pair ? out : nullptr, some, all);
    fmt::print(out, "pairs of {} and {}: {}\n", space_.axis(one).name, space_.axis(other).name, some.text());
  });
  fmt::print(out, "pairs: {}\n", all.text());
  return all.missing();
}

}  // namespace cairn::sim::crossing
