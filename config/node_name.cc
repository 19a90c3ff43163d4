#include "config/node_name.h"

#include <algorithm>

namespace cairn::config {
namespace {

bool is_ascii_digit(char c) { return c >= '0' && c <= '9'; }
bool is_ascii_alphanumeric(char c) { return is_ascii_digit(c) || (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z'); }
bool is_node_name_character(char c) { return is_ascii_alphanumeric(c) || c == '.' || c == '-' || c == '_'; }

}  // namespace

std::string_view node_name_problem(std::string_view name) {
  static_assert(kNodeNameBytesMax == 100, "the message states the limit");
  if (name.size() > kNodeNameBytesMax) return "it has more than 100 characters";
  if (!std::ranges::all_of(name, is_node_name_character)) return "allowed: letters, digits, `.`, `-` and `_`";
  if (name.empty() || !is_ascii_alphanumeric(name.front())) return "it must begin with a letter or a digit";
  if (std::ranges::all_of(name, is_ascii_digit)) return "it would be taken for the number of a node";
  const auto lower = [](char c) { return static_cast<char>(c | ' '); };
  return std::ranges::equal(name, std::string_view("all"), {}, lower) ? "that word means all nodes" : "";
}

std::string default_node_name(std::string_view host_name) {
  constexpr std::string_view kPrefix = "node-";
  if (host_name.empty()) return "node";
  std::string name(host_name.substr(0, kNodeNameBytesMax - kPrefix.size()));
  std::ranges::replace_if(
      name, [](char c) { return !is_node_name_character(c); }, '-');
  return node_name_problem(name).empty() ? name : std::string(kPrefix) + name;
}

}  // namespace cairn::config
