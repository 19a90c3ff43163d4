// What the engine promises beyond Redis. test/process/commands/run_random_scripts.py compares the replies with those of
// Redis.
#include <fmt/format.h>

#include <catch2/catch.hpp>
#include <string>

#include "server/lua/vm/engine.h"

using namespace cairn::server;

namespace {
constexpr uint64_t kLuaLoopSteps = 300'000;
constexpr uint64_t kLuaManySteps = 2'000'000'000;

// Answers every command with 1, and stops the run at the command "stop".
struct LuaTestHost final : lua::Host {
  bool call(lua::Words argv, int, std::string& reply) override {
    commands.emplace_back(argv[0]);
    reply += ":1\r\n";
    return argv[0] != "stop";
  }
  bool spend(uint64_t more) override { return (steps += more) <= steps_max; }
  size_t memory_limit() const override { return memory_max; }
  void log(int, std::string_view) override {}
  std::string check_command(lua::Words) override { return {}; }
  uint64_t random() override { return 7; }

  size_t memory_max = lua::kMemoryLimitMin;
  uint64_t steps_max = 0;
  uint64_t steps = 0;
  std::vector<std::string> commands;
  lua::Outcome outcome = lua::Outcome::kReplied;
  std::string out;
};

LuaTestHost run_lua(std::string_view text, uint64_t steps_max = kLuaLoopSteps, std::string_view function = {}) {
  LuaTestHost host;
  host.steps_max = steps_max;
  RespWriter reply(host.out, 2);
  host.outcome = lua::run_lua_program({text, lua::sha1_hex(text), function}, {}, {}, host, reply);
  return host;
}

// Each calls `f`, and then a command that shows that the run went on.
auto lua_catchers() {
  return Catch::Generators::values<std::string>(
      {"pcall(f) redis.call('after')", "xpcall(f, function() redis.call('after') end) redis.call('after')",
       "xpcall(error, f) redis.call('after')", "coroutine.resume(coroutine.create(f)) redis.call('after')",
       "pcall(coroutine.wrap(function() pcall(f) end)) redis.call('after')", "load(f) redis.call('after')"});
}
}  // namespace

TEST_CASE("a script may begin with a UTF-8 byte order mark, and UTF-16 is refused by name") {
  CHECK(run_lua("\xEF\xBB\xBF#!lua\r\nreturn 1\r\n").out == ":1\r\n");
  CHECK(*lua::compile_script_and_get_flags("\xEF\xBB\xBF#!lua flags=no-writes\r\nreturn 1") == lua::kNoWrites);
  CHECK(lua::load_library_for_validation("\xEF\xBB\xBF#!lua name=a\r\nredis.register_function('f', function() end)")
            ->name == "a");
  CHECK(lua::compile_script_and_get_flags("\xFF\xFEr").error().message.contains("UTF-16"));
  CHECK(lua::load_library_for_validation("\xFF\xFE#").error().message.contains("UTF-16"));
}

TEST_CASE("a script is stopped wherever it spends its time") {
  const std::string script = GENERATE(
      "while true do end", "while true do coroutine.wrap(function() end)() end",
      "return ('a'):rep(40):find(('a*'):rep(40) .. 'b')", "return ('a'):rep(1e5):find(('a'):rep(5e4) .. 'b', 1, true)",
      "return #('a'):rep(2e7)", "local s = 'a' for i = 1, 24 do s = s .. s end", "table.insert({}, -2^31, 1)",
      "local t = {} for i = 1, 40 do t = {t, t} end return t",
      "local t = {} for i = 1, 40 do t = {t, t} end cjson.encode(t)",
      "local t = {} for i = 1, 15 do t = {t, t, t, t} end cmsgpack.pack(t)",
      "cjson.encode_sparse_array(false, 0) cjson.encode{[2^30] = 1}",
      "loadstring('return ' .. ('a or '):rep(5000) .. 1)");
  INFO(script);
  const LuaTestHost host = run_lua(script);
  CHECK(host.outcome == lua::Outcome::kStopped);
  CHECK(host.out.empty());
}

TEST_CASE("a script cannot catch SCRIPT KILL or running out of memory") {
  const std::string catcher = GENERATE(lua_catchers());
  INFO(catcher);
  const auto run_with = [&](const std::string& body, uint64_t steps_max) {
    const LuaTestHost host = run_lua("local function f() " + body + " end " + catcher, steps_max);
    CHECK((host.commands.empty() || host.commands == std::vector<std::string>{"stop"}));
    return host.outcome;
  };
  CHECK(run_with("while true do end", kLuaLoopSteps) == lua::Outcome::kStopped);
  CHECK(run_with("redis.pcall('stop')", kLuaLoopSteps) == lua::Outcome::kStopped);
  CHECK(run_with("return ('a'):rep(1e8)", kLuaManySteps) == lua::Outcome::kRefused);
}

