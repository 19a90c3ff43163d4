#include <algorithm>

#include "server/commands/command.h"
#include "server/commands/search/query/query.h"
#include "server/commands/search/query/scanner.h"

namespace cairn::server::search {
namespace {

// Recursive descent. A part of the query that has only stop words yields no clause, and its neighbours decide.
class QueryParser {
 public:
  QueryParser(const Definition& index, std::string_view text, const QueryOptions& options, Failure& failure)
      : index_(index), options_(options), failure_(failure), in_(text, failure) {
    count(0, text.size());
  }

  Clause parse() {
    in_.skip_blanks();
    Clause whole;
    whole.parts.push_back((in_.more() ? either(std::nullopt, 0) : Part()).value_or(Clause{kEither}));
    if (in_.more()) in_.syntax_error();
    for (const Words filter : options_.filters) {
      const auto field = failure_.failed() ? std::nullopt : field_called(filter[0]);
      if (field) add(whole, range(*field, {filter.begin() + 1, filter.end()}));
    }
    return *simplified(std::move(whole));
  }

 private:
  using enum Clause::Kind;
  using Part = std::optional<Clause>;
  using Named = std::optional<uint64_t>;  // the TEXT fields of the `@a|b:` around a part, a bit for each

  static void add(Clause& whole, Part part) {
    if (part) whole.parts.push_back(std::move(*part));
  }
  static Part simplified(Clause whole) {
    if (whole.parts.empty()) return std::nullopt;
    return std::move(whole.parts.size() == 1 ? whole.parts[0] : whole);
  }
  static Part negated(Part part) {
    Clause whole{kNot};
    add(whole, std::move(part));
    return whole.parts.empty() ? Part() : std::move(whole);
  }
  static Clause::Kind pattern(bool star_before, bool star_behind) {
    return star_before ? (star_behind ? kInfix : kSuffix) : (star_behind ? kPrefix : kExact);
  }

  void count(size_t clauses, size_t bytes = 0) {
    failure_.limit(clauses_ += clauses, kClausesMax, "clauses in the query");
    failure_.limit(bytes_ += bytes, kQueryBytesMax, "bytes in the query and the parameters that it uses");
  }

  std::optional<size_t> field_called(std::string_view alias) {
    const auto field = index_.field_called(alias);
    if (!field) failure_.fail("Unknown field ", alias);
    return field;
  }

  std::optional<size_t> field_name() {
    const std::string_view name = in_.word();
    if (name.empty()) in_.syntax_error();
    return field_called(unescaped(name));
  }

  void require(size_t field, bool has, std::string_view lack) {
    if (!has) failure_.fail("ERR the field ", index_.fields[field].alias, lack);
  }

  std::string_view parameter(std::string_view name) {
    const auto found = options_.params.find(name);
    if (found == options_.params.end()) failure_.fail("ERR no such parameter ", name);
    if (!failure_.failed()) count(0, found->second.size());
    return failure_.failed() ? std::string_view() : found->second;
  }

  // A NOINDEX field has no terms, so nothing matches.
  Clause on_field(size_t field, Clause clause) {
    count(std::max<size_t>(clause.parts.size(), 1));
    clause.field = field;
    for (Clause& word : clause.parts) word.field = field;
    return index_.fields[field].no_index ? Clause{kEither} : std::move(clause);
  }

  Part either(Named named, size_t depth) {
    Clause whole{kEither};
    do add(whole, each(named, depth));
    while (in_.take("|"));
    return simplified(std::move(whole));
  }

  Part each(Named named, size_t depth) {
    Clause whole{kEach};
    do {
      add(whole, single(named, depth));
      skip_punctuation();
    } while (in_.more() && in_.peek() != '|' && in_.peek() != ')');
    return simplified(std::move(whole));
  }

  // What separates words in a document, and means nothing here.
  void skip_punctuation() {
    for (; in_.more() && !in_.rest().starts_with("=>"); in_.skip(1)) {
      const char c = in_.peek();
      if (c == '\'' ? !is_word_byte(in_.previous())
                    : is_word_byte(c) || std::string_view("\\\"()[]{}|-@$*%~:").contains(c))
        return;
    }
  }

