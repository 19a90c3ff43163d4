#include "server/cluster/state/identity.h"

#include <fmt/format.h>

#include <map>
#include <sstream>

#include "base/checksum.h"
#include "base/text.h"

namespace cairn::server {
namespace {

constexpr std::string_view kMagic = "cairn-identity 1";
constexpr std::string_view kMagicWithLevel = "cairn-identity 2";  // builds that know no levels refuse it

std::string path_of(const std::string& data_dir) { return storage::join_path(data_dir, "IDENTITY"); }

std::optional<uint64_t> number(const std::map<std::string, std::string>& fields, const std::string& name) {
  const auto found = fields.find(name);
  if (found == fields.end()) return std::nullopt;
  uint64_t value = 0;
  return parse_whole_text(found->second, value) ? std::optional(value) : std::nullopt;
}

constexpr size_t kMarkAt = 12;  // the rest of a cluster's id says that it is marked

std::string mark_of(std::string_view cluster) {
  const uint32_t mark = hash32(cluster.substr(0, kMarkAt));
  return {reinterpret_cast<const char*>(&mark), sizeof mark};
}

}  // namespace

void mark_cluster_id(std::string& cluster) { cluster.replace(kMarkAt, std::string::npos, mark_of(cluster)); }

std::string node_name(const std::string& cluster, NodeId node) {
  const std::string hex = to_hex(cluster);
  if (cluster.size() <= kMarkAt || cluster.substr(kMarkAt) != mark_of(cluster)) {
    return fmt::format("{:0<24}{:016x}", hex.substr(0, 2 * kMarkAt), node.value);
  }
  // An odd factor gives every number below 2^32 another one.
  const auto first = static_cast<uint32_t>(node.value * 0x9E3779B1u + hash32(cluster));
  return fmt::format("{:08x}{}{:016x}", first, hex.substr(0, 16), node.value);
}

Result<Identity> load_identity(storage::FileSystem& fs, const std::string& data_dir, Random& random, bool* fresh) {
  const std::string path = path_of(data_dir);
  CAIRN_TRY(const bool exists, fs.exists(path));
  *fresh = !exists;
  if (!exists) {
    Identity identity;
    for (int i = 0; i < 2; ++i) {
      const uint64_t word = random.next();
      identity.uuid.append(reinterpret_cast<const char*>(&word), sizeof word);
    }
    return identity;
  }
  CAIRN_TRY(const std::string text, storage::read_file(fs, path));
  const Error damaged{ErrorCode::kCorruption, path + " is corrupt: restore it or join as a new node"};
  const size_t last = text.rfind("crc ");
  if (last == std::string::npos || !(text.starts_with(kMagic) || text.starts_with(kMagicWithLevel))) return damaged;
  if (text.substr(last) != fmt::format("crc {:08x}\n", crc32c(std::string_view(text).substr(0, last)))) return damaged;
  std::map<std::string, std::string> fields;
  size_t at = text.find('\n') + 1;
  while (at < last) {
    const size_t end = text.find('\n', at);
    const std::string line = text.substr(at, end - at);
    const size_t space = line.find(' ');
    if (space == std::string::npos) return damaged;
    fields[line.substr(0, space)] = line.substr(space + 1);
    at = end + 1;
  }
  Identity identity;
  const auto uuid = from_hex(fields["uuid"]);
  const auto cluster = from_hex(fields["cluster"] == "-" ? "" : fields["cluster"]);
  const auto node = number(fields, "node");
  const auto incarnation = number(fields, "incarnation");
  const auto shards = number(fields, "shards");
  if (!uuid || uuid->size() != 16 || !cluster || !node || !incarnation || !shards || *shards == 0) return damaged;
  identity.uuid = *uuid;
  identity.cluster = *cluster;
  identity.node = {*node};
  identity.incarnation = {*incarnation};
  identity.shards = static_cast<uint32_t>(*shards);
  // These are optional.
  identity.address = fields["address"];
  identity.copy = fields["copy"];
  identity.outlived = {number(fields, "outlived").value_or(0)};
  const uint64_t level = number(fields, "level").value_or(0);
  if (level > kBuildLevel) {
    return Error{ErrorCode::kInvalidArgument,
                 fmt::format("{} has level {}, and this version reads up to level {}: start a newer one", data_dir,
                             level, kBuildLevel)};
  }
  identity.level = static_cast<uint32_t>(level);
  identity.is_migrating = fields.contains("migrating");
  std::istringstream given_up(fields["given_up"]);
  for (uint64_t id = 0; given_up >> id;) identity.given_up.insert({id});
  identity.fence_index_at_takeover = {number(fields, "takeover").value_or(0)};
  return identity;
}

Result<void> save_identity(storage::FileSystem& fs, const std::string& data_dir, const Identity& identity) {
  std::string text = fmt::format("{}\nuuid {}\ncluster {}\nnode {}\nincarnation {}\nshards {}\n",
                                 identity.level != 0 ? kMagicWithLevel : kMagic, to_hex(identity.uuid),
                                 identity.cluster.empty() ? "-" : to_hex(identity.cluster), identity.node.value,
                                 identity.incarnation.value, identity.shards);
  if (!identity.address.empty()) text += fmt::format("address {}\n", identity.address);
  if (!identity.copy.empty()) text += fmt::format("copy {}\n", identity.copy);
  if (identity.outlived.value != 0) text += fmt::format("outlived {}\n", identity.outlived.value);
  if (identity.level != 0) text += fmt::format("level {}\n", identity.level);
  if (identity.is_migrating) text += "migrating 1\n";
  if (!identity.given_up.empty()) {
    text += "given_up";
    for (const NodeId node : identity.given_up) text += fmt::format(" {}", node.value);
    text += "\n";
  }
  if (identity.fence_index_at_takeover.value != 0)
    text += fmt::format("takeover {}\n", identity.fence_index_at_takeover.value);
  text += fmt::format("crc {:08x}\n", crc32c(text));
  return storage::write_file_atomic(fs, path_of(data_dir), text);
}

// One line for each address, "NODE ADDRESS", and one for each life, "life NODE INCARNATION LIFE", which earlier
// versions skip.
Result<std::vector<PeerHint>> load_peers(storage::FileSystem& fs, const std::string& data_dir) {
  const std::string path = storage::join_path(data_dir, "PEERS");
  CAIRN_TRY(const bool exists, fs.exists(path));
  if (!exists) return std::vector<PeerHint>{};
  CAIRN_TRY(const std::string text, storage::read_file(fs, path));
  std::map<NodeId, PeerHint> peers;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    std::istringstream words(line);
    uint64_t node = 0;
    PeerHint read;
    if (line.starts_with("life ")) {
      std::string kind;
      if (!(words >> kind >> node >> read.incarnation.value >> read.life)) continue;
      peers[NodeId{node}].incarnation = read.incarnation;
      peers[NodeId{node}].life = read.life;
    } else if (words >> node >> read.address) {
      peers[NodeId{node}].address = read.address;
    }
  }
  std::vector<PeerHint> found;
  for (auto& [id, peer] : peers) {
    peer.node = id;
    found.push_back(std::move(peer));
  }
  return found;
}

Result<void> save_peers(storage::FileSystem& fs, const std::string& data_dir, const std::vector<PeerHint>& peers) {
  std::string text;
  for (const PeerHint& peer : peers) {
    if (!peer.address.empty()) text += fmt::format("{} {}\n", peer.node.value, peer.address);
  }
  for (const PeerHint& peer : peers) {
    if (peer.incarnation.value == 0) continue;
    text += fmt::format("life {} {} {}\n", peer.node.value, peer.incarnation.value, peer.life);
  }
  return storage::write_file_atomic(fs, storage::join_path(data_dir, "PEERS"), text);
}

}  // namespace cairn::server
