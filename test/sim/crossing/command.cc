#include "test/sim/crossing/command.h"

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "server/commands/collection/wait.h"
#include "server/commands/info/command_info.h"
#include "server/commands/keys.h"

namespace cairn::sim::crossing {
namespace {
// The two clusters run a command at different times. Drawn expiries lie further apart than this.
constexpr int64_t kTimesDiffer = 60'000;

enum class Likeness : uint8_t {
  kEqual,
  kInAnyOrder,
  kButForTimes,
  kButForBlocks,  // The two clusters end the blocks of a series at different samples.
  kInShape,       // the same type and length
  kAny,
};
struct KnownLikeness {
  std::string_view name;
  Likeness likeness;
};
// The tips of the command table decide for all others.
constexpr auto kLikenesses = std::to_array<KnownLikeness>({
    {"XADD", Likeness::kEqual},  // the drawn ids and idle times leave nothing to the clock
    {"XTRIM", Likeness::kEqual},
    {"XCLAIM", Likeness::kEqual},
    {"XAUTOCLAIM", Likeness::kEqual},
    {"XREADGROUP", Likeness::kButForTimes},
    {"XPENDING", Likeness::kButForTimes},
    {"XINFO", Likeness::kButForTimes},
    {"TS.INFO", Likeness::kButForBlocks},
    {"CAIRN.RANGE", Likeness::kAny},  // the plain cluster has no such keyspace
    {"CAIRN.SIBLINGS", Likeness::kAny},
    {"CAIRN.RESOLVE", Likeness::kAny},
    {"CLUSTERSCAN", Likeness::kAny},
    {"FT.EXPLAIN", Likeness::kInShape},  // they tell of ranges
    {"FT.EXPLAINCLI", Likeness::kInShape},
    {"FT.PROFILE", Likeness::kInShape},
    {"FT.INFO", Likeness::kInShape},
});

Likeness likeness_of(const server::CommandSpec& spec, const server::SubcommandSpec* subcommand) {
  const auto* const known = std::ranges::find(kLikenesses, spec.name, &KnownLikeness::name);
  if (known != kLikenesses.end()) return known->likeness;
  if (spec.name.ends_with("TTL") || spec.name.ends_with("EXPIRETIME")) return Likeness::kButForTimes;
  const std::string_view tips = subcommand != nullptr ? subcommand->tips : spec.tips;
  if (tips.contains("nondeterministic_output_order")) return Likeness::kInAnyOrder;
  return tips.contains("nondeterministic_output") ? Likeness::kInShape : Likeness::kEqual;
}

bool alike(const Reply& a, const Reply& b, Likeness likeness) {
  if (a.type != b.type || a.items.size() != b.items.size()) return false;
  if (likeness == Likeness::kInShape && !a.error()) return true;
  if (likeness == Likeness::kInAnyOrder && !a.items.empty()) {
    const auto sorted = [](const Reply& reply) {
      std::vector<std::pair<std::string, std::string>> all;
      const size_t step = reply.type == '%' ? 2 : 1;
      for (size_t i = 0; i < reply.items.size(); i += step)
        all.emplace_back(reply.items[i].text, reply.items[i + step - 1].text);
      std::ranges::sort(all);
      return all;
    };
    return sorted(a) == sorted(b);
  }
  for (size_t i = 0; likeness == Likeness::kButForBlocks && i + 1 < a.items.size(); i += 2) {
    const std::string& name = a.items[i].text;
    const bool of_blocks = name == "memoryUsage" || name == "chunkCount" || name == "Chunks" || name == "sealedBlocks";
    if (!of_blocks && !alike(a.items[i + 1], b.items[i + 1], Likeness::kEqual)) return false;
  }
  if (likeness == Likeness::kButForBlocks && !a.items.empty()) return true;
  const bool near = likeness == Likeness::kButForTimes && std::min(a.number, b.number) >= 0 &&
                    std::abs(a.number - b.number) <= kTimesDiffer;
  return (a.number == b.number || near) && a.text == b.text &&
         std::ranges::equal(a.items, b.items, [&](const Reply& x, const Reply& y) { return alike(x, y, likeness); });
}
}  // namespace

Command::Command(Words words) : words_(std::move(words)), spec_(server::find_command(words_.front())) {
  CAIRN_ASSERT(spec_ != nullptr);
  if (server::has_subcommands(*spec_) && words_.size() > 1)
    subcommand_ = server::find_subcommand(spec_->name, words_[1]);
}

Words Command::keys() const {
  Words keys;
  if (spec_->place == server::CommandPlace::kHome) return keys;
  const std::vector<std::string_view> argv(words_.begin(), words_.end());
  server::for_each_key(subcommand_ != nullptr ? server::key_positions(*subcommand_) : server::key_positions(*spec_),
                       argv, [&](std::string_view key) { keys.emplace_back(key); });
  return keys;
}

bool Command::writes() const {
  const bool script = spec_->place == server::CommandPlace::kScript && (spec_->flags & server::kReadOnly) == 0;
  return script || ((subcommand_ != nullptr ? subcommand_->flags : spec_->flags) & server::kWrite) != 0;
}

bool Command::of_node() const {
  return spec_->place == server::CommandPlace::kConnection && (spec_->flags & server::kWrite) == 0;
}

bool Command::on_all_keys() const {
  return spec_->place == server::CommandPlace::kEverywhere || spec_->place == server::CommandPlace::kWalk ||
         (spec_->place == server::CommandPlace::kConnection && !of_node());
}

bool Command::may_block() const {
  const std::vector<std::string_view> argv(words_.begin(), words_.end());
  return server::arity_matches(spec_->arity, argv.size()) && server::parse_blocking_wait(*spec_, argv).has_value();
}

bool Command::has_random_effect() const {
  return !of_node() && writes() && likeness_of(*spec_, subcommand_) == Likeness::kInShape;
}

bool Command::is(std::string_view name, std::string_view subcommand) const {
  return spec_->name == name && subcommand_ != nullptr && subcommand_->name == subcommand;
}

bool Command::is_comparable() const { return !of_node() && likeness_of(*spec_, subcommand_) != Likeness::kAny; }

bool Command::agree(const Reply& got, const Reply& plain) const {
  return !is_comparable() || alike(got, plain, likeness_of(*spec_, subcommand_));
}

}  // namespace cairn::sim::crossing
