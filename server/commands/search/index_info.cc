#include "server/commands/search/index_info.h"

#include "server/commands/search/text.h"
#include "server/resp/writer.h"

namespace cairn::server::search {
namespace {

// Each writes a name and its value.
struct InfoWriter : RespWriter {
  using RespWriter::RespWriter;

  void text(std::string_view name, std::string_view value) {
    bulk(name);
    bulk(value);
  }
  void count(std::string_view name, uint64_t value) {
    bulk(name);
    integer(static_cast<int64_t>(value));
  }
  void real(std::string_view name, double value) {
    bulk(name);
    proto() == 3 ? raw(',' + number_text(value) + "\r\n") : bulk(number_text(value));
  }
  void texts(std::string_view name, const std::vector<std::string>& values) {
    bulk(name);
    array(values.size());
    for (const std::string& value : values) bulk(value);
  }
};

void write_attribute(InfoWriter& out, const Field& field) {
  constexpr std::string_view kTypes[] = {"TAG", "NUMERIC", "GEO", "TEXT"};
  const bool tag = field.type == FieldType::kTag, text = field.type == FieldType::kText;
  // node-redis takes a word that it does not know for the name of a pair, so UNIQUE is the last.
  const std::pair<bool, const char*> known[] = {{field.case_sensitive, "CASESENSITIVE"},
                                                {field.sortable, "SORTABLE"},
                                                {field.unnormalized, "UNF"},
                                                {text, "NOSTEM"},
                                                {field.no_index, "NOINDEX"},
                                                {field.index_empty, "INDEXEMPTY"},
                                                {field.index_missing, "INDEXMISSING"},
                                                {field.unique, "UNIQUE"}};
  std::vector<std::string> flags;
  for (const auto& [has, flag] : known)
    if (has) flags.emplace_back(flag);
  const size_t pairs = tag || text ? 4 : 3;
  out.proto() == 3 ? out.map(pairs + 1) : out.array(2 * pairs + flags.size());
  out.text("identifier", field.name);
  out.text("attribute", field.alias);
  out.text("type", kTypes[static_cast<size_t>(field.type)]);
  if (tag) out.text("SEPARATOR", {&field.separator, 1});
  if (text) out.real("WEIGHT", 1);
  if (out.proto() == 3) return out.texts("flags", flags);
  for (const std::string& flag : flags) out.bulk(flag);
}

}  // namespace

std::string info_reply(const Definition& index, const IndexFigures& figures, int proto) {
  constexpr std::string_view kScopes[] = {"LOCAL", "GLOBAL", "GLOBAL ASYNC"};
  std::string reply;
  InfoWriter out(reply, proto);
  out.map(index.stop_words ? 12 : 11);
  out.text("index_name", index.name);
  out.texts("index_options", {});
  out.bulk("index_definition");
  out.map(3);
  out.text("key_type", "HASH");
  out.texts("prefixes", index.prefixes.empty() ? std::vector<std::string>(1) : index.prefixes);
  out.real("default_score", 1);
  out.bulk("attributes");
  out.array(index.fields.size());
  for (const Field& field : index.fields) write_attribute(out, field);
  out.count("num_docs", figures.documents);
  out.count("hash_indexing_failures", figures.failures);
  out.count("indexing", figures.building);
  out.real("percent_indexed", figures.share_built);
  if (index.stop_words) out.texts("stopwords_list", *index.stop_words);
  out.bulk("Index Errors");
  out.map(4);
  out.count("indexing failures", figures.failures);
  out.text("last indexing error", figures.failure.empty() ? "N/A" : figures.failure);
  out.text("last indexing error key", figures.failure.empty() ? "N/A" : figures.failed_key);
  out.text("background indexing status", figures.broken.empty() ? "OK" : figures.broken);
  out.text("scope", kScopes[static_cast<size_t>(index.scope)]);
  out.count("lag_ms", figures.lag_ms);
  return reply;
}

}  // namespace cairn::server::search
