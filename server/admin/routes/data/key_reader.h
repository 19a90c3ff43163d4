// What the routes of the key browser share: reading a keyspace by commands, and describing its keys.
#pragma once

#include <expected>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/admin/admin_api.h"

namespace cairn::server {

// A reply in RESP2, of which the end may be missing. It points into the bytes that it was parsed from.
struct PartialReply {
  char type = 0;          // As in ReplyHead. 0: no byte of the reply was kept.
  int64_t number = 0;     // An integer, or the whole length of a string or an array.
  std::string_view text;  // As much of a string as was kept.
  std::vector<PartialReply> items;
  bool cut = false;

  static PartialReply consume_reply(std::string_view& bytes);
  const PartialReply& operator[](size_t index) const;  // An item that is missing has the type 0.
};

struct KeyDescription {
  std::string key;
  std::string type = "none";       // As TYPE answers. A key that has gone has the type "none".
  std::optional<uint64_t> ttl_ms;  // None: the key does not expire.
  std::optional<uint64_t> bytes;   // As MEMORY USAGE answers.
  std::optional<uint64_t> length;  // The bytes of a string, or the elements of any other value.
};

// Serves one request of the key browser. Its commands run with all rights, so the caller must judge each of them by the
// rules of the request's user first: with is_allowed_by_acl() to leave something out, or with
// check_acl_or_reply_forbidden() to refuse the request.
//
// Invariant: after a failure the request has been answered, and no callback runs. Thread safety: on the range loop.
class KeyReader : public std::enable_shared_from_this<KeyReader> {
 public:
  using Command = std::vector<std::string>;
  using Replies = std::vector<PartialReply>;
  static constexpr size_t kReplyBytesKept = size_t{4} << 20;

  // Opens the keyspace that holds `key` for a client of the keyspace that the request's body names.
  static std::expected<std::shared_ptr<KeyReader>, Problem> open(const AdminSources& sources, CallPointer call,
                                                                 AdminDone done, std::string_view key);
  KeyReader(const AdminSources& sources, CallPointer call, AdminDone done, KeyspaceId keyspace);

  KeyspaceId keyspace() const { return keyspace_; }
  Instant now() const;
  bool is_allowed_by_acl(const Command& command) const;
  bool check_acl_or_reply_forbidden(const Command& command) const;  // False: the request has been answered with 403.

  // `use` gets one reply for each command, valid during that call. A reply beyond kReplyBytesKept is `cut`, and so is
  // one that is too long to be sent at all. Of the errors, only WRONGTYPE is passed on; any other fails the request.
  void run_commands(const std::vector<Command>& commands, std::function<void(const Replies&)> use);
  void fetch_key_metadata(std::vector<std::string> keys, std::function<void(std::vector<KeyDescription>)> use);
  // It leaves out the sizes that the user may not ask for.
  nlohmann::json key_metadata_json(const KeyDescription& key) const;

  void send_json_reply(nlohmann::json body) const;  // Adds the name of the keyspace.
  void fail(const Problem& problem) const { done_(problem.reply()); }

 private:
  void fetch_value_lengths(std::vector<KeyDescription> keys, std::function<void(std::vector<KeyDescription>)> use);

  const AdminSources& sources_;
  const CallPointer call_;
  const AdminDone done_;
  const KeyspaceId keyspace_;
  const std::string name_;
  const uint32_t database_;
};

// Decodes a member of the request's body that is percent-encoded. A member that is absent is empty.
std::expected<std::string, Problem> percent_decode_body_field(const RouteCall& call, const std::string& name);
// Returns what TYPE answers for a type as the API names it, such as "TSDB-TYPE" for "series".
std::string_view redis_type_name_for(std::string_view shown);
Problem invalid_cursor_problem();  // A 400 for a cursor that no page has given out.

// The keys that a request's members `prefix`, `pattern` and `type` select.
struct WantedKeys {
  std::string prefix;   // With a pattern, this is its part before the first special character.
  std::string pattern;  // Empty: all keys with the prefix are wanted.
  std::string type;     // The type as the API names it. Empty: any type.

  static std::expected<WantedKeys, Problem> from_request_body(const RouteCall& call);
  std::string scan_pattern() const;
};
// The share of a keyspace's slots that SCAN has passed at this cursor. Null: that is not known.
nlohmann::json scan_progress_fraction(const std::string& cursor);

// The handlers of POST /v1/keys/list (key_listing.cc), /v1/keys/count (key_counts.cc) and /v1/keys/value
// (value_pages.cc).
void answer_key_count(const AdminSources& sources, const CallPointer& call, const AdminDone& done);
void answer_key_listing(const AdminSources& sources, const CallPointer& call, const AdminDone& done);
void answer_value_page(const AdminSources& sources, const CallPointer& call, const AdminDone& done);

}  // namespace cairn::server
