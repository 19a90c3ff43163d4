// Carries out a request to change the configuration, whether it came as CONFIG SET or through the admin API. It decides
// which keys the cluster stores, which change the user `default`, and which change only this node.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "server/commands/acl/default_passwords.h"
#include "server/daemon/live_config.h"
#include "server/session/hub.h"

namespace cairn::server {

// What the cluster keeps of the configuration. `done` gets a RESP error, or +OK once all nodes that answer follow the
// change. Thread safety: on the range loop.
class ConfigStore {
 public:
  virtual ~ConfigStore() = default;
  virtual bool can_store_settings() const = 0;  // False: the node has not joined, or the level is too low.
  // With `if_unchanged` it fails with kConfigChangedMeanwhile, unless the cluster still has what this node has now.
  virtual void store_settings(const SettingChanges& changes, bool if_unchanged, ReplyDone done) = 0;
  virtual void store_passwords(const acl::PasswordChange& change, ReplyDone done) = 0;
  // The number of passwords of the user `default`. None: that user takes those of each node's files.
  virtual std::optional<size_t> stored_passwords() const = 0;
};

// Thread safety: on the range loop.
class ConfigEditor final : public Parameters {
 public:
  ConfigEditor(LiveConfig& live, ConfigStore& store) : live_(live), store_(store) {}

  void change(const ConfigRequest& request, const ConfigDone& done);  // `done` may run inside this call.
  config::NodeConfig shown_config() const;

  // By Redis' names, and Cairn's own keys by theirs.
  std::map<std::string, std::string> list() const override;
  Result<Storing> set(const Changes& changes, bool can_wait) override;
  Result<void> rewrite() override { return live_.rewrite(); }

 private:
  struct Parts;
  Result<Parts> divide(const ConfigRequest& request) const;
  Storing storing_of(const Parts& parts, bool if_unchanged);

  LiveConfig& live_;
  ConfigStore& store_;
};

}  // namespace cairn::server
