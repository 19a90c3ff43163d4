#include "server/daemon/cluster_config.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "base/checksum.h"
#include "base/codec.h"
#include "server/commands/acl/user_table.h"
#include "server/commands/rows/level.h"
#include "server/coordination/shared/system_row_store.h"
#include "server/node/node_admin.h"
#include "server/observe/logging.h"

namespace cairn::server {
namespace {

constexpr std::string_view kSettingsMagic = "CAIRNSE1";

std::string settings_file_of(const std::string& row) {
  if (row.empty()) return {};
  std::string bytes(kSettingsMagic);
  put_u32(bytes, crc32c(row));
  return bytes + row;
}

std::optional<StoredSettings> settings_in_file(const std::string& bytes) {
  const std::string row = bytes.substr(std::min(bytes.size(), kSettingsMagic.size() + sizeof(uint32_t)));
  return settings_file_of(row) == bytes ? StoredSettings::decode(row) : std::nullopt;
}

}  // namespace

ClusterConfig::ClusterConfig(LiveConfig& live, const NodeAdmin& node, SystemRowStore& shared)
    : live_(live), node_(node), shared_(shared), file_(live.current().data_dir, "SETTINGS") {
  shared.add_follower([this] { follow_directory(); });
}

void ClusterConfig::recall() {
  std::optional<StoredSettings> settings = settings_in_file(file_.read());
  if (!settings)
    return log_line(LogLevel::kWarn, file_.path() + " is damaged, so the settings come from the system range");
  known_ = std::move(*settings);
  live_.follow(known_.values);
}

// The directory of a node that replays its log may be older than the file. After a recovery the cluster itself may be,
// so a lower version counts once the leader has confirmed it.
void ClusterConfig::follow_directory() {
  const StoredSettings& stored = node_.directory().settings();
  if (stored == known_ || (stored.version < known_.version && !shared_.has_lease())) return;
  known_ = stored;
  file_.keep(settings_file_of(known_.encode()));
  for (const ConfigChange& change : live_.follow(known_.values)) {
    log_line(LogLevel::kInfo, fmt::format("configuration of the cluster: {} was '{}', is '{}'", change.key,
                                          change.before, change.after));
  }
}

void ClusterConfig::tick() {
  file_.keep(settings_file_of(known_.encode()));
  if (!node_.directory().is_loaded() || node_.directory().settings() == known_) return;
  if (shared_.check_freshness_and_renew_lease() == ClusterWideValues::Currency::kCurrent)
    shared_.reload_settings_from_directory();
}

bool ClusterConfig::can_store_settings() const {
  return node_.identity().node.value != 0 && node_.cluster_level() >= kStoredSettingsLevel;
}

void ClusterConfig::store_settings(const SettingChanges& changes, bool if_unchanged, ReplyDone done) {
  const auto change = [this, changes, if_unchanged, seen = known_](std::string_view /*row*/) -> Result<std::string> {
    if (if_unchanged && node_.directory().settings() != seen)
      return Error{ErrorCode::kInUse, "ERR " + std::string(kConfigChangedMeanwhile)};
    Result<std::string> row = changed_settings_row(node_.directory(), changes);
    if (!row) return Error{row.error().code, "ERR " + row.error().message};
    return row;
  };
  shared_.change(ClusterWideValues::Name::kSettings, change, std::move(done));
}

void ClusterConfig::store_passwords(const acl::PasswordChange& change, ReplyDone done) {
  Users& users = node_.users();
  const auto edit = [change, &locks = users.locks](acl::UserTable& table) {
    return acl::set_default_passwords(table, change, {locks.requirepass, locks.requirepass_second});
  };
  users.store->edit_user_table(edit, std::move(done), {.may_open = change.first.has_value()});
}

std::optional<size_t> ClusterConfig::stored_passwords() const {
  const acl::User& user = *node_.users().table()->default_user();
  if (user.node_passwords && (user.password_hashes.empty() || !live_.current().node.requirepass.empty()))
    return std::nullopt;
  return user.password_hashes.size();
}

}  // namespace cairn::server
