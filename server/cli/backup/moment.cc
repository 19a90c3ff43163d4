#include "server/cli/backup/moment.h"

#include <algorithm>
#include <chrono>
#include <string>

#include "base/text.h"

namespace cairn::server {
namespace {

// Takes parts from the front of a text. After a part that does not fit, ok() stays false.
class MomentReader {
 public:
  explicit MomentReader(std::string_view text) : text_(text) {}

  bool take(std::string_view any_of) {
    const bool found = !text_.empty() && any_of.contains(text_.front());
    text_.remove_prefix(found ? 1 : 0);
    return found;
  }
  void need(std::string_view any_of) { ok_ = take(any_of) && ok_; }
  unsigned number(size_t digits, unsigned most) {
    unsigned value = 0;
    ok_ = ok_ && text_.size() >= digits && parse_whole_text(text_.substr(0, digits), value) && value <= most;
    text_.remove_prefix(std::min(digits, text_.size()));
    return value;
  }
  unsigned fraction_ms() {
    std::string digits(text_.substr(0, text_.find_first_not_of("0123456789")));
    text_.remove_prefix(digits.size());
    ok_ = ok_ && !digits.empty();
    digits.resize(3, '0');
    return MomentReader(digits).number(3, 999);
  }
  bool at_end() const { return text_.empty(); }
  bool ok() const { return ok_; }

 private:
  std::string_view text_;
  bool ok_ = true;
};

}  // namespace

std::optional<uint64_t> parse_iso8601_to_unix_ms(std::string_view text) {
  namespace chrono = std::chrono;
  MomentReader in(text);
  const chrono::year year(static_cast<int>(in.number(4, 9999)));
  in.need("-");
  const chrono::month month(in.number(2, 12));
  in.need("-");
  const chrono::year_month_day date = year / month / chrono::day(in.number(2, 31));
  in.need("Tt ");
  chrono::milliseconds time = chrono::hours(in.number(2, 23));
  in.need(":");
  time += chrono::minutes(in.number(2, 59));
  if (in.take(":")) {
    time += chrono::seconds(in.number(2, 59));
    time += chrono::milliseconds(in.take(".,") ? in.fraction_ms() : 999);
  }
  if (!in.take("Zz")) {
    const bool is_west = in.take("-");
    if (!is_west) in.need("+");
    chrono::minutes offset = chrono::hours(in.number(2, 23));
    if (in.take(":") || !in.at_end()) offset += chrono::minutes(in.number(2, 59));
    time += is_west ? offset : -offset;
  }
  if (!in.ok() || !in.at_end() || !date.ok()) return std::nullopt;
  const int64_t ms = (chrono::sys_days(date) + time).time_since_epoch().count();
  return ms >= 0 ? std::optional(static_cast<uint64_t>(ms)) : std::nullopt;
}

}  // namespace cairn::server
