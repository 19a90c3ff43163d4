#include "server/commands/search/index_info.h"

#include "server/commands/search/text.h"
#include "server/commands/transaction.h"
#include "server/resp/number.h"
#include "server/resp/writer.h"

namespace cairn::server::search {
namespace {

// Each method writes one name and its value into the reply.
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

// Cairn does not keep these figures of RediSearch, and gives 0 for them. node-redis 4 reads the reply by position, so
// they must be there, and in this order.
constexpr std::string_view kUnkeptFigures[] = {"max_doc_id",
                                               "num_terms",
                                               "num_records",
                                               "inverted_sz_mb",
                                               "vector_index_sz_mb",
                                               "total_inverted_index_blocks",
                                               "offset_vectors_sz_mb",
                                               "doc_table_size_mb",
                                               "sortable_values_size_mb",
                                               "key_table_size_mb",
                                               "records_per_doc_avg",
                                               "bytes_per_record_avg",
                                               "offsets_per_term_avg",
                                               "offset_bits_per_record_avg"};
constexpr std::string_view kUnkeptCollectorFigures[] = {
    "bytes_collected",         "total_ms_run",    "total_cycles", "average_cycle_time_ms", "last_run_time_ms",
    "gc_numeric_trees_missed", "gc_blocks_denied"};

double numeric_option_or_default(const InertOptions& options, std::string_view word, double default_value) {
  const auto given = options.find(word);
  return given == options.end() ? default_value : parse_search_number(given->second).value_or(default_value);
}

// Returns the counts that tune an approximate search. RediSearch shows those of HNSW also if they were not given.
std::vector<std::pair<std::string_view, uint64_t>> vector_tuning_parameters(const Field& field) {
  struct Tuning {
    std::string_view word, shown;
    int64_t usual_in_hnsw = 0;
  };
  constexpr Tuning kTunings[] = {{"M", "M", 16},
                                 {"EF_CONSTRUCTION", "ef_construction", 200},
                                 {"EF_RUNTIME", "ef_runtime", 10},
                                 {"INITIAL_CAP", "initial_cap"},
                                 {"BLOCK_SIZE", "block_size"}};
  std::vector<std::pair<std::string_view, uint64_t>> counts;
  for (auto [word, shown, count] : kTunings) {
    const auto given = field.inert.find(word);
    if (given != field.inert.end() ? parse_integer(given->second, count) : field.vector.hnsw && count != 0)
      counts.emplace_back(shown, count);
  }
  return counts;
}

std::vector<std::string> index_option_flags(const Definition& index) {
  std::vector<std::string> flags;
  for (const char* flag : {"NOFREQS", "NOFIELDS", "NOOFFSETS", "NOHL", "MAXTEXTFIELDS"})
    if (index.inert.contains(flag)) flags.emplace_back(flag);
  return flags;
}

void write_stop_words(InfoWriter& out, const Definition& index) {
  if (!index.stop_words) return;
  const auto given = index.inert.find("STOPWORDS");
  if (given == index.inert.end()) return out.texts("stopwords_list", *index.stop_words);
  Decoder in(given->second);
  out.texts("stopwords_list", take_strings(in));
}

void write_field_info(InfoWriter& out, const Field& field) {
  const bool tag = field.type == FieldType::kTag, text = field.type == FieldType::kText;
  // node-redis takes a word that it does not know for the name of a pair, so UNIQUE is the last.
  const std::pair<bool, const char*> known[] = {{field.case_sensitive, "CASESENSITIVE"},
                                                {field.sortable, "SORTABLE"},
                                                {field.unnormalized, "UNF"},
                                                {field.inert.contains("NOSTEM"), "NOSTEM"},
                                                {field.no_index, "NOINDEX"},
                                                {field.inert.contains("WITHSUFFIXTRIE"), "WITHSUFFIXTRIE"},
                                                {field.index_empty, "INDEXEMPTY"},
                                                {field.index_missing, "INDEXMISSING"},
                                                {field.unique, "UNIQUE"}};
  std::vector<std::string> flags;
  for (const auto& [has, flag] : known)
    if (has) flags.emplace_back(flag);
  const auto tuning = vector_tuning_parameters(field);
  const size_t pairs = (field.type == FieldType::kVector ? 7
                        : tag || text                    ? 4
                                                         : 3) +
                       tuning.size() + field.inert.count("EPSILON");
  out.proto() == 3 ? out.map(pairs + 1) : out.array(2 * pairs + flags.size());
  out.text("identifier", field.name);
  out.text("attribute", field.alias);
  out.text("type", name_of(field.type));
  if (tag) out.text("SEPARATOR", {&field.separator, field.whole_tags ? 0U : 1U});
  if (text) out.real("WEIGHT", numeric_option_or_default(field.inert, "WEIGHT", 1));
  if (field.type == FieldType::kVector) {
    out.text("algorithm", field.vector.hnsw ? "HNSW" : "FLAT");
    out.text("data_type", field.vector.element_bytes == sizeof(float) ? "FLOAT32" : "FLOAT64");
    out.count("dim", field.vector.dimensions);
    out.text("distance_metric", name_of(field.vector.metric));
  }
  for (const auto& [name, count] : tuning) out.count(name, count);
  if (field.inert.contains("EPSILON")) out.real("epsilon", numeric_option_or_default(field.inert, "EPSILON", 0));
  if (out.proto() == 3) return out.texts("flags", flags);
  for (const std::string& flag : flags) out.bulk(flag);
}

}  // namespace

std::string build_ft_info_reply(const Definition& index, const IndexFigures& figures, int proto) {
  constexpr std::string_view kScopes[] = {"LOCAL", "GLOBAL", "GLOBAL ASYNC"};
  std::string reply;
  InfoWriter out(reply, proto);
  out.map((index.stop_words ? 16 : 15) + std::size(kUnkeptFigures));
  out.text("index_name", index.name);
  out.texts("index_options", index_option_flags(index));
  out.bulk("index_definition");
  out.map((index.filter ? 4 : 3) + index.inert.count("LANGUAGE"));
  out.text("key_type", index.on_json ? "JSON" : "HASH");
  out.texts("prefixes", index.prefixes.empty() ? std::vector<std::string>(1) : index.prefixes);
  if (index.filter) out.text("filter", index.filter_text);
  if (index.inert.contains("LANGUAGE")) out.text("default_language", index.inert.at("LANGUAGE"));
  out.real("default_score", numeric_option_or_default(index.inert, "SCORE", 1));
  out.bulk("attributes");
  out.array(index.fields.size());
  for (const Field& field : index.fields) write_field_info(out, field);
  out.count("num_docs", figures.documents);
  for (const std::string_view name : kUnkeptFigures) out.count(name, 0);
  out.count("hash_indexing_failures", figures.failures);
  out.count("indexing", figures.building);
  out.real("percent_indexed", figures.share_built);
  out.bulk("gc_stats");
  out.map(std::size(kUnkeptCollectorFigures));
  for (const std::string_view name : kUnkeptCollectorFigures) out.count(name, 0);
  out.bulk("cursor_stats");
  out.map(4);
  out.count("global_idle", figures.cursors_of_node);
  out.count("global_total", figures.cursors_of_node);
  out.count("index_capacity", figures.cursors_max);
  out.count("index_total", figures.cursors_of_index);
  write_stop_words(out, index);
  out.bulk("Index Errors");
  out.map(4);
  out.count("indexing failures", figures.failures);
  out.text("last indexing error", figures.failure.empty() ? "N/A" : figures.failure);
  out.text("last indexing error key", figures.failure.empty() ? "N/A" : figures.failed_key);
  out.text("background indexing status", figures.broken.empty() ? "OK" : figures.broken);
  out.text("scope", kScopes[static_cast<size_t>(index.scope)]);
  out.count("lag_ms", figures.lag_ms);
  out.texts("aliases", figures.aliases);
  out.text("vector_search", "exact");
  return reply;
}

}  // namespace cairn::server::search
