#include "server/transfer/definitions.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/ascii.h"
#include "server/commands/series/series_format.h"
#include "server/resp/error_texts.h"

namespace cairn::server::transfer {

std::vector<std::string> make_ts_createrule_command(const std::string& source, const series::Rule& rule) {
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

std::string describe_index_or_rule(const Command& definition) {
  const std::vector<std::string>& words = definition.words;
  if (is_rule(definition))
    return fmt::format("the rule from {} to {}", quote_and_truncate_name(words[1]), quote_and_truncate_name(words[2]));
  const std::string name = ascii_lower(words[0]);
  const std::string_view what = name == "ft.create"            ? "the index"
                                : name.starts_with("ft.alias") ? "the alias"
                                                               : "a change of the index";
  return fmt::format("{} {}", what, quote_and_truncate_name(words[1]));
}

bool is_ok_or_harmless_schema_error(std::string_view name, std::string_view reply) {
  if (!reply.starts_with('-')) return true;
  const std::string command = ascii_lower(name);
  if (command == "ts.createrule") return is_error(reply, kHasSourceRule) || is_error(reply, kNoSuchSeries);
  if (command == "ft.create") return is_error(reply, kIndexExists);
  constexpr std::array kHarmless{kNoSuchIndex, kNoSuchIndexToDrop, kAliasExists, kNoSuchAlias};
  return std::ranges::any_of(kHarmless, [&](std::string_view text) { return is_error(reply, text); }) ||
         (command == "ft.alter" && is_error(reply, kDuplicateField));
}

}  // namespace cairn::server::transfer
