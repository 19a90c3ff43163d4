#include <algorithm>

#include "server/commands/search/definition.h"
#include "server/commands/search/json_access.h"
#include "server/commands/search/text.h"
#include "server/commands/search/words.h"
#include "server/commands/transaction.h"
#include "server/resp/error_texts.h"

namespace cairn::server::search {
namespace {

// A field may be called "weight" or "text". Names and types come in turns, so the types behind a word tell what it is.
bool is_start_of_field_definition(Words words) {
  size_t at = 1;
  while (at < words.size() && !find_matching_keyword(words[at], {"TAG", "NUMERIC", "GEO", "TEXT", "VECTOR"}).empty())
    ++at;
  if (at < words.size() && equals_ignoring_case(words[at], "AS")) ++at;
  return at % 2 == 0;
}

// These three keep the option that `in` has just taken, and read its value.
void store_inert_flag(const ArgumentReader& in, InertOptions& options) { options[std::string(in.last_option())] = ""; }

void store_inert_count(ArgumentReader& in, InertOptions& options) {
  options[std::string(in.last_option())] = std::to_string(in.read_count());
}

void store_inert_number(ArgumentReader& in, InertOptions& options) {
  options[std::string(in.last_option())] = number_text(in.read_number());
}

// Reads the counted attributes of a VECTOR field.
struct VectorFormatParser {
  ArgumentReader in;
  VectorFormat& format;
  InertOptions& inert;
  bool has_metric = false;

  void parse() {
    using Self = VectorFormatParser;
    constexpr auto kKeepCount = [](Self& self) { store_inert_count(self.in, self.inert); };
    static constexpr Option<Self> kAttributes[] = {
        {"TYPE", [](Self& self) { self.read_type(); }},
        {"DIM", [](Self& self) { self.read_dimensions(); }},
        {"DISTANCE_METRIC", [](Self& self) { self.read_metric(); }},
        {"INITIAL_CAP", kKeepCount},
        {"BLOCK_SIZE", kKeepCount},
        {"M", kKeepCount},
        {"EF_CONSTRUCTION", kKeepCount},
        {"EF_RUNTIME", kKeepCount},
        {"EPSILON", [](Self& self) { store_inert_number(self.in, self.inert); }},
    };
    while (in.more()) {
      if (!in.take_option(kAttributes, *this)) in.reject_next_argument();
    }
    if (format.dimensions == 0 || format.element_bytes == 0 || !has_metric)
      in.failure().fail("ERR a VECTOR field needs TYPE, DISTANCE_METRIC and a DIM above 0");
  }

  void read_type() {
    format.element_bytes = in.try_consume("FLOAT32") ? 4 : in.try_consume("FLOAT64") ? 8 : 0;
    if (format.element_bytes == 0) in.reject_next_argument({"FLOAT16", "BFLOAT16", "INT8", "UINT8"});
  }

  void read_dimensions() {
    const uint64_t count = in.read_count();
    in.failure().fail_if_over_limit(count, kDimensionsMax, "dimensions in a vector");
    format.dimensions = static_cast<uint32_t>(count);
  }

  void read_metric() {
    for (const Metric metric : {Metric::kL2, Metric::kInnerProduct, Metric::kCosine}) {
      if (!in.try_consume(name_of(metric))) continue;
      format.metric = metric;
      has_metric = true;
      return;
    }
    in.reject_next_argument();
  }
};

class DefinitionParser {
 public:
  DefinitionParser(Definition index, Words argv) : index_(std::move(index)), in_(argv, failure_) { in_.read_word(); }

  Result<Definition> create() {
    index_.name = in_.read_word();
    if (index_.name.empty()) failure_.fail("ERR an index needs a name");
    while (in_.more() && !in_.try_consume("SCHEMA")) read_index_option();
    return read_fields();
  }

  Result<Definition> alter() {
    in_.read_word();
    if (!in_.try_consume("SCHEMA") || !in_.try_consume("ADD")) in_.reject_next_argument({"SKIPINITIALSCAN"});
    return read_fields();
  }

 private:
  using Self = DefinitionParser;

  static void keep_index_flag(Self& self) { store_inert_flag(self.in_, self.index_.inert); }
  static void keep_field_flag(Self& self) { store_inert_flag(self.in_, self.field_.inert); }

