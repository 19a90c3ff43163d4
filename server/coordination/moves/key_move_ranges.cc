#include "server/coordination/moves/key_move_ranges.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>

#include "server/call/internal_commands.h"
#include "server/call/outcome.h"
#include "server/cluster/state/node_state.h"
#include "server/commands/import.h"
#include "server/commands/key_move/moved_rows.h"
#include "server/commands/key_move/moved_series.h"
#include "server/replica/commit/ack_gate.h"
#include "server/resp/messages.h"
#include "server/routing/range_router.h"
#include "sharding/key_encoding.h"
#include "sharding/slot.h"

namespace cairn::server {

KeyMoveRanges::KeyMoveRanges(const DataPlanePart& part, RangeRouter& router, const KeyMove& move)
    : DataPlanePart(part),
      router_(router),
      has_live_target_(move.has_live_target()),
      serial_(move.serial),
      epoch_(move.epoch),
      import_(has_live_target_ ? 0 : move.import()),
      first_epoch_(move.first_epoch),
      source_(move.source),
      target_(move.target),
      prefixes_(move.prefixes) {}

bool KeyMoveRanges::has_newest_order(RangeId range, const KeyMoveReply& reply) const {
  const sharding::RangeDescriptor* row = node_.directory.find_range(range);
  return row != nullptr && row->serial == reply.serial;
}

void KeyMoveRanges::send(const CommandSpec& spec, KeyspaceId keyspace, RangeId range, Argv arguments,
                         std::function<void(const std::string&)> done) {
  std::vector<std::string_view> argv{spec.name};
  argv.insert(argv.end(), arguments.begin(), arguments.end());
  router_.ask({&spec, argv, {keyspace, 0}, 2, {{}, Consistency::kQuorum}}, range,
              [&loop = loop_, done = life_.guard(std::move(done))](std::string_view reply) {
                loop.run_later([answer = done, text = std::string(reply)]() mutable { answer(std::move(text)); });
              });
}

// NOLINTBEGIN(clang-analyzer-cplusplus.NewDeleteLeaks): the analyzer does not see that a std::function frees its target
void KeyMoveRanges::send_all(const CommandSpec& spec, Side side, const std::vector<Write>& writes,
                             KeyMoveClaim::Use use, WriteDone done) {
  if (writes.empty()) return loop_.run_later(life_.guard([done = std::move(done)] { done({}); }));
  struct Replies {
    size_t awaited;
    WriteDone done;
    std::string error = {};
  };
  const auto replies = std::make_shared<Replies>(writes.size(), std::move(done));
  const bool has_claim = side == Side::kTarget ? has_live_target_ : node_.level() >= kRuleUpkeepLevel;
  const std::string claim = KeyMoveClaim{use, serial_, epoch_, first_epoch_}.encode();
  for (const Write& write : writes) {
    const std::array<std::string_view, 3> arguments{write.header, write.operations, claim};
    send(spec, keyspace_of(side), write.range, Argv(arguments).first(has_claim ? 3 : 2),
         [replies](const std::string& reply) {
           if (reply.starts_with('-') && (replies->error.empty() || outweighs(reply, replies->error)))
             replies->error = reply;
           if (--replies->awaited == 0) replies->done(replies->error);
         });
  }
}

void KeyMoveRanges::read(Side side, RangeId range, KeyMoveRead request, ReadDone done) {
  request.move = serial_;
  request.prefixes = prefixes_;
  if (request.bytes_max == 0) request.bytes_max = node_.options.key_move_page_bytes;
  request.needs_same_term = (request.kind == KeyMoveRead::Kind::kChanges || request.kind == KeyMoveRead::Kind::kRows) &&
                            node_.gate(source_).mode == Durability::kMemory;
  const std::string encoded = request.encode();
  send(kKeyMoveReadCommand, keyspace_of(side), range, std::array<std::string_view, 1>{encoded},
       [done = std::move(done)](const std::string& reply) {
         std::optional<KeyMoveReply> answer = decode_bulk<KeyMoveReply>(reply);
         answer ? done(std::move(*answer)) : done(error_in(reply));
       });
}
// NOLINTEND(clang-analyzer-cplusplus.NewDeleteLeaks)

void KeyMoveRanges::survey(Side side, std::function<void(Result<std::vector<RangeStatus>>)> done) {
  struct Survey {
    size_t awaited;
    std::function<void(Result<std::vector<RangeStatus>>)> done;
    std::vector<RangeStatus> ranges = {};
    std::optional<Error> error = {};
  };
  const auto spans = node_.directory.range_map().spans(keyspace_of(side));
  const auto survey = std::make_shared<Survey>(spans.size(), std::move(done));
  for (const sharding::RangeMap::Span& span : spans) {
    survey->ranges.push_back({span.range, span.generation, {}});
    read(side, span.range, {.generation = span.generation},
         [survey, at = survey->ranges.size() - 1](Result<KeyMoveReply> reply) {
           if (reply && reply->is_lost) reply = Error{ErrorCode::kUnavailable, "a range has split or merged"};
           if (reply) survey->ranges[at].reply = std::move(*reply);
           if (!reply) survey->error = reply.error();
           if (--survey->awaited == 0)
             survey->error ? survey->done(*survey->error) : survey->done(std::move(survey->ranges));
         });
  }
}

void KeyMoveRanges::delete_rows(Side side, RangeId range, uint64_t generation, std::string_view operations,
                                WriteDone done) {
  std::vector<Write> writes;
  if (!operations.empty()) writes.push_back({range, KeyMoveWrite{generation}.encode(), std::string(operations)});
  const auto use = side == Side::kSource ? KeyMoveClaim::Use::kOldRows : KeyMoveClaim::Use::kHeld;
  send_all(kKeyMoveDeleteCommand, side, writes, use, std::move(done));
}

void KeyMoveRanges::write_to_target(const KeyMoveReply& changes, KeyspaceId rows_id, WriteDone done) {
  const sharding::RangeMap& map = node_.directory.range_map();
  if (!map.covers(target_))
    return loop_.run_later(life_.guard([done = std::move(done)] { done(std::string(kReshaped)); }));
  std::map<RangeId, storage::WriteBatch> batches;
  const Retention retention{node_.directory.keyspace(target_).retention_ms};
  const uint64_t now_ms = loop_.wall_ms();
  std::string scratch;
  SeriesPairs separated;
  const KeyspaceId layout = is_default(target_) && node_.directory.whole() ? KeyspaceId{kWholeKeyspace} : target_;
  const auto take = [&](const storage::Op& op, std::string_view key, uint16_t slot) {
    batches[map.locate({target_, slot}, key).value_or(RangeId())].add(
        with_series_deadline(op, retention, now_ms, scratch));
    for (std::string& partner : series_separated_from(op, key, prefixes_, layout))
      separated.emplace_back(key, std::move(partner));
  };
  translate_operations(changes.operations, rows_id, changes.version_counter, target_, take);
  std::vector<Write> writes;
  for (auto& [range, batch] : batches) {
    const KeyMoveWrite header{node_.directory.find_range(range)->generation, import_, changes.version_counter};
    writes.push_back({range, header.encode(), batch.take()});
  }
  send_all(kKeyMovePutCommand, Side::kTarget, writes, KeyMoveClaim::Use::kHeld,
           [this, separated = std::move(separated), done = std::move(done)](const std::string& error) {
             error.empty() ? fail_if_any_are_linked(separated, done) : done(error);
           });
}

// The settings of a series may still name one that was deleted. TS.INFO shows only the rules that hold.
void KeyMoveRanges::fail_if_any_are_linked(SeriesPairs pairs, WriteDone done) {
  if (pairs.empty()) return done({});
  const std::string key = pairs.back().first;
  auto answered =
      life_.guard([this, pairs = std::move(pairs), done = std::move(done)](const std::string& reply) mutable {
        const auto [series, partner] = std::move(pairs.back());
        pairs.pop_back();
        const bool is_gone = reply.starts_with("-WRONGTYPE") || reply.starts_with("-ERR TSDB");
        if (reply.starts_with('-') && !is_gone) return done(reply);
        if (!reply.contains(fmt::format("${}\r\n{}\r\n", partner.size(), partner)))
          return fail_if_any_are_linked(std::move(pairs), std::move(done));
        done(error_reply(fmt::format("CROSSSLOT a downsampling rule links the series {} and {}",
                                     sharding::quoted(series), sharding::quoted(partner))));
      });
  const std::array<std::string_view, 2> argv{"TS.INFO", key};
  router_.ask({find_command(argv[0]), argv, {source_, sharding::key_slot(key)}, 2, {{}, Consistency::kQuorum}},
              [&loop = loop_, answered = std::move(answered)](std::string_view reply) {
                loop.run_later([answer = answered, text = std::string(reply)]() mutable { answer(std::move(text)); });
              });
}

void KeyMoveRanges::send_to_all_targets(uint64_t import, KeyMoveClaim::Use use, WriteDone done) {
  std::vector<Write> writes;
  for (const sharding::RangeMap::Span& span : node_.directory.range_map().spans(target_))
    writes.push_back({span.range, KeyMoveWrite{span.generation, import}.encode()});
  send_all(kKeyMoveDeleteCommand, Side::kTarget, writes, use, std::move(done));
}

void KeyMoveRanges::probe_target(WriteDone done) {
  send_to_all_targets(import_, KeyMoveClaim::Use::kContinue, std::move(done));
}

void KeyMoveRanges::probe_opened_target(WriteDone done) {
  if (!has_live_target_) return send_to_all_targets(0, {}, std::move(done));
  survey(Side::kTarget, [done = std::move(done)](const Result<std::vector<RangeStatus>>& all) {
    const auto is_fenced = [](const RangeStatus& range) { return range.reply.is_fenced; };
    done(all && std::ranges::none_of(*all, is_fenced) ? "" : error_reply(kOtherImport));
  });
}

void KeyMoveRanges::begin_new_copy(WriteDone done) {
  first_epoch_ = epoch_;
  if (has_live_target_) return send_to_all_targets(0, KeyMoveClaim::Use::kBegin, std::move(done));
  std::vector<Write> writes;
  for (const sharding::RangeMap::Span& span : node_.directory.range_map().spans(target_))
    writes.push_back({span.range, std::to_string(span.generation), std::to_string(import_)});
  send_all(kFlushGenerationCommand, Side::kTarget, writes, {}, std::move(done));
}

}  // namespace cairn::server
