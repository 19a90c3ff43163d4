// The commands about Bloom filters. Their replies are those of RedisBloom.
#include "server/commands/arguments.h"
#include "server/commands/bloom/bloom_commands.h"
#include "server/commands/bloom/filter.h"
#include "server/commands/options.h"

namespace cairn::server::bloom {
namespace {

// How a filter is made if the key is absent.
struct Creation {
  double error_rate = 0.01;
  int64_t capacity = 100, expansion = 2;
  bool names_expansion = false, scales = true, allowed = true;

  void apply(Filter& filter) const {
    filter.create(error_rate, static_cast<uint64_t>(capacity), scales ? static_cast<uint64_t>(expansion) : 0);
  }
};

// The functions that parse answer an error themselves if they return false.
bool parse_error_rate(Call& call, std::string_view text, Creation& creation) {
  long double rate = 0;
  if (!parse_float(text, rate)) return call.reject_with_error("ERR bad error rate");
  creation.error_rate = rate > 0 && rate < 1 ? static_cast<double>(rate) : 0;
  return (creation.error_rate >= kErrorRateMin && creation.error_rate < 1) ||
         call.reject_with_error("ERR error rate must be in the range [1e-15, 1)");
}

bool parse_capacity(Call& call, std::string_view text, Creation& creation) {
  if (!parse_integer(text, creation.capacity)) return call.reject_with_error("ERR bad capacity");
  return (creation.capacity >= 1 && creation.capacity <= kCapacityMax) ||
         call.reject_with_error("ERR capacity must be in the range [1, 1073741824]");
}

bool parse_expansion(Call& call, std::string_view text, Creation& creation) {
  creation.names_expansion = true;
  if (!parse_integer(text, creation.expansion)) return call.reject_with_error("ERR bad expansion");
  return (creation.expansion >= 0 && creation.expansion <= kExpansionMax) ||
         call.reject_with_error("ERR expansion must be in the range [0, 32768]");
}

// Reads options up to the word ITEMS, or to the end.
bool parse_bloom_creation_options(Call& call, OptionReader& options, Creation& creation) {
  while (options.next() && !options.is("ITEMS")) {
    if (options.is("ERROR") && !parse_error_rate(call, options.value(), creation)) return false;
    if (options.is("CAPACITY") && !parse_capacity(call, options.value(), creation)) return false;
    if (options.is("EXPANSION") && !parse_expansion(call, options.value(), creation)) return false;
    if (options.is("NONSCALING")) creation.scales = false;
    if (options.is("NOCREATE")) creation.allowed = false;
  }
  return options.error().empty() || call.reject_with_error("ERR " + options.error());
}

void answer_boolean(Call& call, bool value) {
  call.reply.proto() == 3 ? call.reply.raw(value ? "#t\r\n" : "#f\r\n") : call.count(value ? 1 : 0);
}

void add_bloom_items_and_reply(Call& call, Argv items, const Creation& creation, bool as_array) {
  Filter filter(call, call.argv[1]);
  if (!filter.usable()) return;
  if (!filter.exists() && !creation.allowed) return call.reply.error("ERR not found");
  if (!filter.exists()) creation.apply(filter);
  if (as_array) call.reply.array(items.size());
  for (const std::string_view item : items) {
    const Filter::Added added = filter.add(item);
    if (added != Filter::Added::kFull) {
      answer_boolean(call, added == Filter::Added::kNew);
    } else {
      call.reply.error(filter.shape.expansion == 0 ? "ERR non scaling filter is full"
                                                   : "ERR the filter is full, and has 256 layers");
    }
  }
  filter.save_and_notify_if_changed("bloom.add");
}

void check_bloom_items_and_reply(Call& call, bool as_array) {
  Filter filter(call, call.argv[1]);
  if (!filter.usable()) return;
  if (as_array) call.reply.array(call.argv.size() - 2);
  for (const std::string_view item : call.argv.subspan(2)) answer_boolean(call, filter.contains(item));
}

uint64_t sum_over_bloom_layers(const Filter& filter, uint64_t Layer::*member) {
  uint64_t sum = 0;
  for (const Layer& layer : filter.shape.layers) sum += layer.*member;
  return sum;
}

}  // namespace

void run_add(Call& call) { add_bloom_items_and_reply(call, call.argv.subspan(2), {}, false); }
void run_madd(Call& call) { add_bloom_items_and_reply(call, call.argv.subspan(2), {}, true); }
void run_exists(Call& call) { check_bloom_items_and_reply(call, false); }
void run_mexists(Call& call) { check_bloom_items_and_reply(call, true); }

void run_insert(Call& call) {
  constexpr OptionSpec kOptions[] = {{"CAPACITY", 1}, {"ERROR", 1},   {"EXPANSION", 1},
                                     {"NOCREATE"},    {"NONSCALING"}, {"ITEMS"}};
  Creation creation;
  OptionReader options(call.argv.subspan(2), kOptions);
  if (!parse_bloom_creation_options(call, options, creation)) return;
  if (options.rest().empty()) return call.reply.error("ERR wrong number of arguments for 'bf.insert' command");
  add_bloom_items_and_reply(call, options.rest(), creation, true);
}

void run_reserve(Call& call) {
  constexpr OptionSpec kOptions[] = {{"EXPANSION", 1}, {"NONSCALING"}};
  Creation creation;
  OptionReader options(call.argv.subspan(4), kOptions);
  if (!parse_error_rate(call, call.argv[2], creation) || !parse_capacity(call, call.argv[3], creation) ||
      !parse_bloom_creation_options(call, options, creation))
    return;
  if (!creation.scales && creation.names_expansion && creation.expansion > 0)
    return call.reply.error("ERR Nonscaling filters cannot expand");
  Filter filter(call, call.argv[1]);
  if (!filter.usable()) return;
  if (filter.exists()) return call.reply.error("ERR item exists");
  creation.apply(filter);
  filter.save_and_notify_if_changed("bloom.reserve");
  call.reply.ok();
}

void run_card(Call& call) {
  Filter filter(call, call.argv[1]);
  if (filter.usable()) call.count(sum_over_bloom_layers(filter, &Layer::items));
}

void run_info(Call& call) {
  constexpr OptionSpec kFacts[] = {{"CAPACITY"}, {"SIZE"}, {"FILTERS"}, {"ITEMS"}, {"EXPANSION"}};
  constexpr std::string_view kTitles[] = {"Capacity", "Size", "Number of filters", "Number of items inserted",
                                          "Expansion rate"};
  if (call.argv.size() > 3) return call.reply.error("ERR unknown argument " + quote_for_error(call.argv[3]));
  OptionReader wanted(call.argv.subspan(2), kFacts);
  const bool one = wanted.next();
  if (!wanted.error().empty()) return call.reply.error("ERR " + wanted.error());
  Filter filter(call, call.argv[1]);
  if (!filter.usable()) return;
  if (!filter.exists()) return call.reply.error("ERR not found");
  const uint64_t numbers[] = {sum_over_bloom_layers(filter, &Layer::capacity),
                              sum_over_bloom_layers(filter, &Layer::blocks) * kBlockBytes, filter.shape.layers.size(),
                              sum_over_bloom_layers(filter, &Layer::items), filter.shape.expansion};
  const bool titled = !one || call.reply.proto() == 3;
  titled ? call.reply.map(one ? 1 : std::size(kFacts)) : call.reply.array(1);
  for (size_t i = 0; i < std::size(kFacts); ++i) {
    if (one && !wanted.is(kFacts[i].word)) continue;
    if (titled) call.reply.status(kTitles[i]);
    kFacts[i].word == "EXPANSION" && numbers[i] == 0 ? call.reply.null() : call.count(numbers[i]);
  }
}

}  // namespace cairn::server::bloom