TEST_CASE("garbage does not count against the memory of a script") {
  const std::string keep = "local kept = {} for i = 1, 45 do kept[i] = ('a'):rep(2^20 + i) end ";
  CHECK(run_lua(keep + "for i = 1, 100 do local s = ('b'):rep(2^18 + i) end return #kept", kLuaManySteps).out ==
        ":45\r\n");
  CHECK(run_lua(keep + "return #kept", kLuaManySteps).out == ":45\r\n");
  CHECK(run_lua(keep + "for i = 1, 25 do kept[-i] = ('b'):rep(2^20 + i) end", kLuaManySteps)
            .out.starts_with("-ERR the script needs more than"));
}

TEST_CASE("the host decides how much memory a script may use") {
  const std::string text = "local kept = {} for i = 1, 100 do kept[i] = ('a'):rep(2^20 + i) end return #kept";
  LuaTestHost host;
  host.steps_max = kLuaManySteps;
  host.memory_max = GENERATE(size_t{80} << 20, size_t{120} << 20);
  RespWriter reply(host.out, 2);
  (void)lua::run_lua_program({text, lua::sha1_hex(text), {}}, {}, {}, host, reply);
  CHECK_THAT(host.out,
             Catch::StartsWith(host.memory_max > (100U << 20) ? ":100" : "-ERR the script needs more than 83886080"));
}

TEST_CASE("a script leaves nothing for the next one") {
  const std::string witness =
      "return cjson.encode{1/3, ('a'):upper(), rawget(_G, 'x') or string.x or 0, collectgarbage('setpause', 200), "
      "math.random(1000), #KEYS}";
  const std::string before = run_lua(witness).out;
  REQUIRE(before.starts_with("$"));
  run_lua(GENERATE("x = 1", "rawset(_G, 'x', 1)", "string.x = 1", "getmetatable('').__index.upper = string.lower",
                   "getmetatable('').__index = {}", "select(2, pairs(string)).x = 1",
                   "getmetatable(string).__index.x = 1", "setmetatable(string, {__index = {x = 1}})",
                   "setmetatable({}, {__newindex = _G}).x = 1", "cjson.encode_number_precision(2)",
                   "collectgarbage('setpause', 1)", "math.randomseed(1)", "KEYS[1] = 1", "loadstring('x = 1')()"));
  CHECK(run_lua(witness).out == before);
}

TEST_CASE("deep recursion in a script is an error and no crash") {
  const std::string script =
      GENERATE("local function f() return 1 + f() end f()", "local function f() ('a'):gsub('a', f) end f()",
               "local function f() coroutine.wrap(f)() end f()", "return ('a'):rep(1e5):find(('a?'):rep(1e5))",
               "cjson.decode_max_depth(1e9) cjson.decode(('['):rep(1e6))", "cmsgpack.unpack(('\\145'):rep(1e6))",
               "cjson.encode_max_depth(1e9) local t = {} t[1] = t cjson.encode(t)", "local t = {} t[1] = t return t",
               "assert(loadstring(('('):rep(1e5)))", "unpack({}, -2^31, 2^31 - 1)",
               "assert(loadstring(string.dump(function() end)))");
  INFO(script);
  const LuaTestHost host = run_lua(script, kLuaManySteps);
  CHECK(host.outcome == lua::Outcome::kReplied);
  CHECK(host.out.contains("-ERR "));
}

TEST_CASE("a script's step count is the same with and without a cached compilation") {
  const std::string script = "local t = {} for i = 1, 100 do t[i] = redis.call('get', 'key' .. i) end return t";
  const uint64_t first = run_lua(script).steps;
  CHECK(run_lua(script).steps == first);
}

