#include <algorithm>

#include "server/commands/command.h"
#include "server/commands/search/query/query.h"
#include "server/commands/search/scanner.h"

namespace cairn::server::search {
namespace {

// Recursive descent. A part of the query that has only stop words yields no clause, and its neighbours decide.
class QueryParser {
 public:
  QueryParser(const Definition& index, std::string_view text, const QueryOptions& options, Failure& failure)
      : index_(index), options_(options), failure_(failure), in_(text, failure) {
    count(0, text.size());
  }

  Query parse() {
    in_.skip_blanks();
    Clause whole;
    whole.parts.push_back((in_.more() ? either(std::nullopt, 0) : Part()).value_or(Clause{kEither}));
    if (at_nearest() && in_.try_consume("=>")) nearest();
    in_.skip_blanks();
    if (in_.more()) in_.fail_with_syntax_error();
    for (const Words filter : options_.filters) {
      const auto field = failure_.failed() ? std::nullopt : field_called(filter[0]);
      if (field) add(whole, range(*field, {filter.begin() + 1, filter.end()}));
    }
    query_.clause = *simplified(std::move(whole));
    return std::move(query_);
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
    failure_.fail_if_over_limit(clauses_ += clauses, kClausesMax, "clauses in the query");
    failure_.fail_if_over_limit(bytes_ += bytes, kQueryBytesMax, "bytes in the query and the parameters that it uses");
  }

  std::optional<size_t> field_called(std::string_view alias) {
    const auto field = index_.find_field_by_alias(alias);
    if (!field) failure_.fail("Unknown field ", alias);
    return field;
  }

  std::optional<size_t> field_name() {
    const std::string_view name = in_.read_word();
    if (name.empty()) in_.fail_with_syntax_error();
    return field_called(unescaped(name));
  }

  void require(size_t field, bool has, std::string_view lack) {
    if (!has) failure_.fail("ERR the field ", index_.fields[field].alias, lack);
  }

  // A vector has the size of its field, and does not count among the bytes of the query.
  std::string_view parameter(std::string_view name, bool is_vector = false) {
    const auto found = options_.params.find(name);
    if (found == options_.params.end()) failure_.fail("ERR no such parameter ", name);
    if (!failure_.failed() && !is_vector) count(0, found->second.size());
    return failure_.failed() ? std::string_view() : found->second;
  }

  // A NOINDEX field has no terms, so nothing matches.
  Clause on_field(size_t field, Clause clause) {
    count(std::max<size_t>(clause.parts.size(), 1));
    clause.field = field;
    for (Clause& word : clause.parts) word.field = field;
    return index_.fields[field].no_index ? Clause{kEither} : std::move(clause);
  }

  bool at_nearest() const {
    Scanner ahead = in_;
    return ahead.try_consume("=>") && ahead.try_consume("[");
  }
  bool ends_group() const { return !in_.more() || in_.peek() == ')' || at_nearest(); }

  // DIALECT 1 binds its operators in another order: a row of plain words most tightly, then `|`, then `@field:`, then
  // the blank. A `-` takes all the rest of its group. As in Redis, it is the dialect of a query that names none.
  bool in_first_dialect() const { return options_.dialect <= 1; }

  Part each_in_first_dialect(Named named, size_t depth) {
    Clause whole{kEach};
    do add(whole, either_in_first_dialect(named, depth));
    while (!ends_group());
    return simplified(std::move(whole));
  }

  Part either_in_first_dialect(Named named, size_t depth) {
    Clause whole{kEither};
    do {
      add(whole, single(named, depth));
      skip_punctuation();
    } while (in_.try_consume("|"));
    return simplified(std::move(whole));
  }

  bool at_plain_word() const {
    Scanner ahead = in_;
    ahead.try_consume_adjacent("$");
    const std::string_view word = ahead.read_word();
    const bool opens = (word == "ismissing" && ahead.peek() == '(') || (word == "w" && ahead.peek() == '\'');
    return !word.empty() && ahead.peek() != '*' && !opens;
  }

  Part plain_words(Named named) {
    Clause whole{kEach};
    for (; at_plain_word(); skip_punctuation()) add(whole, word(named));
    return simplified(std::move(whole));
  }

  Part either(Named named, size_t depth) {
    if (in_first_dialect()) return each_in_first_dialect(named, depth);
    Clause whole{kEither};
    do add(whole, each(named, depth));
    while (in_.try_consume("|"));
    return simplified(std::move(whole));
  }

