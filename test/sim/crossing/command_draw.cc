#include "test/sim/crossing/command_draw.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/assert.h"
#include "server/commands/info/command_info.h"
#include "server/commands/keys.h"
#include "server/session/shared/script_cache.h"

namespace cairn::sim::crossing {

const std::string kScript =
    "local replies, at = {}, 2 for i = 1, tonumber(ARGV[1]) do end "
    "while at <= #ARGV do local n = tonumber(ARGV[at]) "
    "replies[#replies + 1] = redis.pcall(unpack(ARGV, at + 1, at + n)) at = at + n + 1 end return replies";
const std::string kLibrary = "#!lua name=crossing\nlocal function run(KEYS, ARGV) " + kScript +
                             " end redis.register_function('run', run) "
                             "redis.register_function{function_name = 'look', callback = run, flags = {'no-writes'}}";
const std::string kScriptSha = [] {
  server::ScriptCache cache;
  return std::string((*cache.load(kScript))->sha);
}();

namespace {
using server::ArgumentDoc;
using server::CommandSpec;

constexpr size_t kWideMemberBytes = 66'000;  // The node of a tree that holds it needs offsets of more than 16 bits.
constexpr std::string_view kMembers = "a|b|c|a|b|1|2|$long";
constexpr std::string_view kTexts = "5|abc|1|$long|$longer";
constexpr std::string_view kDigests = "65cd25028f98f158|78af5f94892f3950|short";  // of "1" and "abc"
constexpr std::string_view kIds = "1|2-0|3|4|5-0|0";
constexpr std::string_view kBounds = "0|1|-1|2|(1|-inf|+inf|-|+|[a|(c";
constexpr std::string_view kIdle = "0|0|1000000000000";

// Words that begin with '$' are made by expand().
constexpr auto kVocabulary = std::to_array<Vocable>({
    {"", "numkeys", "$repetitions"},
    {"", "numfields", "$repetitions"},
    {"", "numids", "$repetitions"},
    {"", "numvertices", "$repetitions"},
    {"", "IFEQ", kTexts},
    {"", "IFNE", kTexts},
    {"DELIFEQ", "value", kTexts},
    {"", "IFDEQ", kDigests},
    {"", "IFDNE", kDigests},
    {"", "BLOCK", "1|15"},
    {"WAIT", "timeout", "1|15"},
    {"WAITAOF", "timeout", "1|15"},
    {"CLIENT", "timeout", "1|5"},
    {"", "timeout", "0.001|0.015"},
    {"", "client-id", "999999"},
    {"", "master-name", "mymaster|mymaster|other"},
    {"", "protover", "2|3"},
    {"", "level", "DEFAULT|ALL|ONE"},
    {"", "command", "PING"},
    {"", "function-code", "$library"},
    {"", "script", "return 1"},
    {"", "seconds", "$seconds|$seconds|$seconds|$seconds|-1"},
    {"", "milliseconds", "$milliseconds|$milliseconds|$milliseconds|$milliseconds|-1"},
    {"", "ttl", "0|$milliseconds"},
    {"XCLAIM", "unix-time-milliseconds", "1600000000000"},
    {"", "unix-time-seconds", "$unix-seconds|$unix-seconds|$unix-seconds|1"},
    {"", "unix-time-milliseconds", "$unix-milliseconds|$unix-milliseconds|$unix-milliseconds|1"},
    {"", "serialized-value", "$payload"},
    {"", "db", "$database"},
    {"", "destination-db", "$database"},
    {"SWAPDB", "integer", "$database"},
    {"PUBLISH", "channel", kChannel},
    {"SPUBLISH", "shardchannel", kChannel},
    {"pubsub", "pattern", "silent*"},
    {"SORT", "pattern", "#|nosort|$pattern|$field-pattern"},
    {"SORT_RO", "pattern", "#|nosort|$pattern|$field-pattern"},
    {"", "pattern", "*|*|a*|*1"},
    {"", "cursor", "0"},
    {"", "type", "string|hash|list"},
    {"CAIRN.RANGE", "start", "-|$key-prefix"},
    {"CAIRN.RANGE", "end", "+"},
    {"bitmap", "operation", "AND|OR|XOR|NOT|ONE|DIFF|DIFF1|ANDOR"},
    {"bitmap", "encoding", "u8|i5|u16"},
    {"bitmap", "bit", "0|1"},
    {"bitmap", "value", "0|1"},
    {"bitmap", "offset", "0|3|70|900"},
    {"string", "offset", "0|2|100"},
    {"", "longitude", "13.36|15.08|14"},
    {"", "latitude", "38.11|37.5|38"},
    {"geo", "double", "1|200|100000"},
    {"XADD", "id", "$id"},
    {"XREAD", "id", "0|2|0-0|+"},
    {"XREADGROUP", "id", ">|>|>|0"},
    {"XREADGROUP", "CLAIM", "1000000000000"},  // The order of recent deliveries would depend on the clock.
    {"stream", "id", kIds},
    {"stream", "last-id", "$last-id|1"},
    {"stream", "max_deleted_entry_id", kIds},
    {"stream", "start", "-|-|2|(1"},
    {"stream", "end", "+|+|4"},
    {"stream", "threshold", "0|1|2|5"},
    {"stream", "min-idle-time", kIdle},
    {"stream", "ms", "0"},
    {"stream", "group", "g|g|g|h"},
    {"stream", "groupname", "g|g|h"},
    {"ZRANGE", "string", kBounds},
    {"ZRANGESTORE", "string", kBounds},
    {"timeseries", "timestamp", "$time|$time|$time|$earlier-time"},
    {"timeseries", "from-timestamp", "-|-|0|$earlier-time"},
    {"timeseries", "to-timestamp", "+|$time|$earlier-time"},
    {"timeseries", "align", "7|-"},
    {"timeseries", "align-timestamp", "0|7"},
    {"timeseries", "bucket-duration", "2000000|9000000|50000000"},
    {"timeseries", "retention", "0|0|20000000|200000000"},
    {"timeseries", "chunk-size", "4096"},
    {"timeseries", "max-time-diff", "0|5000000"},
    {"timeseries", "value", "1|20|-3|2.5|0.1|nan"},
    {"timeseries", "count", "1|2|10|200"},
    {"timeseries", "min-value", "-5|2"},
    {"timeseries", "max-value", "3|100"},
    {"timeseries", "label", "$label"},
    {"timeseries", "label-value", "a|b"},
    {"timeseries", "filter", "l0=a|l0=(a,b)|l0=(a,b)|l1!=b"},
    {"JSON.SET", "json-value", R"({"a":1,"b":["x",2],"c":"abc","d":true}|$document|[1,{"a":[]}]|"abc"|7)"},
    {"json", "json-value", R"(1|"abc"|null|[2,true]|{"a":{"b":null},"e":2}|{"b":null}|$document)"},
    {"json", "json-number", "1|2|-3|0.5"},
    {"json", "json-string", R"("z"|"0123456789012345678901234567890123456789")"},
    {"json", "path",
     "$root|$root|$root.a|$root.b|$root.b|$root..*|$root.b[-1]|$root.b[1:3]|$root.b[?(@>1)]|$root[?(@.*>1)]|.|.b|.c"},
    {"bf", "item", "a|b|c|$serial|$serial|$serial"},
    {"bf", "error-rate", "0.01|0.2|0.0001"},
    {"bf", "capacity", "1|3|2000"},
    {"bf", "expansion", "1|2|0"},
    {"search", "index", kIndexName},
    {"FT.TAGVALS", "field", "a|b"},
    {"search", "alias", "first|second"},
    {"", "member", kMembers},
    {"sorted-set", "string", "-|+|[a|(c|[b"},
    {"sorted-set", "double", "0|1|2.5|-inf|+inf|3"},
    {"", "value", "1|20|-3|abc|2.5|$long|$longer"},
    {"", "count", "1|2|3|10|200|0|-2"},
    {"", "integer", "0|1|2|3|-1|-2|10"},
    {"", "double", "1|2.5|-0.25"},
    {"", "string", kMembers},
});

// Drawn arguments would close other connections, or leave the command without a reply.
struct FixedArguments {
  std::string_view container, name, first, second;
};
constexpr auto kFixed =
    std::to_array<FixedArguments>({{"CLIENT", "KILL", "ID", "999999"}, {"CLIENT", "REPLY", "ON", ""}});

// How a key of each family gets its elements, and loses one.
struct Family {
  std::string_view group, key, add, remove;
};
constexpr auto kFamilies = std::to_array<Family>({
    {"string", "string", "APPEND", ""},
    {"bitmap", "string", "APPEND", ""},
    {"hash", "hash", "HSET", "HDEL"},
    {"list", "list", "RPUSH", "LREM"},
    {"set", "set", "SADD", "SREM"},
    {"sorted-set", "zset", "ZADD", "ZREM"},
    {"geo", "geo", "GEOADD", "ZREM"},
    {"hyperloglog", "hll", "PFADD", ""},
    {"stream", "stream", "XADD", "XDEL"},
    {"timeseries", "series", "TS.MADD", "TS.DEL"},
    {"json", "document", "JSON.ARRAPPEND", ""},
    {"bf", "filter", "BF.MADD", ""},
});

const Family* family_of(std::string_view group) {
  const auto* const found = std::ranges::find(kFamilies, group, &Family::group);
  return found != kFamilies.end() ? found : nullptr;
}

void add_element(const Family& family, uint64_t number, const std::string& name, Words& words) {
  if (family.add == "ZADD") words.push_back(std::to_string(number % 5));
  if (family.add == "GEOADD") words.insert(words.end(), {fmt::format("13.{}", number), fmt::format("38.{}", number)});
  words.push_back(name);
  if (family.add == "HSET") words.push_back(std::to_string(number));
}
}  // namespace

std::string_view CommandDraw::pick(std::string_view choices) {
  for (uint64_t left = random_.below(static_cast<uint64_t>(std::ranges::count(choices, '|')) + 1); left > 0; --left)
    choices.remove_prefix(choices.find('|') + 1);
  return choices.substr(0, choices.find('|'));
}

// No two expiries of a life are near each other, so that GT and LT do not depend on when they run.
std::string CommandDraw::far_time(uint64_t unit, uint64_t base_seconds) {
  return std::to_string((base_seconds + (++serial_ * 7919 % 100'003 + 1) * 100'000) * unit);
}

std::string CommandDraw::expand(std::string_view word) {
  if (word == "$repetitions") return std::to_string(repetitions_);
  if (word == "$long" || word == "$longer") return std::string(word == "$long" ? 70 : 700, 'x');
  if (word == "$seconds" || word == "$milliseconds") return far_time(word == "$seconds" ? 1 : 1000, 0);
  if (word.starts_with("$unix-")) return far_time(word == "$unix-seconds" ? 1 : 1000, kWorldEpochSeconds);
  if (word == "$id" || word == "$last-id") return fmt::format("{}-{}", 1000 + ++serial_, word == "$id" ? "*" : "0");
  if (word == "$time") return std::to_string((newest_sample_ += random_.below(3)) * kSampleStepMs);
  if (word == "$earlier-time") return std::to_string(random_.below(newest_sample_ + 1) * kSampleStepMs);
  if (word.starts_with("$root")) return "$" + std::string(word.substr(5));
  if (word == "$serial") return fmt::format("i{}", ++serial_);
  if (word == "$document") return fmt::format(R"({{"a":{{"a":2.5}},"b":[1,2,"{:x<700}",[3]],"c":"","d":false}})", "");
  if (word == "$label") return fmt::format("l{}", ++serial_ % 3);
  if (word == "$pattern" || word == "$field-pattern") return key(word == "$pattern" ? "string*" : "hash*->a");
  if (word == "$key-prefix") return key("");
  if (word == "$payload") return payloads_[random_.below(payloads_.size())];
  if (word == "$database") return std::string(pick(setting_.databases));
  if (word == "$library") return kLibrary;
  CAIRN_ASSERT(!word.starts_with('$'));
  return std::string(word);
}

std::string CommandDraw::key_for(std::string_view group) {
  const Family* family = family_of(group);
  if (family == nullptr || random_.chance(0.05)) family = &kFamilies.at(random_.below(kFamilies.size()));
  return key(fmt::format("{}{}", family->key, random_.chance(0.7) ? 1 : 2));
}

std::string CommandDraw::value_of(const ArgumentDoc& argument) {
  if (argument.type == "key") return only_key_.empty() ? key_for(spec_->group) : only_key_;
  if (waits_ && (argument.name == "timeout" || argument.token == "BLOCK")) return "0";
  if (waits_ && argument.name == "id") return spec_->name == "XREAD" ? "0" : ">";
  const auto fits = [&](const Vocable& row) {
    return (row.of.empty() || row.of == spec_->name || row.of == spec_->group) &&
           (row.what == argument.name || row.what == argument.token || row.what == argument.type);
  };
  if (const auto row = std::ranges::find_if(setting_.vocabulary, fits); row != setting_.vocabulary.end())
    return setting_.expand(pick(row->choices));
  if (repetitions_ > 3 && (argument.name == "member" || argument.name == "field" || argument.name == "element"))
    return fmt::format("m{}", random_.below(2 * repetitions_));
  const auto* const row = std::ranges::find_if(kVocabulary, fits);
  return row != kVocabulary.end() ? expand(pick(row->choices)) : "a";
}

void CommandDraw::add_once(const ArgumentDoc& argument, bool with_token, Words& words) {
  if (with_token && !argument.token.empty()) words.emplace_back(argument.token);
  if (argument.type == "oneof") {
    // The clock would choose the id of "*".
    const ArgumentDoc* inner = nullptr;
    while (inner == nullptr || inner->token == "*")
      inner = &argument.arguments[random_.below(argument.arguments.size())];
    add(*inner, words);
  } else if (argument.type == "block") {
    for (const ArgumentDoc& inner : argument.arguments) add(inner, words);
  } else if (argument.type != "pure-token") {
    words.push_back(value_of(argument));
  }
}

void CommandDraw::add(const ArgumentDoc& argument, Words& words) {
  const bool needed = argument.token == "TIMESTAMP" || (waits_ && argument.token == "BLOCK");  // or the clock decides
  if (argument.optional && !needed && random_.chance(0.6)) return;
  if (argument.multiple && setting_.repetitions != 0) {  // What follows is drawn alike, whatever their number is.
    SeededRandom own(random_.next());
    CommandDraw inner(own, setting_);
    inner.spec_ = spec_;
    inner.repetitions_ = repetitions_;
    for (uint64_t i = 0; i < repetitions_; ++i) inner.add_once(argument, i == 0 || argument.multiple_token, words);
    return;
  }
  for (uint64_t i = 0; i < (argument.multiple ? repetitions_ : 1); ++i)
    add_once(argument, i == 0 || argument.multiple_token, words);
}

void CommandDraw::spoil(Words& words) {
  const uint64_t how = random_.below(3);
  if (how == 0 && words.size() > 1) return words.pop_back();
  (how == 1 && words.size() > 1 ? words[random_.between(1, words.size() - 1)] : words.emplace_back()) = key("junk");
}

Command CommandDraw::draw(const CommandSpec& spec, const std::string& only_key) {
  spec_ = &spec;
  only_key_ = only_key;
  Words words{std::string(spec.name)};
  if (spec.place == server::CommandPlace::kScript) {
    const bool reads = (spec.flags & server::kReadOnly) != 0;
    const std::string program = spec.name.starts_with("FCALL") ? (reads ? "look" : "run")
                                : spec.name.contains("SHA")    ? kScriptSha
                                                               : kScript;
    const std::string used = only_key.empty() ? key_for("string") : only_key;
    words.insert(words.end(), {program, "1", used, "0", "2", std::string(pick("GET|INCR|STRLEN")), used});
    return Command(std::move(words));
  }
  if (spec.name == "FT.ALTER")
    return Command({"FT.ALTER", std::string(kIndexName), "SCHEMA", "ADD", std::string(pick("c|d")), "TAG"});
  if (spec.group == "search" && spec.arity < -2 && spec.name != "FT.CREATE" && spec.name != "FT.CURSOR") {
    const std::string query(pick("*|@a:{0}|@a:{1}|@b:{1} @n:[0 5]|ismissing(@a)|-@b:{abc}|@n:[2 2]|@c:{x}"));
    words.emplace_back(kIndexName);
    if (spec.name == "FT.PROFILE") words.insert(words.end(), {"SEARCH", "QUERY"});
    words.push_back(query);
    const bool groups = spec.name == "FT.AGGREGATE";
    if (groups) words.insert(words.end(), {"GROUPBY", "1", "@a", "REDUCE", "COUNT", "0"});
    // All groups fit the first reply, so both clusters answer the cursor 0.
    if (groups && random_.chance(0.3)) words.emplace_back("WITHCURSOR");
    if (!groups) words.insert(words.end(), {"RETURN", "2", "a", "n"});
    return Command(std::move(words));
  }
  std::string_view grammar = spec.arguments;
  if (server::has_subcommands(spec)) {
    const auto all =
        std::ranges::equal_range(server::subcommand_table(), spec.name, {}, &server::SubcommandSpec::container);
    const server::SubcommandSpec& subcommand = all[static_cast<ptrdiff_t>(random_.below(all.size()))];
    words.emplace_back(subcommand.name);
    grammar = subcommand.arguments;
    for (const FixedArguments& fixed : kFixed) {
      if (fixed.container != spec.name || fixed.name != subcommand.name) continue;
      words.emplace_back(fixed.first);
      if (!fixed.second.empty()) words.emplace_back(fixed.second);
      return Command(std::move(words));
    }
  }
  const bool of_node = Command(words).of_node();
  const bool one_key = spec.first_key == spec.last_key && (spec.flags & server::kMovableKeys) == 0;
  repetitions_ = of_node || waits_                 ? 1
                 : one_key && random_.chance(0.08) ? random_.between(20, 150)
                                                   : random_.between(1, 3);
  if (setting_.repetitions != 0) repetitions_ = setting_.repetitions;
  const auto [parsed, is_new] = grammars_.try_emplace(grammar);
  if (is_new) parsed->second = server::parse_arguments(grammar);
  for (const ArgumentDoc& argument : parsed->second) add(argument, words);
  if (!of_node && !waits_ && setting_.spoils && random_.chance(0.06)) spoil(words);
  return Command(std::move(words));
}

Command CommandDraw::waiter(const CommandSpec& spec, const std::string& key) {
  waits_ = true;
  Command command = draw(spec, key);
  waits_ = false;
  return command;
}

Command CommandDraw::with_stranger(const Commands& beside) {
  const std::string stranger(kStranger);
  std::string own = key("string1");
  for (const Command& command : beside) {
    if (const Words keys = command.keys(); !keys.empty() && keys.front().starts_with(setting_.key_prefix))
      own = keys.front();
  }
  const std::string pattern = stranger.substr(0, stranger.size() - 1) + "*";  // kMembers has the last letter
  const std::array<Words, 7> all{{{"SET", stranger, expand(pick("1|$long"))},
                                  {"APPEND", stranger, "z"},
                                  {"GET", stranger},
                                  {"MGET", own, stranger},
                                  {"DEL", stranger, own},
                                  {"COPY", stranger, own, "REPLACE"},
                                  {"SORT", key("list1"), "ALPHA", "GET", pattern}}};
  return Command(all.at(random_.below(all.size())));
}

// Half of the first series get a rule that writes to the second.
Commands CommandDraw::fill_series(const std::string& name, bool holes) {
  Commands commands{Command({"DEL", name}),
                    Command({"TS.CREATE", name, "DUPLICATE_POLICY", "LAST", "LABELS", "l0", "a"})};
  if (const std::string other = key("series2"); name != other && random_.chance(0.5)) {
    commands.emplace_back(Words{"DEL", other});
    commands.emplace_back(Words{"TS.CREATE", other, "LABELS", "l0", "b"});
    commands.emplace_back(
        Words{"TS.CREATERULE", name, other, "AGGREGATION", std::string(pick("avg|max|twa")), "5000000"});
  }
  newest_sample_ = holes || random_.chance(0.3) ? random_.between(30, 140) : random_.between(1, 7);
  Words add{"TS.MADD"};
  for (uint64_t i = 1; i <= newest_sample_; ++i)
    add.insert(add.end(), {name, std::to_string(i * kSampleStepMs), fmt::format("{}.5", i % 9)});
  commands.emplace_back(std::move(add));
  if (holes)
    commands.emplace_back(Words{"TS.DEL", name, "3000000", std::to_string((newest_sample_ - 1) * kSampleStepMs)});
  return commands;
}

Commands CommandDraw::fill(std::string_view group, const std::string& key, bool holes) {
  const Family* family = family_of(group);
  for (const Family& other : kFamilies) {
    if (family == nullptr && key.substr(setting_.key_prefix.size()).starts_with(other.key)) family = &other;
  }
  Commands commands{Command({"DEL", key})};
  if (family == nullptr || family->add == "APPEND") {
    commands.emplace_back(Words{"SET", key, expand(pick("5|abc|$long|$longer"))});
    return commands;
  }
  if (family->add == "TS.MADD") return fill_series(key, holes);
  if (family->add == "JSON.ARRAPPEND") {
    commands.emplace_back(Words{"JSON.SET", key, "$", expand("$document")});
    Words append{"JSON.ARRAPPEND", key, "$.b"};
    for (uint64_t left = holes ? random_.between(30, 140) : 1; left > 0; --left) append.push_back(std::to_string(left));
    commands.emplace_back(std::move(append));
    if (holes) commands.emplace_back(Words{"JSON.DEL", key, "$.b[3:-2]"});
    return commands;
  }
  if (family->add == "BF.MADD") commands.emplace_back(Words{"BF.RESERVE", key, "0.01", std::string(pick("4|5000"))});
  const bool stream = family->add == "XADD";
  const uint64_t count = holes || random_.chance(0.15) ? random_.between(30, stream ? 50 : 140) : random_.between(1, 7);
  const std::array<std::string, 6> first{"a", "b", "1", "c", "2", random_.chance(0.5) ? expand("$long") : "3"};
  Words add{std::string(family->add), key}, remove{std::string(family->remove), key};
  for (uint64_t i = 0; i < count; ++i) {
    const bool hole = holes && i > 1 && i + 1 < count;
    const std::string name = hole && family->remove == "LREM" ? "hole"
                             : i < first.size()               ? first.at(i)
                                                              : fmt::format("m{}", i);
    if (stream) commands.emplace_back(Words{"XADD", key, std::to_string(i + 1), "field", name});
    add_element(*family, i, name, add);
    if (hole) remove.push_back(stream ? std::to_string(i + 1) : name);
  }
  if (family->add == "ZADD" && random_.chance(0.05))
    add_element(*family, random_.below(count), std::string(kWideMemberBytes, 'w'), add);
  if (stream) {
    commands.emplace_back(Words{"XGROUP", "CREATE", key, "g", "0"});
    commands.emplace_back(Words{"XREADGROUP", "GROUP", "g", "a", "COUNT", "3", "STREAMS", key, ">"});
    if (count % 2 == 1) commands.emplace_back(Words{"XCLAIM", key, "g", "a", "0", "1", "3", "TIME", "5"});
  } else {
    commands.emplace_back(std::move(add));
  }
  if (family->remove == "LREM") remove = {"LREM", key, "0", "hole"};
  if (holes && !family->remove.empty()) commands.emplace_back(std::move(remove));
  if (random_.chance(0.2)) commands.emplace_back(Words{"EXPIRE", key, expand("$seconds")});
  return commands;
}

// No two of these values are equal, so a value that takes the place of another one shows.
Commands CommandDraw::grow(std::string_view type, const std::string& key, uint64_t fields) {
  const auto long_value = [this] { return fmt::format("{:.<70}", ++serial_); };
  if (type == "string") return {Command({"APPEND", key, long_value()})};
  if (type == "list") return {Command({"RPUSH", key, long_value()})};
  if (type == "set") return {Command({"SADD", key, long_value()})};
  if (type == "zset") return {Command({"ZADD", key, "2", long_value()})};
  if (type == "stream") return {Command({"XADD", key, expand("$id"), "field", long_value()})};
  if (type == "TSDB-TYPE") return {Command({"TS.ADD", key, expand("$time"), "1"})};
  if (type == "ReJSON-RL") return {Command({"JSON.MERGE", key, "$", R"({"grown":")" + long_value() + "\"}"})};
  if (type == "MBbloom--") return {Command({"BF.ADD", key, long_value()})};
  if (type != "hash") return {};
  constexpr uint64_t kFieldsKept = 2;
  Words add{"HSET", key}, remove{"HDEL", key, "absent"};
  for (uint64_t i = 0; i < fields; ++i) {
    const std::string field = fmt::format("grown{}", ++serial_);
    add.insert(add.end(), {field, long_value()});
    if (i >= kFieldsKept) remove.push_back(field);
  }
  return {Command(std::move(add)), Command(std::move(remove))};
}

}  // namespace cairn::sim::crossing
