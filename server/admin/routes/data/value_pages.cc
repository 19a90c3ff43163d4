// One page of the value of a key, for every type.
#include <fmt/format.h>

#include <algorithm>
#include <array>

#include "base/text.h"
#include "server/admin/data_routes.h"
#include "server/admin/routes/data/key_reader.h"

namespace cairn::server {
namespace {

using nlohmann::json;

constexpr size_t kStringPageBytes = 16U << 10;
constexpr size_t kElementBytesShown = 4U << 10;
constexpr size_t kEntryFieldsShown = 100;
constexpr size_t kGroupsShown = 100;
constexpr uint64_t kValuePageBytes = 1U << 20;  // A page asks for fewer elements if they are long on average.
constexpr size_t kUtf8TailMax = 3;              // This many bytes may follow the first one of a character.

// Where a page begins, written as "FIRST" or "FIRST-SECOND". `first` is an offset, an index or a time. For a hash and a
// set it is the cursor of their scan, and `second` counts the elements of that reply that earlier pages have had. For a
// stream the two are the id of an entry.
struct ValuePosition {
  uint64_t first = 0, second = 0;

  static std::optional<ValuePosition> parse(std::string_view text) {
    ValuePosition at;
    const size_t dash = std::min(text.find('-'), text.size());
    const bool valid = text.empty() || (parse_whole_text(text.substr(0, dash), at.first) &&
                                        (dash == text.size() || parse_whole_text(text.substr(dash + 1), at.second)));
    return valid ? std::optional(at) : std::nullopt;
  }
  std::string text() const { return second == 0 ? std::to_string(first) : fmt::format("{}-{}", first, second); }
};

struct ValueQuestion {
  KeyDescription key;
  ValuePosition at;
  uint64_t count = 0;     // The number of elements that the page asks for.
  bool is_whole = false;  // Long elements are shown as far as they were kept of the reply.

