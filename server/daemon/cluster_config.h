// Connects the configuration of this node with what the system range stores. The file DATA/SETTINGS keeps the last
// known values, for a start without a majority (docs/internals/formats/users.md).
#pragma once

#include <optional>
#include <string>

#include "server/cluster/state/stored_settings.h"
#include "server/daemon/config_editor.h"
#include "server/daemon/live_config.h"
#include "server/daemon/private_file.h"

namespace cairn::server {

class NodeAdmin;
class SystemRowStore;

// Thread safety: on the range loop.
class ClusterConfig final : public ConfigStore {
 public:
  ClusterConfig(LiveConfig& live, const NodeAdmin& node, SystemRowStore& shared);

  void recall();  // Applies the values of the file. Call it before the node loads its data.
  void tick();
  ConfigEditor& editor() { return editor_; }

  bool can_store_settings() const override;
  void store_settings(const SettingChanges& changes, bool if_unchanged, ReplyDone done) override;
  void store_passwords(const acl::PasswordChange& change, ReplyDone done) override;
  std::optional<size_t> stored_passwords() const override;

 private:
  void follow_directory();

  LiveConfig& live_;
  const NodeAdmin& node_;
  SystemRowStore& shared_;
  ConfigEditor editor_{live_, *this};
  PrivateFile file_;
  StoredSettings known_;  // What `live_` follows.
};

}  // namespace cairn::server
