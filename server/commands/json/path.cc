#include "server/commands/json/path.h"

#include <fmt/format.h>

#include <algorithm>
#include <charconv>

#include "server/commands/json/text_parser.h"
#include "server/commands/options.h"

namespace cairn::server::json {
namespace {

Expression make_empty_expression(Expression::Kind kind) { return {.kind = kind, .steps = {}}; }

bool has_one_value_at_most(const Expression& operand) {
  return std::ranges::all_of(operand.steps, &Step::finds_one_at_most);
}

// A parser by recursive descent. Its first fault drops the rest of the text, which ends every loop.
class PathParser {
 public:
  PathParser(std::string_view text, Path::SeveralValues several) : text_(text), rest_(text), several_(several) {}

  Result<Path> parse() {
    Path path;
    path.legacy = Path::is_legacy(text_);
    if (!path.legacy || text_ == ".") {
      rest_.remove_prefix(1);
    } else if (!text_.starts_with('.') && !text_.starts_with('[')) {
      path.steps.push_back(dotted_step());
    }
    add_steps(path.steps);
    expect(rest_.empty(), "a dot or a bracket");
    if (!fault_.empty()) return Error{ErrorCode::kInvalidArgument, fault_};
    path.compares_several = compares_several_;
    return path;
  }

 private:
  using Operator = Expression::Kind;
  static constexpr size_t kParenthesesMax = 32;

  bool expect(bool condition, std::string_view what) {
    if (condition) return true;
    if (fault_.empty())
      fault_ =
          fmt::format("ERR the path {} needs {} at byte {}", quote_for_error(text_), what, text_.size() - rest_.size());
    rest_ = {};
    return false;
  }
  bool take(std::string_view symbol) {
    if (!rest_.starts_with(symbol)) return false;
    rest_.remove_prefix(symbol.size());
    return true;
  }
  std::string_view take_bytes(size_t count) {
    const std::string_view taken = rest_.substr(0, count);
    rest_.remove_prefix(taken.size());
    return taken;
  }
  void skip_blanks() { take_bytes(rest_.find_first_not_of(" \t\r\n")); }
  bool take_token(std::string_view symbol) {
    skip_blanks();
    return take(symbol);
  }
  bool at_quote() {
    skip_blanks();
    return rest_.starts_with('"') || rest_.starts_with('\'');
  }

  void add_steps(std::vector<Step>& steps) {
    while (rest_.starts_with('.') || rest_.starts_with('[')) {
      if (take(".") && take(".")) steps.push_back({Step::Kind::kDescend});
      steps.push_back(take("[") ? bracketed_step() : dotted_step());
    }
  }

  Step dotted_step() {
    if (take("*")) return {Step::Kind::kAll};
    // In a filter, operators end a name. Arithmetic is then refused, and not taken for a part of the name.
    const std::string_view ends = filters_ == 0 ? ".[]()*'\" \t\r\n" : ".[]()*'\" \t\r\n=!<>&|~,+/%";
    const std::string_view name = take_bytes(rest_.find_first_of(ends));
    expect(!name.empty(), "a name");
    // A name may become a member, and the text of a document must be valid.
    const bool ascii = std::ranges::all_of(name, [](char byte) { return (byte & 0x80) == 0; });
    expect(ascii || is_utf8(name), "a name in UTF-8");
    return {Step::Kind::kNames, {std::string(name)}};
  }

  Step bracketed_step() {
    Step step;
    if (take_token("?")) {
      step.kind = Step::Kind::kFilter;
      if (expect(++filters_ <= kFilterDepthMax, "at most 8 filters within each other")) step.filter = any_of();
      --filters_;
    } else if (at_quote()) {
      step.kind = Step::Kind::kNames;
      do step.names.push_back(quoted());
      while (take_token(","));
    } else if (!take("*")) {
      step = numbered_step();
    }
    expect(take_token("]"), "a closing bracket");
    return step;
  }

  std::optional<int64_t> integer() {
    skip_blanks();
    int64_t number = 0;
    const auto [end, error] = std::from_chars(rest_.data(), rest_.data() + rest_.size(), number);
    if (error == std::errc::invalid_argument) return std::nullopt;
    if (expect(error == std::errc(), "an index of 64 bits")) take_bytes(static_cast<size_t>(end - rest_.data()));
    return number;
  }