  void read_index_option() {
    static constexpr Option<Self> kOptions[] = {
        {"ON", [](Self& self) { self.read_key_type(); }},
        {"PREFIX", [](Self& self) { self.read_prefixes(); }},
        {"FILTER", [](Self& self) { self.read_filter(); }},
        {"STOPWORDS", [](Self& self) { self.read_stop_words(); }},
        {"SCOPE", [](Self& self) { self.read_scope(); }},
        {"SCORE", [](Self& self) { store_inert_number(self.in_, self.index_.inert); }},
        {"LANGUAGE", [](Self& self) { self.read_language(); }},
        {"NOOFFSETS", keep_index_flag},
        {"NOHL", keep_index_flag},
        {"NOFIELDS", keep_index_flag},
        {"NOFREQS", keep_index_flag},
        {"MAXTEXTFIELDS", keep_index_flag},
        {"TEMPORARY"},
        {"SKIPINITIALSCAN"},
        {"PAYLOAD_FIELD"},
        {"SCORE_FIELD"},
        {"LANGUAGE_FIELD"},
        {"INDEXALL"},
    };
    if (!in_.take_option(kOptions, *this)) in_.reject_next_argument();
  }

  void read_key_type() {
    index_.on_json = in_.try_consume("JSON");
    if (!index_.on_json && !in_.try_consume("HASH")) in_.reject_next_argument();
  }

  void read_prefixes() {
    for (const std::string_view prefix : in_.list()) index_.prefixes.emplace_back(prefix);
    failure_.fail_if_over_limit(index_.prefixes.size(), kPrefixesMax, "prefixes in an index");
  }

  void read_filter() {
    if (!index_.filter_text.empty()) failure_.fail("ERR an index takes one FILTER");
    index_.filter_text = in_.read_word();
    if (index_.filter_text.empty()) failure_.fail("ERR FILTER needs an expression");
  }

  // The other languages differ only in their stems.
  void read_language() {
    const std::string_view language = in_.read_word();
    if (equals_ignoring_case(language, "CHINESE"))
      failure_.fail_as_unsupported("LANGUAGE chinese; it finds only words that blanks or punctuation separate");
    index_.inert["LANGUAGE"] = language;
  }

  void read_stop_words() {
    const Words given = in_.list();
    auto& words = index_.stop_words.emplace(given.begin(), given.end());
    for (std::string& word : words) fold_case(word, index_.folding);
    std::sort(words.begin(), words.end());
    words.erase(std::unique(words.begin(), words.end()), words.end());
    index_.inert.erase("STOPWORDS");
    if (!std::ranges::equal(words, given))
      put_strings(index_.inert["STOPWORDS"], std::vector<std::string>(given.begin(), given.end()));
  }

  void read_scope() {
    index_.scope = !in_.try_consume("GLOBAL") ? Scope::kLocal
                   : in_.try_consume("ASYNC") ? Scope::kAsync
                                              : Scope::kGlobal;
    if (index_.scope == Scope::kLocal && !in_.try_consume("LOCAL"))
      failure_.fail("ERR SCOPE is LOCAL, GLOBAL or GLOBAL ASYNC, not ", in_.read_word());
  }

  Result<Definition> read_fields() {
    if (!in_.more()) failure_.fail("ERR an index needs a SCHEMA with at least one field");
    const size_t known_fields = index_.fields.size();
    while (in_.more()) read_field();
    // A misspelt option ends its field early. The fields are checked last, so that the error names that word.
    for (size_t number = known_fields; number < index_.fields.size(); ++number) check_field(number);
    Definition essence = index_;
    essence.clear_inert_options();
    failure_.fail_if_over_limit(essence.encode().size(), kDefinitionBytesMax, "bytes in the definition of an index");
    failure_.fail_if_over_limit(index_.encode().size(), kStoredDefinitionBytesMax, "bytes in the options of an index");
    if (failure_.failed()) return failure_.error();
    CAIRN_TRY_VOID(index_.compile_paths_and_filter());
    return std::move(index_);
  }

  void read_field() {
    field_ = {};
    field_.name = in_.read_word();
    field_.alias = in_.try_consume("AS") ? in_.read_word() : field_.name;
    if (index_.on_json) {
      const Result<json::Path> path = json::Path::parse(field_.name);  // compile_paths_and_filter() reports its error.
      field_.compares_several = path && path->compares_several;
    }
    read_field_type();
    while (in_.more() && !is_start_of_field_definition(in_.rest())) {
      if (!take_field_option()) break;
    }
    index_.fields.push_back(std::move(field_));
    failure_.fail_if_over_limit(index_.fields.size(), kFieldsMax, "fields in an index");
  }

