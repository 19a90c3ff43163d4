#include "server/transfer/rdb_source.h"

#include <fmt/format.h>

#include <charconv>
#include <map>

#include "server/commands/dump/rdb_value.h"
#include "server/transfer/aof_source.h"
#include "server/transfer/definitions.h"
#include "server/transfer/left_out.h"
#include "server/transfer/module_indexes.h"
#include "server/transfer/propagated_forms.h"
#include "server/transfer/valkey_compression.h"

namespace cairn::server::transfer {
namespace {

// The first bytes of the records that are not keys. Any other byte is the type of a key.
enum Opcode : uint8_t {
  kEnterpriseIdle = 107,
  kKeyNotes = 243,  // Module metadata of a key. Valkey uses this number for slots that are being imported.
  kSlotSizes = 244,
  kModuleNotes = 247,
  kIdle = 248,
  kFrequency = 249,
  kNote = 250,
  kSizes = 251,
  kExpiryMs = 252,
  kExpirySeconds = 253,
  kDatabase = 254,
  kEnd = 255,
};

constexpr std::string_view kRedisVersionOfValkey = "7.2.4";  // Every Valkey states this one in its INFO.
// The file then has unfinished copies of another server's keys. Leaving them out is no remedy, because the other server
// may have handed them over before it saved its own file.
constexpr std::string_view kSlotsWereArriving =
    "the server has saved it while slots were arriving. Save all masters again when the slot migration is over";

std::string explain_non_rdb_file(std::string_view start) {
  if (start.empty()) return "it is empty";
  constexpr std::pair<std::string_view, std::string_view> kPackers[] = {
      {"\x28\xb5\x2f\xfd", "zstd"}, {"\xfd\x37zXZ", "xz"}, {"BZh", "bzip2"}, {"PK\3\4", "zip"}, {"\4\x22M\x18", "lz4"}};
  for (const auto& [magic, packer] : kPackers) {
    if (start.starts_with(magic))
      return fmt::format("it is packed with {}. Unpack it first; only gzip is read", packer);
  }
  return "it is no RDB file, which begins with REDIS or VALKEY and a version, and no append-only file. "
         "`redis-cli --rdb dump.rdb` makes one";
}

class RdbReader {
 public:
  RdbReader(rdb::Input::More bytes, size_t piece_bytes, Sink& sink, FilePlace place, size_t text_bytes_max)
      : in_(std::move(bytes)), piece_bytes_(piece_bytes), sink_(sink), place_(place) {
    in_.text_bytes_max = text_bytes_max;
  }

  Result<void> read() {
    if (commands_follow() || (place_ != FilePlace::kAlone && in_.at_end())) return read_appended();
    read_head();
    while (in_.ok()) {
      key_.offset = in_.offset();
      const uint8_t first = in_.u8();
      if (first == kEnd) break;
      if (in_.ok()) read_record(first);
    }
    if (in_.ok()) read_checksum();
    define_rules();
    if (commands_follow()) return read_appended();
    if (in_.ok()) read_end();
    if (in_.ok() || !outcome_) return outcome_;
    const std::string why =
        in_.fault().empty() ? fmt::format("the file is truncated at byte {}", in_.offset()) : in_.fault();
    return Error{ErrorCode::kCorruption, in_key_ ? key_.describe_with_location() + ": " + why : why};
  }

 private:
  bool record_sink_result(Result<void> done) {
    if (!done) outcome_ = std::move(done);
    return in_.fail_unless(outcome_.has_value());
  }
  void report_unsupported(const Key* key, const std::string& what) {
    if (in_.ok()) record_sink_result(sink_.skip_or_reject_unsupported(key, what));
  }
  std::string start_of_rest(size_t bytes) {
    std::string start;
    while (start.size() < bytes && !in_.at_end()) start += in_.read_bytes(1);
    return start;
  }

  void read_head() {
    const std::string head = start_of_rest(9);
    const size_t name = head.starts_with("REDIS") ? 5 : head.starts_with("VALKEY") ? 6 : 0;
    const bool good = name != 0 && head.size() == 9 &&
                      std::from_chars(&head[name], &head[9], version_).ptr == &head[9] && version_ > 0;
    in_.fail_unless(good, explain_non_rdb_file(head));
  }

  bool commands_follow() { return in_.peek() == '*' || in_.peek() == '#'; }

  Result<void> read_appended() {
    CommandsRead at{in_.offset()};
    CAIRN_TRY_VOID(read_aof_commands_into_sink(in_, at, UINT64_MAX, sink_));
    if (at.offset == in_.offset()) return {};
    const std::string what = fmt::format("the command or transaction at byte {} is truncated", at.offset);
    if (place_ == FilePlace::kInner) return Error{ErrorCode::kCorruption, what + ", and further files follow"};
    sink_.warn(what + "; like Redis, Cairn drops it");
    return {};
  }

  void read_checksum() {
    constexpr uint16_t kFirstWithChecksum = 5;
    const uint64_t computed = in_.checksum_of_bytes_read(), stated = version_ >= kFirstWithChecksum ? in_.u64() : 0;
    in_.fail_unless(stated == 0 || stated == computed,
                    fmt::format("the file is corrupt: its checksum at byte {} does not match", key_.offset + 1));
  }

