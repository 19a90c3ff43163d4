// The JSON commands: their replies in both syntaxes of paths, their limits, and what a change writes.
#include <fmt/format.h>

#include <catch2/catch.hpp>

#include "server/commands/json/value.h"
#include "test/support/command_lines.h"

namespace cairn::server {
namespace json_test {

using test::SessionHarness;

// Returns a reply on one line, without the lengths of its strings.
std::string shown(const std::string& reply) {
  std::istringstream in(reply);
  std::string words;
  for (std::string line; std::getline(in, line);) {
    if (line.ends_with('\r')) line.pop_back();
    if (!line.starts_with('$') || line == "$-1") words += (words.empty() ? "" : " ") + (line == "$-1" ? "nil" : line);
  }
  return words;
}

// Each line has a command, an arrow, and the reply or its beginning if that ends in "...".
void run_script(SessionHarness& h, const std::string& script) {
  std::istringstream in(script);
  for (std::string line; std::getline(in, line);) {
    const size_t arrow = line.find(" -> ");
    if (arrow == std::string::npos) continue;
    const std::string got = shown(test::run_line(h, line.substr(0, arrow))), wanted = line.substr(arrow + 4);
    INFO(line);
    CHECK((wanted.ends_with("...") ? got.substr(0, wanted.size() - 3) + "..." : got) == wanted);
  }
}

void run_script(const std::string& script) {
  for (const uint32_t piece_bytes : {4096U, 6U}) {
    SessionHarness h;
    h.sink.is_whole = true;
    h.sink.rows.json_piece_bytes = piece_bytes;
    run_script(h, script);
  }
}

std::string repeated(const std::string& text, size_t count) {
  std::string all;
  while (count-- > 0) all += text;
  return all;
}

TEST_CASE("JSON.SET and JSON.GET answer in both syntaxes of paths") {
  run_script(R"(
    JSON.GET d -> nil
    JSON.SET d $.a 1 -> -ERR new objects must be created at the root
    JSON.SET d $ 1 XX -> nil
    JSON.SET d . {"a":2,"b":{"a":[4,5]},"c":"x"} NX -> +OK
    JSON.SET d $ 1 NX -> nil
    TYPE d -> +ReJSON-RL
    JSON.GET d $..a -> [2,[4,5]]
    JSON.GET d b.a[-1] -> 5
    JSON.GET d ["b"].a -> [4,5]
    JSON.GET d .a c -> {".a":2,"c":"x"}
    JSON.GET d .a $.c $.c $.no -> {".a":[2],"$.c":["x"],"$.no":[]}
    JSON.GET d .no -> -ERR Path '.no' does not exist
    JSON.GET d INDENT _ NEWLINE | SPACE ^ NOESCAPE .b -> {|_"a":^[|__4,|__5|_]|}
    JSON.GET d INDENT -> -ERR an argument is missing behind INDENT
    JSON.SET d $.b.n {} -> +OK
    JSON.GET d NEWLINE | .b.n -> {}
    JSON.SET d $.no.n 1 -> nil
    JSON.SET d $..no 1 -> -ERR wrong static path
    JSON.SET d $.b.a[2] 1 -> -ERR array index out of range
    JSON.SET d $.a 1 NXX -> -ERR unknown option 'NXX'
    JSON.SET d $.a 1 NX XX -> -ERR syntax error
    JSON.SET d $.a {"x": -> -ERR invalid JSON at byte 5...
    JSON.SET d $.a 1,2 -> -ERR invalid JSON at byte 1: more text follows
    EXPIRE d 100 -> :1
    JSON.SET d $ {"k":1,"j":2,"k":[3]} -> +OK
    TTL d -> :100
    JSON.GET d -> {"k":[3],"j":2}
    SET s 1 -> +OK
    JSON.SET s $ 1 -> -WRONGTYPE...
    GET d -> -WRONGTYPE...
    JSON.MGET d s none $.j -> *3 [2] nil nil
    JSON.MGET d .no -> *1 nil
    COPY d e -> :1
    JSON.FORGET e -> :1
    JSON.DEL d $.k -> :1
    JSON.DEL d $.* -> :1
    JSON.DEL d -> :0
    DBSIZE -> :1
  )");
}

TEST_CASE("numbers and strings of a document come back exactly") {
  run_script(R"(
    JSON.SET d $ [-9223372036854775808,18446744073709551615,18446744073709551616,-0,1.0,1E2,1e16,1.5e-7,0.00001] -> +OK
    JSON.GET d -> [-9223372036854775808,18446744073709551615,1.8446744073709552e19,-0.0,1.0,100.0,1e16,1.5e-7,0.00001]
    JSON.SET d $ [2.2250738585072011e-308,0.1234567890123456789,1.7976931348623157e308,1e-999] -> +OK
    JSON.GET d -> [2.225073858507201e-308,0.12345678901234568,1.7976931348623157e308,0.0]
    JSON.SET d $ 1e999 -> -ERR the JSON text has a number that is too large
    JSON.SET d $ "\u0000\n\"\\\/\u00e9\ud83d\ude00" -> +OK
    JSON.GET d -> "\u0000\n\"\\/é😀"
    JSON.STRLEN d -> :11
    JSON.SET d $ "\ud83d" -> -ERR invalid JSON...
    JSON.SET d $ {"i":9223372036854775807,"f":1.5,"s":"x"} -> +OK
    JSON.NUMINCRBY d $.* 1 -> [9223372036854775808,2.5,null]
    JSON.NUMMULTBY d $.* 2 -> -ERR numeric overflow
    JSON.NUMMULTBY d .f 1e308 -> -ERR result is not a number
    JSON.NUMMULTBY d .f 2 -> 5.0
    JSON.NUMINCRBY d .s 2 -> -ERR Path '.s' does not exist or not a number
    JSON.NUMINCRBY d .f "2" -> -ERR expected a number but found '"2"'
    JSON.TYPE d $.* -> *3 integer number string
    JSON.RESP d .f -> 5
    HELLO 3 -> %7...
    JSON.NUMINCRBY d .f 0.5 -> *1 ,5.5
    JSON.TYPE d $.s -> *1 *1 string
  )");
  SessionHarness h;
  CHECK(h({"JSON.SET", "d", "$", "\xEF\xBB\xBF {\r\n \"a\": 1\r\n}\r\n"}) == "+OK\r\n");
  CHECK(h({"JSON.SET", "d", "$", "\"\xff\""}).starts_with("-ERR invalid JSON"));
  CHECK(h({"JSON.SET", "d", "$.\xff", "1"}).contains("needs a name in UTF-8"));
  CHECK(h({"JSON.SET", "d", "$",
           std::string("\xFF\xFE"
                       "1\0",
                       4)})
            .contains("UTF-16"));
}

TEST_CASE("JSON.NUMPOWBY keeps integers exact") {
  run_script(R"(
    JSON.SET d $ {"i":3,"f":1.5,"s":"x","one":-1,"zero":0} -> +OK
    JSON.NUMPOWBY d .i 40 -> 12157665459056928801
    JSON.NUMPOWBY d .i 2 -> -ERR numeric overflow
    JSON.NUMPOWBY d .i 18446744073709551615 -> -ERR numeric overflow
    JSON.NUMPOWBY d .one 18446744073709551615 -> -1
    JSON.NUMPOWBY d .one 0.5 -> -ERR result is not a number
    JSON.NUMPOWBY d .zero -1 -> -ERR result is not a number
    JSON.NUMPOWBY d $.* 0 -> [1,1.0,null,1,1]
    JSON.SET d $ 4 -> +OK
    JSON.NUMPOWBY d . -1 -> 0.25
    JSON.NUMPOWBY d . 0.5 -> 0.5
  )");
}

TEST_CASE("JSON.MERGE changes every match, the inner ones first") {
  run_script(R"(
    JSON.SET d $ {"a":{"old":1,"a":{"l":[{"a":7}]}},"b":2} -> +OK
    JSON.MERGE d $..a {"new":1,"old":null} -> +OK
    JSON.GET d -> {"a":{"a":{"l":[{"a":{"new":1}}],"new":1},"new":1},"b":2}
    JSON.MERGE d $..a {"a":5} -> +OK
    JSON.GET d -> {"a":{"a":5,"new":1},"b":2}
  )");
}

TEST_CASE("with a legacy path a JSON command gives one answer or an error") {
  run_script(R"(
    JSON.ARRLEN d -> nil
    JSON.ARRLEN d $ -> -ERR could not perform this operation on a key that doesn't exist
    JSON.ARRPOP d -> -ERR could not perform this operation on a key that doesn't exist
    JSON.TYPE d $ -> nil
    JSON.DEBUG MEMORY d -> :0
    JSON.SET d $ {"a":[1,{"x":1,"y":2.0}],"b":{"a":[]},"s":"ab","t":true} -> +OK
    JSON.ARRAPPEND d ..a 7 -> :1
    JSON.ARRLEN d ..a -> :3
    JSON.ARRLEN d .s -> -WRONGTYPE wrong type of path value - expected array but found string
    JSON.ARRLEN d .a more -> -ERR unknown argument 'more'
    JSON.ARRINDEX d .a {"y":2,"x":1} -> :1
    JSON.ARRINDEX d .a 1.0 -> :-1
    JSON.ARRINDEX d .a 7 0 -1 -> :-1
    JSON.ARRINSERT d .s 0 1 -> -ERR Path '.s' does not exist or not an array
    JSON.ARRPOP d .a -> 7
    JSON.ARRPOP d .a first -> -ERR value is not an integer or out of range
    JSON.OBJLEN d -> :4
    JSON.OBJKEYS d .no -> nil
    JSON.TOGGLE d .t -> false
    JSON.STRAPPEND d .s "cd" -> :4
    JSON.STRAPPEND d .s 1 -> -ERR expected a JSON string but found '1'
    JSON.RESP d .b -> *3 +{ a *2 +[ :7
    JSON.TYPE d .no -> nil
  )");
}

TEST_CASE("a comparison in a filter holds if it does for any value") {
  run_script(R"script(
    JSON.SET d $ {"want":["x","b"],"l":[{"n":1,"t":["a"]},{"n":2,"t":["b","a"]},{"n":3,"t":["b",5]},{"n":4}]} -> +OK
    JSON.GET d $.l[?(@.t[*]=="a")].n -> [1,2]
    JSON.GET d $.l[?("a"!=@.t[*])].n -> [3,4]
    JSON.GET d $.l[?(@..*>3)].n -> [3,4]
    JSON.GET d $.l[?(@.t[0,1]=~"^a")].n -> [1,2]
    JSON.GET d $.l[?(@.t[*]==$.want[*])].n -> [2,3]
    JSON.DEL d $.l[?(@.t[*]!="a")] -> :2
    JSON.GET d $.l[*].n -> [1,2]
  )script");
}

TEST_CASE("filters of paths compare, match and nest") {
  run_script(R"script(
    JSON.SET d $ {"max":2,"p":"^b","l":[{"n":1,"s":"a.1","t":["x"]},{"n":2.5,"s":"B'"},{"s":"b","n":null}]} -> +OK
    JSON.GET d $.l[?(@.n<$.max)].s -> ["a.1"]
    JSON.GET d $.l[?(@.n!=1)].s -> ["B'","b"]
    JSON.GET d $.l[?@.n==null||@.n>=2.5&&!(@.t)].s -> ["B'","b"]
    JSON.GET d $.l[?(@.s=~"(?i)^b")].n -> [2.5,null]
    JSON.GET d $.l[?(@.s=~'\.\d')].n -> [1]
    JSON.GET d $.l[?(@.s=~$.p)].n -> [null]
    JSON.GET d $.l[?(@.s=='B\'')]['n',"s"] -> [2.5,"B'"]
    JSON.GET d $.l[?(@.t[?(@=="x")])].n -> [1]
    JSON.GET d $.l[2,0,-9,9].s -> ["b","a.1"]
    JSON.GET d $.l[?(@.s=~"(")] -> -ERR the pattern '(' is invalid...
    JSON.GET d $.l[?(@.n+1>2)] -> -ERR the path '$.l[?(@.n+1>2)]' needs a closing parenthesis at byte 9
    JSON.GET d $.l.length() -> -ERR the path...
    JSON.GET d $.l[::0] -> -ERR the path '$.l[::0]' needs a step above 0 at byte 7
    JSON.GET d $.. -> -ERR the path '$..' needs a name at byte 3
  )script");
}

TEST_CASE("JSON.MSET changes all its keys or none") {
  run_script(R"(
    JSON.MSET a $ {} b $.x 1 -> -ERR new objects must be created at the root
    JSON.MSET a $ {} b $ [ -> -ERR invalid JSON...
    JSON.MSET a $ {} a $..x 1 -> -ERR wrong static path
    JSON.MSET a $ {} b -> -ERR wrong number of arguments for 'json.mset' command
    DBSIZE -> :0
    JSON.MSET a $ {} b $ [1] a $.x 2 -> +OK
    JSON.MSET c $ {} c $.x[1] 2 -> nil
    JSON.MGET a b . -> *2 {"x":2} [1]
  )");
}

TEST_CASE("a document is refused beyond its depth, its size and the work of a path, and stays as it was") {
  SessionHarness h;
  const auto nested = [](size_t depth) { return repeated("[", depth) + repeated("]", depth); };
  const std::string too_deep = fmt::format("-{}\r\n", json::kTooDeep),
                    too_large = fmt::format("-{}\r\n", json::kTooLarge);
  CHECK(h({"JSON.SET", "d", "$", nested(129)}) == too_deep);
  CHECK(h({"JSON.SET", "d", "$", nested(128)}) == "+OK\r\n");
  CHECK(h({"JSON.ARRAPPEND", "d", "$" + repeated("[0]", 127), "[]"}) == too_deep);
  CHECK(h({"JSON.SET", "d", "$[0]", nested(128)}) == too_deep);
  CHECK(h({"JSON.GET", "d", "$" + repeated("..*", 12) + ".x"}).contains("too often"));
  CHECK(h({"JSON.GET", "d", "$" + repeated("[?@", 9) + repeated("]", 9)}).contains("at most 8 filters"));
  CHECK(h({"JSON.GET", "d", "$[?" + repeated("!", 5000) + "@]"}).contains("at most 32 parentheses"));
  CHECK(h({"JSON.GET", "d", "$" + repeated(".a", 40'000)}) == "-ERR a path may have 65536 bytes\r\n");
  CHECK(h({"JSON.GET", "d"}) == test::bulk(nested(128)));
  REQUIRE(h({"JSON.SET", "d", "$", repeated("[", 127) + repeated("0,", 130'000) + "0" + repeated("]", 127)}) ==
          "+OK\r\n");
  CHECK(h({"JSON.ARRLEN", "d", "$..*"}).contains("whose depths add up"));
  REQUIRE(h({"JSON.SET", "d", "$", R"(["a"])"}) == "+OK\r\n");
  CHECK(h({"JSON.GET", "d", "$[?@=~'" + repeated("\\PL", 200) + "']"}).contains("too often"));
  CHECK(h({"JSON.GET", "d", "$[?@=~'" + repeated("a", 1025) + "']"}) == "-ERR a pattern may have 1024 bytes\r\n");
  REQUIRE(h({"JSON.SET", "d", "$", "[" + repeated("0,", 999) + "0]"}) == "+OK\r\n");
  CHECK(h({"JSON.SET", "d", "$[*]", '"' + std::string(40'000, 'x') + '"'}) == too_large);
  CHECK(h({"JSON.SET", "d", "$[*]", '"' + std::string(4'000'000, 'x') + '"'}) == too_large);
  CHECK(test::rows_of(h) == 1);
}

TEST_CASE("a small change of a large document writes little, and a read of one item reads little") {
  SessionHarness h;
  const std::string item = R"({"n":1,"text":")" + std::string(90, 'x') + "\"}";
  REQUIRE(h({"JSON.SET", "d", "$",
             R"({"s":")" + std::string(200'000, 's') + R"(","l":[)" + repeated(item + ",", 10'000) + "0]}"}) ==
          "+OK\r\n");
  for (const char* line :
       {"JSON.NUMINCRBY d $.l[5000].n 1", "JSON.ARRAPPEND d $.l 1", "JSON.ARRINSERT d $.l 77 1", "JSON.ARRPOP d $.l 0",
        R"(JSON.STRAPPEND d $.s "x")", "JSON.SET d $.new 1", "JSON.GET d $.l[-3]"}) {
    INFO(line);
    CHECK(test::work_of(h, line) < 600);
    CHECK(h.sink.rows.effect_bytes < 6500);
  }
  const size_t rows = test::rows_of(h);
  for (int i = 0; i < 1000; ++i) h({"JSON.ARRINSERT", "d", "$.l", "4000", item});
  CHECK(test::rows_of(h) < rows + 60);  // Runs that split in the middle stay at least half full.
}

TEST_CASE("a JSON document supports DUMP, RESTORE, COPY, RENAME, expiry and DEL") {
  SessionHarness h;
  h.sink.is_whole = true;
  const std::string text = "[" + repeated(R"({"a":"0123456789"},)", 500) + "0]";
  REQUIRE(h({"JSON.SET", "d", "$", text}) == "+OK\r\n");
  const std::string reply = h({"DUMP", "d"}),
                    payload = reply.substr(reply.find('\n') + 1, reply.size() - reply.find('\n') - 3);
  CHECK(h({"RESTORE", "r", "5000", payload}) == "+OK\r\n");
  run_script(h, R"(
    COPY r c -> :1
    RENAME c e -> +OK
    PTTL e -> :5000
    OBJECT ENCODING e -> raw
    DEL d -> :1
  )");
  CHECK(h({"JSON.GET", "e"}) == test::bulk(text));
  h.sink.rows.now += 5000;
  run_script(h, "JSON.MGET e r $ -> *2 nil nil");
  CHECK(test::rows_of(h) == 0);
}

TEST_CASE("the Bloom commands answer as RedisBloom does") {
  run_script(R"(
    BF.EXISTS f a -> :0
    BF.CARD f -> :0
    BF.INFO f -> -ERR not found
    BF.INSERT f NOCREATE ITEMS a -> -ERR not found
    BF.ADD f a -> :1
    BF.MADD f a b -> *2 :0 :1
    BF.MEXISTS f b c -> *2 :1 :0
    BF.INFO f -> *10 +Capacity :100 +Size :256 +Number of filters :1 +Number of items inserted :2 +Expansion rate :2
    BF.INFO f items -> *1 :2
    BF.INFO f itemz -> -ERR unknown option 'itemz'
    TYPE f -> +MBbloom--
    BF.RESERVE f 0.1 10 -> -ERR item exists
    BF.RESERVE g 1 10 -> -ERR error rate must be in the range [1e-15, 1)
    BF.RESERVE g 0.1 0 -> -ERR capacity must be in the range [1, 1073741824]
    BF.RESERVE g 0.1 2 EXPANSON 2 -> -ERR unknown option 'EXPANSON'
    BF.RESERVE g 0.1 2 EXPANSION 2 NONSCALING -> -ERR Nonscaling filters cannot expand
    BF.INSERT g CAPACITY 2 NONSCALIN ITEMS a -> -ERR unknown option 'NONSCALIN'
    BF.INSERT g CAPACITY 2 NONSCALING -> -ERR wrong number of arguments for 'bf.insert' command
    BF.INSERT g CAPACITY 2 NONSCALING ITEMS a b ITEMS -> *3 :1 :1 -ERR non scaling filter is full
    BF.INFO g EXPANSION -> *1 nil
    BF.RESERVE huge 1e-15 1073741824 -> +OK
    BF.RESERVE loose 0.999 1 NONSCALING -> +OK
    BF.SCANDUMP f 0 -> -ERR Cairn's Bloom filters...
    JSON.GET f -> -WRONGTYPE...
    HELLO 3 -> %7...
    BF.MEXISTS f b c -> *2 #t #f
  )");
}

TEST_CASE("a Bloom filter forgets no item, and keeps its rate of false hits while it grows") {
  const std::string reserve =
      GENERATE("BF.RESERVE f 0.01 20000 NONSCALING", "BF.RESERVE f 0.01 100", "BF.RESERVE f 0.01 1000 EXPANSION 1");
  SessionHarness h;
  REQUIRE(test::run_line(h, reserve) == "+OK\r\n");
  const auto ones = [&](const char* command, const char* key, int first) {
    size_t count = 0;
    for (int batch = first; batch < first + 20'000; batch += 500) {
      std::vector<std::string> words{command, key};
      for (int i = batch; i < batch + 500; ++i) words.push_back(std::to_string(i));
      h.sink.rows.cold = batch % 5000 == 0;
      h.sink.rows.cool();
      count += static_cast<size_t>(std::ranges::count(h(words), '1'));
    }
    return count;
  };
  const size_t added = ones("BF.MADD", "f", 0);
  CHECK(h({"BF.CARD", "f"}) == fmt::format(":{}\r\n", added));
  const std::string reply = h({"DUMP", "f"});
  REQUIRE(h({"RESTORE", "g", "0", reply.substr(reply.find('\n') + 1, reply.size() - reply.find('\n') - 3)}) ==
          "+OK\r\n");
  CHECK(ones("BF.MEXISTS", "g", 0) == 20'000);
  CHECK(ones("BF.MEXISTS", "g", 1'000'000) <= 220);
}

}  // namespace json_test
}  // namespace cairn::server
