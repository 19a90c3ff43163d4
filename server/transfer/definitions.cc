#include "server/transfer/definitions.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/ascii.h"
#include "server/commands/series/series_format.h"

namespace cairn::server::transfer {

std::vector<std::string> rule_command(const std::string& source, const series::Rule& rule) {
  return {"TS.CREATERULE",
          source,
          rule.destination,
          "AGGREGATION",
          std::string(to_string(rule.aggregator)),
          std::to_string(rule.bucket_ms),
          std::to_string(rule.align_ms),
          "SINCE",
          std::to_string(rule.since_ms)};
}

std::string definition_text(const Command& definition) {
  const std::vector<std::string>& words = definition.words;
  if (is_rule(definition)) return fmt::format("the rule from {} to {}", shown(words[1]), shown(words[2]));
  const std::string name = ascii_lower(words[0]);
  const std::string_view what = name == "ft.create"            ? "the index"
                                : name.starts_with("ft.alias") ? "the alias"
                                                               : "a change of the index";
  return fmt::format("{} {}", what, shown(words[1]));
}

bool is_defined(std::string_view name, std::string_view reply) {
  if (!reply.starts_with('-')) return true;
  const std::string command = ascii_lower(name), error = ascii_lower(reply);
  if (command == "ts.createrule") return error.contains("already has a src rule") || error.contains("does not exist");
  if (command == "ft.create") return error.contains("index already exists");
  constexpr auto kHarmless =
      std::to_array<std::string_view>({"unknown index name", "alias already exists", "alias does not exist"});
  return std::ranges::any_of(kHarmless, [&](std::string_view text) { return error.contains(text); }) ||
         (command == "ft.alter" && error.contains("duplicate field"));
}

}  // namespace cairn::server::transfer