  Part single(Named named, size_t depth) {
    failure_.limit(depth, kNestingMax, "levels in the query");
    skip_punctuation();
    if (in_.take("-")) {
      count(1);
      return negated(single(named, depth + 1));
    }
    if (in_.take("(")) {
      Part inner = either(named, depth + 1);
      in_.expect(")");
      return inner;
    }
    if (in_.take("@")) return of_field(depth);
    if (in_.take("ismissing(")) return missing();
    if (in_.take("=>")) failure_.refuse(in_.take("[") ? "KNN" : "attributes in a query");
    if (in_.peek() == '%') failure_.refuse("fuzzy matching (%word%)");
    if (in_.peek() == '~') failure_.refuse("optional clauses (~)");
    refuse_wildcards();
    if (in_.peek() == '\'' && options_.dialect < 2) return loose_words(named);
    if (in_.peek() == '"' || in_.peek() == '\'') return phrase(named, in_.quotation());
    if (!named && in_.peek() == '*' && !begins_word(in_.peek(1))) {
      in_.skip(1);
      count(1);
      return Clause{kEach};
    }
    return word(named);
  }

  static bool begins_word(char c) { return is_word_byte(c) || c == '\\' || c == '$'; }

  void refuse_wildcards() {
    if (in_.rest().starts_with("w'")) failure_.refuse("wildcard patterns (w'...')");
  }

  Part missing() {
    in_.expect("@");
    const auto field = field_name();
    in_.expect(")");
    if (!field) return std::nullopt;
    require(*field, index_.fields[*field].index_missing, " needs INDEXMISSING for ismissing()");
    return on_field(*field, {kMissing});
  }

  Part of_field(size_t depth) {
    auto field = field_name();
    if (!field) return std::nullopt;
    for (const std::string_view sign : {"==", "!=", ">=", "<=", ">", "<"})
      if (in_.take(sign)) return comparison(*field, sign);
    const bool several = in_.peek() == '|';
    if (!several) {
      in_.expect(":");
      if (in_.take("{")) return tags(*field);
      if (in_.take("[")) return range(*field, bracketed());
    }
    uint64_t fields = 0;
    while (field) {
      require(*field, index_.fields[*field].type == FieldType::kText, " is not a TEXT field");
      fields |= uint64_t{1} << *field;
      if (!several || !in_.take("|")) break;
      in_.take("@");
      field = field_name();
    }
    if (several) in_.expect(":");
    return single(fields, depth + 1);
  }

  Part in_texts(Named named, const Clause& clause) {
    const bool of_empty = clause.kind == kExact && clause.text.empty();
    Clause whole{kEither};
    for (size_t number = 0; number < index_.fields.size() && !failure_.failed(); ++number) {
      const Field& field = index_.fields[number];
      if (field.type != FieldType::kText || ((named.value_or(~uint64_t{0}) & options_.text_fields) >> number & 1) == 0)
        continue;
      if (of_empty && named) require(number, field.index_empty, " needs INDEXEMPTY for an empty value");
      add(whole, on_field(number, clause));
    }
    if (whole.parts.empty()) count(1);
    return simplified(std::move(whole)).value_or(Clause{kEither});
  }

  Part phrase(Named named, std::string_view text) {
    static const Field kPlainText{.name = {}, .alias = {}, .type = FieldType::kText};
    static const Definition kWithoutStopWords{.stop_words = std::vector<std::string>()};
    if (text.empty()) return in_texts(named, {kExact});
    std::string buffer;
    Pieces pieces(options_.keep_stop_words ? kWithoutStopWords : index_, kPlainText, text, buffer);
    Clause whole{kPhrase};
    for (std::string_view piece; pieces.next(piece);) whole.parts.push_back({kExact, 0, std::string(piece)});
    const Part words = simplified(std::move(whole));
    return words ? in_texts(named, *words) : std::nullopt;
  }

  Part word(Named named) {
    const bool star_before = in_.take_here("*"), given = in_.take_here("$");
    std::string_view text = in_.word();
    if (text.empty()) in_.syntax_error();
    if (given) text = parameter(text);
    Clause clause{pattern(star_before, in_.take_here("*"))};
    if (clause.kind == kExact) return phrase(named, text);
    clause.text = given ? std::string(text) : unescaped(text);
    fold_case(clause.text);
    return in_texts(named, clause);
  }

  // Redis OM names no dialect, and puts words that may stand anywhere into single quotes.
  Part loose_words(Named named) {
    Clause whole{kEach};
    for (in_.skip(1); in_.more() && in_.peek() != '\'';) {
      if (begins_word(in_.peek(in_.peek() == '*' ? 1 : 0))) {
        add(whole, word(named));
      } else {
        in_.skip(1);
      }
    }
    in_.expect("'");
    return simplified(std::move(whole));
  }

