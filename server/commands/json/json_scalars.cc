// The JSON commands on numbers, booleans and strings.
#include <cmath>

#include "server/commands/json/json_commands.h"
#include "server/commands/json/path_command.h"
#include "server/commands/json/printer.h"
#include "server/commands/options.h"

namespace cairn::server::json {
namespace {

bool is_number(const Value& value) { return value.is_number(); }
bool is_boolean(const Value& value) { return value.is_boolean(); }
bool is_string(const Value& value) { return value.kind == Kind::kString; }

enum class Arithmetic : uint8_t { kAdd, kMultiply, kRaise };

// Squares and multiplies. None: the power has more than 127 bits.
std::optional<Whole> checked_integer_power(Whole base, Whole exponent) {
  Whole power = 1;
  for (; exponent > 0; exponent /= 2) {
    if (exponent % 2 == 1 && __builtin_mul_overflow(power, base, &power)) return std::nullopt;
    if (exponent > 1 && __builtin_mul_overflow(base, base, &base)) return std::nullopt;
  }
  return power;
}

std::optional<Whole> checked_integer_arithmetic(Whole left, Whole right, Arithmetic arithmetic) {
  if (arithmetic == Arithmetic::kAdd) return left + right;
  if (arithmetic == Arithmetic::kRaise) return checked_integer_power(left, right);
  Whole product = 0;
  return __builtin_mul_overflow(left, right, &product) ? std::nullopt : std::optional(product);
}

// Two integers give an integer, and never lose digits. Only a negative exponent makes a fraction of them.
Result<std::string> apply_json_arithmetic(const Value& left, const Value& right, Arithmetic arithmetic) {
  std::string result;
  if (left.is_whole() && right.is_whole() && (arithmetic != Arithmetic::kRaise || right.whole() >= 0)) {
    const std::optional<Whole> whole = checked_integer_arithmetic(left.whole(), right.whole(), arithmetic);
    if (!whole || *whole < INT64_MIN || *whole > UINT64_MAX) return refusal("ERR numeric overflow");
    put_json_integer(result, *whole);
    return result;
  }
  const double real = arithmetic == Arithmetic::kAdd        ? left.number() + right.number()
                      : arithmetic == Arithmetic::kMultiply ? left.number() * right.number()
                                                            : std::pow(left.number(), right.number());
  if (!std::isfinite(real)) return refusal("ERR result is not a number");
  put_double(result, real);
  return result;
}

Result<void> run_arithmetic(Call& call, Arithmetic arithmetic, std::string_view event) {
  CAIRN_TRY(const Parsed operand, parse_json_value_argument(call, call.argv[3]));
  if (!operand.value().is_number()) return refusal("ERR expected a number but found " + quote_for_error(call.argv[3]));
  const bool resp3 = call.reply.proto() == 3;
  const size_t start = call.reply.size();
  std::string texts;  // In RESP2 the reply for a `$` path is the text of one JSON array.
  const auto answer = [&](Target& target) -> Result<void> {
    texts += texts.empty() ? "" : ",";
    if (!target.value.is_number()) {
      texts += "null";
      call.reply.null();
      return {};
    }
    CAIRN_TRY(std::string encoded, apply_json_arithmetic(target.value, operand.value(), arithmetic));
    const Value result = decode_json_value(target.document.retain_bytes(std::move(encoded)));
    target.edits.push_back(Edit::replacement(target.place, result.encoded));
    print_number(result, texts);
    if (target.legacy) {
      call.reply.bulk(to_json_text(target.document, result));
    } else if (resp3) {
      result.kind == Kind::kInteger ? call.reply.integer(static_cast<int64_t>(result.bits))
                                    : answer_double(call, result);
    }
    return {};
  };
  const bool legacy = !resp3 && Path::is_legacy(call.argv[2]);
  const PathCommand command{.path = call.argv[2],
                            .fits = legacy ? &is_number : nullptr,
                            .wanted = "number",
                            .event = event,
                            .always_array = !legacy};
  CAIRN_TRY_VOID(run_command_on_path_matches(call, command, std::ref(answer)));
  if (legacy || resp3) return {};
  call.reply.rollback(start);
  call.reply.bulk("[" + texts + "]");
  return {};
}

}  // namespace

Result<void> run_numincrby(Call& call) { return run_arithmetic(call, Arithmetic::kAdd, "json.numincrby"); }
Result<void> run_nummultby(Call& call) { return run_arithmetic(call, Arithmetic::kMultiply, "json.nummultby"); }
Result<void> run_numpowby(Call& call) { return run_arithmetic(call, Arithmetic::kRaise, "json.numpowby"); }

Result<void> run_toggle(Call& call) {
  CAIRN_TRY(const std::string_view path, trailing_path_or_root(call, 2));
  const PathCommand command{.path = path, .fits = &is_boolean, .wanted = "bool", .event = "json.toggle"};
  return run_command_on_path_matches(call, command, [&](Target& target) -> Result<void> {
    static constexpr char kFalse = static_cast<char>(Kind::kFalse), kTrue = static_cast<char>(Kind::kTrue);
    const bool truth = target.value.kind == Kind::kFalse;
    target.edits.push_back(Edit::replacement(target.place, {truth ? &kTrue : &kFalse, 1}));
    target.legacy ? call.reply.bulk(truth ? "true" : "false") : call.count(truth ? 1 : 0);
    return {};
  });
}

Result<void> run_strappend(Call& call) {
  if (call.argv.size() > 4) return refusal("ERR unknown argument " + quote_for_error(call.argv[4]));
  CAIRN_TRY(const Parsed parsed, parse_json_value_argument(call, call.argv.back()));
  const Value tail = parsed.value();
  if (!is_string(tail)) return refusal("ERR expected a JSON string but found " + quote_for_error(call.argv.back()));
  const PathCommand command{.path = call.argv.size() == 4 ? call.argv[2] : ".",
                            .fits = &is_string,
                            .wanted = "string",
                            .event = "json.strappend"};
  return run_command_on_path_matches(call, command, [&](Target& target) -> Result<void> {
    target.edits.push_back(Edit::splice_in_container(target.place, target.value.count, 0, tail.count, tail.content));
    call.count(target.value.count + tail.count);
    return {};
  });
}

Result<void> run_strlen(Call& call) {
  CAIRN_TRY(const std::string_view path, trailing_path_or_root(call, 2));
  return run_command_on_path_matches(call, {.path = path, .fits = &is_string, .wanted = "string"},
                                     [&](Target& target) -> Result<void> {
                                       call.count(target.value.count);
                                       return {};
                                     });
}

}  // namespace cairn::server::json