  Part each(Named named, size_t depth) {
    Clause whole{kEach};
    do {
      add(whole, single(named, depth));
      skip_punctuation();
    } while (!ends_group() && in_.peek() != '|');
    return simplified(std::move(whole));
  }

  // Skips characters that separate words in documents and have no meaning in a query.
  void skip_punctuation() {
    for (; in_.more() && !in_.rest().starts_with("=>"); in_.consume_bytes(1)) {
      const char c = in_.peek();
      if (c == '\'' ? !is_word_byte(in_.previous())
                    : is_word_byte(c) || std::string_view("\\\"()[]{}|-@$*%~:").contains(c))
        return;
    }
  }

  Part single(Named named, size_t depth) {
    failure_.fail_if_over_limit(depth, kNestingMax, "levels in the query");
    skip_punctuation();
    if (in_.try_consume("-")) {
      count(1);
      return negated(in_first_dialect() ? each_in_first_dialect(named, depth + 1) : single(named, depth + 1));
    }
    if (in_.try_consume("(")) {
      Part inner = either(named, depth + 1);
      in_.expect(")");
      return inner;
    }
    if (in_.try_consume("@")) return of_field(named, depth);
    if (in_.try_consume("ismissing(")) return missing();
    if (at_nearest()) in_.fail_with_syntax_error();
    if (in_.try_consume("=>")) failure_.fail_as_unsupported("attributes behind a clause without a vector");
    if (in_.peek() == '%') failure_.fail_as_unsupported("fuzzy matching (%word%)");
    if (in_.peek() == '~') failure_.fail_as_unsupported("optional clauses (~)");
    refuse_wildcards();
    if (in_.peek() == '\'' && options_.dialect < 2) return loose_words(named);
    if (in_.peek() == '"' || in_.peek() == '\'') return phrase(named, in_.read_quoted_text());
    if (!named && in_.peek() == '*' && !begins_word(in_.peek(1))) {
      in_.consume_bytes(1);
      count(1);
      return Clause{kEach};
    }
    return in_first_dialect() && at_plain_word() ? plain_words(named) : word(named);
  }

  static bool begins_word(char c) { return is_word_byte(c) || c == '\\' || c == '$'; }

  void refuse_wildcards() {
    if (in_.rest().starts_with("w'")) failure_.fail_as_unsupported("wildcard patterns (w'...')");
  }

  Part missing() {
    in_.expect("@");
    const auto field = field_name();
    in_.expect(")");
    if (!field) return std::nullopt;
    require(*field, index_.fields[*field].index_missing, " needs INDEXMISSING for ismissing()");
    return on_field(*field, {kMissing});
  }

  Part of_field(Named named, size_t depth) {
    auto field = field_name();
    if (!field) return std::nullopt;
    for (const std::string_view sign : {"==", "!=", ">=", "<=", ">", "<"})
      if (in_.try_consume(sign)) return comparison(*field, sign);
    const bool several = in_.peek() == '|';
    if (!several) {
      in_.expect(":");
      if (in_.try_consume("{")) return tags(*field);
      if (in_.try_consume("["))
        return index_.fields[*field].type == FieldType::kVector ? vector_range(*field) : range(*field, bracketed());
    }
    uint64_t fields = 0;
    while (field) {
      require(*field, index_.fields[*field].type == FieldType::kText, " is not a TEXT field");
      fields |= uint64_t{1} << *field;
      if (!several || !in_.try_consume("|")) break;
      in_.try_consume("@");
      field = field_name();
    }
    if (several) in_.expect(":");
    if (!in_first_dialect()) return single(fields, depth + 1);
    if (named)
      failure_.fail_as_unsupported("a TEXT field within the reach of another in DIALECT 1; put each into parentheses");
    return either_in_first_dialect(fields, depth + 1);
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
    const Definition without_stop_words{.stop_words = std::vector<std::string>(), .folding = index_.folding};
    if (text.empty()) return in_texts(named, {kExact});
    std::string buffer;
    Pieces pieces(options_.keep_stop_words ? without_stop_words : index_, kPlainText, text, buffer);
    Clause whole{kPhrase};
    for (std::string_view piece; pieces.next(piece);) whole.parts.push_back({kExact, 0, std::string(piece)});
    const Part words = simplified(std::move(whole));
    return words ? in_texts(named, *words) : std::nullopt;
  }

