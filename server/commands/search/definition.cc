#include "server/commands/search/definition.h"

#include <algorithm>

#include "server/commands/search/document_filter.h"
#include "server/commands/search/json_access.h"
#include "server/commands/transaction.h"

namespace cairn::server::search {
namespace {

// A definition has the first format whenever that can express it, so that older builds read it.
constexpr uint8_t kFirstDefinitionFormat = 1, kDocumentsDefinitionFormat = 2, kOptionsDefinitionFormat = 3;
// Stored as the bits of one byte, from the lowest.
constexpr bool Field::*kStoredFlags[] = {&Field::case_sensitive, &Field::sortable,      &Field::unnormalized,
                                         &Field::no_index,       &Field::index_missing, &Field::index_empty,
                                         &Field::unique,         &Field::whole_tags};

void encode_index_field(std::string& out, const Field& field) {
  put_bytes(out, field.name);
  put_bytes(out, field.alias);
  put_u8(out, static_cast<uint8_t>(field.type));
  out += field.separator;
  unsigned flags = 0;
  for (size_t bit = 0; bit < std::size(kStoredFlags); ++bit) flags |= unsigned{field.*kStoredFlags[bit]} << bit;
  put_u8(out, static_cast<uint8_t>(flags));
  if (field.type != FieldType::kVector) return;
  put_u32(out, field.vector.dimensions);
  put_u8(out, field.vector.element_bytes);
  put_u8(out, static_cast<uint8_t>(field.vector.metric));
  put_u8(out, field.vector.hnsw ? 1 : 0);
}

Field decode_index_field(Decoder& in) {
  Field field{std::string(in.bytes()), std::string(in.bytes()), FieldType{in.u8()}, in.fixed<char>()};
  unsigned flags = in.u8();
  for (const auto flag : kStoredFlags) {
    field.*flag = (flags & 1) != 0;
    flags >>= 1;
  }
  if (field.type > FieldType::kVector) in.fail();
  if (field.type != FieldType::kVector) return field;
  const VectorFormat& format = field.vector = {in.u32(), in.u8(), Metric{in.u8()}, in.u8() != 0};
  if (format.dimensions == 0 || format.dimensions > kDimensionsMax || format.metric > Metric::kCosine ||
      (format.element_bytes != sizeof(float) && format.element_bytes != sizeof(double)))
    in.fail();
  return field;
}

void encode_inert_options(std::string& out, const InertOptions& options) {
  put_varint(out, options.size());
  for (const auto& [word, value] : options) {
    put_bytes(out, word);
    put_bytes(out, value);
  }
}

InertOptions decode_inert_options(Decoder& in) {
  InertOptions options;
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const std::string_view word = in.bytes();
    options.emplace(word, in.bytes());
  }
  return options;
}

uint8_t required_definition_format(const Definition& index) {
  if (index.needs_options_feature_level()) return kOptionsDefinitionFormat;
  return index.needs_documents_feature_level() ? kDocumentsDefinitionFormat : kFirstDefinitionFormat;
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

bool Definition::needs_documents_feature_level() const {
  const auto is_new = [](const Field& field) { return field.type == FieldType::kVector || field.whole_tags; };
  return on_json || folding != CaseFolding::kFixedTable || !filter_text.empty() || std::ranges::any_of(fields, is_new);
}

bool Definition::needs_options_feature_level() const {
  const auto is_new = [](const Field& field) { return field.compares_several || !field.inert.empty(); };
  return !inert.empty() || std::ranges::any_of(fields, is_new);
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

std::string Definition::encode() const {
  const uint8_t format = required_definition_format(*this);
  std::string out;
  put_u8(out, format);
  put_u32(out, id);
  put_bytes(out, name);
  put_u8(out, static_cast<uint8_t>(scope));
  put_strings(out, prefixes);
  put_u8(out, stop_words.has_value());
  if (stop_words) put_strings(out, *stop_words);
  put_varint(out, fields.size());
  for (const Field& field : fields) encode_index_field(out, field);
  if (format == kFirstDefinitionFormat) return out;
  put_u8(out, on_json ? 1 : 0);
  put_u8(out, static_cast<uint8_t>(folding));
  put_bytes(out, filter_text);
  if (format == kDocumentsDefinitionFormat) return out;
  encode_inert_options(out, inert);
  for (const Field& field : fields) {
    put_u8(out, field.compares_several ? 1 : 0);
    encode_inert_options(out, field.inert);
  }
  return out;
}

std::optional<Definition> Definition::decode(std::string_view bytes) {
  if (bytes.size() > kStoredDefinitionBytesMax) return std::nullopt;
  Decoder in(bytes);
  const uint8_t format = in.u8();
  Definition index{
      .id = in.u32(), .name = std::string(in.bytes()), .scope = Scope{in.u8()}, .prefixes = take_strings(in)};
  const uint8_t own_stop_words = in.u8();
  if (own_stop_words != 0) index.stop_words = take_strings(in);
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    if (index.fields.size() == kFieldsMax) in.fail();
    index.fields.push_back(decode_index_field(in));
  }
  if (format >= kDocumentsDefinitionFormat) {
    index.on_json = in.u8() != 0;
    index.folding = CaseFolding{in.u8()};
    index.filter_text = in.bytes();
  }
  if (format == kOptionsDefinitionFormat) {
    index.inert = decode_inert_options(in);
    for (Field& field : index.fields) {
      field.compares_several = in.u8() != 0;
      field.inert = decode_inert_options(in);
    }
  }
  if (!in.ok() || !in.at_end() || index.scope > Scope::kAsync || index.prefixes.size() > kPrefixesMax ||
      own_stop_words > 1 || (index.stop_words && !std::ranges::is_sorted(*index.stop_words)) ||
      format != required_definition_format(index) || index.folding > CaseFolding::kUnicode ||
      !index.compile_paths_and_filter())
    return std::nullopt;
  return index;
}

}  // namespace cairn::server::search
