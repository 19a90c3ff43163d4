#include "server/transfer/live/source_client.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <charconv>
#include <ranges>

#include "server/cluster/wire/address.h"
#include "server/resp/error_texts.h"
#include "server/resp/messages.h"

namespace cairn::server::transfer {
namespace {
std::string without_announced_name(const std::string& address) { return address.substr(address.rfind('@') + 1); }

// `node` is an entry of CLUSTER SLOTS: host, port, id, and pairs of further facts. `asked` is the node that has sent
// it.
std::string address_of_cluster_node(const std::vector<std::string>& node, const std::string& asked, bool uses_tls) {
  const std::string host = node[0].empty() ? split_address(without_announced_name(asked)).first : node[0];
  std::string name;
  for (size_t at = 3; uses_tls && at + 1 < node.size(); at += 2) {
    if (node[at] == "hostname" && !node[at + 1].empty()) name = node[at + 1] + "@";
  }
  return fmt::format(fmt::runtime(host.contains(':') ? "{}[{}]:{}" : "{}{}:{}"), name, host, node[1]);
}
}  // namespace

Result<SourceClient> SourceClient::connect_and_log_in(const SourceAccess& access, const std::string& address,
                                                      std::stop_token stop) {
  constexpr int kDialS = 5;
  SourceClient client(
      Options{"the source " + address, "it does not speak as Redis does", kDialS, kPollMs, std::move(stop)});
  std::vector<std::string> more_names;
  if (address.contains('@')) more_names.push_back(address.substr(0, address.rfind('@')));
  if (address != access.address) more_names.push_back(split_address(access.address).first);
  CAIRN_TRY_VOID(client.dial(without_announced_name(address), access, std::move(more_names)));
  CAIRN_TRY(const std::string_view reply, client.log_in(access));
  if (reply.starts_with('-')) return client.unexpected_reply_error("AUTH", reply);
  return client;
}

Error SourceClient::unexpected_reply_error(std::string_view command, std::string_view reply) const {
  if (reply.starts_with("-NOAUTH"))
    return failure(ErrorCode::kInvalidArgument,
                   "it wants a password. Give it in CAIRN_SOURCE_PASSWORD or with --from-password-file");
  constexpr auto kPassing = std::to_array<std::string_view>({"LOADING", "NOMASTERLINK", "BUSY ", kTooManyClients});
  const bool passing = std::ranges::any_of(kPassing, [&](std::string_view one) { return is_error(reply, one); });
  return failure(passing             ? ErrorCode::kUnavailable
                 : command == "AUTH" ? ErrorCode::kInvalidArgument
                                     : ErrorCode::kUnsupported,
                 fmt::format("it answers {} with {}", command, quote_and_truncate_name(first_line_of(reply))));
}

Result<std::string> SourceClient::read_line() {
  for (std::string& bytes = received();;) {
    bytes.erase(0, bytes.find_first_not_of('\n'));
    if (const size_t end = bytes.find("\r\n"); end != std::string::npos) {
      std::string text = bytes.substr(0, end);
      bytes.erase(0, end + 2);
      return text;
    }
    CAIRN_TRY_VOID(read_more_into_buffer());
  }
}

Result<std::string> SourceClient::call_for_raw_reply(std::initializer_list<std::string_view> words) {
  CAIRN_TRY_VOID(send(Request().add_command(words).bytes));
  CAIRN_TRY(const std::string_view reply, receive_error_or_last_reply());
  return std::string(reply);
}

Result<std::vector<std::string>> SourceClient::call_and_flatten_reply(std::initializer_list<std::string_view> words) {
  CAIRN_TRY(const std::string answer, call_for_raw_reply(words));
  if (answer.starts_with('-')) return unexpected_reply_error(*words.begin(), answer);
  CAIRN_TRY(std::vector<std::string> leaves, flatten_reply(answer));
  if (leaves.empty()) return unexpected_reply_error(*words.begin(), answer);
  return leaves;
}

Result<std::string> SourceClient::info(std::string_view section) {
  CAIRN_TRY(std::vector<std::string> text, call_and_flatten_reply({"INFO", section}));
  return std::move(text[0]);
}

Result<std::set<uint64_t>> SourceClient::fetch_all_databases() {
  constexpr uint64_t kProbedMax = 1024;
  CAIRN_TRY(const std::string listing, info("keyspace"));
  std::set<uint64_t> databases = parse_listed_databases(listing);
  const bool is_listed = !databases.empty() || listing.contains("# Keyspace");
  databases.insert(0);
  std::string reply;
  uint64_t next = 1;
  for (; next < kProbedMax; ++next) {
    CAIRN_TRY(reply, call_for_raw_reply({"SELECT", std::to_string(next)}));
    if (reply.starts_with('-')) break;
    databases.insert(next);
  }
  if (next > 1) CAIRN_TRY_VOID(call_and_flatten_reply({"SELECT", "0"}));
  // ERR says that no client can select the database, unlike NOPERM.
  if (is_listed || reply.starts_with("-ERR")) return databases;
  Error unknown = unexpected_reply_error(fmt::format("SELECT {}", std::min(next, kProbedMax - 1)), reply);
  unknown.message += ", and its INFO has no keyspace section. So it is unknown which databases have keys";
  return unknown;
}

Result<std::vector<std::string>> SourceClient::fetch_keys_of_command(std::span<const std::string> words) {
  CAIRN_TRY_VOID(send(Request().add_command({"COMMAND", "GETKEYS"}, words).bytes));
  CAIRN_TRY(const std::string_view reply, receive_error_or_last_reply());
  if (!reply.starts_with('*')) return unexpected_reply_error("COMMAND GETKEYS", reply);
  return flatten_reply(reply);
}

std::set<uint64_t> parse_listed_databases(std::string_view info) {
  std::set<uint64_t> numbers;
  for (const auto line : std::views::split(info, '\n')) {
    if (std::string_view(line).starts_with("db"))
      numbers.insert(parse_number_after_label(std::string_view(line), "db"));
  }
  return numbers;
}

uint64_t parse_number_after_label(std::string_view info, std::string_view name) {
  uint64_t number = 0;
  if (const size_t at = info.find(name); at != std::string_view::npos)
    std::from_chars(info.data() + at + name.size(), info.data() + info.size(), number);
  return number;
}

Result<std::vector<SourceShard>> discover_source_shards(const SourceAccess& access, const std::string& address) {
  CAIRN_TRY(SourceClient client, SourceClient::connect_and_log_in(access, address));
  CAIRN_TRY(const std::string info, client.info("cluster"));
  const std::vector<SourceShard> standalone{{Slots().set(), {address}, false}};
  if (info.contains("cluster_enabled:0")) return standalone;
  CAIRN_TRY(const std::string reply, client.call_for_raw_reply({"CLUSTER", "SLOTS"}));
  // If INFO does not tell, only a server that rejects the command for every user counts as standalone.
  if (!info.contains("cluster_enabled:1") && reply.starts_with("-ERR")) return standalone;
  std::string_view rest = reply;
  const auto next = [&] {
    ReplyHead head;
    if (read_reply_head(rest, head) == ReplyState::kComplete) rest.remove_prefix(head.bytes);
    return head;
  };
  std::map<int64_t, SourceShard> runs;
  for (uint64_t left = next().children; left > 0; --left) {
    const uint64_t parts = next().children;
    const int64_t first = next().number, last = next().number;
    SourceShard& run = runs[first];
    for (int64_t slot = std::max<int64_t>(first, 0); slot <= last && slot < sharding::kSlots; ++slot)
      run.slots.set(static_cast<size_t>(slot));
    for (size_t length = 0, i = 2; i < parts && reply_length(rest, length) == ReplyState::kComplete; ++i) {
      const auto node = flatten_reply(std::exchange(rest, rest.substr(length)).substr(0, length));
      if (node && node->size() >= 2)
        run.addresses.push_back(address_of_cluster_node(*node, address, access.tls != nullptr));
    }
  }
  std::vector<SourceShard> shards;
  for (const auto& [first, run] : runs) {
    if (run.addresses.empty()) return client.unexpected_reply_error("CLUSTER SLOTS", reply);
    const auto known = std::ranges::find(shards, run.addresses[0], [](const auto& one) { return one.addresses[0]; });
    known == shards.end() ? shards.push_back(run) : void(known->slots |= run.slots);
  }
  if (shards.empty()) return client.unexpected_reply_error("CLUSTER SLOTS", reply);
  return shards;
}

}  // namespace cairn::server::transfer
