// cairn-counts: the allocations and log bytes of one command, on the node that leads its key and through another node.
// Each run prints the same CSV. `scripts/bench counts` adds the instructions, and compares with the table beside this
// file. It is a program of its own because it replaces operator new.
#include <fmt/format.h>

#include <functional>
#include <stdexcept>

#include "base/random.h"
#include "server/lua/vm/engine.h"
#include "test/bench/counts/counted_nodes.h"

namespace cairn::bench {
namespace {
using Words = std::vector<std::string>;

constexpr size_t kDepth = 16;
constexpr size_t kWarmPipelines = 16, kCountedPipelines = 64;
constexpr uint64_t kKeys = 2048, kMembers = 16384, kMembersAtOnce = 128, kScores = 1'000'000'000;

constexpr uint64_t kSmallMemtable = 512U << 10U, kScriptBytes = 16U << 10U, kQueues = 64;
constexpr uint64_t kColdKeys = 8192, kColdValueBytes = 1024, kKeysInMemory = 1024;

std::string digits(uint64_t number) { return fmt::format("{:012}", number); }

std::vector<std::string> pipelines(size_t count, const std::function<Words()>& draw) {
  std::vector<std::string> all(count);
  for (std::string& pipeline : all) {
    for (size_t i = 0; i < kDepth; ++i) pipeline += test::request(draw());
  }
  return all;
}

// Each finds what those before it have left.
std::vector<std::function<Words()>> commands(Random& random, const std::string& value) {
  const auto below = [&random](uint64_t bound) { return digits(random.below(bound)); };
  return {
      [=] {
        return Words{"SET", "key:" + below(kKeys), value};
      },
      [=] {
        return Words{"GET", "key:" + below(kKeys)};
      },
      [=] {
        return Words{"INCR", "counter:" + below(kKeys)};
      },
      [=] {
        return Words{"HSET", "hash:" + below(kKeys), "field", value};
      },
      [] {
        return Words{"LPUSH", "list", "xxx"};
      },
      [] {
        return Words{"RPOP", "list"};
      },
      [=] {
        return Words{"SADD", "set", below(kScores)};
      },
      [] {
        return Words{"XADD", "stream", "*", "f", "xxx"};
      },
      [=] {
        return Words{"PFADD", "sketch", below(kScores)};
      },
      [=] {
        return Words{"ZRANK", "zset", below(kMembers)};
      },
      [&random] {
        const std::string index = std::to_string(random.below(kMembers));
        return Words{"ZRANGE", "zset", index, index};
      },
      [=] {
        return Words{"ZINCRBY", "zset", "1000", below(kMembers)};
      },
      [=] {
        return Words{"ZADD", "zset", below(kScores), "new" + below(kScores)};
      },
      [] {
        return Words{"ZPOPMIN", "zset"};
      },
  };
}

// The package is trained with these too. Each finds what fill() and fill_more() have left.
std::vector<std::function<Words()>> further_commands(Random& random, const std::string& value) {
  const auto below = [&random](uint64_t bound) { return digits(random.below(bound)); };
  const auto line = [](Words words) { return [words] { return words; }; };
  const auto on = [=](const char* name, const char* prefix, const Words& rest) {
    return [=] {
      Words words{name, prefix + below(kKeys)};
      words.insert(words.end(), rest.begin(), rest.end());
      return words;
    };
  };
  const std::string document =
      R"({"id":7,"name":"a \"b\"","tags":["x","y"],"size":{"n":1,"share":0.25},"text":")" + value + R"(","new":true})";
  return {
      on("SETEX", "key:", {"3600", value}),
      on("EXPIRE", "key:", {"3600"}),
      [=] {
        Words words{"MGET"};
        while (words.size() <= 10) words.push_back("key:" + below(kKeys));
        return words;
      },
      [&random] {
        return Words{"SCAN", std::to_string(random.below(uint64_t{1} << 46))};
      },
      on("HGET", "fields:", {"field"}),
      [&random] {
        return Words{"LINDEX", "list", std::to_string(random.below(kMembers))};
      },
      line({"SRANDMEMBER", "set"}),
      line({"SPOP", "set"}),
      [=] { return Words{"GEOSEARCH", "places", "FROMMEMBER", below(kKeys), "BYRADIUS", "5", "km"}; },
      line({"XADD", "capped", "MAXLEN", "~", "1000", "*", "f", "xxx"}),
      line({"XREADGROUP", "GROUP", "g", "c", "COUNT", "1", "STREAMS", "queue", ">"}),
      [&random] {
        return Words{"XACK", "queue", "g", fmt::format("0-{}", 1 + random.below(kMembers))};
      },
      on("JSON.SET", "document:", {"$", document}),
      on("JSON.GET", "filled:", {"$"}),
      on("JSON.NUMINCRBY", "filled:", {"$.size.n", "1"}),
      [=] {
        return Words{"BF.ADD", "filter", below(kScores)};
      },
  };
}