  void read_field_type() {
    using enum FieldType;
    for (const FieldType type : {kTag, kNumeric, kGeo, kText, kVector}) {
      if (!in_.try_consume(name_of(type))) continue;
      field_.type = type;
      field_.whole_tags = type == kTag && index_.on_json;
      if (type == kVector) read_vector_format();
      return;
    }
    if (in_.try_consume("GEOSHAPE")) failure_.fail_as_unsupported("GEOSHAPE fields");
    // Either word may be the misspelt one, so the error names both.
    const std::string next = in_.more() ? quote_for_error(in_.read_word()) : "nothing";
    failure_.fail("ERR ", field_.name, " is no option here, and " + next + " behind it is no type of a field");
  }

  void read_vector_format() {
    field_.vector.hnsw = in_.try_consume("HNSW");
    if (!field_.vector.hnsw && !in_.try_consume("FLAT")) in_.reject_next_argument({"SVS-VAMANA"});
    VectorFormatParser{{in_.list(), failure_}, field_.vector, field_.inert}.parse();
  }

  bool take_field_option() {
    static constexpr Option<Self> kOfAll[] = {
        {"SORTABLE", [](Self& self) { self.field_.sortable = true; }},
        {"UNF", [](Self& self) { self.field_.unnormalized = true; }},
        {"NOINDEX", [](Self& self) { self.field_.no_index = true; }},
        {"INDEXMISSING", [](Self& self) { self.field_.index_missing = true; }},
        {"UNIQUE", [](Self& self) { self.field_.unique = true; }},
    };
    static constexpr Option<Self> kOfTags[] = {
        {"SEPARATOR", [](Self& self) { self.read_separator(); }},
        {"CASESENSITIVE", [](Self& self) { self.field_.case_sensitive = true; }},
        {"INDEXEMPTY", [](Self& self) { self.field_.index_empty = true; }},
        {"WITHSUFFIXTRIE", keep_field_flag},
    };
    static constexpr Option<Self> kOfTexts[] = {
        {"INDEXEMPTY", [](Self& self) { self.field_.index_empty = true; }},
        {"WEIGHT", [](Self& self) { store_inert_number(self.in_, self.field_.inert); }},
        {"NOSTEM", keep_field_flag},
        {"WITHSUFFIXTRIE", keep_field_flag},
        {"PHONETIC"},
    };
    return in_.take_option(kOfAll, *this) || (field_.type == FieldType::kTag && in_.take_option(kOfTags, *this)) ||
           (field_.type == FieldType::kText && in_.take_option(kOfTexts, *this));
  }

  void read_separator() {
    const std::string_view separator = in_.read_word();
    field_.whole_tags = index_.on_json && separator.empty();
    if (separator.size() != 1 && !field_.whole_tags) failure_.fail("ERR a SEPARATOR is one byte, not ", separator);
    field_.separator = separator.empty() ? ',' : separator[0];
  }

  void check_field(size_t number) {
    const Field& field = index_.fields[number];
    const bool is_value = field.type == FieldType::kTag || field.type == FieldType::kNumeric;
    if (field.alias.empty()) failure_.fail("ERR a field needs a name");
    if (index_.find_field_by_alias(field.alias) != number) failure_.fail(kDuplicateField, field.alias);
    if (field.unique && index_.scope != Scope::kGlobal) failure_.fail("ERR UNIQUE needs SCOPE GLOBAL without ASYNC");
    if (field.unique && (field.no_index || !is_value))
      failure_.fail("ERR UNIQUE needs an indexed TAG or NUMERIC field");
    if (field.type == FieldType::kText && !field.no_index && index_.scope == Scope::kGlobal)
      failure_.fail("ERR a TEXT field in a global index needs SCOPE GLOBAL ASYNC");
  }

  Definition index_;
  Field field_;  // The field that is being read.
  Failure failure_;
  ArgumentReader in_;
};

}  // namespace

Result<Definition> parse_definition(Words argv) {
  return DefinitionParser({.folding = CaseFolding::kUnicode}, argv).create();
}

Result<Definition> alter_definition(Definition index, Words argv) {
  return DefinitionParser(std::move(index), argv).alter();
}

}  // namespace cairn::server::search
