#include "server/transfer/module_indexes.h"

#include <fmt/format.h>

#include <array>
#include <span>

namespace cairn::server::transfer {
namespace {
constexpr uint64_t kIndexVersionMin = 23, kIndexVersionMax = 27, kIndexVersionWithIndexAll = 24;

// An option that changes answers goes into the command even if Cairn lacks it, so that the cluster refuses it by name.
// Of the others it keeps those that libraries compare with FT.INFO.
class ModuleIndexReader {
 public:
  ModuleIndexReader(rdb::ModuleParts& parts, uint64_t version) : parts_(parts), version_(version) {}

  std::optional<ModuleIndexes> read() {
    parts_.need(version_ >= kIndexVersionMin && version_ <= kIndexVersionMax);
    repeat([&] { read_index(); });
    return parts_.expect_end_and_skip_remainder() ? std::optional(std::move(indexes_)) : std::nullopt;
  }

 private:
  using Words = std::vector<std::string>;

  template <class Fn>
  void repeat(Fn read_one) {
    for (uint64_t left = parts_.read_integer(); left > 0 && parts_.ok(); --left) read_one();
  }
  // The module saves most texts with a zero byte at their end.
  std::string name() {
    std::string text = parts_.read_string();
    if (text.ends_with('\0')) text.pop_back();
    return text;
  }
  std::string one_of(std::span<const std::string_view> names) {
    const uint64_t number = parts_.read_integer();
    return parts_.need(number < names.size()) ? std::string(names[number]) : "";
  }
  static void add_list(Words& words, std::string_view option, const Words& list) {
    words.insert(words.end(), {std::string(option), std::to_string(list.size())});
    words.insert(words.end(), list.begin(), list.end());
  }

  void read_index() {
    constexpr uint64_t kHasStopWords = 0x8, kHasSynonyms = 0x100, kTemporary = 0x200;
    const std::string index = name();
    const uint64_t flags = parts_.read_integer();
    Words create{"FT.CREATE", index}, schema{"SCHEMA"};
    repeat([&] { read_field(schema); });
    read_choice_of_keys(create);
    if ((flags & kHasStopWords) != 0) {
      Words stop_words;
      repeat([&] { stop_words.push_back(parts_.read_string()); });
      add_list(create, "STOPWORDS", stop_words);
    }
    if ((flags & kHasSynonyms) != 0) {
      indexes_.with_synonyms.push_back(index);
      repeat([&] {
        parts_.read_string();                   // a word
        repeat([&] { parts_.read_string(); });  // its groups
      });
    }
    const uint64_t timeout_ms = parts_.read_integer();
    if ((flags & kTemporary) != 0) create.insert(create.end(), {"TEMPORARY", std::to_string(timeout_ms / 1000)});
    create.insert(create.end(), schema.begin(), schema.end());
    indexes_.commands.push_back(std::move(create));
    repeat([&] { indexes_.commands.push_back({"FT.ALIASADD", name(), index}); });
  }

  void read_choice_of_keys(Words& create) {
    constexpr uint64_t kChinese = 4;  // The other languages differ only in their stems, which Cairn does not use.
    create.insert(create.end(), {"ON", name()});
    Words prefixes;
    repeat([&] { prefixes.push_back(name()); });
    if (!prefixes.empty() && prefixes != Words{""}) add_list(create, "PREFIX", prefixes);
    for (const char* option : {"FILTER", "LANGUAGE_FIELD", "SCORE_FIELD", "PAYLOAD_FIELD"}) {
      if (parts_.read_integer() != 0) create.insert(create.end(), {option, name()});
    }
    parts_.read_double();  // the default score
    if (parts_.read_integer() == kChinese) create.insert(create.end(), {"LANGUAGE", "chinese"});
    if (version_ >= kIndexVersionWithIndexAll) parts_.read_integer();
  }