  void read_end() {
    if (is_base_ && place_ == FilePlace::kAlone)
      sink_.warn("this is the base of an append-only file; name its directory to get the increments too");
    if (!in_.at_end()) sink_.warn("bytes follow the end of the file; like Redis, Cairn ignores them");
    while (!in_.at_end()) in_.skip(1);  // Reading to the end makes gzip verify its checksum.
  }

  void read_record(uint8_t first) {
    switch (first) {
      case kDatabase: key_.database = in_.length(); return;
      case kExpirySeconds: return set_expiry(int64_t{static_cast<int32_t>(in_.u32())} * 1000);
      case kExpiryMs: return set_expiry(static_cast<int64_t>(in_.u64()));
      case kFrequency: return in_.skip(1);
      case kEnterpriseIdle:
      case kIdle: return skip_lengths(1);
      case kSizes: return skip_lengths(2);
      case kSlotSizes: return skip_lengths(3);
      case kNote: return read_note();
      case rdb::kLibrary: return pass_code(Code::kLibrary, in_.read_string());
      case rdb::kEarlyLibrary: return pass_code(Code::kLibrary, rdb::read_pre_ga_function_library(in_));
      case kModuleNotes: return read_module_notes();
      case kKeyNotes: return skip_key_notes();
      default: break;
    }
    // Redis numbers its types upwards from 0, and its other records downwards from 255.
    if (first > rdb::kDocumentEnd) {
      in_.fail_unless(false, fmt::format("Cairn does not know the record type {} of RDB version {} at byte {}", first,
                                         version_, key_.offset));
    } else {
      read_key(static_cast<rdb::Type>(first));
    }
  }

  void set_expiry(int64_t ms) { key_.expire_ms = ms == -1 ? 0 : static_cast<uint64_t>(std::max<int64_t>(ms, 1)); }
  void skip_lengths(int count) {
    while (count-- > 0) in_.length();
  }
  void pass_code(Code kind, std::string_view text) {
    if (in_.ok()) record_sink_result(sink_.take_script_or_library(kind, text));
  }

  void read_note() {
    const std::string name = in_.read_string(), text = in_.read_string();
    if (name == "lua") pass_code(Code::kScript, text);
    if (name == kUnknownKeyNote) report_unknown_key(text);
    if (name == kRuleNote) read_rule_note(text);
    // The text is empty, or ID:SOURCE:DESTINATION:OPERATION:STATE:SLOTS. Slots that leave are still the server's own.
    if (name == "cluster-asm-task") in_.fail_unless(text.empty() || text.contains(":migrate:"), kSlotsWereArriving);
    if (name == "redis-ver") sink_.take_version(text);
    if (name == "valkey-ver") sink_.take_version(kRedisVersionOfValkey);
    is_base_ = is_base_ || (name == "aof-base" && text == "1");
    if (name == "repl-stream-db" && !text.starts_with('-'))
      sink_.take_selected(std::strtoull(text.c_str(), nullptr, 10));
  }

  void report_unknown_key(std::string_view note) {
    rdb::Input in(note);
    const auto type = static_cast<rdb::Type>(in.u8());
    const auto version = static_cast<uint16_t>(in.length());
    key_.name = in.read_string();
    if (in_.fail_unless(in.ok())) report_unsupported(&key_, rdb::describe_unknown_type(type, version));
  }

  void read_rule_note(std::string_view note) {
    Command rule{key_.database, {}, key_.offset};
    rdb::Input in(note);
    while (in.ok() && !in.at_end()) rule.words.push_back(in.read_string());
    if (!in_.fail_unless(in.ok() && rule.words.size() > 2 && is_rule(rule))) return;
    sources_[{rule.database, rule.words[2]}] = rule.words[1];
    rules_.push_back(std::move(rule));
  }

  void read_key(rdb::Type type) {
    const uint64_t long_texts = in_.long_texts();
    key_.name = in_.read_string();
    in_key_ = in_.ok();
    if (!rdb::is_known_type(type, version_)) {
      in_.fail_unless(false,
                      fmt::format("Cairn does not know {}, so it cannot find the keys behind it. Delete the key in "
                                  "the source, or import with --from, --scan and --skip-unsupported",
                                  rdb::describe_unknown_type(type, version_)));
    } else if (type == rdb::Type::kArray) {
      skip_array();
      report_unsupported(&key_, std::string(kRedisArray));
    } else {
      read_value(type, long_texts);
    }
    in_key_ = in_key_ && !in_.ok();
    key_.expire_ms = 0;
  }

