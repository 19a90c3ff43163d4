// SORT and SORT_RO.
#include <algorithm>
#include <cerrno>
#include <cmath>

#include "base/plant.h"
#include "consensus/protocol.h"
#include "server/commands/databases.h"
#include "server/commands/field_expiries.h"
#include "server/commands/generic/rule_databases.h"
#include "server/commands/generic/value_commands.h"
#include "server/commands/hash/hash_access.h"
#include "server/commands/list/list_rows.h"
#include "server/commands/set/set_rows.h"
#include "server/commands/sorted_set/sorted_set_rows.h"
#include "sharding/slot.h"

namespace cairn::server {
namespace {

class Sort {
 public:
  Sort(Call& call, bool may_store) : call_(call), may_store_(may_store) {}

  void run() {
    if (!parse() || !read_elements()) return;
    if (sorted_ && !sort()) return;
    const auto total = static_cast<int64_t>(elements_.size());
    const int64_t first = std::clamp<int64_t>(offset_, 0, total);
    const int64_t count = limit_ < 0 ? total - first : std::min(limit_, total - first);
    if (gets_.empty()) gets_.emplace_back("#");
    std::vector<std::optional<std::string>> results;
    for (const Element& element :
         std::span(elements_).subspan(static_cast<size_t>(first), static_cast<size_t>(count))) {
      for (size_t i = 0; i < gets_.size() && (call_.reserve_memory(element.name.size()) || names_further_rows()); ++i) {
        std::optional<std::string> result = look_up(gets_[i], element.name);
        if (call_.ok()) results.push_back(std::move(result));
      }
    }
    if (target_) return store(*target_, results);
    call_.reply.array(results.size());
    for (const auto& result : results) result ? void(call_.reply_bulk(*result)) : call_.reply.null();
  }

 private:
  struct Element {
    std::string name;
    std::optional<std::string> text = {};  // what ALPHA compares
    double number = 0;
  };

  bool parse() {
    for (size_t at = 2; at < call_.argv.size(); ++at) {
      const size_t left = call_.argv.size() - at - 1;
      if (call_.is(at, "ASC") || call_.is(at, "DESC")) {
        descending_ = call_.is(at, "DESC");
      } else if (call_.is(at, "ALPHA")) {
        alpha_ = true;
      } else if (left > 1 && call_.is(at, "LIMIT")) {
        if (!call_.parse_integer_argument(at + 1, offset_) || !call_.parse_integer_argument(at + 2, limit_))
          return false;
        at += 2;
      } else if (left > 0 && may_store_ && call_.is(at, "STORE")) {
        target_ = call_.argv[++at];
      } else if (left > 0 && call_.is(at, "BY")) {
        by_ = call_.argv[++at];
        sorted_ &= by_.contains('*');
      } else if (left > 0 && call_.is(at, "GET")) {
        gets_.push_back(call_.argv[++at]);
      } else {
        return call_.reject_with_error(kSyntaxError);
      }
    }
    return true;
  }

  bool read_elements() {
    const Asking asking(call_.ctx);
    const auto add = [&](std::string_view name) {
      elements_.push_back({std::string(name)});
      return call_.spend(WorkBudget::kRow) && call_.reserve_memory(sizeof(Element) + 2 * name.size());
    };
    const End from = descending_ && !sorted_ ? End::kHigh : End::kLow;
    if (List list(call_, call_.argv[1]); !list.rows().wrong_type()) {
      if (!call_.expect(WorkBudget::kRow * list.size())) return false;
      list.visit_from_end(from, list.size(), [&](std::string_view, std::string_view element) { return add(element); });
    } else if (SortedSet scored(call_, call_.argv[1]); !scored.rows.wrong_type()) {
      scored.visit_order_keys({.from = from, .expected = scored.size()},
                              [&](std::string_view key) { return add(member_of(key)); });
    } else {
      Collection set(call_, call_.argv[1], Encoding::kSet);
      if (!set.usable()) return false;
      visit_set(set, add);
      // A stored result and a script both need a deterministic order.
      if (!sorted_ && (target_ || call_.ctx.scripted)) {
        sorted_ = alpha_ = true;
        by_ = "#";
      }
    }
    return call_.ok();
  }

  bool sort() {
    for (Element& element : elements_) {
      element.text = look_up(by_, element.name);
      if (!call_.ok() && !names_further_rows()) return false;
      if (alpha_ || !element.text) continue;
      char* rest = nullptr;
      errno = 0;
      element.number = std::strtod(element.text->c_str(), &rest);
      if (*rest != '\0' || errno == ERANGE || std::isnan(element.number))
        return call_.reject_with_error("ERR One or more scores can't be converted into double");
    }
    if (!call_.ok()) return false;
    const auto less = [&](const Element& a, const Element& b) {
      return alpha_ ? a.text < b.text : std::tie(a.number, a.name) < std::tie(b.number, b.name);
    };
    std::ranges::stable_sort(elements_,
                             [&](const Element& a, const Element& b) { return descending_ ? less(b, a) : less(a, b); });
    return true;
  }

