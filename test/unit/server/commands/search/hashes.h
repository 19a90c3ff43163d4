// Documents in memory, and questions to them as the ranges would answer. For the unit tests and the fuzz target.
#pragma once

#include <algorithm>
#include <map>

#include "server/commands/json/text_parser.h"
#include "server/commands/search/json_access.h"
#include "server/commands/search/query/search_request.h"

namespace cairn::server::search {

// It is a JSON document too, if `json` has one.
struct TestHash final : Document {
  using Fields = std::map<std::string, std::string, std::less<>>;
  TestHash(std::string name, Fields fields) : name(std::move(name)), fields(std::move(fields)) {}

  std::string_view key() const override { return name; }
  std::optional<std::string_view> read_field_value(std::string_view field) override {
    const auto found = fields.find(field);
    return found == fields.end() ? std::nullopt : std::optional<std::string_view>(found->second);
  }
  void visit_fields(const FieldVisit& visit) override {
    ++visits;
    for (const auto& [field, value] : fields) visit(field, value);
  }
  std::string walk_json(const JsonWalk& walk) override {
    WorkBudget work;
    json::Source source(work);
    if (json) walk({source, json->value()});
    return source.error();
  }

  static TestHash of_json(std::string name, std::string_view text) {
    TestHash document(std::move(name), {});
    if (Result<json::Parsed> parsed = json::parse_json_text(text)) document.json = std::move(*parsed);
    return document;
  }

  std::string name;
  Fields fields;
  std::optional<json::Parsed> json;
  int visits = 0;
};

inline std::vector<std::string_view> split_at(std::string_view text, char separator) {
  std::vector<std::string_view> words;
  for (size_t at = 0; at < text.size(); at += words.back().size() + 1)
    words.push_back(text.substr(at, text.find(separator, at) - at));
  return words;
}

// Whether the index names a document with these terms, whichever part of a kEach it takes.
inline bool is_named(const Lookup& lookup, const std::vector<std::string>& terms) {
  const auto by_part = [&](const Lookup& part) { return is_named(part, terms); };
  const auto first = std::ranges::lower_bound(terms, lookup.from);
  switch (lookup.kind) {
    case Lookup::Kind::kTerm: return first != terms.end() && *first == lookup.from;
    case Lookup::Kind::kInterval: return first != terms.end() && *first < lookup.to;
    case Lookup::Kind::kEither: return std::ranges::any_of(lookup.parts, by_part);
    default: return std::ranges::all_of(lookup.parts, by_part);
  }
}

// With `by_index`, only the documents are offered that the index has and names. A failure gives an error reply.
inline std::string answer(const SearchRequest& question, std::span<TestHash> hashes, size_t per_page, bool by_index,
                          int proto) {
  const auto reply = question.reply_maker();
  for (; !hashes.empty(); hashes = hashes.subspan(std::min(per_page, hashes.size()))) {
    const auto maker = question.page_maker(reply->hint());
    for (TestHash& hash : hashes.first(std::min(per_page, hashes.size()))) {
      const DocumentTerms terms = by_index ? extract_document_terms(question.index(), hash) : DocumentTerms();
      const bool is_candidate = !terms.excess.empty() || is_named(question.lookup(), terms.terms);
      if (!by_index || (terms.failure.empty() && is_candidate)) maker->offer(hash);
    }
    const auto page = maker->finish();
    if (!page) return '-' + page.error().message + "\r\n";
    if (!reply->take(*page)) break;
  }
  return reply->finish(proto);
}

}  // namespace cairn::server::search
