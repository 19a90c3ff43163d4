// OBJECT. It names the encodings that Redis would use, not Cairn's own.
#include <bit>

#include "server/commands/collection/collection.h"
#include "server/commands/generic/value_commands.h"
#include "server/commands/hash/hash_access.h"
#include "server/commands/info/command_info.h"
#include "server/commands/list/list_rows.h"
#include "server/commands/set/set_rows.h"
#include "server/resp/number.h"

namespace cairn::server {
namespace {
constexpr size_t kEmbeddedStringMax = 44;
constexpr uint64_t kPackedFieldsMax = 512;
constexpr uint64_t kListpackMembersMax = 128;
constexpr size_t kListpackBytesMax = 8192, kListpackFrameBytes = 7;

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

// The bytes that an element takes in a listpack, with its header and with its length at the end.
size_t listpack_element_bytes(std::string_view element) {
  if (int64_t number = 0; parse_integer(element, number)) {
    if (number >= 0 && number < 128) return 2;
    const int bits = std::bit_width(static_cast<uint64_t>(number < 0 ? ~number : number)) + 1;
    return bits <= 13 ? 3 : bits <= 32 ? 2 + static_cast<size_t>(bits + 7) / 8 : 10;
  }
  const size_t bytes = element.size() + (element.size() < 64 ? 1 : element.size() < 4096 ? 2 : 5);
  return bytes + (bytes < 128 ? 1 : 2);
}

bool should_report_list_as_listpack(Call& call, std::string_view key) {
  List list(call, key);
  if (2 * list.size() > kListpackBytesMax) return false;
  size_t bytes = kListpackFrameBytes;
  list.visit_from_end(End::kLow, std::min(list.size(), kListpackMembersMax),
                      [&](std::string_view /*row*/, std::string_view element) {
                        return (bytes += listpack_element_bytes(element)) <= kListpackBytesMax;
                      });
  return bytes <= kListpackBytesMax;
}

std::string_view redis_set_encoding_name(Call& call, std::string_view key) {
  Collection set(call, key, Encoding::kSet);
  if (!set.outgrown) return "intset";
  bool is_small = set.count <= kListpackMembersMax;
  if (is_small)
    visit_set(set, [&](std::string_view member) { return is_small = member.size() <= kInlineItemBytesMax; });
  return is_small ? "listpack" : "hashtable";
}

std::string_view redis_hash_encoding_name(Call& call, KeyAccess& key) {
  const bool has_expiries = key.meta().first_due.ms != 0;
  if (!should_report_hash_as_listpack(call, key)) return "hashtable";
  return has_expiries ? "listpackex" : "listpack";
}

std::string_view redis_object_encoding_name(Call& call, KeyAccess& key) {
  switch (key.meta().type()) {
    case ValueType::kString: return redis_string_encoding_name(call, key);
    case ValueType::kHash: return redis_hash_encoding_name(call, key);
    case ValueType::kList: return should_report_list_as_listpack(call, key.user_key()) ? "listpack" : "quicklist";
    case ValueType::kSet: return redis_set_encoding_name(call, key.user_key());
    case ValueType::kSortedSet:
      return Collection(call, key.user_key(), Encoding::kSortedSet).outgrown ? "skiplist" : "listpack";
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