  json element(const PartialReply& string) const;
};

struct ValuePage {
  json items = json::array();
  std::optional<ValuePosition> next;
  json groups = nullptr;  // The consumer groups, if the value is a stream.
};

// The first `max_bytes` bytes, or a few less so that no character of UTF-8 is torn apart.
std::string_view truncate_at_utf8_boundary(std::string_view text, size_t max_bytes) {
  if (text.size() <= max_bytes) return text;
  for (size_t end = max_bytes; end + kUtf8TailMax >= max_bytes; --end) {
    if ((static_cast<uint8_t>(text[end]) & 0xC0) != 0x80) return text.substr(0, end);
  }
  return text.substr(0, max_bytes);
}

json excerpt_json(std::string_view text, uint64_t whole_bytes) {
  json out = {{"bytes", whole_bytes}, {"cut", text.size() < whole_bytes}};
  set_json_text_or_escaped(out, "text", text);
  return out;
}

// Returns JSON null if the element was in the truncated part of the reply.
json element_json(const PartialReply& string, size_t bytes_shown = kElementBytesShown) {
  if (string.type == 0) return nullptr;
  const uint64_t whole = string.type == '$' ? static_cast<uint64_t>(string.number) : string.text.size();
  return excerpt_json(truncate_at_utf8_boundary(string.text, bytes_shown), whole);
}

json ValueQuestion::element(const PartialReply& string) const {
  return element_json(string, is_whole ? KeyReader::kReplyBytesKept : kElementBytesShown);
}

// ---- the command that reads a page of each type ----

KeyReader::Command string_page_command(const ValueQuestion& q) {
  return {"GETRANGE", q.key.key, std::to_string(q.at.first), std::to_string(q.at.first + kStringPageBytes)};
}
KeyReader::Command list_page_command(const ValueQuestion& q) {
  return {"LRANGE", q.key.key, std::to_string(q.at.first), std::to_string(q.at.first + q.count - 1)};
}
KeyReader::Command sorted_set_page_command(const ValueQuestion& q) {
  return {"ZRANGE", q.key.key, std::to_string(q.at.first), std::to_string(q.at.first + q.count - 1), "WITHSCORES"};
}
KeyReader::Command scan_page_command(const ValueQuestion& q) {
  return {q.key.type == "hash" ? "HSCAN" : "SSCAN", q.key.key, std::to_string(q.at.first), "COUNT",
          std::to_string(q.count)};
}
// These two ask for one element more than the page shows, to learn whether there is another page.
KeyReader::Command stream_page_command(const ValueQuestion& q) {
  return {"XRANGE", q.key.key, fmt::format("{}-{}", q.at.first, q.at.second),
          "+",      "COUNT",   std::to_string(q.count + 1)};
}
KeyReader::Command series_page_command(const ValueQuestion& q) {
  return {"TS.RANGE", q.key.key, std::to_string(q.at.first), "+", "COUNT", std::to_string(q.count + 1)};
}
KeyReader::Command json_document_page_command(const ValueQuestion& q) { return {"JSON.GET", q.key.key}; }
KeyReader::Command bloom_filter_page_command(const ValueQuestion& q) { return {"BF.INFO", q.key.key}; }

// ---- how each type turns the reply into a page ----

ValuePage parse_string_page(const ValueQuestion& q, const PartialReply& reply) {
  ValuePage page;
  const std::string_view part = truncate_at_utf8_boundary(reply.text, kStringPageBytes);
  page.items.push_back({{"offset", q.at.first}, {"value", excerpt_json(part, part.size())}});
  if (part.size() < reply.text.size()) page.next = {q.at.first + part.size()};
  return page;
}

ValuePage parse_list_or_zset_page(const ValueQuestion& q, const PartialReply& reply) {
  ValuePage page;
  const bool scored = q.key.type == "zset";
  for (size_t at = 0; at < reply.items.size(); at += scored ? 2 : 1) {
    json item = {{"index", q.at.first + page.items.size()}, {scored ? "member" : "value", q.element(reply[at])}};
    if (scored) item["score"] = q.element(reply[at + 1]);
    page.items.push_back(std::move(item));
  }
  const uint64_t end = q.at.first + page.items.size();
  if (!page.items.empty() && end < q.key.length.value_or(0)) page.next = {end};
  return page;
}

// HSCAN and SSCAN ignore COUNT for small values and in eventually consistent keyspaces. This function then divides the
// reply into pages.
ValuePage parse_hash_or_set_page(const ValueQuestion& q, const PartialReply& reply) {
  ValuePage page;
  const PartialReply& found = reply[1];
  const size_t width = q.key.type == "hash" ? 2 : 1, all = (found.items.size() + width - 1) / width;
  const size_t from = std::min<uint64_t>(q.at.second, all), end = all - from > 2 * q.count ? from + q.count : all;
  for (size_t i = from; i < end; ++i) {
    json item = {{width == 2 ? "field" : "member", q.element(found[i * width])}};
    if (width == 2) item["value"] = q.element(found[i * width + 1]);
    page.items.push_back(std::move(item));
  }
  if (end < all) {
    page.next = {q.at.first, end};
  } else if (reply[0].text != "0") {
    page.next = ValuePosition::parse(reply[0].text);
  }
  return page;
}

ValuePage parse_stream_page(const ValueQuestion& q, const PartialReply& reply) {
  ValuePage page;
  const size_t shown = std::min<uint64_t>(q.count, reply.items.size());
  for (size_t i = 0; i < shown; ++i) {
    const PartialReply& pairs = reply[i][1];
    json fields = json::array();
    for (size_t at = 0; at < pairs.items.size() && fields.size() < kEntryFieldsShown; at += 2)
      fields.push_back({{"field", q.element(pairs[at])}, {"value", q.element(pairs[at + 1])}});
    page.items.push_back({{"id", reply[i][0].text}, {"fields", std::move(fields)}, {"field_count", pairs.number / 2}});
  }
  if (shown == 0 || static_cast<uint64_t>(reply.number) <= shown) return page;
  page.next = ValuePosition::parse(reply[shown - 1][0].text);
  if (page.next && ++page.next->second == 0) ++page.next->first;
  return page;
}

ValuePage parse_series_page(const ValueQuestion& q, const PartialReply& reply) {
  ValuePage page;
  for (size_t i = 0; i < q.count && i < reply.items.size(); ++i)
    page.items.push_back({{"time", std::to_string(reply[i][0].number)}, {"value", q.element(reply[i][1])}});
  if (reply.items.size() > q.count) page.next = {static_cast<uint64_t>(reply[q.count][0].number)};
  return page;
}

// The pages show as much of the text as was kept of the reply. If more follows, the last page is cut.
ValuePage parse_json_document_page(const ValueQuestion& q, const PartialReply& reply) {
  ValuePage page;
  const std::string_view kept = reply.cut ? truncate_at_utf8_boundary(reply.text, reply.text.size() - 1) : reply.text;
  const std::string_view rest = kept.substr(std::min<uint64_t>(q.at.first, kept.size()));
  const std::string_view part = truncate_at_utf8_boundary(rest, kStringPageBytes);
  const uint64_t unkept = reply.cut ? static_cast<uint64_t>(reply.number) - kept.size() : 0;
  if (part.size() < rest.size()) page.next = {q.at.first + part.size()};
  page.items.push_back({{"offset", q.at.first}, {"value", excerpt_json(part, part.size() + (page.next ? 0 : unkept))}});
  return page;
}

ValuePage parse_bloom_filter_page(const ValueQuestion& q, const PartialReply& reply) {
  ValuePage page;
  for (size_t at = 0; at + 1 < reply.items.size(); at += 2) {
    const std::string fact = reply[at + 1].type == ':' ? std::to_string(reply[at + 1].number) : "none";
    page.items.push_back({{"field", q.element(reply[at])}, {"value", excerpt_json(fact, fact.size())}});
  }
  return page;
}

// Each item of the reply to XINFO GROUPS is a list of names and values.
json consumer_groups_json(const PartialReply& reply) {
  json groups = json::array();
  for (const PartialReply& group : reply.items) {
    if (group.cut || groups.size() == kGroupsShown) break;
    const auto value_of = [&](std::string_view name) -> const PartialReply& {
      size_t at = 0;
      while (at < group.items.size() && group[at].text != name) at += 2;
      return group[at + 1];
    };
    groups.push_back({{"name", element_json(value_of("name"))},
                      {"consumers", value_of("consumers").number},
                      {"pending", value_of("pending").number},
                      {"last_delivered_id", value_of("last-delivered-id").text},
                      {"lag", value_of("lag").type == ':' ? json(value_of("lag").number) : json(nullptr)}});
  }
  return groups;
}

struct ValuePager {
  std::string_view type;  // As TYPE answers.
  KeyReader::Command (*ask)(const ValueQuestion&);
  ValuePage (*page)(const ValueQuestion&, const PartialReply&);
  uint64_t first_max = uint64_t{1} << 62;  // The highest ValuePosition::first that the command takes.
};
constexpr std::array<ValuePager, 9> kValuePagers{{{"string", string_page_command, parse_string_page},
                                                  {"list", list_page_command, parse_list_or_zset_page},
                                                  {"zset", sorted_set_page_command, parse_list_or_zset_page},
                                                  {"hash", scan_page_command, parse_hash_or_set_page, UINT64_MAX},
                                                  {"set", scan_page_command, parse_hash_or_set_page, UINT64_MAX},
                                                  {"stream", stream_page_command, parse_stream_page, UINT64_MAX},
                                                  {"TSDB-TYPE", series_page_command, parse_series_page, INT64_MAX},
                                                  {"ReJSON-RL", json_document_page_command, parse_json_document_page},
                                                  {"MBbloom--", bloom_filter_page_command, parse_bloom_filter_page}}};

void answer_with_page(const KeyReader& reader, const KeyDescription& key, ValuePage page) {
  json body = {{"key", reader.key_metadata_json(key)},
               {"items", std::move(page.items)},
               {"next", page.next ? json(page.next->text()) : json(nullptr)}};
  if (!page.groups.is_null()) body["groups"] = std::move(page.groups);
  reader.send_json_reply(std::move(body));
}

void add_stream_groups_and_answer(const std::shared_ptr<KeyReader>& reader, const KeyDescription& key, ValuePage page) {
  const KeyReader::Command command{"XINFO", "GROUPS", key.key};
  if (key.type != "stream" || !reader->is_allowed_by_acl(command))
    return answer_with_page(*reader, key, std::move(page));
  reader->run_commands({command}, [reader, key, page = std::move(page)](const KeyReader::Replies& replies) mutable {
    page.groups = consumer_groups_json(replies[0]);
    answer_with_page(*reader, key, std::move(page));
  });
}

// A reply that is too long is asked for again with fewer elements. A single element is shown as far as it was kept.
void read_value_page(const std::shared_ptr<KeyReader>& reader, const ValuePager& pager, ValueQuestion question) {
  const KeyReader::Command command = pager.ask(question);
  if (!reader->check_acl_or_reply_forbidden(command)) return;
  reader->run_commands({command},
                       [reader, &pager, question = std::move(question)](const KeyReader::Replies& replies) mutable {
                         const PartialReply& reply = replies[0];
                         if (reply.cut && reply.type != '$' && question.count > 1) {
                           question.count = (question.count + 3) / 4;
                           return read_value_page(reader, pager, std::move(question));
                         }
                         if (reply.type == '-') return reader->fail({.status = 409, .detail = std::string(reply.text)});
                         add_stream_groups_and_answer(reader, question.key, pager.page(question, reply));
                       });
}

void choose_pager_and_read_page(const std::shared_ptr<KeyReader>& reader, ValueQuestion question) {
  const KeyDescription& key = question.key;
  if (key.type == "none") return answer_with_page(*reader, key, {});
  const auto* pager = std::ranges::find(kValuePagers, key.type, &ValuePager::type);
  if (pager == kValuePagers.end())
    return reader->fail({.status = 409, .detail = "this version cannot show a value of the type " + key.type});
  if (question.at.first > pager->first_max) return reader->fail(invalid_cursor_problem());
  const uint64_t element_bytes = key.bytes.value_or(0) / std::max<uint64_t>(1, key.length.value_or(1)) + 1;
  question.count = std::clamp<uint64_t>(kValuePageBytes / element_bytes, 1, question.count);
  read_value_page(reader, *pager, std::move(question));
}

}  // namespace

void answer_value_page(const AdminSources& sources, const CallPointer& call, const AdminDone& done) {
  const auto key = percent_decode_body_field(*call, "key");
  if (!key) return done(key.error().reply());
  const auto opened = KeyReader::open(sources, call, done, *key);
  if (!opened) return done(opened.error().reply());
  const std::shared_ptr<KeyReader>& reader = *opened;
  if (!reader->check_acl_or_reply_forbidden({"TYPE", *key}) || !reader->check_acl_or_reply_forbidden({"PTTL", *key}))
    return;
  const auto at = ValuePosition::parse(call->body.value("cursor", ""));
  if (!at) return reader->fail(invalid_cursor_problem());
  const uint64_t limit = call->body.value("limit", uint64_t{50});
  const bool is_whole = call->body.value("whole", false);
  reader->fetch_key_metadata({*key}, [reader, at = *at, limit, is_whole](std::vector<KeyDescription> keys) {
    choose_pager_and_read_page(reader, {std::move(keys.front()), at, limit, is_whole});
  });
}

}  // namespace cairn::server