TEST_CASE("a library keeps its upvalues when the host stops a call") {
  const std::string text =
      "#!lua name=counter\nlocal n = 0\n"
      "redis.register_function{function_name = 'count', callback = function() n = n + 1 return n end, "
      "flags = {'no-writes'}}\n"
      "redis.register_function('wait', function() redis.call('stop') end)";
  const auto library = lua::load_library_for_validation(text);
  REQUIRE(library);
  CHECK(library->name == "counter");
  CHECK(library->functions.at(0).flags == lua::kNoWrites);
  run_lua("return ('a'):rep(1e8)");  // a new state, which has room for the library
  CHECK(run_lua(text, kLuaLoopSteps, "count").out == ":1\r\n");
  CHECK(run_lua(text, kLuaLoopSteps, "wait").outcome == lua::Outcome::kStopped);
  CHECK(run_lua(text, kLuaLoopSteps, "count").out == ":2\r\n");
  CHECK(lua::load_library_for_validation("#!lua name=slow\nwhile true do end")
            .error()
            .message.ends_with("FUNCTION LOAD timeout"));
}

// Lua 5.1 itself hashes only every fifth byte of these strings, so all of them would have one hash. Tables iterate over
// the keys of one chain in an order that depends only on their insertion.
TEST_CASE("long strings that differ only in their middle have different hashes") {
  const auto order_of = [](const std::string& letters) {
    return run_lua(
               "local t, order = {}, '' for i = 1, 20 do "
               "t[string.rep('x', 76) .. string.sub('" +
               letters +
               "', i, i) .. string.rep('x', 73)] = i end "
               "for _, i in pairs(t) do order = order .. i .. ' ' end return order")
        .out;
  };
  CHECK_THAT(order_of("abcdefghijklmnopqrst"), Catch::StartsWith("$51"));
  CHECK(order_of("abcdefghijklmnopqrst") != order_of("ABCDEFGHIJKLMNOPQRST"));
}

TEST_CASE("a number in a concatenation has the digits that printf gives it") {
  const double number = GENERATE(0.0, -0.0, 7.0, -7.0, 0.1, 1.0 / 3, 99999999999999.0, 1e14, 123456789012345678.0, 1e-5,
                                 -1.7976931348623157e308, 2.2250738585072014e-308);
  const std::string text = fmt::format("<{:.14g}>", number);
  CHECK(run_lua(fmt::format("return '<' .. tonumber('{}') .. '>'", number)).out ==
        fmt::format("${}\r\n{}\r\n", text.size(), text));
  CHECK(run_lua("return 1 / 0 .. ' ' .. -1 / 0 .. string.format(' %.14g %5.1f %x', 0.5, 2, 255)").out ==
        "$21\r\ninf -inf 0.5   2.0 ff\r\n");
}

TEST_CASE("equal long strings stay one string while the garbage collector runs") {
  const std::string script =
      "local kept, pad = {}, string.rep('x', 40) "
      "for i = 1, 300000 do local n = i * 7919 % 5003 local name = pad .. n .. pad "
      "if kept[i % 97] and kept[i % 97][2] ~= pad .. kept[i % 97][1] .. pad then return i end "
      "kept[i % 97] = {n, name} end return 0";
  CHECK(run_lua(script, kLuaManySteps).out == ":0\r\n");
}

TEST_CASE("table.sort without a function gives what Lua's own algorithm gives") {
  const std::string element = GENERATE(
      "math.random(-50, 50)", "math.random() * 1e300", "({1 / 0, -1 / 0, 0, -1 / (1 / 0), 1})[math.random(5)]",
      "string.char(math.random(0, 255), math.random(0, 1)):rep(math.random(0, 3))", "tostring(math.random(1000))",
      "i == 7 and 0 / 0 or math.random(9)", "i == 7 and 'text' or i", "i == 7 and 1 or 'text'");
  const std::string text = "for length = 0, 60 do local a, b = {}, {} for i = 1, length do a[i] = " + element + R"(
      b[i] = a[i] end
      if pcall(table.sort, a) ~= pcall(table.sort, b, function(x, y) return x < y end) then return -length end
      for i = 1, length do if tostring(a[i]) ~= tostring(b[i]) then return length end end
    end return 'same')";
  INFO(element);
  CHECK(run_lua(text, kLuaManySteps).out == "$4\r\nsame\r\n");
}

TEST_CASE("table.sort of plain values is charged while it runs") {
  const std::string element = GENERATE("i * 7919 % 5003", "tostring(i * 7919 % 5003)");
  const std::string fill = "local t = {} for i = 1, 5000 do t[i] = " + element + " end ";
  const uint64_t steps = run_lua(fill, kLuaManySteps).steps;
  const LuaTestHost host = run_lua(fill + "redis.call('before') table.sort(t) redis.call('after')", steps + 150'000);
  CHECK(host.outcome == lua::Outcome::kStopped);
  CHECK(host.commands == std::vector<std::string>{"before"});
}
