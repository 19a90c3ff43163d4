// The JSON commands that change values of any type: SET, MSET, MERGE, DEL and CLEAR.
#include <algorithm>
#include <map>
#include <set>

#include "server/commands/json/json_commands.h"
#include "server/commands/json/path_command.h"
#include "server/commands/options.h"

namespace cairn::server::json {
namespace {

// What one JSON.SET or JSON.MERGE asks for, or one triple of JSON.MSET.
struct Assignment {
  Path path;
  Parsed value;
  bool only_new = false, only_existing = false, merges = false;
};

Result<Assignment> parse_assignment(Call& call, size_t key_at) {
  CAIRN_TRY(Path path, parse_json_path_argument(call, call.argv[key_at + 1]));
  CAIRN_TRY(Parsed value, parse_json_value_argument(call, call.argv[key_at + 2]));
  return Assignment{std::move(path), std::move(value)};
}

// Appends a merge patch that has no target to merge with, leaving out its null members.
void put_without_nulls(Source& source, const Value& patch, std::string& out) {
  if (patch.kind != Kind::kObject) {
    if (source.spend_on_bytes(patch.encoded.size())) put_raw(out, patch.encoded);
    return;
  }
  std::string members;
  uint64_t count = 0;
  for (Items items(source, patch); items.next();) {
    if (items.value.kind == Kind::kNull) continue;
    put_bytes(members, items.name);
    put_without_nulls(source, items.value, members);
    ++count;
  }
  if (source.spend_on_bytes(members.size())) put_container(out, Kind::kObject, false, count, members);
}

constexpr uint64_t kStepsOfMemberLookup = 8;

// Appends those members of a patch that its target lacks, and returns their number.
uint64_t put_new_members(Source& source, const Value& patch, const std::map<std::string_view, Value>& unmatched,
                         std::string& out) {
  uint64_t count = 0;
  for (Items items(source, patch); !unmatched.empty() && items.next();) {
    if (items.value.kind == Kind::kNull || !unmatched.contains(items.name)) continue;
    put_bytes(out, items.name);
    put_without_nulls(source, items.value, out);
    ++count;
  }
  return count;
}

// Appends the result of applying `patch` to `target`, as a value that is not split into pieces.
void put_merge_patch_result(Source& source, const Value& target, const Value& patch, std::string& out) {
  if (target.kind != Kind::kObject || patch.kind != Kind::kObject) return put_without_nulls(source, patch, out);
  std::map<std::string_view, Value> unmatched;
  for (Items items(source, patch); items.next() && source.spend(kStepsOfMemberLookup);)
    unmatched.emplace(items.name, items.value);
  std::string members;
  uint64_t count = 0;
  for (Items items(source, target); items.next();) {
    const auto change = unmatched.extract(items.name);
    if (!change.empty() && change.mapped().kind == Kind::kNull) continue;
    put_bytes(members, items.name);
    change.empty() ? put_raw(members, items.value.encoded)
                   : put_merge_patch_result(source, items.value, change.mapped(), members);
    ++count;
  }
  count += put_new_members(source, patch, unmatched, members);
  if (source.spend_on_bytes(members.size())) put_container(out, Kind::kObject, false, count, members);
}

// Turns a merge patch of RFC 7396 into edits.
class Merger {
 public:
  Merger(Document& document, std::vector<Edit>& edits) : document_(document), edits_(edits) {}

  // `nested` has a match, and then the matches within it, by their places.
  void merge_each(std::span<const Match> nested, const Value& patch) {
    const Match& outer = nested.front();
    if (nested.size() == 1 || patch.kind != Kind::kObject) return merge(outer.value, outer.place, patch);
    std::string merged;
    put_with_merges(outer.value, outer.place.size(), nested, patch, merged);
    edits_.push_back(Edit::replacement(outer.place, keep(std::move(merged))));
  }

