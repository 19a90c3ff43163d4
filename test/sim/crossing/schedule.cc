#include "test/sim/crossing/schedule.h"

#include <algorithm>

#include "base/checksum.h"
#include "test/sim/crossing/command.h"

namespace cairn::sim::crossing {
namespace {
// The schedule begins anew after so many seeds, so that a high seed need not plan all lives before it.
constexpr uint64_t kSeedsOfSchedule = 500;
constexpr int64_t kOneMeeting = 1024;  // in the unit of arrears
constexpr int64_t kFirstMeetingBonus = kOneMeeting;

void shuffle_specs(Specs& specs, Random& random) {
  for (size_t i = specs.size(); i > 1; --i) std::swap(specs[i - 1], specs[random.below(i)]);
}

// Deals every command of the table once. Commands of a family stay together, so that they meet on the same keys.
class CommandDeck {
 public:
  explicit CommandDeck(Random& random) : random_(random) {
    for (const server::CommandSpec& spec : server::command_table())
      (Command({std::string(spec.name)}).of_node() ? of_node_ : on_keys_).push_back(&spec);
    shuffle_specs(of_node_, random);
    shuffle_specs(on_keys_, random);
    const uint64_t salt = random.next();
    std::ranges::stable_sort(on_keys_, {}, [&](const server::CommandSpec* spec) { return hash64(spec->group, salt); });
    guests_ = on_keys_;
  }

  bool empty() const { return on_keys_.empty() && of_node_.empty(); }
  const server::CommandSpec* deal_of_node() {
    if (of_node_.empty()) return nullptr;
    const server::CommandSpec* spec = of_node_.back();
    of_node_.pop_back();
    return spec;
  }
  Specs deal(bool databases) {
    Specs hand;
    for (uint64_t left = random_.between(3, 7); left > 0 && !on_keys_.empty(); --left) {
      hand.push_back(on_keys_.back());
      on_keys_.pop_back();
    }
    add(hand, guests_[random_.below(guests_.size())]);
    if (databases && random_.chance(0.25)) add(hand, server::find_command(random_.chance(0.5) ? "FLUSHDB" : "SWAPDB"));
    if (random_.chance(0.1)) add(hand, server::find_command("PUBLISH"));
    return hand;
  }

 private:
  void add(Specs& hand, const server::CommandSpec* spec) {
    hand.insert(hand.begin() + static_cast<ptrdiff_t>(random_.below(hand.size() + 1)), spec);
  }

