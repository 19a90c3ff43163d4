#include "server/commands/scripting/script_command_stats.h"

#include <algorithm>

#include "base/codec.h"

namespace cairn::server {
namespace {
std::string error_code_of_reply_line(std::string_view line) { return std::string(line.substr(1, line.find(' ') - 1)); }
}  // namespace

void ScriptCommandStats::count_command(const Invocation& command, bool ran, std::string_view reply) {
  const bool failed = reply.starts_with('-');
  if (failed) {
    last_error_ = reply.substr(0, reply.find('\r'));
    ++errors_[error_code_of_reply_line(last_error_)];
  }
  if (!command.known()) return;
  const auto known = std::ranges::find_if(counts_, [&](const Count& count) {
    return count.spec == command.spec && count.subcommand == command.subcommand;
  });
  Count& count = known != counts_.end() ? *known : counts_.emplace_back(command.spec, command.subcommand);
  ++(ran ? count.calls : count.rejected);
  if (ran && failed) ++count.failed;
}

void ScriptCommandStats::uncount_propagated_error(std::string_view reply) {
  if (last_error_.empty() || !reply.starts_with(last_error_)) return;
  const auto error = errors_.find(error_code_of_reply_line(last_error_));
  if (--error->second == 0) errors_.erase(error);
}

std::string ScriptCommandStats::encode() const {
  std::string out;
  put_varint(out, counts_.size());
  for (const Count& count : counts_) {
    put_bytes(out, count.spec->name);
    put_bytes(out, count.subcommand != nullptr ? count.subcommand->name : "");
    for (const uint64_t number : {count.calls, count.failed, count.rejected}) put_varint(out, number);
  }
  for (const auto& [kind, number] : errors_) {
    put_bytes(out, kind);
    put_varint(out, number);
  }
  if (denials.each.empty() && !reads) return out;
  put_bytes(out, "");
  put_bytes(out, denials.user);
  put_varint(out, denials.session);
  for (const auto& [reason, object] : denials.each) {
    put_bytes(out, reason);
    put_bytes(out, object);
  }
  if (!reads) return out;
  put_bytes(out, "");
  for (const uint64_t number : {reads->call.session, reads->call.sequence, reads->call.changes})
    put_varint(out, number);
  put_u8(out, reads->is_complete ? 1 : 0);
  for (const std::string& key : reads->keys) put_bytes(out, key);
  return out;
}

ScriptCommandStats ScriptCommandStats::decode(std::string_view bytes) {
  ScriptCommandStats all;
  Decoder in(bytes);
  for (uint64_t left = in.varint(); left > 0 && in.ok(); --left) {
    const std::string_view name = in.bytes();
    const std::string_view second = in.bytes();
    const Count count{find_command(name), second.empty() ? nullptr : find_subcommand(name, second), in.varint(),
                      in.varint(), in.varint()};
    if (in.ok() && count.spec != nullptr) all.counts_.push_back(count);
  }
  while (in.ok() && !in.at_end()) {
    const std::string_view kind = in.bytes();
    if (kind.empty()) break;
    if (const uint64_t number = in.varint(); in.ok()) all.errors_.emplace(kind, number);
  }
  if (in.ok() && !in.at_end()) all.denials = {std::string(in.bytes()), in.varint(), {}};
  while (in.ok() && !in.at_end()) {
    const std::string_view reason = in.bytes();
    if (reason.empty()) break;
    all.denials.each.emplace_back(reason, in.bytes());
  }
  if (in.ok() && !in.at_end()) all.reads = ScriptReads{{in.varint(), in.varint(), in.varint()}, in.u8() != 0};
  while (in.ok() && !in.at_end()) all.reads->add(in.bytes());
  return all;
}

}  // namespace cairn::server