 private:
  // The edits of matches within each other could contradict, so their outermost value is made anew. The inner matches
  // get the patch first. `matches` are those at `value` and within it, and `level` is the length of its place.
  void put_with_merges(const Value& value, size_t level, std::span<const Match> matches, const Value& patch,
                       std::string& out) {
    const bool is_match = !matches.empty() && matches.front().place.size() == level;
    if (is_match) matches = matches.subspan(1);
    std::string content, whole;
    if (value.is_container()) {
      uint64_t count = 0;
      for (Items items(document_, value); items.next(); ++count) {
        const auto is_inside = [&](const Match& match) { return match.place[level] <= items.index; };
        const auto inside = static_cast<size_t>(std::ranges::find_if_not(matches, is_inside) - matches.begin());
        if (value.kind == Kind::kObject) put_bytes(content, items.name);
        put_with_merges(items.value, level + 1, matches.first(inside), patch, content);
        matches = matches.subspan(inside);
        if (content.size() > kDocumentBytesMax) document_.fail(kTooLarge);
      }
      put_container(whole, value.kind, false, count, content);
    } else {
      value.kind == Kind::kString ? put_string(whole, document_.read_whole_string(value, content))
                                  : put_raw(whole, value.encoded);
    }
    if (!document_.spend_on_bytes(whole.size()) || !document_.complete()) return;
    is_match ? put_merge_patch_result(document_, decode_json_value(whole), patch, out) : put_raw(out, whole);
  }

  void merge(const Value& target, const Place& place, const Value& patch) {
    if (patch.kind != Kind::kObject) return edits_.push_back(Edit::replacement(place, patch.encoded));
    std::string added;
    if (target.kind != Kind::kObject) {
      put_without_nulls(document_, patch, added);
      return edits_.push_back(Edit::replacement(place, keep(std::move(added))));
    }
    std::map<std::string_view, Value> unmatched;
    for (Items items(document_, patch); items.next() && document_.spend(kStepsOfMemberLookup);)
      unmatched.emplace(items.name, items.value);
    for (Items items(document_, target); !unmatched.empty() && items.next();) {
      const auto member = unmatched.extract(items.name);
      if (member.empty() || !count_edit(place)) continue;
      Edit removal = Edit::splice_in_container(place, items.index, 1);
      member.mapped().kind == Kind::kNull ? edits_.push_back(std::move(removal))
                                          : merge(items.value, removal.place, member.mapped());
    }
    const uint64_t count = put_new_members(document_, patch, unmatched, added);
    if (count > 0 && count_edit(place))
      edits_.push_back(Edit::splice_in_container(place, target.count, 0, count, keep(std::move(added))));
  }

  bool count_edit(const Place& container) {
    place_numbers_ += container.size() + 1;
    if (edits_.size() >= kMatchesMax || place_numbers_ > kPlaceNumbersMax) document_.fail(kTooManyMatches);
    return !document_.stopped();
  }
  std::string_view keep(std::string bytes) {
    kept_bytes_ += bytes.size();
    if (kept_bytes_ > kDocumentBytesMax) document_.fail(kTooLarge);
    return document_.retain_bytes(std::move(bytes));
  }