  Part word(Named named) {
    const bool star_before = in_.try_consume_adjacent("*"), given = in_.try_consume_adjacent("$");
    std::string_view text = in_.read_word();
    if (text.empty()) in_.fail_with_syntax_error();
    if (given) text = parameter(text);
    Clause clause{pattern(star_before, in_.try_consume_adjacent("*"))};
    if (clause.kind == kExact) return phrase(named, text);
    clause.text = given ? std::string(text) : unescaped(text);
    fold_case(clause.text, index_.folding);
    return in_texts(named, clause);
  }

  // Redis OM names no dialect, and puts words that may stand anywhere into single quotes.
  Part loose_words(Named named) {
    Clause whole{kEach};
    for (in_.consume_bytes(1); in_.more() && in_.peek() != '\'';) {
      if (begins_word(in_.peek(in_.peek() == '*' ? 1 : 0))) {
        add(whole, word(named));
      } else {
        in_.consume_bytes(1);
      }
    }
    in_.expect("'");
    return simplified(std::move(whole));
  }

  // Without quotes, a tag takes everything up to the next one. Blanks and a star at its end stay only if escaped.
  std::string bare_tag(bool& star_behind) {
    std::string_view raw = in_.read_until_any_of("|{}");
    const auto ends_escaped = [&raw] {
      const std::string_view before = raw.substr(0, raw.size() - 1);
      return (before.size() - (before.find_last_not_of('\\') + 1)) % 2 == 1;
    };
    while (!raw.empty() && is_blank(raw.back()) && !ends_escaped()) raw.remove_suffix(1);
    star_behind = raw.ends_with('*') && !ends_escaped();
    raw.remove_suffix(star_behind);
    if (raw.empty()) in_.fail_with_syntax_error();
    return unescaped_tag(raw);
  }

  Part tags(size_t number) {
    const Field& field = index_.fields[number];
    require(number, field.type == FieldType::kTag, " is not a TAG field");
    Clause whole{kEither};
    do {
      const bool star_before = in_.try_consume("*");
      bool star_behind = false;
      refuse_wildcards();
      Clause clause;
      if (in_.peek() == '"' || in_.peek() == '\'' || in_.peek() == '$') {
        clause.text =
            in_.try_consume("$") ? std::string(parameter(in_.read_word())) : unescaped_tag(in_.read_quoted_text());
        star_behind = in_.try_consume_adjacent("*");
      } else {
        clause.text = bare_tag(star_behind);
      }
      clause.kind = pattern(star_before, star_behind);
      if (!field.case_sensitive) fold_case(clause.text, index_.folding);
      require(number, field.index_empty || !clause.text.empty(), " needs INDEXEMPTY for an empty value");
      add(whole, on_field(number, std::move(clause)));
    } while (in_.try_consume("|"));
    in_.expect("}");
    return simplified(std::move(whole));
  }

  // Reads a number or a unit, and substitutes a $parameter in it.
  std::string argument() {
    in_.skip_blanks();
    std::string text(in_.read_until_any_of(" \t\r\n,])|$"));
    if (in_.try_consume_adjacent("$")) text += parameter(in_.read_word());
    if (text.empty()) in_.fail_with_syntax_error();
    if (const size_t at = text.find("--"); at <= 1) text.erase(at, 2);  // `-$n` of a negative number
    return text;
  }

  std::vector<std::string> bracketed() {
    std::vector<std::string> arguments;
    do {
      arguments.push_back(argument());
      if (!find_matching_keyword(arguments[0], {"WITHIN", "CONTAINS", "INTERSECTS", "DISJOINT"}).empty())
        failure_.fail_as_unsupported("GEOSHAPE queries");
      if (equals_ignoring_case(arguments[0], "VECTOR_RANGE")) failure_.fail("ERR VECTOR_RANGE needs a VECTOR field");
      in_.try_consume(",");
    } while (!in_.try_consume("]") && arguments.size() <= 4 && !failure_.failed());
    return arguments;
  }

  double number(std::string_view text) {
    const auto parsed = parse_search_number(text);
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
    const std::string_view unit =
        arguments.size() == 4 ? find_matching_keyword(arguments[3], {"M", "KM", "MI", "FT"}) : "";
    if (arguments.size() == 4 && unit.empty()) failure_.fail("ERR the unit is m, km, mi or ft, not ", arguments[3]);
    require(field, !unit.empty(), " takes a longitude, a latitude, a radius and m, km, mi or ft");
    if (unit.empty()) return std::nullopt;
    Clause clause{.kind = kCircle, .center = {number(arguments[0]), number(arguments[1])}};
    clause.high = number(arguments[2]) * (unit == "KM" ? 1000 : unit == "MI" ? 1609.34 : unit == "FT" ? 0.3048 : 1);
    require(field, clause.center.is_valid() && clause.high >= 0, " takes a point on the map, and no negative radius");
    return on_field(field, std::move(clause));
  }

