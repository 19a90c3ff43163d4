#include "server/commands/search/query/reply.h"

#include <algorithm>

#include "server/commands/search/text.h"
#include "server/resp/messages.h"
#include "server/resp/writer.h"

namespace cairn::server::search {
namespace {

void write_scalar_value(RespWriter& out, const Value& value) {
  if (value.missing()) return out.null();
  value.kind == Value::Kind::kNumber ? out.bulk(number_text(value.number)) : out.bulk(value.text);
}

void write_value(RespWriter& out, const Value& value) {
  if (value.kind != Value::Kind::kList) return write_scalar_value(out, value);
  const std::vector<std::string> items = value.encoded_items();
  out.array(items.size());
  for (std::string_view item : items) write_scalar_value(out, take_sortable_value(item));
}

// `names` holds the names of the columns, sorted.
void write_columns(RespWriter& out, const Plan& plan, std::span<const std::string_view> names, const Row& row) {
  std::string pairs;
  RespWriter pair(pairs, out.proto());
  size_t count = 0;
  for (std::string_view in = plan.all_fields ? std::string_view(row[*plan.all_fields].text) : ""; !in.empty();) {
    const Value name = take_sortable_value(in), value = take_sortable_value(in);
    if (std::ranges::binary_search(names, std::string_view(name.text))) continue;
    pair.bulk(name.text);
    pair.bulk(value.text);
    ++count;
  }
  for (const Column& column : plan.columns) {
    if (row[column.slot].missing() && !plan.grouped) continue;
    pair.bulk(column.name);
    write_value(pair, row[column.slot]);
    ++count;
  }
  out.map(count);
  out.raw(pairs);
}

void write_row(RespWriter& out, const Plan& plan, std::span<const std::string_view> names, const Row& row) {
  const auto label = [&out](std::string_view name) {
    if (out.proto() == 3) out.bulk(name);
  };
  const bool hit = plan.form == Plan::Form::kSearch;
  if (out.proto() == 3) out.map(size_t{1} + hit + plan.with_scores + plan.with_sort_keys + plan.with_content);
  if (hit) {
    label("id");
    out.bulk(row[Plan::kKeySlot].text);
  }
  if (plan.with_scores) {  // A score ranks the words of a hit, and Cairn ranks none. The distance is a field.
    label("score");
    out.proto() == 3 ? out.raw(",0\r\n") : out.bulk("0");
  }
  if (plan.with_sort_keys) {
    const Value& key = row[Plan::kSortSlot];
    label("sortkey");
    key.missing() ? out.null()
                  : out.bulk(key.kind == Value::Kind::kNumber ? '#' + number_text(key.number) : '$' + key.text);
  }
  if (plan.with_content) {
    label("extra_attributes");
    write_columns(out, plan, names, row);
  }
  label("values");
  if (out.proto() == 3) out.array(0);
}

}  // namespace

std::string build_query_result_reply(const Plan& plan, uint64_t total, RankedRows rows, int proto) {
  std::string reply;
  RespWriter out(reply, proto);
  const bool tags = plan.form == Plan::Form::kTagValues;
  if (tags) {
    // Drops the group of the documents that have no tag.
    rows.erase(std::string(1, static_cast<char>(Value::Kind::kMissing)));
    out.set(rows.size());
  } else if (proto == 3) {
    out.map(5);
    out.bulk("attributes");
    out.array(0);
    out.bulk("format");
    out.bulk("STRING");
    out.bulk("results");
    out.array(rows.size());
  } else {
    out.array(1 + rows.size() * (size_t{plan.form == Plan::Form::kSearch} + plan.with_scores + plan.with_sort_keys +
                                 plan.with_content));
    out.integer(static_cast<int64_t>(total));
  }
  std::vector<std::string_view> names;
  for (const Column& column : plan.columns) names.push_back(column.name);
  std::ranges::sort(names);
  for (Row row(plan.width); !rows.empty(); rows.erase(rows.begin())) {
    decode_result_row(rows.begin()->second, row);
    tags ? out.bulk(row[0].text) : write_row(out, plan, names, row);
    if (!out.has_room(64)) return error_reply(kReplyTooLong);
  }
  if (!tags && proto == 3) {
    out.bulk("total_results");
    out.integer(static_cast<int64_t>(total));
    out.bulk("warning");
    out.array(0);
  }
  return reply;
}

}  // namespace cairn::server::search