  void read_value(rdb::Type type, uint64_t long_texts) {
    uint64_t before = 0;
    const auto take = [&](const rdb::Value& value) {
      const Piece piece{key_, value, before, false};
      before = piece.elements_so_far();
      return record_sink_result(sink_.take_key_piece(piece));
    };
    in_.start_capture(static_cast<char>(type), piece_bytes_);
    const rdb::Value last = rdb::read_rdb_value_in_pieces(
        in_, type, version_, {piece_bytes_, kItemBytes + key_.name.size() / 2, std::ref(take)});
    std::string_view whole = in_.finish_capture();
    if (!last.unsupported.empty()) return report_unsupported(&key_, last.unsupported);
    if (in_.long_texts() != long_texts) {
      const bool inside = last.type != ValueType::kString;
      return report_unsupported(
          &key_, "a string of more than 32 MiB" + (inside ? fmt::format(" in a {}", to_string(last.type)) : ""));
    }
    if (!in_.ok() || last.is_empty()) return;  // Redis drops an empty key too
    std::string own_form(1, static_cast<char>(rdb::Type::kSeries));
    if (last.type == ValueType::kSeries) {
      note_rules(last.series.settings);
      series::encode_dumped_series(last.series, own_form);  // The chunks of RedisTimeSeries have unused room.
      whole = own_form;
    }
    if (last.miscounted) sink_.warn("a stream states another length than it has; its entries were counted");
    if (last.had_producers) sink_.warn(kLosesProducers);
    if (last.has_shortened_expiries) sink_.warn(kShortensFieldExpiry);
    const bool is_small = before == 0 && !last.miscounted && last.bitmap_bytes <= kStringBytesMax;
    record_sink_result(sink_.take_key_piece({key_, last, before, true, is_small ? whole : "", version_}));
  }

  void note_rules(const series::Settings& settings) {
    if (settings.source) sources_[{key_.database, key_.name}] = *settings.source;
    for (const series::Rule& rule : settings.rules)
      rules_.push_back({key_.database, make_ts_createrule_command(key_.name, rule), key_.offset});
  }

  // A rule holds only if its destination names its source.
  void define_rules() {
    for (const Command& rule : rules_) {
      const auto source = sources_.find({rule.database, rule.words[2]});
      if (in_.ok() && source != sources_.end() && source->second == rule.words[1])
        record_sink_result(sink_.take_definition(rule));
    }
  }

  void read_module_notes() {
    constexpr std::string_view kDictionariesModule = "scdtype00";  // The search module saves it even if it is empty.
    const uint64_t id = in_.length();
    const std::string name = rdb::module_name(id);
    rdb::ModuleParts parts(in_);
    parts.read_integer();  // whether the notes stand before or behind the keys
    if (name == kIndexesModule) return read_indexes(parts, id & rdb::kModuleVersionMask);
    const bool empty = name == kDictionariesModule && (parts.next() == rdb::kModuleEnd || parts.read_integer() == 0);
    if (!parts.expect_end_and_skip_remainder() || !empty)
      report_unsupported(nullptr, std::string(rdb::kModuleData) + name);
  }

  // The search module indexes only database 0.
  void read_indexes(rdb::ModuleParts& parts, uint64_t version) {
    std::optional<ModuleIndexes> indexes = read_module_indexes(parts, version);
    if (!indexes) return report_unsupported(nullptr, fmt::format("indexes in version {} of their format", version));
    for (const std::string& index : indexes->with_synonyms)
      report_unsupported(nullptr, "the synonyms of the index " + quote_and_truncate_name(index));
    for (std::vector<std::string>& words : indexes->commands) {
      if (in_.ok()) record_sink_result(sink_.take_definition({0, std::move(words), key_.offset}));
    }
  }

  void skip_key_notes() {
    in_.fail_unless(version_ < rdb::kValkeyVersions, kSlotsWereArriving);
    for (uint64_t left = in_.length(); left > 0 && in_.ok(); --left) {
      in_.skip(4);  // the owner of the metadata
      rdb::ModuleParts(in_).expect_end_and_skip_remainder();
    }
    report_unsupported(nullptr, "a module's notes on a key");
  }

  void skip_array() {
    enum : uint8_t { kText, kInteger, kDouble, kShortText };
    uint64_t left = in_.length();
    if (in_.length() != 0) in_.length();  // the array's insert position
    for (; left > 0 && in_.ok(); --left) {
      in_.length();  // the index
      const uint64_t form = in_.length();
      in_.fail_unless(form <= kShortText);
      form == kInteger || form == kDouble ? in_.skip(8) : void(in_.read_string());
    }
  }

  rdb::Input in_;
  const size_t piece_bytes_;
  Sink& sink_;
  const FilePlace place_;
  uint16_t version_ = 0;
  Key key_;
  bool in_key_ = false, is_base_ = false;
  Result<void> outcome_;  // The error that the sink has returned, if any.
  std::vector<Command> rules_;
  // Maps the database and the name of each destination of a rule to the source that it names.
  std::map<std::pair<uint64_t, std::string>, std::string> sources_;
};

}  // namespace

Result<void> read_rdb(rdb::Input::More bytes, size_t piece_bytes, Sink& sink, FilePlace place, size_t text_bytes_max) {
  ValkeyDecompressor file(std::move(bytes));
  Result<void> done = RdbReader([&file] { return file.next(); }, piece_bytes, sink, place, text_bytes_max).read();
  return file.fault().empty() ? done : Error{ErrorCode::kCorruption, file.fault()};
}

}  // namespace cairn::server::transfer
