// cairnd trace: runs a command behind CAIRN.TRACE, and prints its steps as a waterfall.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <map>

#include "server/cli/operator/operator_call.h"
#include "server/cli/operator/operator_commands.h"
#include "server/cli/parts/terminal_text.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr uint64_t kWaterfallColumns = 28;

// Quotes a word as redis-cli does, which is how /v1/commands takes it.
std::string quoted_word(std::string_view word) {
  std::string out = "\"";
  for (const char letter : word) {
    const bool plain = letter >= ' ' && letter <= '~' && letter != '"' && letter != '\\';
    out += plain ? std::string(1, letter) : fmt::format("\\x{:02x}", static_cast<uint8_t>(letter));
  }
  return out + '"';
}

std::string traced_reply_text(const json& reply) {
  const std::string type = reply.at("type");
  if (type == "array") {
    std::vector<std::string> items;
    for (const json& item : reply.at("items")) items.push_back(traced_reply_text(item));
    return fmt::format("[{}]", fmt::join(items, ", "));
  }
  const std::string text =
      reply.contains("text_escaped") ? percent_decoded_cell(reply.at("text_escaped")) : reply.value("text", "");
  if (type == "string") return '"' + text + '"';
  return type == "error" ? "(error) " + text : type == "nil" ? "(nil)" : text;
}

uint64_t whole_number_in(const json& reply) {
  return std::strtoull(reply.at("text").get<std::string>().c_str(), nullptr, 10);
}

// Gives the parts of the reply of CAIRN.TRACE their names.
json trace_reply_to_json(const json& reply_items) {
  json trace = {{"reply", reply_items.at(1)}, {"steps", json::array()}, {"silent_nodes", json::array()}};
  for (const json& step : reply_items.at(3).at("items")) {
    const json& fields = step.at("items");
    trace["steps"].push_back({{"time_us", whole_number_in(fields.at(0))},
                              {"node", whole_number_in(fields.at(1))},
                              {"range", whole_number_in(fields.at(2))},
                              {"kind", fields.at(3).at("text")},
                              {"text", fields.at(4).at("text")},
                              {"to", whole_number_in(fields.at(5))},
                              {"sent_in", whole_number_in(fields.at(6))},
                              {"term", whole_number_in(fields.at(7))},
                              {"index", whole_number_in(fields.at(8))}});
  }
  for (const json& node : reply_items.at(5).at("items")) trace["silent_nodes"].push_back(whole_number_in(node));
  trace["dropped_steps"] = whole_number_in(reply_items.at(7));
  return trace;
}

// The bar of a step spans the time that has led to it: the flight of its message, or else the time on its node.
std::string waterfall_bar(uint64_t from_us, uint64_t to_us, uint64_t total_us, bool is_message) {
  const auto column = [&](uint64_t time_us) {
    return time_us * (kWaterfallColumns - 1) / std::max<uint64_t>(total_us, 1);
  };
  std::string bar =
      std::string(column(from_us), ' ') + std::string(column(to_us) - column(from_us), is_message ? '-' : '#');
  bar += is_message ? '>' : '#';
  return fmt::format("|{:<{}}|", bar, kWaterfallColumns);
}

std::string waterfall_view(const json& trace) {
  const json& steps = trace.at("steps");
  const uint64_t total_us = steps.back().at("time_us");
  TextRows rows{{"MS", "NODE", "RANGE", "WATERFALL", "STEP"}};
  std::map<uint64_t, uint64_t> last_on_node;
  for (const json& step : steps) {
    const uint64_t time_us = step.at("time_us"), node = step.at("node"), range = step.at("range");
    const uint64_t sent_in = step.at("sent_in");
    const uint64_t before = std::exchange(last_on_node.try_emplace(node, time_us).first->second, time_us);
    const uint64_t from_us = sent_in != 0 ? steps.at(sent_in - 1).at("time_us").get<uint64_t>() : before;
    rows.push_back({fmt::format("{:.3f}", static_cast<double>(time_us) / 1000), std::to_string(node),
                    range != 0 ? std::to_string(range) : "-",
                    waterfall_bar(std::min(from_us, time_us), time_us, total_us, sent_in != 0), step.at("text")});
  }
  std::string text = format_aligned_columns(std::move(rows));
  for (const json& node : trace.at("silent_nodes"))
    text += fmt::format("node {} has not reported all its steps\n", node.get<uint64_t>());
  if (const uint64_t dropped = trace.at("dropped_steps"); dropped != 0)
    text += fmt::format("{} beyond the limit\n", count_text(dropped, "further step"));
  return text + "reply: " + terminal_text(traced_reply_text(trace.at("reply"))) + "\n";
}

Result<void> run_command_and_print_trace(const OperatorCall& call) {
  std::string line = "CAIRN.TRACE";
  for (const std::string& word : call.input.given.at("word")) line += " " + quoted_word(word);
  json request = {{"commands", json::array({line})}, {"keyspace", call.input.text("--keyspace", "default")}};
  CAIRN_TRY(std::string password, password_from_file_or_env(call.input));
  if (password.empty()) password = configured_client_password(call.client, call.input);
  if (!call.input.has("--user") && !password.empty()) request["password"] = password;
  CAIRN_TRY(const json answer, call.client.call("POST", "/v1/commands", request));
  const json& reply = answer.at("replies").at(0);
  if (reply.at("type") == "error") return Error{ErrorCode::kUnsupported, reply.value("text", "the command is refused")};
  if (reply.at("type") != "array")
    return Error{ErrorCode::kOutcomeUnknown, "the command has had no reply in time, and may still take effect"};
  const json& parts = reply.at("items");
  if (reply.contains("cut") || parts.back().contains("cut"))
    return Error{
        ErrorCode::kUnsupported,
        "the command has run, but its reply is too large or too deeply nested for the admin API: use redis-cli"};
  call.print_response(trace_reply_to_json(parts), waterfall_view);
  return {};
}

}  // namespace

void add_trace_command(CliTable& table) {
  table.push_back(operator_command("trace", "run a command, and show its steps on all nodes as a waterfall",
                                   {{"word", "WORD", "the command and its arguments, such as SET k v", true, true},
                                    {"--keyspace", "NAME", "run it in this keyspace (default)"}},
                                   run_command_and_print_trace));
}

}  // namespace cairn::server
