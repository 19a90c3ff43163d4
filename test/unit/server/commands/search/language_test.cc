// Definitions, terms, queries and pipelines of the FT commands, on documents in memory.
#include <catch2/catch.hpp>

#include <fmt/format.h>

#include "base/random.h"
#include "base/text.h"
#include "server/commands/search/index_info.h"
#include "server/commands/search/text.h"
#include "server/resp/reply_parser.h"
#include "test/unit/server/commands/search/hashes.h"

namespace cairn::server::search {
namespace {

using namespace std::string_literals;
using Cases = std::initializer_list<std::pair<std::string_view, std::string_view>>;

// A reply on one line: [an array], {a map}, <a set>, nil.
std::string shown(std::string_view& reply) {
  ReplyHead head;
  if (read_reply_head(reply, head) != ReplyState::kComplete) return "damaged";
  reply.remove_prefix(head.bytes);
  if (head.type == ':') return std::to_string(head.number);
  if (head.type == '_' || head.number < 0) return "nil";
  const size_t kind = std::string_view("*%~").find(head.type);
  if (kind == std::string_view::npos) return std::string(head.text);
  std::string text(1, "[{<"[kind]);
  for (uint64_t child = 0; child < head.children; ++child) text.append(child > 0 ? " " : "").append(shown(reply));
  return text + "]}>"[kind];
}

std::string shown_whole(std::string_view reply) {
  const std::string text = shown(reply);
  return reply.empty() ? text : "too long";
}

Result<Definition> created(std::string_view words) {
  return parse_definition(split_at("FT.CREATE i "s.append(words), ' '));
}

std::string repeated_text(std::string_view text, size_t times) {
  std::string all;
  while (times-- > 0) all += text;
  return all;
}

struct Shop {
  Definition index =
      created(
          "SCHEMA tags AS t TAG INDEXEMPTY INDEXMISSING tags AS exact TAG CASESENSITIVE SEPARATOR ; n NUMERIC "
          "g GEO w TEXT INDEXEMPTY v TEXT o NUMERIC SORTABLE NOINDEX")
          .value();
  std::vector<TestHash> hashes = {
      {"a", {{"tags", "Red, dark blue"}, {"n", "5"}, {"g", "13.4,52.5"}, {"w", "The quick, brown Fox"}, {"o", "2"}}},
      {"b", {{"tags", "red"}, {"n", "-0"}, {"g", "2.35 48.86"}, {"w", "fox of brown ÄRGER"}, {"v", "e\\-mail"}}},
      {"c", {{"tags", "a@b.c,,x*"}, {"n", "1.50"}, {"w", ""}, {"v", "quick"}, {"o", "none"}}},
      {"d", {{"other", "7"}}},
      {"e", {{"tags", "red"}, {"n", "five"}}},
      {"f", {{"tags", "red"}, {"g", "0,90"}}}};