  // Across ranges each fetch is a network round trip. So the command continues after a missing row, to request all
  // missing rows at once.
  bool names_further_rows() const { return lacks_rows_ && !call_.ctx.rows.work.exceeded(); }

  // "#" is the element, "a*b" a string, and "a*b->field" a field of a hash.
  std::optional<std::string> look_up(std::string_view pattern, const std::string& element) {
    if (pattern == "#") return element;
    const size_t star = pattern.find('*');
    if (star == std::string_view::npos || !call_.spend(WorkBudget::kRow)) return std::nullopt;
    std::string_view tail = pattern.substr(star + 1), field;
    if (const size_t arrow = tail.find("->"); arrow != std::string_view::npos && arrow + 2 < tail.size()) {
      field = tail.substr(arrow + 2);
      tail = tail.substr(0, arrow);
    }
    const std::string name = std::string(pattern.substr(0, star)).append(element).append(tail);
    if (is_key_routed_to_other_keyspace(call_.ctx, name)) {
      call_.refuse(error_for_moved_key());
      return std::nullopt;
    }
    RowView& rows = call_.ctx.rows;
    if (rows.has_all_keys && !rows.crossed_slots) rows.crossed_slots = sharding::key_slot(name) != call_.ctx.slot;
    if (!CAIRN_PLANTED("sort-declares-nothing") && !rows.use_key(name)) {
      call_.rows_missing();
      return std::nullopt;
    }
    const bool was_ok = call_.ok();
    const auto text = read_value(name, field);
    lacks_rows_ = lacks_rows_ || (rows.across_ranges && was_ok && !call_.ok());
    // Move to a background thread. On the event loop, the command would restart for every key that it fetches.
    if (!call_.ok() && !lacks_rows_) call_.expect(WorkBudget::kBackground);
    return text && call_.reserve_memory(text->size()) ? std::optional<std::string>(*text) : std::nullopt;
  }

  // The client's node did not know the prefix rule yet. After kFenced it runs the command again as a transaction across
  // keyspaces, which needs a leader and knows only database 0.
  std::string_view error_for_moved_key() const {
    const EvalContext& ctx = call_.ctx;
    const bool can_follow = !consensus::is_convergent(ctx.keyspace) && ctx.rows.databases.entered <= only_database(0) &&
                            !is_own_key_of_keyspace(ctx, call_.argv[1]);
    return can_follow ? kFenced : "ERR a pattern of SORT names a key of another keyspace; nothing was changed";
  }

  std::optional<std::string_view> read_value(const std::string& name, std::string_view field) {
    KeyAccess key(call_.ctx, name);
    std::optional<std::string_view> text;
    const KeyState state = key.peek();
    if (!call_.record_read_result(state) && (!lacks_rows_ || state != KeyState::kFound)) return text;
    if (!key.found()) {
      notify(call_.ctx, kKeyMissEvent, "keymiss", name);
      return text;
    }
    // STORE would make an element of it, which cannot be as long as a bitmap.
    if (field.empty() && key.chunked() && key.text_size() > kStringBytesMax) {
      call_.refuse(kStringTooLong);
      return text;
    }
    if (field.empty() && key.meta().type() == ValueType::kString)
      call_.record_read_result(key.read_part(0, key.text_size(), text.emplace()));
    if (field.empty() || key.meta().type() != ValueType::kHash) return text;
    const auto expiry = FieldExpiries(call_.ctx, key).find_expiry_ms(field);
    if (!expiry) call_.rows_missing();
    if (expiry == 0u || expiry > call_.ctx.rows.expired_by_ms())
      call_.record_read_result(find_text(call_.ctx, key, field, text));
    return text;
  }

  void store(std::string_view key, const std::vector<std::optional<std::string>>& results) {
    Collection before(call_, key, Encoding::kList);
    before.delete_key_and_reset();
    List list(call_, key);
    list.rows().existed = before.existed;
    if (!call_.ok()) return;
    list.rows().use_row_layout_if_large(results.size());
    for (const auto& result : results) list.push(End::kHigh, result.value_or(""));
    list.save();
    list.rows().announce_stored("sortstore");
    call_.count(results.size());
  }

  Call& call_;
  const bool may_store_;
  bool sorted_ = true, descending_ = false, alpha_ = false;
  bool lacks_rows_ = false;  // In a transaction across ranges, a key named by a pattern is not fetched yet.
  int64_t offset_ = 0, limit_ = -1;
  std::string_view by_ = "#";
  std::vector<std::string_view> gets_;
  std::optional<std::string_view> target_;
  std::vector<Element> elements_;
};

}  // namespace

void run_sort(Call& call) { Sort(call, true).run(); }
void run_sort_ro(Call& call) { Sort(call, false).run(); }

}  // namespace cairn::server