  Step numbered_step() {
    std::optional<int64_t> first = integer();
    if (take_token(":")) {
      Step slice{.kind = Step::Kind::kSlice, .start = first, .stop = integer()};
      if (take_token(":")) slice.stride = integer().value_or(1);
      expect(slice.stride > 0, "a step above 0");
      return slice;
    }
    Step step{Step::Kind::kIndexes};
    for (; expect(first.has_value(), "an index, a name in quotes, * or a filter"); first = integer()) {
      step.indexes.push_back(*first);
      if (!take_token(",")) break;
    }
    return step;
  }

  // A backslash begins an escape of JSON, or protects a quote. Before any other byte it stands for itself, as patterns
  // need it.
  std::string quoted() {
    if (!expect(at_quote(), "a name in quotes")) return {};
    const char quote = take_bytes(1)[0];
    std::string text = "\"";
    while (!rest_.empty() && rest_[0] != quote) {
      const char byte = take_bytes(1)[0];
      if (byte == '\\' && take("'")) {
        text += '\'';
      } else if (byte == '\\' && !rest_.empty() && std::string_view("\"\\/bfnrtu").contains(rest_[0])) {
        text.append(1, byte).append(take_bytes(1));
      } else if (byte == '\\' || byte == '"' || static_cast<uint8_t>(byte) < ' ') {
        text += fmt::format("\\u{:04x}", static_cast<int>(byte));
      } else {
        text += byte;
      }
    }
    const Result<Parsed> parsed = parse_json_text(text += '"');
    if (!expect(parsed.has_value(), "a valid string") || !expect(take({&quote, 1}), "a closing quote")) return {};
    return std::string(parsed->value().content);
  }

  Expression chain(Operator kind, std::string_view symbol, Expression (PathParser::*next)()) {
    Expression all = make_empty_expression(kind);
    do all.operands.push_back((this->*next)());
    while (take_token(symbol));
    return all.operands.size() == 1 ? std::move(all.operands[0]) : std::move(all);
  }
  Expression any_of() { return chain(Operator::kAny, "||", &PathParser::all_of); }
  Expression all_of() { return chain(Operator::kAll, "&&", &PathParser::condition); }

  Expression condition() {
    const bool negated = take_token("!");
    if (!negated && !take("(")) return comparison();
    Expression inner = make_empty_expression(Operator::kNot);
    if (expect(++parentheses_ <= kParenthesesMax, "at most 32 parentheses within each other"))
      inner.operands.push_back(negated ? condition() : any_of());
    --parentheses_;
    return negated || !expect(take_token(")"), "a closing parenthesis") ? std::move(inner)
                                                                        : std::move(inner.operands[0]);
  }

  Expression comparison() {
    constexpr std::pair<std::string_view, Operator> kOperators[] = {
        {"==", Operator::kEqual},   {"!=", Operator::kUnequal}, {"<=", Operator::kAtMost}, {">=", Operator::kAtLeast},
        {"=~", Operator::kMatches}, {"<", Operator::kLess},     {">", Operator::kGreater}};
    Expression left = operand();
    for (const auto& [symbol, kind] : kOperators) {
      if (!take_token(symbol)) continue;
      Expression compared = make_empty_expression(kind);
      compared.operands.push_back(std::move(left));
      compared.operands.push_back(operand());
      compared.of_any_pair =
          several_ == Path::SeveralValues::kAnyCounts && !std::ranges::all_of(compared.operands, has_one_value_at_most);
      compares_several_ = compares_several_ || compared.of_any_pair;
      return compared;
    }
    return left;
  }

  Expression operand() {
    Expression found;
    if (at_quote()) {
      put_string(found.literal, quoted());
    } else if (rest_.starts_with('@') || rest_.starts_with('$')) {
      found.kind = take_bytes(1) == "@" ? Operator::kFromItem : Operator::kFromRoot;
      add_steps(found.steps);
    } else {
      // These are the bytes of numbers, true, false and null.
      const std::string_view word = rest_.substr(0, rest_.find_first_not_of("0123456789+-.Etruefalsn"));
      Result<Parsed> parsed = parse_json_text(word);
      if (expect(parsed.has_value(), "a path, a string, a number, true, false or null"))
        found.literal = std::move(parsed->bytes);
      take_bytes(word.size());
    }
    return found;
  }

  const std::string_view text_;
  std::string_view rest_;
  const Path::SeveralValues several_;
  bool compares_several_ = false;
  std::string fault_;
  size_t filters_ = 0, parentheses_ = 0;  // So many of each are open.
};

}  // namespace

Result<Path> Path::parse(std::string_view text, SeveralValues several) {
  if (text.size() > kPathBytesMax) return Error{ErrorCode::kInvalidArgument, "ERR a path may have 65536 bytes"};
  return PathParser(text, several).parse();
}

}  // namespace cairn::server::json