  void read_field(Words& schema) {
    constexpr uint64_t kText = 0x1, kNumeric = 0x2, kGeo = 0x4, kTag = 0x8, kVector = 0x10, kGeoShape = 0x20;
    const std::string field = name();
    if (parts_.read_integer() != 0) schema.insert(schema.end(), {name(), "AS"});
    schema.push_back(field);
    const uint64_t type = parts_.read_integer(), options = parts_.read_integer();
    parts_.read_integer();  // the field's place among the sortable ones
    switch (type) {
      case kText: read_text_field(schema); break;
      case kNumeric: schema.emplace_back("NUMERIC"); break;
      case kGeo: schema.emplace_back("GEO"); break;
      case kTag: read_tag_field(schema); break;
      case kVector: read_vector_field(schema); break;
      case kGeoShape:
        schema.insert(schema.end(), {"GEOSHAPE", one_of(std::to_array<std::string_view>({"FLAT", "SPHERICAL"}))});
        break;
      default: parts_.need(false);
    }
    constexpr uint64_t kPhonetic = 0x8;
    if ((options & kPhonetic) != 0) schema.insert(schema.end(), {"PHONETIC", "dm:en"});
    constexpr auto kFlags = std::to_array<std::pair<uint64_t, std::string_view>>({{0x2, "NOSTEM"},
                                                                                  {0x100, "INDEXEMPTY"},
                                                                                  {0x200, "INDEXMISSING"},
                                                                                  {0x1, "SORTABLE"},
                                                                                  {0x20, "UNF"},
                                                                                  {0x4, "NOINDEX"}});
    for (const auto& [bit, word] : kFlags) {
      if ((options & bit) != 0) schema.emplace_back(word);
    }
  }

  void read_text_field(Words& schema) {
    parts_.read_integer();  // the field's number among those of text
    schema.insert(schema.end(), {"TEXT", "WEIGHT", fmt::format("{}", parts_.read_double())});
  }

  void read_tag_field(Words& schema) {
    constexpr uint64_t kCaseSensitive = 0x1;
    schema.emplace_back("TAG");
    if ((parts_.read_integer() & kCaseSensitive) != 0) schema.emplace_back("CASESENSITIVE");
    if (const std::string separator = name(); !separator.empty()) schema.insert(schema.end(), {"SEPARATOR", separator});
  }

  // The numbers that tune an approximate search differ between versions. They end at the next text.
  void read_vector_field(Words& schema) {
    constexpr auto kAlgorithms = std::to_array<std::string_view>({"FLAT", "HNSW", "TIERED", "SVS-VAMANA"});
    constexpr auto kTypes =
        std::to_array<std::string_view>({"FLOAT32", "FLOAT64", "BFLOAT16", "FLOAT16", "INT8", "UINT8"});
    constexpr auto kMetrics = std::to_array<std::string_view>({"L2", "IP", "COSINE"});
    parts_.read_integer();  // the bytes of a vector
    std::string algorithm = one_of(kAlgorithms);
    if (algorithm == "TIERED") {
      algorithm = one_of(kAlgorithms);
      parts_.read_integer();  // a threshold for work in the background
    }
    Words attributes{"TYPE",          one_of(kTypes), "DIM", std::to_string(parts_.read_integer()), "DISTANCE_METRIC",
                     one_of(kMetrics)};
    if (algorithm == "HNSW") read_graph_options(attributes);
    while (parts_.next() != rdb::kModuleText && parts_.next() != rdb::kModuleEnd) parts_.skip_next_value();
    schema.emplace_back("VECTOR");
    add_list(schema, algorithm, attributes);
  }

  // In every version, three counts stand right before the first fraction.
  void read_graph_options(Words& attributes) {
    std::array<uint64_t, 3> last{};
    while (parts_.next() == rdb::kModuleUnsigned) last = {last[1], last[2], parts_.read_integer()};
    if (parts_.next() != rdb::kModuleDouble) return;
    attributes.insert(attributes.end(),
                      {"M", std::to_string(last[0]), "EF_CONSTRUCTION", std::to_string(last[1]), "EF_RUNTIME",
                       std::to_string(last[2]), "EPSILON", fmt::format("{}", parts_.read_double())});
  }

  rdb::ModuleParts& parts_;
  const uint64_t version_;
  ModuleIndexes indexes_;
};

}  // namespace

std::optional<ModuleIndexes> read_module_indexes(rdb::ModuleParts& parts, uint64_t version) {
  return ModuleIndexReader(parts, version).read();
}

}  // namespace cairn::server::transfer
