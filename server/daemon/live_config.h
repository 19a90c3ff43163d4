// The configuration of a running node. Its layers are, from the weakest: the defaults; the file, the variables and the
// flags; what the cluster stores; and what was set on this node alone.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "config/node_config.h"
#include "server/cluster/state/stored_settings.h"
#include "server/cluster/wire/node_facts.h"
#include "server/runtime/config_change.h"

namespace cairn::server {

struct ConfigReload {
  std::vector<ConfigChange> applied;
  std::vector<std::string> waiting;   // keys that changed and need a restart
  std::vector<std::string> kept;      // switches of TLS that were set at runtime, and differ in the file
  std::vector<std::string> unheeded;  // keys that changed and count only when a cluster is created
};

// Thread safety: on the range loop.
class LiveConfig {
 public:
  // `apply` makes a valid configuration effective; it cannot fail. `request`: what `config` was loaded from. Logs the
  // warnings of `config`.
  LiveConfig(config::NodeConfig config, config::LoadRequest request,
             std::function<void(const config::NodeConfig&)> apply);

  // The last check of a valid configuration. If it passes, `apply` follows.
  // `requested` has the keys of a request, and is empty for a reload.
  std::function<Result<void>(const config::NodeConfig& next, const ConfigValues& requested)> admit;

  const config::NodeConfig& current() const { return config_; }
  const std::string& file() const { return request_.file; }  // empty: none
  std::vector<OwnSetting> own_settings() const;

  // Changes this node alone. All keys are validated first, then all are applied, or none: kInvalidArgument names the
  // key and what is wrong with it (unknown, needs a restart, out of range, the whole inconsistent). The keys in
  // `removed` lose a value that was set in this way. Returns what differs now.
  Result<std::vector<ConfigChange>> apply_config(const ConfigValues& changes,
                                                 const std::vector<std::string>& removed = {});
  // Takes over what the cluster stores. A key whose stored value has changed loses what was set on this node alone.
  std::vector<ConfigChange> follow(const StoredSettings::Values& stored);
  // Reads file, environment and flags again, and forgets what was set on this node alone. A file that is wrong changes
  // nothing.
  Result<ConfigReload> reload();
  // Writes what was set on this node alone into the file. The error is what CONFIG REWRITE answers, without "ERR ".
  Result<void> rewrite();

 private:
  config::NodeConfig with_stored(config::NodeConfig own) const;
  void take_loaded_value(config::NodeConfig& own, const config::KeySpec& key) const;
  Result<std::vector<ConfigChange>> install(config::NodeConfig own, const ConfigValues& requested);
  std::vector<ConfigChange> make_effective(config::NodeConfig next);

  config::NodeConfig loaded_;  // As the file, the variables and the flags have it.
  config::NodeConfig own_;     // With what was set on this node alone.
  StoredSettings::Values stored_;
  config::NodeConfig config_;  // Invariant: it is with_stored(own_).
  const config::LoadRequest request_;
  std::function<void(const config::NodeConfig&)> apply_;
};

// The keys whose values differ, as people may see them.
std::vector<ConfigChange> config_changes(const config::NodeConfig& before, const config::NodeConfig& after);

}  // namespace cairn::server
