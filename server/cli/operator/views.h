// Answers of the admin API as text for people. Pure. They throw nlohmann::json::exception at values of a wrong type.
#pragma once

#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace cairn::server {

using JsonView = std::function<std::string(const nlohmann::json&)>;

// Each of these shows one value. The results become safe for a terminal only in tables and lines.
std::string value_cell(const nlohmann::json& value);  // "-" for what is empty, "yes" and "no", lists with commas
std::string percent_decoded_cell(const nlohmann::json& text);  // Returns the bytes that `text` has in percent-encoding.
std::string size_cell(const nlohmann::json& bytes);
std::string unix_ms_to_utc_cell(const nlohmann::json& milliseconds);  // UTC
std::string seconds_cell(const nlohmann::json& seconds);              // Shows a Unix time in seconds.

struct ViewColumn {
  const char* head;
  // A JSON pointer into an item; "" is the item itself. The cell is "-" where the pointer leads to nothing.
  const char* pointer;
  JsonView cell = value_cell;
};
// Shows a list as a table. `if_empty` stands in place of a table without rows.
JsonView table_view(std::vector<ViewColumn> columns, std::string if_empty = "none");
// Shows an object with a line for each value, however deep it lies.
std::string fields_view(const nlohmann::json& object);
std::string jobs_view(const nlohmann::json& jobs);
// Shows the answer to GET /v1/ranges/{id}/events: where each replica stands, and the events of all replicas by their
// time.
std::string events_view(const nlohmann::json& answer);

std::string pretty_json_text(const nlohmann::json& value);  // in ASCII, with a line end

// "[####------] 2 of 5 ranges" and the like; `unit` "bytes" makes sizes.
std::string progress_text(uint64_t done, uint64_t total, const std::string& unit, bool with_bar);

}  // namespace cairn::server