  Random& random_;
  Specs on_keys_, of_node_, guests_;
};

size_t index_in_command_table(const server::CommandSpec& spec) {
  return static_cast<size_t>(&spec - server::command_table().data());
}
}  // namespace

bool Schedule::is_possible() const { return !aimed_values(Choices(space_), kPlace, 1).empty(); }

// Returns up to `enough` values that fit the earlier dimensions and the aim. A value may rule out an aimed one only
// through the dimensions between them, so this searches for a whole combination.
std::vector<size_t> Schedule::aimed_values(Choices choices, Dimension dimension, size_t enough) const {
  if (aim_.empty()) return choices.fitting(dimension);
  const auto is_allowed = [&](Dimension of, size_t value) {
    return aim_.allows(space_.axis(of).name, space_.axis(of).values[value].name);
  };
  const auto rules_out = [&](size_t value, Dimension later) {
    for (size_t other = 0; other < space_.axis(later).values.size(); ++other) {
      if (is_allowed(later, other) && space_.refusal(dimension, value, later, other).empty()) return false;
    }
    return true;
  };
  const Dimension next{static_cast<uint8_t>(dimension + 1)};
  std::vector<size_t> values;
  for (const size_t value : choices.fitting(dimension)) {
    bool fits = is_allowed(dimension, value), has_later_aim = false;
    for (uint8_t later = next; fits && later < kCommand; ++later) {
      if (!aim_.restricts(space_.axis(Dimension{later}).name)) continue;
      has_later_aim = true;
      fits = !rules_out(value, Dimension{later});
    }
    choices.set_index(dimension, value);
    if (fits && (!has_later_aim || !aimed_values(choices, next, 1).empty())) values.push_back(value);
    if (values.size() == enough) break;
  }
  return values;
}

// The aimed command joins those that were dealt, which give it keys to work on.
void Schedule::add_aimed_command(TrialPlan& trial, Random& random) const {
  Specs aimed;
  for (const server::CommandSpec& spec : server::command_table()) {
    if (aim_.names(space_.axis(kCommand).name, spec.name)) aimed.push_back(&spec);
  }
  if (aimed.empty()) return;
  const server::CommandSpec* spec = aimed[random.below(aimed.size())];
  if (Command({std::string(spec->name)}).of_node()) {
    trial.last = spec;
  } else {
    trial.specs.insert(trial.specs.begin() + static_cast<ptrdiff_t>(random.below(trial.specs.size() + 1)), spec);
  }
}

LifePlan Schedule::plan(uint64_t seed) {
  const uint64_t first = seed == 0 ? 0 : seed - (seed - 1) % kSeedsOfSchedule;
  if (next_seed_ <= first || next_seed_ > seed) {
    next_seed_ = first;
    accounts_.assign(space_.values() * space_.values(), {});
  }
  while (next_seed_ != seed) plan_next();
  return plan_next();
}

LifePlan Schedule::plan_next() {
  SeededRandom random(next_seed_);
  LifePlan life{next_seed_++, random.next(), Choices(space_)};
  // The place is the first dimension, so only a constant can be its partner.
  choose(life.choices, kPlace, {{kPlace, 0}}, random);
  std::vector<Partner> earlier;
  for (uint8_t next = kPlace + 1; next < kMeanwhile; ++next) {
    const Dimension before{static_cast<uint8_t>(next - 1)};
    earlier.push_back({before, life.choices.index(before)});
    choose(life.choices, Dimension{next}, earlier, random);
  }
  for (CommandDeck deck(random); !deck.empty();) {
    TrialPlan trial{life.choices, deck.deal(has_databases(life.choices)), deck.deal_of_node()};
    add_aimed_command(trial, random);
    std::vector<Partner> commands;
    for (const server::CommandSpec* spec : trial.specs) commands.push_back({kCommand, index_in_command_table(*spec)});
    if (trial.last != nullptr) commands.push_back({kCommand, index_in_command_table(*trial.last)});
    for (uint8_t next = kMeanwhile; next < kCommand; ++next) choose(trial.choices, Dimension{next}, commands, random);
    life.trials.push_back(std::move(trial));
  }
  return life;
}

// This is error diffusion. Every value that fits earns its share of one meeting with each partner, and the value that
// is furthest in arrears pays a whole one. The fourth power lets one pair that is far behind outweigh several others.
void Schedule::choose(Choices& choices, Dimension dimension, const std::vector<Partner>& partners, Random& random) {
  const std::vector<Value>& values = space_.axis(dimension).values;
  const std::vector<size_t> fitting = aimed_values(choices, dimension);
  const auto account = [&](const Partner& partner, size_t value) -> Account& {
    return accounts_[space_.pair(partner.dimension, partner.value, dimension, value)];
  };
  int64_t weights = 0, most = -1;
  for (const size_t value : fitting) weights += values[value].weight;
  for (const size_t value : fitting) {
    // The noise keeps the dimensions from moving in step.
    const auto offset = 2 * kOneMeeting + static_cast<int64_t>(random.below(kOneMeeting / 4));
    int64_t urgency = 0;
    for (const Partner& partner : partners) {
      Account& pair = account(partner, value);
      pair.arrears += kOneMeeting * values[value].weight / weights;
      const int64_t owed = pair.arrears + (pair.planned ? 0 : kFirstMeetingBonus);
      const int64_t base = std::clamp<int64_t>(owed + offset, 0, 16 * kOneMeeting);
      urgency += base * base * base * base;
    }
    if (urgency > most) choices.set_index(dimension, value);
    most = std::max(most, urgency);
  }
  // The rounded shares add up to a little less than one meeting.
  int64_t earned = 0;
  for (const size_t value : fitting) earned += kOneMeeting * values[value].weight / weights;
  for (const Partner& partner : partners) {
    Account& pair = account(partner, choices.index(dimension));
    pair = {pair.arrears - earned, true};
  }
}

}  // namespace cairn::sim::crossing
