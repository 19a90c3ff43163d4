#include "server/commands/search/functions.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <compare>
#include <cstring>
#include <ctime>

#include "server/commands/search/text.h"

namespace cairn::server::search {
namespace {

using Arguments = Function::Arguments;

// Converts the value to text. Returns false if it is missing or a list.
bool coerce_to_text(Value& value) {
  if (value.kind == Value::Kind::kNumber) value = Value::of_text(number_text(value.number));
  return value.kind == Value::Kind::kText;
}

// Compares numerically if one value is a number and the other parses as one. Missing values and lists are unordered.
std::partial_ordering compare_two_arguments(Arguments in) {
  if (in[0].kind == Value::Kind::kNumber || in[1].kind == Value::Kind::kNumber)
    if (const auto a = in[0].as_number(), b = in[1].as_number(); a && b) return *a <=> *b;
  return coerce_to_text(in[0]) && coerce_to_text(in[1]) ? in[0].text <=> in[1].text : std::partial_ordering::unordered;
}

Value evaluate_not_equal(Arguments in) {
  const auto order = compare_two_arguments(in);
  return Value::of_number(order < 0 || order > 0);
}

Value count_substring_occurrences(Arguments in) {
  const std::string &text = in[0].text, &part = in[1].text;
  if (part.empty()) return Value::of_number(static_cast<double>(text.size() + 1));
  double count = 0;
  for (const char *at = text.data(), *end = at + text.size();
       (at = static_cast<const char*>(memmem(at, static_cast<size_t>(end - at), part.data(), part.size())));
       at += part.size())
    ++count;
  return Value::of_number(count);
}

// A negative offset counts from the end. A length of -1 reaches the end, one of -2 the byte before it.
Value substring(Arguments in) {
  const auto offset = in[1].as_number(), length = in[2].as_number();
  if (!offset || !length) return {};
  const auto size = static_cast<double>(in[0].text.size());
  const double from = std::clamp(std::trunc(*offset < 0 ? size + *offset : *offset), 0.0, size);
  const double to = std::clamp(*length < 0 ? size + 1 + *length : from + *length, from, size);
  return Value::of_text(std::string_view(in[0].text).substr(static_cast<size_t>(from), static_cast<size_t>(to - from)));
}

Value apply_format_string(Arguments in) {
  if (!coerce_to_text(in[0])) return {};
  const std::string& format = in[0].text;
  Value out{Value::Kind::kText};
  for (size_t at = 0, next = 1; at < format.size(); ++at) {
    if (format[at] != '%' || format[++at] == '%') {
      out.text += format[at];
    } else if (format[at] == 's' && next < in.size()) {
      Value& argument = in[next++];
      out.text += coerce_to_text(argument) ? std::string_view(argument.text) : "(null)";
    } else {
      return {};
    }
  }
  return out;
}

// The second argument has the bytes that separate, and the third those that are stripped from the ends of an item.
Value split_text(Arguments in) {
  std::array<bool, 256> separates{}, strips{};
  for (const uint8_t c : in.size() > 1 ? std::string_view(in[1].text) : ",") separates[c] = true;
  for (const uint8_t c : in.size() > 2 ? std::string_view(in[2].text) : " ") strips[c] = true;
  const std::string_view text = in[0].text;
  Value list{Value::Kind::kList};
  for (size_t from = 0, end = 0; from < text.size() && list.text.size() <= kMadeTextBytesMax; from = ++end) {
    while (end < text.size() && !separates[static_cast<uint8_t>(text[end])]) ++end;
    size_t to = end;
    while (from < to && strips[static_cast<uint8_t>(text[from])]) ++from;
    while (from < to && strips[static_cast<uint8_t>(text[to - 1])]) --to;
    if (from < to) put_sortable_text(list.text, text.substr(from, to - from));
  }
  return list;
}

// Each of the two points is one text or two numbers.
Value geo_distance(Arguments in) {
  GeoPoint points[2];
  size_t at = 0;
  for (GeoPoint& point : points) {
    auto given = at < in.size() ? parse_geo_point_text(in[at++].text) : std::nullopt;
    if (!given && at < in.size()) {
      given = parse_geo_point_text(in[at - 1].text + ',' + in[at].text);
      ++at;
    }
    if (!given) return {};
    point = *given;
  }
  return at == in.size() ? Value::of_number(std::round(points[0].meters_to(points[1]) * 100) / 100) : Value{};
}

// Returns one calendar field, in UTC, of a Unix time in seconds.
Value utc_date_part(Arguments in, int std::tm::*part, int plus = 0) {
  const auto seconds = in[0].as_number();
  if (!seconds || !(std::fabs(*seconds) < 1e15)) return {};
  const auto time = static_cast<std::time_t>(std::floor(*seconds));
  std::tm date{};
  gmtime_r(&time, &date);
  return Value::of_number(date.*part + plus);
}

Value start_of_month(Arguments in) {
  const Value day = utc_date_part(in, &std::tm::tm_mday, -1);
  return day.missing() ? day : Value::of_number((std::floor(*in[0].as_number() / 86400) - day.number) * 86400);
}

Value lower_case_value(Arguments in) {
  fold_case(in[0].text, CaseFolding::kUnicode);
  return std::move(in[0]);
}

Value upper_case_value(Arguments in) {
  convert_to_upper_case(in[0].text);
  return std::move(in[0]);
}

// clang-format off
constexpr Function kFunctions[] = {
    {"+", 2, 2, [](double a, double b) { return a + b; }},
    {"-", 2, 2, [](double a, double b) { return a - b; }},
    {"*", 2, 2, [](double a, double b) { return a * b; }},
    {"/", 2, 2, [](double a, double b) { return a / b; }},
    {"%", 2, 2, [](double a, double b) { return std::fmod(a, b); }},
    {"^", 2, 2, [](double a, double b) { return std::pow(a, b); }},
    {"abs", 1, 1, [](double a, double) { return std::fabs(a); }},
    {"ceil", 1, 1, [](double a, double) { return std::ceil(a); }},
    {"floor", 1, 1, [](double a, double) { return std::floor(a); }},
    {"sqrt", 1, 1, [](double a, double) { return std::sqrt(a); }},
    {"exp", 1, 1, [](double a, double) { return std::exp(a); }},
    {"log", 1, 1, [](double a, double) { return std::log(a); }},
    {"log2", 1, 1, [](double a, double) { return std::log2(a); }},
    {"to_number", 1, 1, [](double a, double) { return a; }},
    {"minute", 1, 1, [](double a, double) { return std::floor(a / 60) * 60; }},
    {"hour", 1, 1, [](double a, double) { return std::floor(a / 3600) * 3600; }},
    {"day", 1, 1, [](double a, double) { return std::floor(a / 86400) * 86400; }},

    {"to_str", 1, 1, {}, [](Arguments in) { return std::move(in[0]); }},
    {"strlen", 1, 1, {}, [](Arguments in) { return Value::of_number(static_cast<double>(in[0].text.size())); }},
    {"startswith", 2, 2, {}, [](Arguments in) { return Value::of_number(in[0].text.starts_with(in[1].text)); }},
    {"lower", 1, 1, {}, lower_case_value},
    {"upper", 1, 1, {}, upper_case_value},
    {"contains", 2, 2, {}, count_substring_occurrences},
    {"substr", 3, 3, {}, substring},
    {"split", 1, 3, {}, split_text},
    {"geodistance", 2, 4, {}, geo_distance},

    {"==", 2, 2, {}, {}, [](Arguments in) { return Value::of_number(compare_two_arguments(in) == 0); }},
    {"!=", 2, 2, {}, {}, evaluate_not_equal},
    {"<", 2, 2, {}, {}, [](Arguments in) { return Value::of_number(compare_two_arguments(in) < 0); }},
    {"<=", 2, 2, {}, {}, [](Arguments in) { return Value::of_number(compare_two_arguments(in) <= 0); }},
    {">", 2, 2, {}, {}, [](Arguments in) { return Value::of_number(compare_two_arguments(in) > 0); }},
    {">=", 2, 2, {}, {}, [](Arguments in) { return Value::of_number(compare_two_arguments(in) >= 0); }},
    {"&&", 2, 2, {}, {}, [](Arguments in) { return Value::of_number(in[0].is_true() && in[1].is_true()); }},
    {"||", 2, 2, {}, {}, [](Arguments in) { return Value::of_number(in[0].is_true() || in[1].is_true()); }},
    {"!", 1, 1, {}, {}, [](Arguments in) { return Value::of_number(!in[0].is_true()); }},
    {"exists", 1, 1, {}, {}, [](Arguments in) { return Value::of_number(!in[0].missing()); }},
    {"case", 3, 3, {}, {}, [](Arguments in) { return std::move(in[in[0].is_true() ? 1 : 2]); }},
    {"format", 1, 64, {}, {}, apply_format_string},
    {"month", 1, 1, {}, {}, start_of_month},
    {"year", 1, 1, {}, {}, [](Arguments in) { return utc_date_part(in, &std::tm::tm_year, 1900); }},
    {"monthofyear", 1, 1, {}, {}, [](Arguments in) { return utc_date_part(in, &std::tm::tm_mon); }},
    {"dayofyear", 1, 1, {}, {}, [](Arguments in) { return utc_date_part(in, &std::tm::tm_yday); }},
    {"dayofmonth", 1, 1, {}, {}, [](Arguments in) { return utc_date_part(in, &std::tm::tm_mday); }},
    {"dayofweek", 1, 1, {}, {}, [](Arguments in) { return utc_date_part(in, &std::tm::tm_wday); }},
};
// clang-format on

}  // namespace

Value Function::call(Arguments arguments) const {
  if (of_values) return of_values(arguments);
  if (of_texts) return std::ranges::all_of(arguments, coerce_to_text) ? of_texts(arguments) : Value{};
  const auto a = arguments.front().as_number(), b = arguments.back().as_number();
  return a && b ? Value::of_number(of_numbers(*a, *b)) : Value{};
}

const Function* find_expression_function(std::string_view name) {
  const Function* found = std::ranges::find(kFunctions, name, &Function::name);
  return found == std::end(kFunctions) ? nullptr : found;
}

}  // namespace cairn::server::search
