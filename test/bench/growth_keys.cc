#include "test/bench/growth_keys.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <ranges>

#include "server/resp/reply_parser.h"
#include "test/sim/crossing/command_draw.h"

namespace cairn::bench {
namespace {
using sim::crossing::CommandDraw;
using sim::crossing::Vocable;

constexpr uint64_t kKept = 5;    // at each end
constexpr uint64_t kAbsent = 3;  // the number of a key
constexpr uint64_t kSmallItems = 10;
constexpr uint64_t kPieceItems = 200;
constexpr uint64_t kDeletedAtOnce = 10;
constexpr uint64_t kItemBytes = 16;  // of a string
constexpr uint64_t kFirstId = 1'000'000;
constexpr auto kTypes = std::to_array<std::string_view>(
    {"string", "hash", "list", "set", "zset", "geo", "hll", "stream", "series", "document", "filter"});

// These rows come before those of the crossing test. '#' stands for the number of the first item, of one in the middle,
// of one near the end, and of the last. '@' is the name of such an item, and '%' its id or time.
constexpr std::string_view kPlaces = "0|0|2|-1|-1|-11|#middle";
constexpr std::string_view kNames = "@first|@middle|@last|new";
constexpr std::string_view kByScore = "-inf|+inf|#first|#middle|#near|#last";
constexpr std::string_view kByName = "-|+|[@first|[@middle|[@near|(@last";
constexpr std::string_view kByAnything = "0|2|-1|-11|#middle|#near|-inf|+inf|-|+|[@middle";
constexpr auto kSizedVocabulary = std::to_array<Vocable>({
    {"", "count", "1|3|10|#middle"},
    {"", "serialized-value", "dumped"},
    {"XADD", "id", "%next"},
    {"XREAD", "id", "0|%first|%middle|%last"},
    {"XREADGROUP", "id", ">|0|0"},
    {"stream", "id", "%first|%middle|%last"},
    {"stream", "last-id", "%next"},
    {"stream", "start", "-|-|%middle"},
    {"stream", "end", "+|+|%middle"},
    {"stream", "threshold", "10|#middle|#near|%first|%middle|%near"},
    {"stream", "consumer", "few|few|most"},
    {"stream", "consumername", "few|most"},
    {"stream", "group", "g"},
    {"stream", "min-idle-time", "0"},
    {"timeseries", "timestamp", "%next|%next|%middle"},
    {"timeseries", "from-timestamp", "-|%middle|%near"},
    {"timeseries", "to-timestamp", "+|+|%middle"},
    {"timeseries", "retention", "0"},
    {"json", "path", "$|$.list|$.list|$.list[-1]|$..*|$.list[1:3]|$.text|$.names|$.names.*|.list"},
    {"json", "json-value", R"(1|"abc"|{"names":{"new":1}})"},
    {"bf", "item", kNames},
    {"ZRANGE", "string", kByAnything},
    {"ZRANGESTORE", "string", kByAnything},
    {"", "member", kNames},
    {"", "member1", kNames},
    {"", "member2", kNames},
    {"", "field", kNames},
    {"", "element", kNames},
    {"", "pivot", kNames},
    {"sorted-set", "string", kByName},
    {"sorted-set", "double", kByScore},
    {"", "start", kPlaces},
    {"", "stop", kPlaces},
    {"", "end", kPlaces},
    {"", "index", kPlaces},
    {"", "offset", "0|3|#middle"},
});

std::string name_of(uint64_t item) { return fmt::format("m{:07}", item); }
std::string id_of(uint64_t item) { return std::to_string(kFirstId + item); }

std::string_view type_of(std::string_view key) {
  key.remove_prefix(std::min(key.size(), key.find_first_of("})") + 1));
  const auto* const type = std::ranges::find_if(kTypes, [&](std::string_view name) { return key.starts_with(name); });
  return type == kTypes.end() ? std::string_view() : *type;
}
}  // namespace

std::span<const std::string_view> GrowthKeys::types() { return kTypes; }

std::string GrowthKeys::key_of(std::string_view type, uint64_t number) const {
  return fmt::format("{}{}{}", prefix_, type, number);
}

std::string GrowthKeys::small_key(std::string_view type, uint64_t number) const {
  return fmt::format("{}{}:{:06}", prefix_, type, number);
}

GrowthKeys::GrowthKeys(GrowthNode& node, uint64_t items)
    : node_(node), items_(items), prefix_(node.across() ? "(t)" : "{t}") {
  for (const std::string_view type : kTypes) {
    fill(type, key_of(type, 1), 0, items);
    fill(type, key_of(type, 2), items / 2, items);
    for (uint64_t i = 0; i < items / kSmallItems; ++i) fill(type, small_key(type, i), i * kSmallItems, kSmallItems);
  }
  for_each_piece({"MSET"}, 0, items, [this](uint64_t i) { return Words{prefix_ + name_of(i), "1"}; });
  node.require({"SCRIPT", "LOAD", sim::crossing::kScript});
  node.require({"FUNCTION", "LOAD", sim::crossing::kLibrary});
  const std::string reply = node.ask({"DUMP", key_of("zset", 1)});
  server::ReplyHead head;
  if (read_reply_head(reply, head) == server::ReplyState::kComplete) dumped_ = head.text;
}

// Among deletions, a read in key order keeps the memtable sorted. Else the first probe would flush them.
void GrowthKeys::for_each_piece(const Words& head, uint64_t first, uint64_t end,
                                const std::function<Words(uint64_t)>& item) {
  while (first < end) {
    Words command = head;
    for (const uint64_t stop = std::min(end, first + (deleting_ ? kDeletedAtOnce : kPieceItems)); first < stop; ++first)
      std::ranges::move(item(first), std::back_inserter(command));
    node_.require(command);
    if (deleting_) node_.require({"XRANGE", key_of("stream", 1), id_of(0), id_of(1)});
  }
}

// Of a stream, one consumer has the first and the last entry pending, and another one the rest.
void GrowthKeys::fill(std::string_view type, const std::string& key, uint64_t first, uint64_t count) {
  const auto add = [&](Words head, const std::function<Words(uint64_t)>& item) {
    for_each_piece(head, first, first + count, item);
  };
  const auto name = [](uint64_t i) { return Words{name_of(i)}; };
  const bool equal_scores = key == key_of(type, 2);
  if (type == "string") node_.require({"SET", key, std::string(count * kItemBytes, 'x')});
  if (type == "hash") add({"HSET", key}, [](uint64_t i) { return Words{name_of(i), "1"}; });
  if (type == "list") add({"RPUSH", key}, name);
  if (type == "set") add({"SADD", key}, name);
  if (type == "filter") add({"BF.INSERT", key, "CAPACITY", std::to_string(4 * count), "ITEMS"}, name);
  if (type == "document") {
    std::string names;
    for (uint64_t i = first; i < first + count; ++i)
      names += fmt::format(R"({}"{}":1)", i == first ? "" : ",", name_of(i));
    node_.require(
        {"JSON.SET", key, "$", fmt::format(R"({{"list":[],"text":"{:x<{}}","names":{{{}}}}})", "", count, names)});
    add({"JSON.ARRAPPEND", key, "$.list"}, [](uint64_t i) { return Words{std::to_string(i)}; });
  }
  if (type == "hll") add({"PFADD", key}, name);
  if (type == "zset")
    add({"ZADD", key}, [&](uint64_t i) { return Words{equal_scores ? "0" : std::to_string(i), name_of(i)}; });
  if (type == "geo") {
    add({"GEOADD", key}, [](uint64_t i) {
      return Words{fmt::format("14.{:02}", i % 100), fmt::format("{}.{:03}", 38 + i / 100'000, i / 100 % 1000),
                   name_of(i)};
    });
  }
  if (type == "series") {
    node_.require({"TS.CREATE", key, "DUPLICATE_POLICY", "LAST", "LABELS", "l0", count > kSmallItems ? "a" : "c"});
    add({"TS.MADD"}, [&](uint64_t i) { return Words{key, id_of(i), std::to_string(i % 7)}; });
  }
  if (type != "stream") return;
  add({"EVAL", "for _, id in ipairs(ARGV) do redis.call('XADD', KEYS[1], id, 'f', 'v') end", "1", key},
      [](uint64_t i) { return Words{id_of(i)}; });
  node_.require({"XGROUP", "CREATE", key, "g", "0"});
  for (const auto& [consumer, entries] : {std::pair{"few", uint64_t{1}}, {"most", count - 3}, {"few", 1}})
    node_.require({"XREADGROUP", "GROUP", "g", consumer, "COUNT", std::to_string(entries), "STREAMS", key, ">"});
}

// A command in the background may flush the memtable. So those come first, and the others stay short.
void GrowthKeys::delete_most() {
  const auto name = [](uint64_t i) { return Words{name_of(i)}; };
  const auto id = [](uint64_t i) { return Words{id_of(i)}; };
  const auto first_of = [this](uint64_t number) { return (number - 1) * items_ / 2 + kKept; };
  const uint64_t going = items_ - 2 * kKept;
  for (const uint64_t number : {uint64_t{1}, uint64_t{2}}) {
    node_.require({"TS.DEL", key_of("series", number), id_of(first_of(number)), id_of(first_of(number) + going - 1)});
    const std::string list = key_of("list", number);
    for_each_piece({"EVAL", "for _, i in ipairs(ARGV) do redis.call('LSET', KEYS[1], i, 'gone') end", "1", list}, kKept,
                   items_ - kKept, [](uint64_t i) { return Words{std::to_string(i)}; });
    node_.require({"LREM", list, "0", "gone"});
    node_.require({"DEL", key_of("filter", number)});  // A filter cannot lose items.
    fill("filter", key_of("filter", number), 0, 2 * kKept);
    node_.require({"JSON.DEL", key_of("document", number), "$.names.*"});
    node_.require({"JSON.ARRTRIM", key_of("document", number), "$.list", "0", std::to_string(2 * kKept)});
    node_.require({"JSON.SET", key_of("document", number), "$.text", R"("x")"});
    node_.require({"SET", key_of("string", number), std::string(2 * kKept * kItemBytes, 'x')});
  }
  deleting_ = true;
  for (const uint64_t number : {uint64_t{1}, uint64_t{2}}) {
    const uint64_t first = first_of(number), end = first + going;
    for_each_piece({"ZREM", key_of("zset", number)}, first, end, name);
    for_each_piece({"ZREM", key_of("geo", number)}, first, end, name);
    for_each_piece({"HDEL", key_of("hash", number)}, first, end, name);
    for_each_piece({"SREM", key_of("set", number)}, first, end, name);
    for_each_piece({"XACK", key_of("stream", number), "g"}, first, end, id);
    for_each_piece({"XDEL", key_of("stream", number)}, first, end, id);
  }
  for_each_piece({"DEL"}, kKept, items_ - kKept, [this](uint64_t i) { return Words{prefix_ + name_of(i)}; });
  for (const std::string_view type : kTypes)
    for_each_piece({"DEL"}, 0, items_ / kSmallItems, [&](uint64_t i) { return Words{small_key(type, i)}; });
}

uint64_t GrowthKeys::length_of(const std::string& key) {
  constexpr auto kLengths = std::to_array<std::pair<std::string_view, const char*>>({{"string", "STRLEN"},
                                                                                     {"hash", "HLEN"},
                                                                                     {"list", "LLEN"},
                                                                                     {"set", "SCARD"},
                                                                                     {"zset", "ZCARD"},
                                                                                     {"geo", "ZCARD"},
                                                                                     {"stream", "XLEN"}});
  const auto* const found = std::ranges::find(kLengths, type_of(key), &decltype(kLengths)::value_type::first);
  return found == kLengths.end() ? 0 : node_.measure({found->second, key}).change;
}

std::string GrowthKeys::expand(std::string_view word) const {
  if (word == "dumped") return dumped_;
  const size_t mark = word.find_first_of("#@%");
  if (mark == std::string_view::npos) return std::string(word);
  const std::string_view place = word.substr(mark + 1);
  const auto places = std::to_array<std::pair<std::string_view, uint64_t>>(
      {{"first", 0}, {"middle", items_ * 3 / 4}, {"near", items_ - 3}, {"last", items_ - 1}, {"next", 2 * items_}});
  const uint64_t item = std::ranges::find(places, place, &decltype(places)::value_type::first)->second;
  const std::string head(word.substr(0, mark));
  if (word[mark] == '#') return head + std::to_string(item);
  return head + (word[mark] == '@' ? name_of(item) : id_of(item));
}

Words GrowthKeys::draw(const server::CommandSpec& spec, const Form& form) const {
  SeededRandom random(form.seed);
  CommandDraw::Setting setting{.key_prefix = prefix_, .databases = "1", .spoils = false};
  setting.repetitions = form.many ? items_ / kSmallItems : 1 + form.seed % 2;
  setting.vocabulary = kSizedVocabulary;
  setting.expand = [this](std::string_view word) { return expand(word); };
  CommandDraw draw(random, std::move(setting));
  Words words = draw.draw(spec).words();
  const bool one_key = spec.first_key == spec.last_key && (spec.flags & server::kMovableKeys) == 0;
  std::string_view type = form.type;
  uint64_t keys = 0, names = 0;
  for (std::string& word : words | std::views::drop(1)) {
    if (word.starts_with(prefix_) && !word.contains('*')) {
      if (type.empty()) type = type_of(word);
      const uint64_t number = form.seed % 8 == 7 ? kAbsent : 1 + (keys + (word.ends_with('1') ? 0 : 1)) % 2;
      word = form.many && !one_key ? small_key(type, keys % (items_ / kSmallItems)) : key_of(type, number);
      ++keys;
    } else if (form.many && word.size() == name_of(0).size() && word.starts_with('m')) {
      word = name_of(names++ * kSmallItems);
    }
  }
  return words;
}

}  // namespace cairn::bench
