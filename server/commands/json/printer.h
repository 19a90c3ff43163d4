// Writes JSON text.
#pragma once

#include <string>
#include <string_view>

#include "server/commands/json/value.h"

namespace cairn::server::json {

// The options of JSON.GET. By default the text has no blanks.
struct Layout {
  std::string_view indent, newline, space;
};

// A double gets the fewest digits that read back as the same number, and always a point or an exponent.
void print_number(const Value& number, std::string& out);

// Appends to `out`. It fails the source when the text becomes longer than a reply may be.
class Printer {
 public:
  Printer(Source& source, std::string& out, const Layout& layout = {}) : source_(source), out_(out), layout_(layout) {}

  void print(const Value& value);

  // These put values into an array or object that no document has. begin_item() or begin_member() goes before each
  // value.
  void begin_container(Kind container);
  void begin_item();
  void begin_member(std::string_view name);
  void end_container(Kind container);

 private:
  void print_string(const Value& string);
  void print_escaped(std::string_view text);
  void break_line();
  bool charge_output_bytes(size_t bytes);

  Source& source_;
  std::string& out_;
  const Layout layout_;
  size_t depth_ = 0;
  bool has_items_ = false;  // The innermost open container has an item.
};

std::string to_json_text(Source& source, const Value& value);

}  // namespace cairn::server::json
