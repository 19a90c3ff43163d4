#include "server/commands/search/value.h"

#include "server/commands/search/text.h"

namespace cairn::server::search {
namespace {

// Consumes one encoded number or text from `in`. In a text, the bytes 0 1 encode a zero byte, and 0 0 ends it.
std::string_view consume_encoded_item(std::string_view& in) {
  const auto kind = static_cast<Value::Kind>(in[0]);
  size_t length = kind == Value::Kind::kNumber ? 1 + sizeof(double) : 1;
  if (kind == Value::Kind::kText) length = std::min(in.find(std::string_view("\0\0", 2)), in.size()) + 2;
  const std::string_view item = in.substr(0, length);
  in.remove_prefix(item.size());
  return item.size() == length ? item : std::string_view();
}

}  // namespace

std::optional<double> Value::as_number() const {
  return kind == Kind::kNumber ? number : kind == Kind::kText ? parse_search_number(text) : std::nullopt;
}

std::vector<std::string> Value::encoded_items() const {
  std::vector<std::string> all;
  if (kind == Kind::kList) {
    for (std::string_view in = text; !in.empty();) all.emplace_back(consume_encoded_item(in));
  } else if (!missing()) {
    put_sortable_value(all.emplace_back(), *this);
  }
  return all;
}

void put_sortable_text(std::string& out, std::string_view text) {
  out += static_cast<char>(Value::Kind::kText);
  for (size_t zero; (zero = text.find('\0')) != std::string_view::npos; text.remove_prefix(zero + 1))
    out.append(text.substr(0, zero + 1)) += '\1';
  out.append(text).append(2, '\0');
}

void put_sortable_value(std::string& out, const Value& value, bool descending) {
  const size_t start = out.size();
  if (value.kind == Value::Kind::kText) {
    put_sortable_text(out, value.text);
  } else {
    out += static_cast<char>(value.kind);
  }
  if (value.kind == Value::Kind::kNumber) put_sortable_double(out, value.number);
  if (value.kind == Value::Kind::kList) out.append(value.text) += '\0';
  if (descending && !value.missing())
    for (char& c : std::span(out).subspan(start)) c = static_cast<char>(~c);
}

Value take_sortable_value(std::string_view& in) {
  if (in.empty()) return {};
  Value value{static_cast<Value::Kind>(in[0])};
  std::string_view item = consume_encoded_item(in);
  if (item.empty()) return {};
  if (value.kind == Value::Kind::kNumber) {
    value.number = decode_sortable_double(item.data() + 1);
  } else if (value.kind == Value::Kind::kText) {
    item = item.substr(1, item.size() - 3);
    for (size_t zero; (zero = item.find('\0')) != std::string_view::npos; item.remove_prefix(zero + 2))
      value.text += item.substr(0, zero + 1);
    value.text += item;
  } else if (value.kind == Value::Kind::kList) {
    const std::string_view items = in;
    while (!in.empty() && in[0] != '\0') consume_encoded_item(in);
    value.text = items.substr(0, items.size() - in.size());
    in.remove_prefix(!in.empty());
  } else {
    return {};
  }
  return value;
}

}  // namespace cairn::server::search