  Document& document_;
  std::vector<Edit>& edits_;
  size_t kept_bytes_ = 0, place_numbers_ = 0;
};

// Plans a new member for a path that names nothing. False: its object does not exist.
Result<bool> plan_new_member(Document& document, const Assignment& assignment, std::vector<Edit>& edits) {
  const std::span<const Step> steps = assignment.path.steps;
  if (!std::ranges::all_of(steps, &Step::finds_one_at_most)) return refusal("ERR wrong static path");
  CAIRN_TRY(const Matches parents, document.find_path_matches(steps.first(steps.size() - 1)));
  if (parents.empty()) return false;
  if (steps.back().kind == Step::Kind::kIndexes) return refusal("ERR array index out of range");
  if (parents[0].value.kind != Kind::kObject) return false;
  std::string member;
  put_bytes(member, steps.back().names[0]);
  member += assignment.value.bytes;
  edits.push_back(Edit::splice_in_container(parents[0].place, parents[0].value.count, 0, 1,
                                            document.retain_bytes(std::move(member))));
  CAIRN_TRY_VOID(check_depth(edits.back().place, assignment.value.depth));
  return true;
}

bool is_root_replacement(const Document& document, const Assignment& assignment) {
  return assignment.path.steps.empty() && !(assignment.merges && document.exists());
}

// Finds the edits of an assignment, or the error that it would meet. False: the command answers nil.
Result<bool> plan_assignment_edits(Document& document, const Assignment& assignment, std::vector<Edit>& edits) {
  CAIRN_TRY_VOID(document.status());
  if (is_root_replacement(document, assignment))
    return document.exists() ? !assignment.only_new : !assignment.only_existing;
  if (!document.exists() && assignment.only_existing) return false;
  if (!document.exists()) return refusal("ERR new objects must be created at the root");
  CAIRN_TRY(Matches matches, document.find_path_matches(assignment.path.steps));
  if (matches.empty()) return assignment.only_existing ? false : plan_new_member(document, assignment, edits);
  if (assignment.only_new) return false;
  assignment.merges ? sort_and_deduplicate_matches(matches) : remove_nested_matches(matches);
  for (const Match& match : matches) CAIRN_TRY_VOID(check_depth(match.place, assignment.value.depth));
  document.raise_step_limit_for(assignment.value.bytes.size());
  Merger merger(document, edits);
  for (auto outer = matches.begin(); outer != matches.end();) {
    const auto next =
        std::find_if_not(outer, matches.end(), [&](const Match& one) { return outer->is_same_or_ancestor_of(one); });
    assignment.merges ? merger.merge_each({outer, next}, assignment.value.value())
                      : edits.push_back(Edit::replacement(outer->place, assignment.value.bytes));
    outer = next;
  }
  CAIRN_TRY_VOID(document.status());
  return true;
}

Result<bool> apply_json_assignment(Call& call, std::string_view key, const Assignment& assignment,
                                   std::string_view event) {
  Document document(call, key);
  std::vector<Edit> edits;
  CAIRN_TRY(const bool applies, plan_assignment_edits(document, assignment, edits));
  if (!applies) return false;
  CAIRN_TRY_VOID(is_root_replacement(document, assignment) ? document.replace_root(assignment.value, event)
                                                           : document.apply_and_store_edits(std::move(edits), event));
  return true;
}

Result<void> apply_assignment_and_reply(Call& call, const Assignment& assignment, std::string_view event) {
  CAIRN_TRY(const bool applied, apply_json_assignment(call, call.argv[1], assignment, event));
  applied ? call.reply.ok() : call.reply.null();
  return {};
}

// Finds the errors of JSON.MSET before anything is written. For a repeated key, the outcome depends on the earlier
// writes.
Result<void> check_assignments(Call& call, std::span<const Assignment> assignments) {
  std::set<std::string_view> seen;
  for (size_t i = 0; i < assignments.size(); ++i) {
    const std::string_view key = call.argv[1 + 3 * i];
    if (!seen.insert(key).second) continue;
    Document document(call, key);
    std::vector<Edit> edits;
    if (const Result<bool> planned = plan_assignment_edits(document, assignments[i], edits); !planned && call.ok())
      return planned.error();
  }
  return call.ok() ? Result<void>() : Error{};
}

bool is_nonempty_container_or_nonzero(const Value& value) {
  return value.is_container() ? value.count > 0 : value.is_number() && value.number() != 0;
}

}  // namespace

Result<void> run_set(Call& call) {
  constexpr OptionSpec kOptions[] = {{"NX"}, {"XX"}, {"FORMAT", 1}, {"FPHA", 1}};
  bool only_new = false, only_existing = false;
  OptionReader options(call.argv.subspan(4), kOptions);
  while (options.next()) {
    if (options.is("FORMAT") || options.is("FPHA"))
      return refusal("ERR Cairn does not support FORMAT and FPHA; a value is JSON text, and its numbers have 64 bits");
    (options.is("NX") ? only_new : only_existing) = true;
  }
  if (!options.error().empty()) return refusal("ERR " + options.error());
  if (only_new && only_existing) return refusal(std::string(kSyntaxError));
  CAIRN_TRY(Assignment assignment, parse_assignment(call, 1));
  assignment.only_new = only_new;
  assignment.only_existing = only_existing;
  return apply_assignment_and_reply(call, assignment, "json.set");
}

Result<void> run_merge(Call& call) {
  if (call.argv.size() > 4) return refusal("ERR unknown option " + quote_for_error(call.argv[4]));
  CAIRN_TRY(Assignment assignment, parse_assignment(call, 1));
  assignment.merges = true;
  return apply_assignment_and_reply(call, assignment, "json.merge");
}

Result<void> run_mset(Call& call) {
  if (call.argv.size() % 3 != 1) return refusal("ERR wrong number of arguments for 'json.mset' command");
  std::vector<Assignment> assignments;
  for (size_t at = 1; at < call.argv.size(); at += 3) {
    CAIRN_TRY(assignments.emplace_back(), parse_assignment(call, at));
  }
  CAIRN_TRY_VOID(check_assignments(call, assignments));
  bool all = true;
  for (size_t i = 0; i < assignments.size(); ++i) {
    const Result<bool> applied = apply_json_assignment(call, call.argv[1 + 3 * i], assignments[i], "json.mset");
    // Only a refusal takes back the earlier writes.
    if (!applied && i > 0) call.refuse(call.ctx.rows.keep(applied.error().message));
    if (!applied) return applied.error();
    all = all && *applied;
  }
  all ? call.reply.ok() : call.reply.null();
  return {};
}

Result<void> run_del(Call& call) {
  CAIRN_TRY(const std::string_view text, trailing_path_or_root(call, 2));
  CAIRN_TRY(const Path path, parse_json_path_argument(call, text));
  Document document(call, call.argv[1]);
  CAIRN_TRY_VOID(document.status());
  if (!document.exists() || path.steps.empty()) {
    call.count(document.exists() ? 1 : 0);
    if (document.exists()) document.delete_key_and_notify("json.del");
    return {};
  }
  CAIRN_TRY(Matches matches, document.find_path_matches(path.steps));
  remove_nested_matches(matches);
  call.count(matches.size());
  // As in Redis 8, deleting the last item of the root deletes the key.
  const auto is_item_of_root = [](const Match& match) { return match.place.size() == 2; };
  if (!matches.empty() && matches.size() == document.root().count && std::ranges::all_of(matches, is_item_of_root)) {
    document.delete_key_and_notify("json.del");
    return {};
  }
  std::vector<Edit> edits;
  for (Match& match : matches) edits.push_back({std::move(match.place), 1});
  return document.apply_and_store_edits(std::move(edits), "json.del");
}

Result<void> run_clear(Call& call) {
  CAIRN_TRY(const std::string_view text, trailing_path_or_root(call, 2));
  CAIRN_TRY(const Path path, parse_json_path_argument(call, text));
  Document document(call, call.argv[1]);
  CAIRN_TRY_VOID(document.status());
  if (!document.exists()) return refusal(std::string(kNoSuchDocument));
  CAIRN_TRY(Matches matches, document.find_path_matches(path.steps));
  std::erase_if(matches, [](const Match& match) { return !is_nonempty_container_or_nonzero(match.value); });
  remove_nested_matches(matches);
  std::string zero;
  put_json_integer(zero, 0);
  std::vector<Edit> edits;
  for (const Match& match : matches) {
    edits.push_back(match.value.is_number() ? Edit::replacement(match.place, zero)
                                            : Edit::splice_in_container(match.place, 0, match.value.count));
  }
  call.count(edits.size());
  return document.apply_and_store_edits(std::move(edits), "json.clear");
}

}  // namespace cairn::server::json