  // Words are separated by semicolons.
  Result<std::shared_ptr<const SearchRequest>> parsed(std::string_view command, std::string_view words) const {
    return SearchRequest::parse(index, split_at(fmt::format("FT.{};i;{}", command, words), ';'));
  }
  std::string ask(std::string_view command, std::string_view words, int proto = 2) {
    const auto question = parsed(command, words);
    if (!question) return question.error().message;
    const std::string whole = answer(**question, hashes, hashes.size(), false, proto);
    return whole == answer(**question, hashes, 1, true, proto) ? shown_whole(whole) : "index and scan differ";
  }
  void expect(std::string_view command, std::string_view behind, Cases cases) {
    for (const auto& [words, reply] : cases) {
      INFO(words.substr(0, 200));
      CHECK(ask(command, std::string(words).append(behind)) == reply);
    }
  }
};

TEST_CASE("FT.CREATE takes what clients send, and a definition is stored as it was") {
  Definition index =
      created(
          "on hash PREFIX 2 a: b: SCORE 1.0 STOPWORDS 2 Zu ab NOHL SCOPE GLOBAL SCHEMA m AS e TAG SEPARATOR | "
          "UNIQUE tag TAG SORTABLE UNF unique NUMERIC w TEXT WEIGHT 1.0 NOINDEX weight GEO")
          .value();
  index.id = 7;
  CHECK(Definition::decode(index.encode())->inert == index.inert);
  index.clear_inert_options();
  index.folding = CaseFolding::kFixedTable;  // Only then the first format can express it.
  CHECK(index.encode() ==
        "\1\7\0\0\0\1i\1\2\2a:\2b:\1\2\2ab\2zu\5\1m\1e\0|\x40\3tag\3tag\0,\6\6unique\6unique\1,\0"
        "\1w\1w\3,\x08\6weight\6weight\2,\0"s);
  CHECK(Definition::decode(index.encode()) == index);
  CHECK(Definition::decode(Definition{.id = 1}.encode()) == Definition{.id = 1});
  for (size_t bytes = 0; bytes < index.encode().size(); ++bytes)
    REQUIRE(!Definition::decode(index.encode().substr(0, bytes)));
  CHECK((index.has_prefix_matching("b:1") && !index.has_prefix_matching("c:1")));
  CHECK((is_term_of_unique_field(index, word_or_tag_term(0, "x")) &&
         !is_term_of_unique_field(index, term_for_missing_field(0)) &&
         !is_term_of_unique_field(index, word_or_tag_term(1, "x"))));

  for (const auto& [words, message] :
       Cases{{"ON XML SCHEMA a TAG", "ERR unknown argument 'XML'"},
             {"TEMPORARY 5 SCHEMA a TAG", "ERR Cairn does not support TEMPORARY"},
             {"LANGUAGE Chinese SCHEMA a TEXT",
              "ERR Cairn does not support LANGUAGE chinese; it finds only words that blanks or punctuation separate"},
             {"SCHEMA a TAG v GEOSHAPE", "ERR Cairn does not support GEOSHAPE fields"},
             {"SCHEMA a TEXT PHONETIC dm:en", "ERR Cairn does not support PHONETIC"},
             {"SCHEMA a TAG b AS a GEO", "Duplicate field in schema - 'a'"},
             {"SCOPE GLOBAL ASYNC SCHEMA a TAG UNIQUE", "ERR UNIQUE needs SCOPE GLOBAL without ASYNC"},
             {"SCOPE GLOBAL SCHEMA a GEO UNIQUE", "ERR UNIQUE needs an indexed TAG or NUMERIC field"},
             {"SCOPE GLOBAL SCHEMA a TEXT", "ERR a TEXT field in a global index needs SCOPE GLOBAL ASYNC"},
             {"PREFIX 9 a SCHEMA a TAG", "ERR an argument is missing behind 'TAG'"},
             {"SCHEMA", "ERR an index needs a SCHEMA with at least one field"},
             {"a\r\nb", "ERR unknown argument 'a??b'"}}) {
    const auto refused = created(words);
    CHECK((refused ? "" : refused.error().message) == message);
  }
}

TEST_CASE("FT.INFO has the shapes that clients read") {
  const Definition index = created("SCHEMA a AS b TAG SORTABLE").value();
  const IndexFigures figures{.documents = 3, .share_built = 0.5};
  const std::string info = shown_whole(build_ft_info_reply(index, figures, 3));
  CHECK(info.starts_with(
      "{index_name i index_options [] index_definition {key_type HASH prefixes [] default_score 1} attributes "
      "[{identifier a attribute b type TAG SEPARATOR , flags [SORTABLE]}] num_docs 3 max_doc_id 0 "));
  CHECK(info.contains(" hash_indexing_failures 0 indexing 1 percent_indexed 0.5 gc_stats {"));
  CHECK(info.ends_with(
      "Index Errors {indexing failures 0 last indexing error N/A last indexing error key N/A background indexing "
      "status OK} scope LOCAL lag_ms 0 aliases [] vector_search exact}"));
  CHECK(shown_whole(build_ft_info_reply(index, figures, 2))
            .contains("attributes [[identifier a attribute b type TAG SEPARATOR , SORTABLE]]"));
}

TEST_CASE("an index field in the second format keeps its old JSONPath comparison of several values") {
  Definition index = created(R"(ON JSON SCHEMA $[?(@.t[*]=="x")].n AS n TAG $[?(@.t[0]=="x")].n AS m TAG)").value();
  TestHash document = TestHash::of_json("a", R"([{"n":"one","t":["x"]},{"n":"two","t":["y","x"]}])");
  CHECK(extract_document_terms(*Definition::decode(index.encode()), document).terms ==
        std::vector{"\0\1one"s, "\0\1two"s, "\1\1one"s});
  index.fields[0].compares_several = false;
  REQUIRE(index.encode()[0] == 2);
  const Definition altered = alter_definition(*Definition::decode(index.encode()),
                                              split_at(R"(FT.ALTER i SCHEMA ADD $[?(@.t[*]=="y")].n AS k TAG)", ' '))
                                 .value();
  CHECK(extract_document_terms(*Definition::decode(altered.encode()), document).terms ==
        std::vector{"\0\1one"s, "\1\1one"s, "\2\1two"s});
}

TEST_CASE_METHOD(Shop, "the index terms of a document have fixed bytes") {
  CHECK(extract_document_terms(index, hashes[1]).terms ==
        std::vector{"\0\1red"s, "\1\1red"s, "\2\1\x80\0\0\0\0\0\0\0"s,
                    number_term(3, GeoPoint{2.35, 48.86}.to_zset_score()), "\4\1brown"s, "\4\1fox"s, "\4\1ärger"s,
                    "\5\1e-mail"s});
  CHECK(extract_document_terms(index, hashes[3]).terms == std::vector{"\0"s});
  CHECK(extract_document_terms(index, hashes[4]).failure == "'n' is not a number");
  CHECK(word_or_tag_term(0, repeated_text("a", 254)).size() == 256);
  CHECK(word_or_tag_term(0, repeated_text("a", 1'000'000)).substr(255) ==
        "a\xcd\xc7\x6e\x5c\x99\x14\xfb\x92\x81\xa1\xc7\xe2\x84\xd7\x3e\x67");
  std::string text = "AZ ÀÞ× ŁŸŽİ ΆΣς ЁЯ Ệ \xC3 \xE1\xB8";
  fold_case(text, CaseFolding::kFixedTable);
  CHECK(text == "az àþ× łÿžİ άσσ ёя ệ \xC3 \xE1\xB8");
}

TEST_CASE_METHOD(Shop, "an index keeps the way to fold case with which it was made") {
  // Level 19 has stored these bytes for the same command.
  const Definition old =
      Definition::decode(from_hex("010000000001690000010104c68f6c69020174017400580001770177032c00").value()).value();
  const Definition present =
      parse_definition(split_at("FT.CREATE i STOPWORDS 1 ƏLI SCHEMA t TAG SEPARATOR X w TEXT", ' ')).value();
  CHECK(old.folding == CaseFolding::kFixedTable);
  CHECK(Definition::decode(present.encode())->folding == CaseFolding::kUnicode);
  hashes = {{"a", {{"t", "ȺẞXἈς\xFF"}, {"w", "əli ƘASA"}}}};
  CHECK(extract_document_terms(old, hashes[0]).terms == std::vector{"\0\1Ⱥẞ"s, "\0\1Ἀσ\xFF"s, "\1\1Ƙasa"s, "\1\1əli"s});
  CHECK(extract_document_terms(present, hashes[0]).terms == std::vector{"\0\1ἀσ\xFF"s, "\0\1ⱥß"s, "\1\1ƙasa"s});
  index = old;
  expect("SEARCH", ";NOCONTENT", {{"@t:{Ⱥẞ} ƘASA", "[1 a]"}, {"ƙasa", "[0]"}});
  index = present;
  expect("SEARCH", ";NOCONTENT", {{"@t:{Ⱥẞ} ƘASA", "[1 a]"}, {"@t:{ⱥß} ƙas* Əli", "[1 a]"}});
}

TEST_CASE_METHOD(Shop, "a backslash in a tag escapes only punctuation and blanks") {
  hashes = {{"with", {{"tags", R"(CORP\anna)"}}}, {"without", {{"tags", "CORPanna,a_b c"}}}};
  expect("SEARCH", ";NOCONTENT",
         {{R"(@t:{CORP\anna})", "[1 with]"},
          {R"(@t:{"CORP\anna"})", "[1 with]"},
          {R"(@t:{CORP\\anna})", "[1 with]"},
          {R"(@t:{a\_b\ c})", "[1 without]"}});
}

TEST_CASE_METHOD(Shop, "DIALECT 1 binds operators in its own order, and is the default") {
  hashes = {{"a", {{"w", "red wine"}, {"v", "dry"}, {"n", "1"}}},
            {"b", {{"w", "red carpet"}, {"v", "wine"}, {"n", "2"}}},
            {"c", {{"w", "white wine"}, {"n", "3"}}}};
  const std::tuple<std::string, std::string_view, std::string_view> cases[] = {
      {"@w:red wine", "[1 a]", "[2 a b]"},
      {"@w:white | wine", "[2 a c]", "[3 a b c]"},
      {"-red wine", "[1 c]", "[1 c]"},
      {"-dry red", "[2 b c]", "[1 b]"},
      {"@n:[1 1] @n:[1 2] | @n:[3 3]", "[1 a]", "[2 a c]"},
      {"red carpet | white wine", "[2 b c]", "[2 b c]"},
      {"@w:red wi* @n:[2 2]", "[1 b]", "[1 b]"}};
  for (const auto& [query, first, second] : cases) {
    expect("SEARCH", ";NOCONTENT", {{query + ";DIALECT;1", first}, {query + ";DIALECT;2", second}, {query, first}});
  }
  CHECK(ask("SEARCH", "@w:red | @v:dry;DIALECT;1").starts_with("ERR Cairn does not support a TEXT field within"));
}

TEST_CASE("a definition with JSON, a filter and a vector is stored as it was") {
  const Definition index =
      created("ON JSON FILTER @a!='x' SCHEMA $.a AS a TAG $.v VECTOR HNSW 6 TYPE FLOAT64 DIM 3 DISTANCE_METRIC IP")
          .value();
  CHECK(index.encode() == "\2\0\0\0\0\1i\0\0\0\2\3$.a\1a\0,\x80\3$.v\3$.v\4,\0\3\0\0\0\x08\1\1\1\1\7@a!='x'"s);
  const std::optional<Definition> stored = Definition::decode(index.encode());
  REQUIRE(stored == index);
  CHECK((stored->filter != nullptr && stored->fields[1].path != nullptr));
  for (size_t bytes = 0; bytes < index.encode().size(); ++bytes)
    REQUIRE(!Definition::decode(index.encode().substr(0, bytes)));
}

TEST_CASE_METHOD(Shop, "documents beyond the limits of postings match queries like all others") {
  std::string words;
  for (size_t word = 1; word < kTermsMax; ++word) words += fmt::format("w{} ", word);
  const std::string long_tag = repeated_text("x", 300);
  hashes = {{"fits", {{"w", words + words}}},  // and the term of its missing tags
            {"many", {{"w", words + "more"}}},
            {"large", {{"w", repeated_text("x", kIndexedBytesMax)}, {"n", "1"}}},
            {"long1", {{"tags", long_tag + "1"}}},
            {"long2", {{"tags", long_tag + "2"}}}};
  expect("SEARCH", ";NOCONTENT",
         {{"*", "[5 fits large long1 long2 many]"},
          {"w1 w2 w3 w9999 w500* -w0 -zz", "[2 fits many]"},
          {"w1 w2 w3 w4 more", "[1 many]"},
          {"xx*", "[1 large]"},
          {"@t:{" + long_tag + "2}", "[1 long2]"},
          {"@t:{" + long_tag + "*}", "[2 long1 long2]"}});
  CHECK(ask("SEARCH", "w1 " + repeated_text("(-*zz*) ", 200)).starts_with("ERR the query takes too much work"));
  hashes = {{"huge", {{"w", std::string(kMatchedBytesMax + 1, 'x')}, {"n", "1"}}}};
  expect("SEARCH", ";NOCONTENT", {{"@n:[1 1]", "[1 huge]"}});
  CHECK(ask("SEARCH", "xx*").starts_with("ERR the query needs a field that has more than"));
}

TEST_CASE_METHOD(Shop, "each clause of a query finds its documents") {
  expect("SEARCH", ";NOCONTENT",
         {{"*", "[4 a b c d]"},
          {"", "[0]"},
          {"@t:{RED}", "[2 a b]"},
          {"@exact:{red}", "[1 b]"},
          {"@t:{ dark blue | a\\@b\\.c }", "[2 a c]"},
          {"@t:{da*}", "[1 a]"},
          {"@t:{*ed}", "[2 a b]"},
          {"@t:{*k\\ b*}", "[1 a]"},
          {"@t:{x\\*}", "[1 c]"},
          {"@t:{r\\*}", "[0]"},
          {"@t:{\"\"}", "[1 c]"},
          {"ismissing(@t)", "[1 d]"},
          {"@t:{$p} @n:[-$m $n];PARAMS;6;p;Red;m;-1;n;5", "[1 a]"},
          {"@t:{$p};PARAMS;2;p;r*", "[0]"},
          {"@n:[0 (5]", "[2 b c]"},
          {"@n:[(0, +inf]", "[2 a c]"},
          {"@n:[1.5]", "[1 c]"},
          {"@n==0", "[1 b]"},
          {"@n != 5", "[3 b c d]"},
          {"(@n>0 @n<5)", "[1 c]"},
          {"@n>=5 @n<=1", "[0]"},
          {"*;FILTER;n;(0;2", "[1 c]"},
          {"@g:[13 52 100 km]", "[1 a]"},
          {"*;GEOFILTER;g;13;52;600;mi", "[2 a b]"},
          {"@o:[2 2]", "[0]"},
          {"the FOX, ärger", "[1 b]"},
          {"the", "[0]"},
          {"the fox;NOSTOPWORDS", "[0]"},
          {"qui*", "[2 a c]"},
          {"quick;INFIELDS;1;v", "[1 c]"},
          {"@w|v:(*uic* -fox)", "[1 c]"},
          {"e\\-mail", "[1 b]"},
          {"@w:\"\"", "[1 c]"},
          {"(@w:\"brown fox\")", "[1 a]"},
          {"\"fox in brown\"", "[1 b]"},
          {"(@w:'fox bro*')", "[2 a b]"},
          {"'brown fox';DIALECT;2", "[1 a]"},
          {"@v:quick fox | ärger;DIALECT;2", "[1 b]"},
          {"-fox quick;DIALECT;2", "[1 c]"},
          {"-( (@t:{red}) | (@n:[1 +inf]) )", "[1 d]"},
          {"(-@t:{red})", "[2 c d]"},
          {"*;INKEYS;3;d;a;d", "[2 a d]"}});
}

TEST_CASE_METHOD(Shop, "an equality in a query is looked up as a single term, and a range as an interval") {
  const auto question = parsed("EXPLAIN", "(@n:[5 5] (@n==5 @t:{x})) @n:[5] @w:fox -(@n>1 | @v:\"b c*\")").value();
  REQUIRE(question->lookup().kind == Lookup::Kind::kEach);
  CHECK(std::ranges::count(question->lookup().parts, Lookup::Kind::kTerm, &Lookup::kind) == 5);
  CHECK(question->explain().ends_with(
      "  NOT\n    OR\n      NUMERIC 'n' (1 inf]\n      PHRASE 'v'\n        EQUALS 'v' 'b'\n"
      "        EQUALS 'v' 'c'\n"));
  CHECK(parsed("SEARCH", "@n>1 @n<9").value()->lookup().kind == Lookup::Kind::kInterval);
}

TEST_CASE_METHOD(Shop, "FT.SEARCH and FT.TAGVALS answer in both protocols") {
  expect("SEARCH", "",
         {{"-@n:[-inf inf]", "[1 d [other 7]]"},
          {"*;LIMIT;0;0", "[4]"},
          {"*;SORTBY;n;RETURN;0", "[4 b c a d]"},
          {"*;SORTBY;n;DESC;RETURN;0", "[4 a c b d]"},
          {"*;SORTBY;o;DESC;LIMIT;1;2;RETURN;5;n;AS;m;t;no", "[4 b [m -0 t red] c [m 1.50 t a@b.c,,x*]]"},
          {"*;SORTBY;t;WITHSORTKEYS;NOCONTENT", "[4 c $a@b.c,,x* b $red a $red, dark blue d nil]"}});
  CHECK(ask("SEARCH", "@n:[5];RETURN;1;n;SORTBY;n;WITHSORTKEYS", 3) ==
        "{attributes [] format STRING results [{id a sortkey #5 extra_attributes {n 5} values []}] total_results 1 "
        "warning []}");
  CHECK(ask("TAGVALS", "t", 3) == "< a@b.c dark blue red x*>");

  for (TestHash& hash : hashes) hash.visits = 0;
  answer(*parsed("SEARCH", "*;LIMIT;0;1").value(), hashes, 1, false, 2);
  CHECK(std::ranges::count(hashes, 1, &TestHash::visits) == 1);  // The hint spares the others.
}

TEST_CASE_METHOD(Shop, "FT.AGGREGATE runs its steps in order") {
  expect("AGGREGATE", "",
         {{"*;SCORER;TFIDF;DIALECT;2;LOAD;4;@__key;other;AS;x", "[4 [__key a] [__key b] [__key c] [__key d x 7]]"},
          {"*;LOAD;*;FILTER;@other > $p;APPLY;@other * 2;AS;other;PARAMS;2;p;6", "[1 [other 14]]"},
          {"*;SORTBY;2;@n;DESC;MAX;1;LOAD;1;o", "[4 [n 5 o 2]]"},
          {"*;SORTBY;1;@n;MAX;1;LIMIT;1;2", "[4 [n 1.5] [n 5]]"},
          {"*;LIMIT;1;2;SORTBY;1;@n", "[4 [n 1.5] [n 5]]"},
          {"*;SORTBY;1;@n;FILTER;@n > 0;LIMIT;0;1", "[2 [n 1.5]]"},
          {"*;GROUPBY;0;REDUCE;COUNT;0;REDUCE;SUM;1;@n;REDUCE;AVG;1;@o;AS;a;REDUCE;MIN;1;n;AS;l;REDUCE;MAX;1;n;AS;h",
           "[1 [__generated_aliascount 4 __generated_aliassumn 6.5 a 2 l 0 h 5]]"},
          {"*;GROUPBY;0;REDUCE;TOLIST;1;n;AS;l;REDUCE;QUANTILE;2;n;0.5;AS;q;REDUCE;COUNT_DISTINCT;1;v;AS;d;"
           "REDUCE;FIRST_VALUE;4;__key;BY;n;ASC;AS;f;REDUCE;FIRST_VALUE;1;n;AS;k",
           "[1 [l [0 1.5 5] q 1.5 d 2 f b k 5]]"},
          {"*;APPLY;split(lower(@t));AS;s;GROUPBY;1;@s;REDUCE;COUNT;0;AS;c;SORTBY;2;@c;DESC",
           "[5 [s red c 2] [s a@b.c c 1] [s dark blue c 1] [s x* c 1] [s nil c 1]]"},
          {"*;GROUPBY;1;@v;REDUCE;COUNT;0;AS;c;GROUPBY;1;@c;REDUCE;TOLIST;1;@v;AS;l",
           "[2 [c 1 l [e\\-mail quick]] [c 2 l []]]"}});

  hashes = {{"a", {{"n", "1e15"}, {"o", "1e300"}}},
            {"b", {{"n", "1000000000000001"}, {"o", "0.1"}}},
            {"c", {{"n", "1000000000000002"}, {"o", "-1e300"}}}};
  CHECK(ask("AGGREGATE", "*;GROUPBY;0;REDUCE;STDDEV;1;n;AS;d;REDUCE;SUM;1;o;AS;s") == "[1 [d 1 s 0.1]]");
}

TEST_CASE_METHOD(Shop, "FT.AGGREGATE expressions compute the expected values, and give nil for missing fields") {
  for (const auto& [expression, value] :
       Cases{{"1 + 2 * 3 - 4 / 8 - 7 % 4", "3.5"},
             {"-2 ^ 2 + 2 ^ 3 ^ 2", "508"},
             {"1 / 0", "inf"},
             {"sqrt(-1)", "nan"},
             {"@n > '10' || '5' > '10' && !(@n != 5)", "1"},
             {"@v + 1", "nil"},
             {"@v == 1 || @v != 1", "0"},
             {"exists(@v)", "0"},
             {"floor(log2(abs(-9))) + ceil(0.2)", "4"},
             {"upper('äb\\'')", "ÄB'"},
             {"substr('abcde', -4, -2)", "bcd"},
             {"contains('aaaaa', 'aa') + strlen(10) + startswith(@w, 'The')", "5"},
             {"format('%s%%%s', @n, @v)", "5%(null)"},
             {"split('a/ b//', '/')", "[a b]"},
             {"case(@n > 9, 'x', 'y')", "y"},
             {"geodistance(@g, 13.4, 52.5)", "0"},
             {"format('%s %s %s', year(1e9), dayofmonth(1e9), month(1e9))", "2001 9 999302400"}})
    CHECK(ask("AGGREGATE", fmt::format("@n:[5];APPLY;{};AS;x;GROUPBY;0;REDUCE;FIRST_VALUE;1;x;AS;x", expression)) ==
          fmt::format("[1 [x {}]]", value));
}

TEST_CASE_METHOD(Shop, "questions beyond the language or its limits are refused") {
  expect("SEARCH", "",
         {{"(fox", "Syntax error at offset 4 near ''"},
          {"fox | )", "Syntax error at offset 6 near ')'"},
          {"@t:{a", "Syntax error at offset 5 near ''"},
          {"@tags:{a}", "Unknown field 'tags'"},
          {"@n:{a}", "ERR the field 'n' is not a TAG field"},
          {"@n:[nan 1]", "ERR 'nan' is not a number"},
          {"ismissing(@n)", "ERR the field 'n' needs INDEXMISSING for ismissing()"},
          {"$p", "ERR no such parameter 'p'"},
          {"*;FILTER;n;1", "ERR an argument is missing behind '1'"},
          {"*=>[KNN 3 @v $b]", "ERR the field 'v' is not a VECTOR field"},
          {"%fox%", "ERR Cairn does not support fuzzy matching (%word%)"},
          {"*;withscores", "ERR Cairn does not support WITHSCORES without KNN"},
          {"*;LIMIT;1;1000000", "ERR more than 1000000 rows up to the end of a LIMIT"},
          {repeated_text("(-", 30'000), "ERR more than 128 levels in the query"},
          {repeated_text("x ", 2049), "ERR more than 4096 clauses in the query"}});
  expect("AGGREGATE", "",
         {{"*;WITHSCHEMA", "ERR Cairn does not support WITHSCHEMA"},
          {"*;FILTER;@other", "ERR the property 'other' is neither loaded nor in the schema"},
          {"*;GROUPBY;1;@t;SORTBY;1;@n", "ERR the property 'n' is not in the groups"},
          {"*;APPLY;abs(1, 2)", "ERR wrong number of arguments for 'abs'"},
          {"*;FILTER;" + repeated_text("!", 9000), "ERR more than 128 levels in an expression"},
          {"*" + repeated_text(";LIMIT;0;1", 65), "ERR more than 64 steps in the pipeline"},
          {"*" + repeated_text(";APPLY;format('%s%s', @w, @w);AS;w", 20),
           "ERR an expression makes a value of more than 1048576 bytes"}});
  const auto question = parsed("SEARCH", "*").value();
  const auto reply = question->reply_maker();
  CHECK(!reply->take("\1\5ab"));
  CHECK(reply->finish(2) == "-ERR a range sent a damaged page\r\n");
}

// Documents and queries of few values, so that they meet.
struct Chance final : Random {
  SeededRandom source{39};
  uint64_t next() override { return source.next(); }

  std::string_view one_of(std::string_view choices) {
    const auto all = split_at(choices, ';');
    return all[below(all.size())];
  }
  std::string_view word() { return one_of("ab;AB;abc;b;the;Äb;\xFF;\xFF\xFF;a\\ b"); }
  std::string_view number() { return one_of("-inf;-1e300;-0;0;5e-324;0.1;0.3;7;1e17;inf"); }
  std::string point() {
    return fmt::format("{} {}", one_of("-180;-179.9;-90;0;0.001;44;180"),
                       one_of("-85.05112878;-60;0;0.001;80;85.05112878"));
  }

  TestHash hash(size_t key) {
    TestHash made(std::to_string(key), {{"tags", fmt::format("{},{}", word(), word())},
                                        {"n", std::string(chance(0.1) ? "x" : number())},
                                        {"g", point()},
                                        {"w", fmt::format("{} {} {}", word(), word(), word())},
                                        {"o", std::to_string(below(99)) + ".1"}});
    std::erase_if(made.fields, [this](const auto&) { return chance(0.2); });
    return made;
  }

  std::string query(int depth) {
    const std::string pattern = fmt::format("{}{}{}", one_of(";;;*"), word(), one_of(";;*"));
    switch (below(depth > 0 ? 10 : 6)) {
      case 0: return "@t:{" + pattern + "}";
      case 1: return pattern;
      case 2: return fmt::format("\"{} {}\"", word(), word());
      case 3: return fmt::format("@n:[{}{} {}{}]", one_of(";("), number(), one_of(";("), number());
      case 4: return fmt::format("@g:[{} {} km]", point(), one_of("0;0.2;12;500;1200;5000;30000"));
      case 5: return chance(0.3) ? "ismissing(@t)" : fmt::format("@n{}{}", one_of("==;!=;<;<=;>;>="), number());
      case 6: return "-" + query(depth - 1);
      default: return fmt::format("({}{}{})", query(depth - 1), one_of(" ;|"), query(depth - 1));
    }
  }
};

TEST_CASE_METHOD(Shop, "random queries give the same reply for any page size and order of documents") {
  Chance random;
  hashes.clear();
  while (hashes.size() < 40) hashes.push_back(random.hash(hashes.size()));
  constexpr std::string_view kAsked[][2] = {
      {"SEARCH", "NOCONTENT;LIMIT;0;40"},
      {"SEARCH", "SORTBY;n;DESC;LIMIT;2;3"},
      {"SEARCH", "SORTBY;w;RETURN;1;t"},
      {"AGGREGATE", "APPLY;@n+@o;AS;x;SORTBY;3;@t;DESC;@x;LOAD;*;LIMIT;1;4"},
      {"AGGREGATE", "LIMIT;3;9;GROUPBY;1;n;REDUCE;TOLIST;1;w"},
      {"AGGREGATE",
       "APPLY;split(@t);AS;s;GROUPBY;1;s;REDUCE;SUM;1;n;REDUCE;AVG;1;o;REDUCE;STDDEV;1;o;REDUCE;MAX;1;n;REDUCE;"
       "QUANTILE;2;n;0.3;REDUCE;COUNT_DISTINCT;1;w;REDUCE;FIRST_VALUE;3;o;BY;n"}};
  size_t with_hits = 0;
  for (int round = 0; round < 600; ++round) {
    const auto& [command, options] = kAsked[round % 6];
    const std::string words = fmt::format("{};{}", random.query(round % 5 / 2), options);
    INFO(words);
    const auto question = parsed(command, words);
    REQUIRE((question ? "" : question.error().message) == "");
    const std::string whole = answer(**question, hashes, hashes.size(), false, 2);
    for (TestHash& hash : hashes) std::swap(hash, hashes[random.below(hashes.size())]);
    REQUIRE(answer(**question, hashes, random.between(1, 9), true, 2) == whole);
    with_hits += whole[0] == '*' && !whole.starts_with("*1\r");
  }
  CHECK(with_hits > 300);
}

}  // namespace
}  // namespace cairn::server::search