void fill_more(CountedNodes& nodes, Random& random, const std::string& value) {
  const auto for_keys = [&](const std::function<Words(const std::string&)>& make) {
    uint64_t next = 0;
    nodes.run(pipelines(kKeys / kDepth, [&] { return make(digits(next++)); }), kDepth);
  };
  for_keys([&](const std::string& number) { return Words{"HSET", "fields:" + number, "field", value}; });
  for_keys([&](const std::string& number) {
    return Words{"JSON.SET", "filled:" + number, "$", R"({"size":{"n":1,"share":0.25},"text":[")" + value + "\"]}"};
  });
  for_keys([&](const std::string& number) {
    return Words{"GEOADD", "places", "10." + std::to_string(random.below(kScores)), "50." + number.substr(8), number};
  });
  nodes.run(std::array{test::request({"XGROUP", "CREATE", "queue", "g", "0", "MKSTREAM"})}, 1);
  nodes.run(pipelines(2 * kMembers / kDepth, [] { return Words{"XADD", "queue", "0-*", "f", "xxx"}; }), kDepth);
  const Words deliver{"XREADGROUP", "GROUP", "g", "c", "COUNT", std::to_string(kMembersAtOnce),
                      "STREAMS",    "queue", ">"};
  nodes.run(pipelines(kMembers / kMembersAtOnce / kDepth, [&] { return Words(deliver); }), kDepth);
}

// Collections are too large for their compact forms, and no read or pop comes back empty.
void fill(CountedNodes& nodes, Random& random, const std::string& value) {
  uint64_t next = 0;
  nodes.run(pipelines(kKeys / kDepth, [&] { return Words{"SET", "key:" + digits(next++), value}; }), kDepth);
  for (const Words& head : {Words{"RPUSH", "list"}, {"SADD", "set"}, {"PFADD", "sketch"}, {"ZADD", "zset"}}) {
    const auto some = [&] {
      Words words = head;
      for (uint64_t i = 0; i < kMembersAtOnce; ++i) {
        if (head[0] == "ZADD") words.push_back(digits(random.below(kScores)));
        words.push_back(digits(next++));
      }
      return words;
    };
    next = 0;
    nodes.run(pipelines(kMembers / kMembersAtOnce / kDepth, some), kDepth);
  }
}

// The script has the length and the kind of work of those that job queues send.
std::function<Words()> load_script(CountedNodes& nodes, Random& random, const std::string& value) {
  const std::string text = "-- " + std::string(kScriptBytes, 'x') + R"(
    local job = cjson.decode(ARGV[1])
    local id = redis.call('INCR', KEYS[1])
    redis.call('HSET', KEYS[2], 'name', job.name, 'data', cjson.encode(job), 'id', tostring(id))
    return redis.call('EXISTS', KEYS[2]) == 1 and id or 0)";
  nodes.run(std::array{test::request({"SCRIPT", "LOAD", text})}, 1);
  return [&random, sha = server::lua::sha1_hex(text), job = R"({"name":"mail","text":")" + value + "\"}"] {
    const std::string tag = "{" + digits(random.below(kQueues)) + "}";
    return Words{"EVALSHA", sha, "2", tag + "id", tag + "job", job};
  };
}

// Values of 1 KB that do not shrink, in SSTables far larger than the cache.
std::function<Words()> fill_cold(CountedNodes& nodes, Random& random) {
  uint64_t next = 0;
  const auto set = [&] {
    std::string value(kColdValueBytes, '\0');
    for (char& byte : value) byte = static_cast<char>(random.next());
    return Words{"SET", "cold:" + digits(next++), value};
  };
  nodes.run(pipelines(kColdKeys / kDepth, set), kDepth);
  return [&random] { return Words{"GET", "cold:" + digits(random.below(kColdKeys - kKeysInMemory))}; };
}

