#include "server/commands/search/definition.h"

#include <algorithm>

#include "base/fields.h"
#include "server/commands/search/document_filter.h"
#include "server/commands/search/json_access.h"
#include "server/commands/transaction.h"

namespace cairn::server::search {
namespace {

// A definition has the lowest format that can express it, so equal definitions have equal bytes.
constexpr uint8_t kFirstDefinitionFormat = 1, kDocumentsDefinitionFormat = 2, kOptionsDefinitionFormat = 3;

void inert_options_field(auto& io, InertOptions& options) {
  std::vector<std::pair<std::string_view, std::string_view>> list(options.begin(), options.end());
  io(list);
  if (io.kReads) options = InertOptions(list.begin(), list.end());
}

uint8_t required_definition_format(const Definition& index) {
  const auto has_options = [](const Field& field) { return field.compares_several || !field.inert.empty(); };
  if (!index.inert.empty() || std::ranges::any_of(index.fields, has_options)) return kOptionsDefinitionFormat;
  const auto is_of_documents = [](const Field& field) { return field.type == FieldType::kVector || field.whole_tags; };
  const bool fits_first = !index.on_json && index.folding == CaseFolding::kFixedTable && index.filter_text.empty() &&
                          std::ranges::none_of(index.fields, is_of_documents);
  return fits_first ? kFirstDefinitionFormat : kDocumentsDefinitionFormat;
}

}  // namespace

std::string_view name_of(FieldType type) {
  constexpr std::string_view kNames[] = {"TAG", "NUMERIC", "GEO", "TEXT", "VECTOR"};
  return kNames[static_cast<size_t>(type)];
}

std::string_view name_of(Metric metric) {
  constexpr std::string_view kNames[] = {"L2", "IP", "COSINE"};
  return kNames[static_cast<size_t>(metric)];
}

bool Definition::has_prefix_matching(std::string_view key) const {
  for (const std::string& prefix : prefixes)
    if (key.starts_with(prefix)) return true;
  return prefixes.empty();
}

std::optional<size_t> Definition::find_field_by_alias(std::string_view alias) const {
  for (size_t number = 0; number < fields.size(); ++number)
    if (fields[number].alias == alias) return number;
  return std::nullopt;
}

void Definition::clear_inert_options() {
  inert.clear();
  for (Field& field : fields) field.inert.clear();
}

Result<void> Definition::compile_paths_and_filter() {
  using enum json::Path::SeveralValues;
  for (Field& field : fields) {
    if (!on_json) break;
    CAIRN_TRY(json::Path path, json::Path::parse(field.name, field.compares_several ? kAnyCounts : kUnequal));
    field.path = std::make_shared<const JsonPath>(JsonPath{std::move(path.steps)});
  }
  Failure failure;
  filter = filter_text.empty() ? nullptr : std::make_shared<const DocumentFilter>(*this, failure);
  if (failure.failed()) return failure.error();
  return {};
}

void fields(auto& io, VectorFormat& f) {
  io(as_fixed(f.dimensions), as_fixed(f.element_bytes), as_fixed(f.metric), as_fixed(f.hnsw));
  io.require(f.dimensions != 0 && f.dimensions <= kDimensionsMax && f.metric <= Metric::kCosine &&
             (f.element_bytes == sizeof(float) || f.element_bytes == sizeof(double)));
}

void fields(auto& io, Field& f) {
  io(f.name, f.alias, as_fixed(f.type), as_fixed(f.separator),
     as_bits<uint8_t>(f.case_sensitive, f.sortable, f.unnormalized, f.no_index, f.index_missing, f.index_empty,
                      f.unique, f.whole_tags));
  io.require(f.type <= FieldType::kVector);
  if (f.type == FieldType::kVector) io(f.vector);
}

void fields(auto& io, Definition& index) {
  uint8_t format = required_definition_format(index);
  uint8_t has_stop_words = index.stop_words ? 1 : 0;
  io(as_fixed(format), as_fixed(index.id), index.name, as_fixed(index.scope));
  io.at_most(kPrefixesMax, index.prefixes);
  io(as_fixed(has_stop_words));
  if (has_stop_words != 0) io(as_present(index.stop_words));
  io.at_most(kFieldsMax, index.fields);
  if (format >= kDocumentsDefinitionFormat) io(as_fixed(index.on_json), as_fixed(index.folding), index.filter_text);
  if (format == kOptionsDefinitionFormat) {
    inert_options_field(io, index.inert);
    for (Field& field : index.fields) {
      io(as_fixed(field.compares_several));
      inert_options_field(io, field.inert);
    }
  }
  io.require(format == required_definition_format(index) && index.scope <= Scope::kAsync &&
             index.folding <= CaseFolding::kUnicode && has_stop_words <= 1 &&
             (!index.stop_words || std::ranges::is_sorted(*index.stop_words)));
}
std::string Definition::encode() const { return to_bytes(*this); }
std::optional<Definition> Definition::decode(std::string_view bytes) {
  auto index = bytes.size() <= kStoredDefinitionBytesMax ? from_bytes<Definition>(bytes) : std::nullopt;
  if (index && !index->compile_paths_and_filter()) index.reset();
  return index;
}

}  // namespace cairn::server::search