  // Without quotes, a tag takes everything up to the next one. Blanks and a star at its end stay only if escaped.
  std::string bare_tag(bool& star_behind) {
    std::string_view raw = in_.until("|{}");
    const auto ends_escaped = [&raw] {
      const std::string_view before = raw.substr(0, raw.size() - 1);
      return (before.size() - (before.find_last_not_of('\\') + 1)) % 2 == 1;
    };
    while (!raw.empty() && is_blank(raw.back()) && !ends_escaped()) raw.remove_suffix(1);
    star_behind = raw.ends_with('*') && !ends_escaped();
    raw.remove_suffix(star_behind);
    if (raw.empty()) in_.syntax_error();
    return unescaped(raw);
  }

  Part tags(size_t number) {
    const Field& field = index_.fields[number];
    require(number, field.type == FieldType::kTag, " is not a TAG field");
    Clause whole{kEither};
    do {
      const bool star_before = in_.take("*");
      bool star_behind = false;
      refuse_wildcards();
      Clause clause;
      if (in_.peek() == '"' || in_.peek() == '\'' || in_.peek() == '$') {
        clause.text = in_.take("$") ? std::string(parameter(in_.word())) : unescaped(in_.quotation());
        star_behind = in_.take_here("*");
      } else {
        clause.text = bare_tag(star_behind);
      }
      clause.kind = pattern(star_before, star_behind);
      if (!field.case_sensitive) fold_case(clause.text);
      require(number, field.index_empty || !clause.text.empty(), " needs INDEXEMPTY for an empty value");
      add(whole, on_field(number, std::move(clause)));
    } while (in_.take("|"));
    in_.expect("}");
    return simplified(std::move(whole));
  }

  // A number or unit, with the value of its parameter in it.
  std::string argument() {
    in_.skip_blanks();
    std::string text(in_.until(" \t\r\n,])|$"));
    if (in_.take_here("$")) text += parameter(in_.word());
    if (text.empty()) in_.syntax_error();
    if (const size_t at = text.find("--"); at <= 1) text.erase(at, 2);  // `-$n` of a negative number
    return text;
  }

  std::vector<std::string> bracketed() {
    std::vector<std::string> arguments;
    do {
      arguments.push_back(argument());
      if (!keyword_among(arguments[0], {"WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT"}).empty())
        failure_.refuse("GEOSHAPE queries");
      if (equals_ignoring_case(arguments[0], "VECTOR_RANGE")) failure_.refuse("VECTOR_RANGE");
      in_.take(",");
    } while (!in_.take("]") && arguments.size() <= 4 && !failure_.failed());
    return arguments;
  }

  double number(std::string_view text) {
    const auto parsed = number_in(text);
    if (!parsed) failure_.fail("ERR ", text, " is not a number");
    return parsed.value_or(0);
  }

  Part comparison(size_t field, std::string_view sign) {
    std::string bound = argument();
    number(bound);
    if (sign.size() == 1) bound.insert(0, "(");
    Part clause = range(field, {sign[0] == '<' ? "-inf" : bound, sign[0] == '>' ? "inf" : bound});
    return sign[0] == '!' ? negated(std::move(clause)) : std::move(clause);
  }

  Part range(size_t field, const std::vector<std::string>& arguments) {
    const FieldType type = index_.fields[field].type;
    if (type == FieldType::kGeo) return circle(field, arguments);
    require(field, type == FieldType::kNumeric, " is not a NUMERIC or GEO field");
    require(field, arguments.size() <= 2, " takes one number or two");
    const std::string_view low = arguments.front(), high = arguments.back();
    Clause clause{.kind = kNumbers, .low_open = low.starts_with('('), .high_open = high.starts_with('(')};
    clause.low = number(low.substr(clause.low_open));
    clause.high = number(high.substr(clause.high_open));
    return on_field(field, std::move(clause));
  }

  Part circle(size_t field, const std::vector<std::string>& arguments) {
    const std::string_view unit = arguments.size() == 4 ? keyword_among(arguments[3], {"M", "KM", "MI", "FT"}) : "";
    require(field, !unit.empty(), " takes a longitude, a latitude, a radius and m, km, mi or ft");
    if (unit.empty()) return std::nullopt;
    Clause clause{.kind = kCircle, .center = {number(arguments[0]), number(arguments[1])}};
    clause.high = number(arguments[2]) * (unit == "KM" ? 1000 : unit == "MI" ? 1609.34 : unit == "FT" ? 0.3048 : 1);
    require(field, clause.center.valid() && clause.high >= 0, " takes a point on the map, and no negative radius");
    return on_field(field, std::move(clause));
  }

  const Definition& index_;
  const QueryOptions& options_;
  Failure& failure_;
  Scanner in_;
  size_t clauses_ = 0, bytes_ = 0;
};

}  // namespace

Clause parse_query(const Definition& index, std::string_view text, const QueryOptions& options, Failure& failure) {
  return QueryParser(index, text, options, failure).parse();
}

}  // namespace cairn::server::search