void print_row(std::string_view name, bool forwarded, CountedNodes& nodes, const std::function<Words()>& draw) {
  nodes.run(pipelines(kWarmPipelines, draw), kDepth);
  const Counts counts = nodes.count(pipelines(kCountedPipelines, draw), kDepth);
  fmt::print("{},{},{},{},{}\n", name.empty() ? draw()[0] : std::string(name), forwarded ? "forwarded" : "local",
             kCountedPipelines * kDepth, counts.allocations, counts.log_bytes);
}

void print_counts(bool forwarded) {
  const uint32_t count = forwarded ? 2 : 1;
  SeededRandom random(1);
  const std::string value(64, 'x');
  CountedNodes nodes({.nodes = count});
  fill(nodes, random, value);
  for (const auto& draw : commands(random, value)) print_row({}, forwarded, nodes, draw);
  print_row({}, forwarded, nodes, load_script(nodes, random, value));

  CountedNodes cold({.nodes = count, .memtable_bytes = kSmallMemtable, .cold = true});
  print_row("GET-cold", forwarded, cold, fill_cold(cold, random));

  CountedNodes spread({.nodes = count, .ranges = 16 * count});
  uint64_t next = 0;
  spread.run(pipelines(kKeys / kDepth, [&] { return Words{"SET", "key:" + digits(next++), value}; }), kDepth);
  print_row("GET-16", forwarded, spread, [&] {
    for (;;) {
      const std::string key = "key:" + digits(random.below(kKeys));
      if (spread.is_forwarded(key) == forwarded) return Words{"GET", key};
    }
  });
}

void train_side_ways(size_t pipeline_count) {
  SeededRandom random(1);
  const std::string value(64, 'x');
  CountedNodes cold({.memtable_bytes = kSmallMemtable, .cold = true});
  cold.run(pipelines(2 * pipeline_count, fill_cold(cold, random)), kDepth);

  CountedNodes cache({.ranges = 4});
  cache.run(std::array{test::request({"CONFIG", "SET", "maxmemory", "1mb", "maxmemory-policy", "allkeys-lru"})}, 1);
  const auto set = [&] { return Words{"SET", "key:" + digits(random.below(kScores)), value}; };
  cache.run(pipelines(4 * pipeline_count, set), kDepth);
}

// The compiler optimizes `scripts/build tuned` for this. It sends the same commands in each run.
void train() {
  constexpr size_t kPipelines = 400;
  train_side_ways(kPipelines);
  for (const Layout& layout : {Layout{.ranges = 4}, Layout{.ranges = 4, .memtable_bytes = kSmallMemtable},
                               Layout{.nodes = 3, .copies = 3, .ranges = 6}}) {
    CountedNodes nodes(layout);
    SeededRandom random(1);
    const std::string value(64, 'x');
    fill(nodes, random, value);
    for (const auto& draw : commands(random, value)) {
      nodes.run(pipelines(kPipelines, draw), kDepth);
      for (size_t i = 0; i < kPipelines / 2; ++i) nodes.run(std::array{test::request(draw())}, 1);
    }
    fill_more(nodes, random, value);
    for (const auto& draw : further_commands(random, value)) nodes.run(pipelines(kPipelines / 2, draw), kDepth);
    nodes.run(pipelines(kPipelines / 2, load_script(nodes, random, value)), kDepth);
    const auto transaction = [&] {
      const std::string tag = "{" + digits(random.below(kKeys)) + "}";
      return test::request({"MULTI"}) + test::request({"SET", tag + "a", value}) + test::request({"INCR", tag + "b"}) +
             test::request({"HSET", tag + "c", "f", value}) + test::request({"EXEC"});
    };
    for (size_t i = 0; i < kPipelines; ++i) nodes.run(std::array{transaction() + transaction() + transaction()}, 15);
  }
}
}  // namespace
}  // namespace cairn::bench

int main(int argc, char** argv) {
  const bool trains = argc == 2 && std::string_view(argv[1]) == "--train";
  if (argc > 1 && !trains) {
    fmt::print(stderr, "the only argument of cairn-counts is --train\n");
    return 2;
  }
  try {
    if (trains) {
      cairn::bench::train();
      return 0;
    }
    fmt::print("command,way,commands,allocations,log_bytes\n");
    for (const bool forwarded : {false, true}) cairn::bench::print_counts(forwarded);
  } catch (const std::runtime_error& error) {
    fmt::print(stderr, "cairn-counts: {}\n", error.what());
    return 1;
  }
  return 0;
}
