// The lines of the input are the words of an FT command. Nothing crashes, replies are sound, the index names every hit,
// and the pages do not matter. The last line is also the value of fields, a hint, and the damage to stored bytes.
#include "server/commands/search/document_filter.h"
#include "server/commands/search/index_info.h"
#include "server/resp/reply_parser.h"
#include "test/fuzz/check.h"
#include "test/unit/server/commands/search/hashes.h"

namespace cairn::server::search {
namespace {

using fuzz::check;

void check_reply(std::string_view reply) {
  size_t length = 0;
  check(reply_length(reply, length) == ReplyState::kComplete && length == reply.size(), "a reply is not sound");
}

void check_error(const Error& error) {
  check(error.message.size() < 256 && error.message.find_first_of("\r\n") == std::string::npos,
        "an error is no short line");
}

// Pairs of a position and a new byte.
std::string damaged(std::string bytes, std::string_view damage) {
  for (; damage.size() >= 2; damage.remove_prefix(2)) bytes[static_cast<uint8_t>(damage[0]) % bytes.size()] = damage[1];
  return bytes;
}

void check_definition(const Definition& index, std::string_view last, int proto) {
  check(Definition::decode(index.encode()) == index, "a definition does not come back");
  check_reply(build_ft_info_reply(index, {}, proto));
  TestHash hash = TestHash::of_json("k", last);
  uint64_t work = 0;
  for (const Field& field : index.fields) hash.fields[field.name] = last;
  if (index.filter) (void)index.filter->passes(hash, work);
  const std::vector<std::string> terms = extract_document_terms(index, hash).terms;
  check(std::ranges::adjacent_find(terms, std::greater_equal()) == terms.end(), "terms do not rise");
}

void check_question(const SearchRequest& question, std::string_view last, int proto) {
  const std::string text(last);
  TestHash hashes[] = {
      {"a", {{"t", "x, Yz,"}, {"n", "5"}, {"g", "13.4,52.5"}, {"w", "The quick fox"}, {"o", "1.5"}, {"x", "AAAABBBB"}}},
      {"b", {{"t", "x"}, {"n", "-0.1"}, {"g", "-180,85"}, {"w", ""}, {"v", "fox\\-trot quick"}}},
      {"c", {{"t", text}, {"w", text}, {"o", text}, {"n", "5"}}},
      {"d", {{"n", text}}},
      {"e", {{"g", text}}},
      {"x", {{"x", text}}},
      TestHash::of_json("j", text),
      TestHash::of_json("k", R"({"t":["x",true,null],"n":[1,9],"w":["a fox","trot"],"x":[1,2],"g":"1,2"})"),
      {"f", {}}};
  const std::string whole = answer(question, hashes, std::size(hashes), false, proto);
  check_reply(whole);
  std::ranges::reverse(hashes);
  const std::string paged = answer(question, hashes, 2, true, proto);
  check(whole[0] == '-' || whole == paged, "the index or the pages change the reply");
  check(question.explain().ends_with('\n'), "an explanation has no end");

  const auto maker = question.page_maker(last);
  for (TestHash& hash : hashes) maker->offer(hash);
  const auto reply = question.reply_maker();
  if (const auto page = maker->finish(); page && reply->take(damaged(*page, last)))
    static_cast<void>(reply->take(last));
  check_reply(question.cursor() ? reply->next_rows(question.cursor()->rows, proto) : reply->finish(proto));
}

void check_words(Words words, int proto) {
  static const Definition kIndex = *parse_definition(
      split_at("FT.CREATE i SCHEMA t TAG INDEXEMPTY INDEXMISSING n NUMERIC INDEXMISSING g GEO w TEXT "
               "INDEXEMPTY v TEXT o NUMERIC NOINDEX x VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC L2",
               ' '));
  static const Definition kJsonIndex = *parse_definition(
      split_at("FT.CREATE j ON JSON FILTER @t!='y'||!exists(@t) SCHEMA $.t AS t TAG INDEXEMPTY INDEXMISSING $..n AS n "
               "NUMERIC "
               "$.g AS g GEO $.w[*] AS w TEXT $.x AS x VECTOR FLAT 6 TYPE FLOAT32 DIM 2 DISTANCE_METRIC COSINE",
               ' '));
  if (words.empty()) return;
  const Definition& named = words.size() > 1 && words[1] == "j" ? kJsonIndex : kIndex;
  if (words[0] != "FT.CREATE" && words[0] != "FT.ALTER") {
    const auto question = SearchRequest::parse(named, words);
    return question ? check_question(**question, words.back(), proto) : check_error(question.error());
  }
  const auto index = words[0] == "FT.ALTER" ? alter_definition(named, words) : parse_definition(words);
  index ? check_definition(*index, words.back(), proto) : check_error(index.error());
  if (const auto stored = Definition::decode(damaged(index.value_or(named).encode(), words.back())))
    check_definition(*stored, words.back(), proto);
}

}  // namespace
}  // namespace cairn::server::search

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  using namespace cairn::server::search;
  check_words(split_at({reinterpret_cast<const char*>(data), size}, '\n'), 2 + static_cast<int>(size % 2));
  return 0;
}
