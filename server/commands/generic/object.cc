// OBJECT. It names the encodings that Redis 7.0 would use, not Cairn's own.
#include "server/commands/collection/collection.h"
#include "server/commands/generic/value_commands.h"
#include "server/commands/hash/hash_access.h"
#include "server/commands/info/command_info.h"
#include "server/resp/number.h"

namespace cairn::server {
namespace {
constexpr size_t kEmbeddedStringMax = 44;
constexpr uint64_t kPackedFieldsMax = 512;

std::string_view redis_string_encoding_name(Call& call, KeyAccess& key) {
  int64_t number = 0;
  if (key.text_size() > kEmbeddedStringMax) return "raw";
  std::string_view text;
  return call.record_read_result(key.read_text(text)) && parse_integer(text, number) ? "int" : "embstr";
}

bool should_report_hash_as_listpack(Call& call, KeyAccess& key) {
  if (key.meta().count > kPackedFieldsMax || key.meta().long_values) return false;
  size_t longest = 0;
  call.record_read_result(visit_fields(
      call.ctx, key, Values::kSkip, [](size_t) {},
      [&](std::string_view name, std::string_view value) {
        longest = std::max({longest, name.size(), value.size()});
      }));
  return longest <= kInlineItemBytesMax;
}

std::string_view redis_object_encoding_name(Call& call, KeyAccess& key) {
  const auto outgrown = [&] { return Collection(call, key.user_key(), key.meta().encoding).outgrown; };
  switch (key.meta().type()) {
    case ValueType::kString: return redis_string_encoding_name(call, key);
    case ValueType::kHash: return should_report_hash_as_listpack(call, key) ? "listpack" : "hashtable";
    case ValueType::kList: return "quicklist";
    case ValueType::kSet: return outgrown() ? "hashtable" : "intset";
    case ValueType::kSortedSet: return outgrown() ? "skiplist" : "listpack";
    case ValueType::kSeries:
    case ValueType::kJson:
    case ValueType::kBloom: return "raw";
    case ValueType::kStream: break;
  }
  return "stream";
}

// Answers OBJECT IDLETIME or OBJECT FREQ.
void answer_idletime_or_freq(Call& call, bool frequency) {
  const EvictionPolicy policy = call.ctx.rows.cache.policy;
  if (frequency != is_lfu(policy)) {
    return call.reply.error(
        std::string(frequency ? "ERR An LFU maxmemory policy is not selected, access frequency not tracked."
                              : "ERR An LFU maxmemory policy is selected, idle time not tracked.") +
        " Please note that when switching between policies at runtime LRU and LFU data will take some time to adjust.");
  }
  std::optional<KeyUse> use = KeyUse();
  if (LeaderDuties* leader = call.ctx.rows.leader; tracks_uses(policy))
    use = leader != nullptr ? leader->use_of(call.argv[2]) : std::nullopt;
  if (!use)
    return call.reply.error("ERR the use of a key is not known in a transaction across ranges or a long script");
  call.count(frequency ? use->frequency : use->idle_ms / 1000);
}
}  // namespace

void run_object(Call& call) {
  if (call.is(1, "HELP")) return answer_help(*find_command("OBJECT"), call.reply);
  const Asking asking(call.ctx, false);  // Redis sends no `keymiss` for it
  KeyAccess key(call.ctx, call.argv[2]);
  if (!call.record_read_result(key.load()) || !key.found()) return call.reply.null();
  if (call.is(1, "ENCODING")) return call.reply.bulk(redis_object_encoding_name(call, key));
  if (call.is(1, "REFCOUNT")) return call.count(1);
  answer_idletime_or_freq(call, call.is(1, "FREQ"));
}

}  // namespace cairn::server
