#include "server/cli/operator/views.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <ctime>

#include "base/units.h"
#include "server/cli/parts/terminal_text.h"
#include "server/http/admin_message.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr size_t kBarWidth = 24;

void flatten_json_into_rows(TextRows& rows, const std::string& name, const json& value) {
  const bool nested = value.is_object() || (value.is_array() && !value.empty() && value.front().is_structured());
  if (!nested) return rows.push_back({name, value_cell(value)});
  for (const auto& member : value.items())
    flatten_json_into_rows(rows, (name.empty() ? "" : name + ".") + member.key(), member.value());
}

}  // namespace

std::string value_cell(const json& value) {
  if (value.is_boolean()) return value.get<bool>() ? "yes" : "no";
  if (value.is_number_float()) return fmt::format("{:.6g}", value.get<double>());
  if (value.empty() || value == "") return "-";
  if (value.is_string()) return value.get<std::string>();
  if (!value.is_array()) return value.dump();
  std::string text;
  for (const json& item : value) text += (text.empty() ? "" : ", ") + value_cell(item);
  return text;
}

std::string percent_decoded_cell(const json& text) {
  std::string bytes;
  return percent_decode(text.get<std::string>(), false, bytes) ? bytes : text.get<std::string>();
}

std::string size_cell(const json& bytes) { return size_text(bytes.get<uint64_t>()); }

std::string seconds_cell(const json& seconds) {
  const auto time = seconds.get<std::time_t>();
  std::tm parts{};
  if (::gmtime_r(&time, &parts) == nullptr) return seconds.dump();
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}Z", parts);
}

std::string unix_ms_to_utc_cell(const json& milliseconds) {
  const auto ms = milliseconds.get<uint64_t>();
  std::string text = seconds_cell(ms / 1000);
  return text.insert(text.size() - 1, fmt::format(".{:03}", ms % 1000));
}

JsonView table_view(std::vector<ViewColumn> columns, std::string if_empty) {
  return [columns = std::move(columns), if_empty = std::move(if_empty)](const json& list) {
    if (list.empty()) return if_empty + "\n";
    TextRows rows(1);
    for (const ViewColumn& column : columns) rows.front().emplace_back(column.head);
    for (const json& item : list) {
      auto& row = rows.emplace_back();
      for (const ViewColumn& column : columns) {
        const json::json_pointer place(column.pointer);
        row.push_back(item.contains(place) && !item.at(place).is_null() ? column.cell(item.at(place)) : "-");
      }
    }
    return format_aligned_columns(std::move(rows));
  };
}

std::string fields_view(const json& object) {
  TextRows rows;
  flatten_json_into_rows(rows, "", object);
  return format_aligned_columns(std::move(rows));
}

std::string jobs_view(const json& jobs) {
  const auto progress = [](const json& is) {
    return progress_text(is.at("done"), is.at("total"), is.at("unit"), false);
  };
  const auto what = [](const json& job) {
    const json& blocked_by = job.at("blocked_by");
    if (const json reason = job.value("reason", json()); !reason.is_null())
      return value_cell(job.at("text")) + "; " + value_cell(reason);
    return value_cell(job.at("text")) + (blocked_by.empty() ? "" : "; " + value_cell(blocked_by.front()));
  };
  return table_view({{"JOB", "/id"}, {"STATE", "/state"}, {"PROGRESS", "/progress", progress}, {"WHAT", "", what}},
                    "no job is under way")(jobs);
}

std::string events_view(const json& answer) {
  std::vector<json> events;
  for (const json& replica : answer.at("replicas")) {
    for (const json& event : replica.at("events")) events.emplace_back(event)["node"] = replica.at("node");
  }
  std::ranges::stable_sort(events, {}, [](const json& event) { return event.at("time_ms").get<uint64_t>(); });
  std::string head = fmt::format("range {}, {}", value_cell(answer.at("range")), value_cell(answer.at("consensus")));
  if (const json silent = answer.value("unreachable", json::array()); !silent.empty())
    head += "; no answer from node " + value_cell(silent);
  std::vector<ViewColumn> columns{{"NODE", "/node"}, {"ROLE", "/role"},     {"TERM", "/term"},
                                  {"LAST", "/last"}, {"COMMIT", "/commit"}, {"APPLIED", "/applied"}};
  if (std::ranges::any_of(answer.at("replicas"), [](const json& replica) { return replica.contains("name"); }))
    columns.push_back({"NAME", "/name"});
  const JsonView positions = table_view(std::move(columns));
  const JsonView timeline =
      table_view({{"TIME", "/time_ms", unix_ms_to_utc_cell}, {"NODE", "/node"}, {"KIND", "/kind"}, {"EVENT", "/text"}},
                 "no events");
  return terminal_text(head) + "\n\n" + positions(answer.at("replicas")) + "\n" + timeline(events);
}

std::string pretty_json_text(const json& value) {
  return value.dump(2, ' ', true, json::error_handler_t::replace) + "\n";
}

std::string progress_text(uint64_t done, uint64_t total, const std::string& unit, bool with_bar) {
  std::string text = unit == "bytes"     ? size_text(done) + " of " + size_text(total)
                     : unit == "percent" ? fmt::format("{} %", done)
                                         : fmt::format("{} of {} {}", done, total, unit);
  if (!with_bar) return text;
  const double share = total == 0 ? 0 : static_cast<double>(std::min(done, total)) / static_cast<double>(total);
  return fmt::format("[{:-<{}}] {}", std::string(static_cast<size_t>(share * kBarWidth), '#'), kBarWidth, text);
}

}  // namespace cairn::server
