// Answers of the admin API as text for people. Pure. They throw nlohmann::json::exception at values of a wrong type.
#pragma once

#include <cstdint>
#include <functional>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

namespace cairn::server {

using JsonView = std::function<std::string(const nlohmann::json&)>;

// Of one value. Only tables and lines make them safe for a terminal.
std::string value_cell(const nlohmann::json& value);   // "-" for what is empty, "yes" and "no", lists with commas
std::string escaped_cell(const nlohmann::json& text);  // the bytes that it has percent-encoded
std::string size_cell(const nlohmann::json& bytes);
std::string time_cell(const nlohmann::json& milliseconds);  // UTC
std::string seconds_cell(const nlohmann::json& seconds);    // since 1970

struct ViewColumn {
  const char* head;
  const char* pointer;  // into an item; "": the item itself. The cell is "-" where it leads to nothing
  JsonView cell = value_cell;
};
// Of a list. `if_empty` stands in place of a table without rows.
JsonView table_view(std::vector<ViewColumn> columns, std::string if_empty = "none");
// Of an object: a line for each value, however deep it lies.
std::string fields_view(const nlohmann::json& object);
std::string jobs_view(const nlohmann::json& jobs);
// Of GET /v1/ranges/{id}/events: where each replica stands, and the events of all by their time.
std::string events_view(const nlohmann::json& answer);

std::string json_text(const nlohmann::json& value);  // in ASCII, with a line end

// "[####------] 2 of 5 ranges" and the like; `unit` "bytes" makes sizes.
std::string progress_text(uint64_t done, uint64_t total, const std::string& unit, bool with_bar);

}  // namespace cairn::server
