#include "server/commands/search/definition.h"

#include <algorithm>

#include "server/commands/search/text.h"
#include "server/commands/search/words.h"
#include "server/commands/transaction.h"

namespace cairn::server::search {
namespace {

constexpr uint8_t kDefinitionFormat = 1;
// Stored as the bits of one byte, from the lowest.
constexpr bool Field::*kStoredFlags[] = {&Field::case_sensitive, &Field::sortable,      &Field::unnormalized,
                                         &Field::no_index,       &Field::index_missing, &Field::index_empty,
                                         &Field::unique};

// A field may be called "weight" or "text". Names and types come in turns, so the types behind a word tell what it is.
bool begins_field(Words words) {
  size_t at = 1;
  while (at < words.size() && !keyword_among(words[at], {"TAG", "NUMERIC", "GEO", "TEXT"}).empty()) ++at;
  if (at < words.size() && equals_ignoring_case(words[at], "AS")) ++at;
  return at % 2 == 0;
}

bool read_field_option(ArgumentReader& in, Field& field) {
  const bool tag = field.type == FieldType::kTag, text = field.type == FieldType::kText;
  const auto flag = [&in](std::string_view keyword, bool& value) { return in.take(keyword) && (value = true); };
  if (tag && in.take("SEPARATOR")) {
    const std::string_view separator = in.word();
    if (separator.size() != 1) in.failure().fail("ERR a SEPARATOR is one byte, not ", separator);
    field.separator = separator.empty() ? ',' : separator[0];
  } else if (text && in.take("WEIGHT")) {
    in.number();
  } else if (text && in.take("PHONETIC")) {
    in.failure().refuse("PHONETIC");
  } else {
    return flag("SORTABLE", field.sortable) || flag("UNF", field.unnormalized) || flag("NOINDEX", field.no_index) ||
           flag("INDEXMISSING", field.index_missing) || flag("UNIQUE", field.unique) ||
           (tag && flag("CASESENSITIVE", field.case_sensitive)) || (text && in.take("NOSTEM")) ||
           ((tag || text) && (flag("INDEXEMPTY", field.index_empty) || in.take("WITHSUFFIXTRIE")));
  }
  return true;
}

void read_field(ArgumentReader& in, Definition& index) {
  Failure& failure = in.failure();
  Field field;
  field.name = in.word();
  field.alias = in.take("AS") ? in.word() : field.name;
  if (in.take("NUMERIC")) {
    field.type = FieldType::kNumeric;
  } else if (in.take("GEO")) {
    field.type = FieldType::kGeo;
  } else if (in.take("TEXT")) {
    field.type = FieldType::kText;
  } else if (!in.take("TAG")) {
    const std::string_view type = in.more() ? keyword_among(in.word(), {"VECTOR", "GEOSHAPE"}) : "";
    if (!type.empty()) failure.refuse(std::string(type) + " fields");
    failure.fail("ERR ", field.name, " is neither an option here nor a field of type TAG, NUMERIC, GEO or TEXT");
  }
  while (in.more() && !begins_field(in.rest()))
    if (!read_field_option(in, field)) break;

  if (field.alias.empty()) failure.fail("ERR a field needs a name");
  if (index.field_called(field.alias)) failure.fail("Duplicate field in schema - ", field.alias);
  if (field.unique && index.scope != Scope::kGlobal) failure.fail("ERR UNIQUE needs SCOPE GLOBAL without ASYNC");
  if (field.unique && (field.no_index || field.type == FieldType::kGeo || field.type == FieldType::kText))
    failure.fail("ERR UNIQUE needs an indexed TAG or NUMERIC field");
  if (field.type == FieldType::kText && !field.no_index && index.scope == Scope::kGlobal)
    failure.fail("ERR a TEXT field in a global index needs SCOPE GLOBAL ASYNC");
  index.fields.push_back(std::move(field));
  failure.limit(index.fields.size(), kFieldsMax, "fields in an index");
}

void read_index_option(ArgumentReader& in, Definition& index) {
  if (in.take("ON")) {
    if (in.take("JSON")) in.failure().refuse("ON JSON");
    if (!in.take("HASH")) in.reject();
  } else if (in.take("PREFIX")) {
    for (const std::string_view prefix : in.list()) index.prefixes.emplace_back(prefix);
    in.failure().limit(index.prefixes.size(), kPrefixesMax, "prefixes in an index");
  } else if (in.take("STOPWORDS")) {
    const Words given = in.list();
    auto& words = index.stop_words.emplace(given.begin(), given.end());
    for (std::string& word : words) fold_case(word);
    std::sort(words.begin(), words.end());
    words.erase(std::unique(words.begin(), words.end()), words.end());
  } else if (in.take("SCOPE")) {
    index.scope = !in.take("GLOBAL") ? Scope::kLocal : in.take("ASYNC") ? Scope::kAsync : Scope::kGlobal;
    if (index.scope == Scope::kLocal && (!in.take("LOCAL") || in.take("ASYNC")))
      in.failure().fail("ERR SCOPE is LOCAL, GLOBAL or GLOBAL ASYNC");
  } else if (in.take("SCORE")) {
    in.number();
  } else if (in.take("LANGUAGE")) {
    in.word();
  } else if (!in.take_any({"NOOFFSETS", "NOHL", "NOFIELDS", "NOFREQS", "MAXTEXTFIELDS"})) {
    in.reject({"FILTER", "TEMPORARY", "SKIPINITIALSCAN", "PAYLOAD_FIELD", "SCORE_FIELD", "LANGUAGE_FIELD", "INDEXALL"});
  }
}

}  // namespace

bool Definition::covers(std::string_view key) const {
  for (const std::string& prefix : prefixes)
    if (key.starts_with(prefix)) return true;
  return prefixes.empty();
}

std::optional<size_t> Definition::field_called(std::string_view alias) const {
  for (size_t number = 0; number < fields.size(); ++number)
    if (fields[number].alias == alias) return number;
  return std::nullopt;
}

std::string Definition::encode() const {
  std::string out;
  put_u8(out, kDefinitionFormat);
  put_u32(out, id);
  put_bytes(out, name);
  put_u8(out, static_cast<uint8_t>(scope));
  put_strings(out, prefixes);
  put_u8(out, stop_words.has_value());
  if (stop_words) put_strings(out, *stop_words);
  put_varint(out, fields.size());
  for (const Field& field : fields) {
    put_bytes(out, field.name);
    put_bytes(out, field.alias);
    put_u8(out, static_cast<uint8_t>(field.type));
    out += field.separator;
    unsigned flags = 0;
    for (size_t bit = 0; bit < std::size(kStoredFlags); ++bit) flags |= unsigned{field.*kStoredFlags[bit]} << bit;
    put_u8(out, static_cast<uint8_t>(flags));
  }
  return out;
}

std::optional<Definition> Definition::decode(std::string_view bytes) {
  Decoder in(bytes);
  if (bytes.size() > kDefinitionBytesMax || in.u8() != kDefinitionFormat) return std::nullopt;
  Definition index{
      .id = in.u32(), .name = std::string(in.bytes()), .scope = Scope{in.u8()}, .prefixes = take_strings(in)};
  const uint8_t own_stop_words = in.u8();
  if (own_stop_words != 0) index.stop_words = take_strings(in);
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    Field field{std::string(in.bytes()), std::string(in.bytes()), FieldType{in.u8()}, in.fixed<char>()};
    unsigned flags = in.u8();
    for (const auto flag : kStoredFlags) {
      field.*flag = (flags & 1) != 0;
      flags >>= 1;
    }
    if (flags != 0 || field.type > FieldType::kText || index.fields.size() == kFieldsMax) in.fail();
    index.fields.push_back(std::move(field));
  }
  if (!in.ok() || !in.at_end() || index.scope > Scope::kAsync || index.prefixes.size() > kPrefixesMax ||
      own_stop_words > 1 || (index.stop_words && !std::ranges::is_sorted(*index.stop_words)))
    return std::nullopt;
  return index;
}

Result<Definition> parse_definition(Words argv) {
  Failure failure;
  ArgumentReader in(argv, failure);
  in.word();
  Definition index{.name = std::string(in.word())};
  if (index.name.empty()) failure.fail("ERR an index needs a name");
  while (in.more() && !in.take("SCHEMA")) read_index_option(in, index);
  while (in.more()) read_field(in, index);
  if (index.fields.empty()) failure.fail("ERR an index needs a SCHEMA with at least one field");
  failure.limit(index.encode().size(), kDefinitionBytesMax, "bytes in the definition of an index");
  if (failure.failed()) return failure.error();
  return index;
}

}  // namespace cairn::server::search
