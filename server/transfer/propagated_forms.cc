#include "server/transfer/propagated_forms.h"

#include <algorithm>
#include <array>

#include "server/commands/command.h"
#include "server/commands/hash/hash_view.h"
#include "server/resp/number.h"

namespace cairn::server::transfer {
namespace {

class PropagatedCommand {
 public:
  explicit PropagatedCommand(std::vector<std::string>& words) : words_(words) {}

  std::string_view rewrite() {
    if (is(0, "XADD") || is(0, "XTRIM")) return rewrite_stream_options();
    if (is(0, "JSON.SET") || is(0, "JSON.MERGE")) return drop_json_formats();
    if (is(0, "TS.CREATERULE")) words_[0] = "TS.CREATERULE";  // An RDB file yields its rules under this spelling.
    rewrite_index_command();
    if (is(0, "HSETEX") || is(0, "HPEXPIREAT")) {
      put_fields_last();
      return shorten_field_expiry();
    }
    const bool of_producers = is(0, "XCFGSET") || is(0, "XIDMPRECORD");
    if (of_producers || is(0, "PFDEBUG")) words_.clear();  // PFDEBUG changes the encoding, and no register.
    return of_producers ? kLosesProducers : "";
  }

 private:
  bool is(size_t at, std::string_view word) const {
    return at < words_.size() && equals_ignoring_case(words_[at], word);
  }
  auto place(size_t at) const { return words_.begin() + static_cast<ptrdiff_t>(std::min(at, words_.size())); }
  void erase(size_t at, size_t count) { words_.erase(place(at), place(at + count)); }

  // The source turns `~` into `=` and the threshold that it has reached. It keeps LIMIT, which replicas ignore.
  std::string_view rewrite_stream_options() {
    bool approximate = false, idempotent = false;
    size_t at = 2, limit_at = 0;
    while (at < words_.size()) {
      if (is(at, "MAXLEN") || is(at, "MINID")) {
        approximate = is(at + 1, "~");
        at += approximate || is(at + 1, "=") ? 3U : 2U;
      } else if (is(at, "LIMIT") && limit_at != 0) {
        erase(std::exchange(limit_at, 0), 2);
        at -= 2;
      } else if (is(at, "LIMIT")) {
        limit_at = std::exchange(at, at + 2);
      } else if (is(at, "IDMP") || is(at, "IDMPAUTO")) {
        erase(at, is(at, "IDMP") ? 3 : 2);
        idempotent = true;
      } else if (is(at, "NOMKSTREAM") || is(at, "KEEPREF") || is(at, "DELREF") || is(at, "ACKED")) {
        ++at;
      } else {
        break;
      }
    }
    // An entry that the source has added comes with its id. So `*` marks a repetition, which has changed nothing.
    if (idempotent && is(at, "*")) words_.clear();
    if (limit_at != 0 && !approximate) erase(limit_at, 2);
    return idempotent ? kLosesProducers : "";
  }

  // The formats JSON and STRING both mean JSON text. With FPHA, RedisJSON rounds the numbers of arrays.
  std::string_view drop_json_formats() {
    bool rounds = false;
    for (size_t at = 4; at + 1 < words_.size();) {
      const bool names_text = is(at, "FORMAT") && (is(at + 1, "JSON") || is(at + 1, "STRING"));
      rounds = rounds || is(at, "FPHA");
      names_text || is(at, "FPHA") ? erase(at, 2) : void(++at);
    }
    return rounds ? "JSON.SET with FPHA keeps its numbers unrounded" : "";
  }

  // The search module passes its commands on under names of their own, which may have an underscore in front. With
  // _FORCEKEEPDOCS it says that the deletions of keys come as further commands.
  void rewrite_index_command() {
    constexpr auto kNames =
        std::to_array<std::pair<std::string_view, std::string_view>>({{"FT._CREATEIFNX", "FT.CREATE"},
                                                                      {"FT._ALTERIFNX", "FT.ALTER"},
                                                                      {"FT._DROPIFX", "FT.DROP"},
                                                                      {"FT._DROPINDEXIFX", "FT.DROPINDEX"},
                                                                      {"FT._ALIASADDIFNX", "FT.ALIASADD"},
                                                                      {"FT._ALIASDELIFX", "FT.ALIASDEL"}});
    if (words_[0].starts_with("_FT.")) words_[0].erase(0, 1);
    if (!words_[0].starts_with("FT.")) return;
    for (const auto& [propagated, name] : kNames) {
      if (is(0, propagated)) words_[0] = name;
    }
    if ((is(0, "FT.DROP") || is(0, "FT.DROPINDEX")) && is(2, "_FORCEKEEPDOCS")) words_ = {"FT.DROPINDEX", words_[1]};
  }

  // Redis 8.4 takes options behind the fields too.
  void put_fields_last() {
    size_t at = 2;
    while (at < words_.size() && !is(at, "FIELDS")) ++at;
    int64_t count = 0;
    if (at + 1 >= words_.size() || !parse_integer(words_[at + 1], count) || count < 0 || count > std::ssize(words_))
      return;
    std::rotate(place(at), place(at + 2 + static_cast<size_t>(count) * (is(0, "HSETEX") ? 2 : 1)), words_.end());
  }

  // Valkey takes any time that fits into 63 bits, and passes it on in milliseconds.
  std::string_view shorten_field_expiry() {
    size_t at = 2;
    if (is(0, "HSETEX")) {
      while (at < words_.size() && !is(at, "FIELDS") && !is(at, "PXAT")) ++at;
      if (!is(at++, "PXAT")) return {};
    }
    int64_t ms = 0;
    if (at >= words_.size() || !parse_integer(words_[at], ms) || std::cmp_less_equal(ms, kFieldExpiryMax)) return {};
    words_[at] = std::to_string(kFieldExpiryMax);
    return kShortensFieldExpiry;
  }

  std::vector<std::string>& words_;
};
}  // namespace

std::string_view rewrite_replicated_command(std::vector<std::string>& words) {
  return PropagatedCommand(words).rewrite();
}

}  // namespace cairn::server::transfer