  std::string_view next_word() {
    in_.skip_blanks();
    const std::string_view word = in_.read_until_any_of(" \t\r\n]:;}");
    if (word.empty()) in_.fail_with_syntax_error();
    return word;
  }

  void expect_keyword(std::string_view keyword) {
    const std::string_view word = next_word();
    if (!equals_ignoring_case(word, keyword)) failure_.fail("ERR unknown argument ", word);
  }

  std::shared_ptr<const QueryVector> query_vector(size_t field) {
    require(field, index_.fields[field].type == FieldType::kVector, " is not a VECTOR field");
    failure_.fail_if_over_limit(++vectors_, kQueryVectorsMax, "vectors in the query");
    in_.expect("$");
    return std::make_shared<const QueryVector>(index_, field, parameter(in_.read_word(), true), failure_);
  }

  // Reads one attribute of a vector clause. All but the name of the distance tune an approximate search, and change
  // nothing here.
  void vector_attribute(std::string_view word, std::string& distance_name) {
    std::string_view value = next_word();
    if (value.starts_with('$')) value = parameter(value.substr(1));
    if (!find_matching_keyword(word, {"AS", "YIELD_DISTANCE_AS"}).empty()) {
      distance_name = unescaped(value);
    } else if (!find_matching_keyword(word, {"EF_RUNTIME", "EPSILON", "BATCH_SIZE", "SHARD_K_RATIO"}).empty()) {
      number(value);
    } else if (!equals_ignoring_case(word, "HYBRID_POLICY")) {
      failure_.fail("ERR unknown argument ", word);
    } else if (find_matching_keyword(value, {"ADHOC_BF", "BATCHES"}).empty()) {
      failure_.fail("ERR unknown argument ", value);
    }
  }

  // Reads `=>{$name: value; ...}` if that follows, and makes the distance known if it has a name.
  void end_vector_clause(const std::shared_ptr<const QueryVector>& vector, std::string distance_name) {
    if (!at_nearest() && in_.try_consume("=>")) {
      in_.expect("{");
      while (in_.try_consume("$")) {
        const std::string_view word = next_word();
        in_.expect(":");
        vector_attribute(word, distance_name);
        if (!in_.try_consume(";")) break;
      }
      in_.expect("}");
    }
    if (distance_name.empty()) return;
    if (index_.find_field_by_alias(distance_name) ||
        std::ranges::count(query_.distances, distance_name, &NamedDistance::name) > 0)
      failure_.fail("ERR the name ", distance_name, " belongs to a field or to another distance");
    query_.distances.push_back({std::move(distance_name), vector});
  }

  Part vector_range(size_t field) {
    expect_keyword("VECTOR_RANGE");
    Clause clause{.kind = kVectorRange, .high = number(argument())};
    require(field, clause.high >= 0, " takes no negative radius");
    clause.vector = query_vector(field);
    in_.expect("]");
    end_vector_clause(clause.vector, "");
    return on_field(field, std::move(clause));
  }

  void nearest() {
    in_.expect("[");
    expect_keyword("KNN");
    const std::string count_text = argument();
    const std::string_view count_word = count_text;
    query_.nearest = ArgumentReader({&count_word, 1}, failure_).read_count();
    failure_.fail_if_over_limit(*query_.nearest, kRowsMax, "neighbours in KNN");
    in_.expect("@");
    const std::optional<size_t> field = field_name();
    if (!field) return;
    if (index_.fields[*field].no_index) query_.nearest = 0;
    const std::shared_ptr<const QueryVector> vector = query_vector(*field);
    std::string distance_name = "__" + index_.fields[*field].alias + "_score";
    while (!in_.try_consume("]") && !failure_.failed()) vector_attribute(next_word(), distance_name);
    const size_t known = query_.distances.size();
    end_vector_clause(vector, std::move(distance_name));
    if (query_.distances.size() == known) failure_.fail("ERR the distance of KNN needs a name");
  }

  const Definition& index_;
  const QueryOptions& options_;
  Failure& failure_;
  Scanner in_;
  Query query_;
  size_t clauses_ = 0, bytes_ = 0, vectors_ = 0;
};

}  // namespace

Query parse_query(const Definition& index, std::string_view text, const QueryOptions& options, Failure& failure) {
  return QueryParser(index, text, options, failure).parse();
}

}  // namespace cairn::server::search
