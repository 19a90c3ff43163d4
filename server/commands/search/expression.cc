#include "server/commands/search/expression.h"

#include <algorithm>
#include <charconv>

#include "base/ascii.h"
#include "server/commands/search/scanner.h"

namespace cairn::server::search {
namespace {

// Precedence climbing.
struct ExpressionParser {
  using enum Expression::Operation::Kind;
  struct Operator {
    std::string_view sign;
    int strength;
  };
  static constexpr int kPowerStrength = 7;
  static constexpr Operator kOperators[] = {
      {"||", 1}, {"&&", 2}, {"==", 3}, {"!=", 3}, {"<=", 4}, {">=", 4}, {"<", 4},
      {">", 4},  {"+", 5},  {"-", 5},  {"*", 6},  {"/", 6},  {"%", 6},  {"^", kPowerStrength}};

  Scanner in;
  const Expression::SlotOf& slot_of;
  Failure& failure;
  Expression made = {};

  void emit(Expression::Operation operation) {
    made.operations.push_back(std::move(operation));
    failure.fail_if_over_limit(made.operations.size(), kOperationsMax, "operations in an expression");
  }
  void constant(Value value) { emit({.kind = kConstant, .constant = std::move(value)}); }

  // Parses an expression whose operators have at least the precedence `strength`.
  void operation(int strength, size_t depth) {
    failure.fail_if_over_limit(depth, kNestingMax, "levels in an expression");
    operand(depth);
    for (;;) {
      in.skip_blanks();
      const Operator* next =
          std::ranges::find_if(kOperators, [&](Operator o) { return in.rest().starts_with(o.sign); });
      if (next == std::end(kOperators) || next->strength < strength) return;
      in.consume_bytes(next->sign.size());
      operation(std::min(next->strength + 1, kPowerStrength), depth + 1);  // Powers group from the right.
      emit({kCall, 2, find_expression_function(next->sign)});
    }
  }

  void operand(size_t depth) {
    if (in.try_consume("(")) {
      operation(0, depth + 1);
      in.expect(")");
    } else if (in.try_consume("!")) {
      operation(kPowerStrength, depth + 1);
      emit({kCall, 1, find_expression_function("!")});
    } else if (in.peek() == '-' || in.peek() == '+') {
      const std::string_view sign = in.consume_bytes(1);
      constant(Value::of_number(0));
      operation(kPowerStrength, depth + 1);
      emit({kCall, 2, find_expression_function(sign)});
    } else if (in.try_consume("@")) {
      emit({kSlot, slot_of(unescaped(name()))});
    } else if (in.try_consume("$")) {
      emit({.kind = kParameter, .constant = Value::of_text(name())});
    } else if (in.peek() == '"' || in.peek() == '\'') {
      constant(Value::of_text(unescaped(in.read_quoted_text())));
    } else if ((in.peek() >= '0' && in.peek() <= '9') || in.peek() == '.') {
      double number = 0;
      const std::string_view rest = in.rest();
      const auto [end, error] = std::from_chars(rest.begin(), rest.end(), number);
      if (error != std::errc()) in.fail_with_syntax_error();
      in.consume_bytes(static_cast<size_t>(end - rest.begin()));
      constant(Value::of_number(number));
    } else {
      call(ascii_lower(name()), depth);
    }
  }

  std::string_view name() {
    const std::string_view word = in.read_word();
    if (word.empty()) in.fail_with_syntax_error();
    return word;
  }

  void call(std::string_view word, size_t depth) {
    if (word == "null" || word == "inf")
      return constant(word == "inf" ? Value::of_number(*parse_search_number(word)) : Value{});
    in.expect("(");
    if (word == "timefmt" || word == "parsetime" || word == "matched_terms")
      failure.fail_as_unsupported(std::string(word) + "()");
    const Function* function = find_expression_function(word);
    if (!function) return failure.fail("ERR unknown function ", word);
    size_t arguments = 0;
    if (!in.try_consume(")")) {
      do {
        operation(0, depth + 1);
        ++arguments;
      } while (in.try_consume(","));
      in.expect(")");
    }
    if (arguments < function->least || arguments > function->most)
      failure.fail("ERR wrong number of arguments for ", word);
    emit({kCall, arguments, function});
  }
};

}  // namespace

Expression Expression::parse(std::string_view text, const SlotOf& slot_of, Failure& failure) {
  failure.fail_if_over_limit(text.size(), kExpressionBytesMax, "bytes in an expression");
  ExpressionParser parser{{text, failure}, slot_of, failure};
  parser.operation(0, 0);
  if (parser.in.more()) parser.in.fail_with_syntax_error();
  return std::move(parser.made);
}

void Expression::bind_parameters(const Params& params, Failure& failure) {
  size_t bytes = 0;
  for (Operation& operation : operations) {
    if (operation.kind != Operation::Kind::kParameter) continue;
    const auto found = params.find(operation.constant.text);
    if (found == params.end()) return failure.fail("ERR no such parameter ", operation.constant.text);
    failure.fail_if_over_limit(bytes += found->second.size(), kExpressionBytesMax,
                               "bytes in the parameters of an expression");
    if (failure.failed()) return;
    operation = {.kind = Operation::Kind::kConstant, .constant = Value::of_text(found->second)};
  }
}

Value Expression::evaluate(const Row& row, Row& stack, Work& work) const {
  stack.clear();
  for (const Operation& operation : operations) {
    if (operation.kind != Operation::Kind::kCall) {
      const Value& value = operation.kind == Operation::Kind::kSlot ? row[operation.number] : operation.constant;
      if (!work.add(1, value.text.size())) return {};
      stack.push_back(value);
      continue;
    }
    Value result = operation.function->call(std::span(stack).last(operation.number));
    if (result.text.size() > kMadeTextBytesMax)
      work.failure = "ERR an expression makes a value of more than 1048576 bytes";
    if (!work.add(1, result.text.size())) return {};
    stack.resize(stack.size() - operation.number + 1);
    stack.back() = std::move(result);
  }
  return std::move(stack.back());
}

}  // namespace cairn::server::search
