#include "server/coordination/transactions/forwarded_batch.h"

#include <algorithm>

#include "server/call/command_sink.h"
#include "server/call/internal_commands.h"
#include "server/commands/rows/level.h"
#include "server/commands/scripting/script_call.h"
#include "server/commands/transaction.h"

namespace cairn::server {
namespace {
constexpr char kBatchResultTag = 'C';
constexpr size_t kFirstMemberAt = 3;  // The members follow the name, the key and the header.
constexpr uint8_t kMemberOnlyReads = 1, kMemberWatches = 2, kMemberOfRun = 4;

bool has_script_text(Argv argv) {
  return argv.size() > ScriptCall::kTextAt && is_internal_script_command(argv.front());
}

bool can_be_member(const CommandSpec* spec, Argv argv) {
  if (spec == nullptr || spec->evaluate == nullptr || !arity_matches(spec->arity, argv.size())) return false;
  return !is_internal(spec->name) || is_exec(*spec) || is_attempt(*spec) || has_script_text(argv);
}
}  // namespace

std::string_view script_text_of(const OwnedCommand& command) {
  if ((command.spec()->flags & kRunsScripts) == 0) return {};
  std::vector<std::string_view> words;
  const Argv argv = command.call(words).argv;
  return has_script_text(argv) ? argv[ScriptCall::kTextAt] : std::string_view();
}

std::vector<std::string> ForwardedBatch::encode(const TransactionBatch& batch, uint32_t level,
                                                uint64_t script_time_us) {
  std::vector<std::string> arguments(1 + batch.members.size());
  std::string& header = arguments.front();
  put_varint(header, level);
  put_varint(header, script_time_us);
  const uint8_t run_flag = batch.is_run && level >= kPipelineRunsLevel ? kMemberOfRun : 0;
  std::vector<std::string_view> texts, spare;
  for (const PendingTransaction& member : batch.members) {
    const Argv argv = member.command.call(spare).argv;
    const std::string_view text = has_script_text(argv) ? argv[ScriptCall::kTextAt] : std::string_view();
    const auto earlier = text.empty() ? texts.end() : std::ranges::find(texts, text);
    const size_t text_of = earlier == texts.end() ? 0 : static_cast<size_t>(earlier - texts.begin()) + 1;
    texts.push_back(text);
    put_u8(header, member.command.proto());
    put_u8(header, (member.only_reads ? kMemberOnlyReads : 0) | (member.watches ? kMemberWatches : 0) | run_flag);
    put_varint(header, text_of);
    for (size_t i = 0; i < argv.size(); ++i)
      put_bytes(arguments[texts.size()], i == ScriptCall::kTextAt && text_of != 0 ? std::string_view() : argv[i]);
  }
  return arguments;
}

std::optional<ForwardedBatch> ForwardedBatch::decode(const CommandCall& call) {
  if (call.argv.size() <= kFirstMemberAt || call.argv.size() > kFirstMemberAt + kRunMax) return std::nullopt;
  Decoder header(call.argv[kFirstMemberAt - 1]);
  ForwardedBatch batch{static_cast<uint32_t>(header.varint()), header.varint(), {}};
  std::vector<std::string_view> texts, argv;
  for (const std::string_view words : call.argv.subspan(kFirstMemberAt)) {
    const uint8_t proto = header.u8(), flags = header.u8();
    const uint64_t text_of = header.varint();
    if (!header.ok() || !read_words(words, argv) || argv.empty() || text_of > texts.size()) return std::nullopt;
    if (text_of != 0 && has_script_text(argv)) argv[ScriptCall::kTextAt] = texts[text_of - 1];
    texts.push_back(has_script_text(argv) ? argv[ScriptCall::kTextAt] : std::string_view());
    batch.is_run = (flags & kMemberOfRun) != 0;
    const CommandSpec* spec = find_client_or_internal_command(argv.front());
    if (!can_be_member(spec, argv)) return std::nullopt;
    batch.members.push_back(
        {.command = OwnedCommand({spec, argv, {call.place.keyspace, kAcrossRanges}, proto, call.target}),
         .only_reads = (flags & kMemberOnlyReads) != 0,
         .watches = (flags & kMemberWatches) != 0});
  }
  return batch;
}

std::string encode_batch_result(const BatchResult& result) {
  std::string out(1, kBatchResultTag);
  for (const std::string& reply : result.replies) put_bytes(out, reply);
  put_varint(out, result.script_time_us);
  put_varint(out, result.moments.size());
  for (const auto& [key, moment] : result.moments) {
    put_bytes(out, key);
    for (const uint64_t part : {moment.range, moment.term, moment.leadership, moment.number}) put_varint(out, part);
  }
  put_u8(out, result.meeting_key ? 1 : 0);
  if (result.meeting_key) put_bytes(out, *result.meeting_key);
  for (const std::string& calls : result.script_calls) put_bytes(out, calls);
  return out;
}

std::optional<BatchResult> decode_batch_result(std::string_view reply, size_t members) {
  if (!reply.starts_with(kBatchResultTag)) return std::nullopt;
  Decoder in(reply.substr(1));
  BatchResult result;
  while (result.replies.size() < members) result.replies.emplace_back(in.bytes());
  result.script_time_us = in.varint();
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const std::string_view key = in.bytes();
    result.moments.emplace(key, RowView::Moment{in.varint(), in.varint(), in.varint(), in.varint()});
  }
  if (in.u8() != 0) result.meeting_key = in.bytes();
  while (!in.at_end()) result.script_calls.emplace_back(in.bytes());
  return in.ok() ? std::optional(std::move(result)) : std::nullopt;
}

}  // namespace cairn::server
