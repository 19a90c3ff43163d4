#include "server/daemon/live_config.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>
#include <utility>

#include "config/text.h"
#include "server/cluster/state/primary_zone.h"
#include "server/commands/rows/level.h"
#include "server/observe/logging.h"

namespace cairn::server {
namespace {

Error invalid(std::string text) { return Error{ErrorCode::kInvalidArgument, std::move(text)}; }

// The text has secrets, so only its owner may read the new file. A link that lies at the path is not followed.
bool write_new_file(const std::string& path, const std::string& text, const struct stat* model = nullptr) {
  ::unlink(path.c_str());
  const int fd = ::open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
  if (fd < 0) return false;
  bool good = ::write(fd, text.data(), text.size()) == static_cast<ssize_t>(text.size());
  if (model != nullptr) {
    // Root must not take the file from the service. Others may give it only to a group of their own.
    const bool is_root = ::geteuid() == 0;
    const bool given = ::fchown(fd, is_root ? model->st_uid : ::geteuid(), model->st_gid) == 0;
    good = good && (given || !is_root) && ::fchmod(fd, model->st_mode & 0777) == 0 && ::fsync(fd) == 0;
  }
  good = ::close(fd) == 0 && good;
  if (!good) ::unlink(path.c_str());
  return good;
}

// Either the whole new file or the old one is there, whatever happens. The file keeps its owner, group and mode.
bool replace_file(const std::string& path, const std::string& text) {
  const std::string fresh = path + ".new";
  struct stat old {};
  if (::stat(path.c_str(), &old) != 0 || !write_new_file(fresh, text, &old)) return false;
  if (std::rename(fresh.c_str(), path.c_str()) == 0) return true;
  ::unlink(fresh.c_str());
  return false;
}

// Without its place, which is another one as soon as a line is added to the file.
std::string_view matter_of(std::string_view warning) {
  return warning.substr(std::min(warning.find(": "), warning.size()));
}

// The SIGHUP that rotates a log must not turn TLS off.
bool switches_tls(std::string_view key) {
  return key == "peer.tls" || key == "admin.tls" || key == "admin.tls_user" || key == "client.tls_auth";
}

}  // namespace

LiveConfig::LiveConfig(config::NodeConfig config, config::LoadRequest request,
                       std::function<void(const config::NodeConfig&)> apply)
    : loaded_(config),
      own_(config),
      config_(std::move(config)),
      request_(std::move(request)),
      apply_(std::move(apply)) {
  for (const std::string& warning : config_.warnings) log_line(LogLevel::kWarn, "configuration: " + warning);
  if (config_.origins["peer.advertise"] != config::kOwnAddress) return;
  log_line(LogLevel::kInfo, "other nodes are told " + config_.peer_advertise +
                                ", an address of this machine; `peer.advertise` can name another one");
}

std::vector<ConfigChange> config_changes(const config::NodeConfig& before, const config::NodeConfig& after) {
  std::vector<ConfigChange> changes;
  for (const config::KeySpec& key : config::key_specs()) {
    if (config::value_text(before, key) != config::value_text(after, key))
      changes.push_back({std::string(key.name), config::shown_value(before, key), config::shown_value(after, key)});
  }
  return changes;
}

// A later release may have stored a key or a value that this one does not know. Then this node keeps its own value.
config::NodeConfig LiveConfig::with_stored(config::NodeConfig own) const {
  for (const auto& [name, value] : stored_) {
    const config::KeySpec* key = config::find_key(name);
    if (key != nullptr && key->of_cluster() && own.origins[name] != config::kRuntime)
      (void)config::set_key(own, name, value, std::string(config::kStored));
  }
  return own;
}

void LiveConfig::take_loaded_value(config::NodeConfig& own, const config::KeySpec& key) const {
  const std::string name(key.name);
  if (own.origins[name] != config::kRuntime) return;
  key.text != nullptr ? key.text(own, key.text_of(loaded_)) : key.number(own, key.number_of(loaded_));
  own.origins[name] = loaded_.origins.at(name);
}

std::vector<OwnSetting> LiveConfig::own_settings() const {
  static const config::NodeConfig defaults;
  std::vector<OwnSetting> all;
  for (const config::KeySpec& key : config::key_specs()) {
    if (!key.of_cluster() || !own_.is_stated(key.name)) continue;
    const std::string name(key.name);
    const auto stored = stored_.find(name);
    std::string value = config::value_text(own_, key);
    if (value != (stored != stored_.end() ? stored->second : config::value_text(defaults, key)))
      all.push_back({name, std::move(value), own_.origins.at(name)});
  }
  return all;
}

std::vector<ConfigChange> LiveConfig::make_effective(config::NodeConfig next) {
  std::vector<ConfigChange> changes = config_changes(config_, next);
  config_ = std::move(next);
  apply_(config_);
  return changes;
}

Result<std::vector<ConfigChange>> LiveConfig::install(config::NodeConfig own, const ConfigValues& requested) {
  config::NodeConfig next = with_stored(own);
  CAIRN_TRY_VOID(config::validate(next));
  if (admit) CAIRN_TRY_VOID(admit(next, requested));
  own_ = std::move(own);
  return make_effective(std::move(next));
}

Result<std::vector<ConfigChange>> LiveConfig::apply_config(const ConfigValues& changes,
                                                           const std::vector<std::string>& removed) {
  config::NodeConfig next = own_;
  for (const config::KeySpec& key : config::key_specs()) {
    if (std::ranges::count(removed, key.name) != 0) take_loaded_value(next, key);
  }
  for (const auto& [name, value] : changes) {
    const config::KeySpec* key = config::find_key(name);
    config::NodeConfig tried = next;
    CAIRN_TRY_VOID(config::set_key(tried, name, value, std::string(config::kRuntime)));
    if (config::value_text(tried, *key) == config::value_text(with_stored(next), *key))
      continue;  // its origin stays, too
    if (std::string text = config::creation_only_text(name); !text.empty()) return invalid(std::move(text));
    if (name == kPrimaryZoneKey) {
      return invalid("`" + name + "` can only be stored for all nodes, outside a transaction. That needs level " +
                     std::to_string(kStoredSettingsLevel));
    }
    if (key->scope == config::KeyScope::kNodeAtStart)
      return invalid("`" + name + "` cannot change while the node runs: change the file and restart");
    if (key->scope == config::KeyScope::kNodeByFile)
      return invalid("`" + name + "` changes only in the file: write it there and send SIGHUP");
    next = std::move(tried);
  }
  ConfigValues requested = changes;
  for (const config::KeySpec& key : config::key_specs()) {
    if (std::string value = config::value_text(next, key);
        std::ranges::count(removed, key.name) != 0 && value != config::value_text(own_, key))
      requested.emplace_back(key.name, std::move(value));
  }
  return install(std::move(next), requested);
}

// It cannot refuse, or this node would differ from the others. The node that stored the values has checked them.
std::vector<ConfigChange> LiveConfig::follow(const StoredSettings::Values& stored) {
  const StoredSettings::Values before = std::exchange(stored_, stored);
  for (const config::KeySpec& key : config::key_specs()) {
    const auto was = before.find(std::string(key.name)), is = stored.find(std::string(key.name));
    if ((was == before.end()) != (is == stored.end()) || (is != stored.end() && is->second != was->second))
      take_loaded_value(own_, key);
  }
  return make_effective(with_stored(own_));
}

Result<ConfigReload> LiveConfig::reload() {
  auto loaded = config::load(request_);
  if (!loaded) return loaded.error();
  // What it has started with may stay. What is new was typed just now, and its author can mend it.
  for (const std::string& warning : loaded->warnings) {
    const bool known = std::any_of(config_.warnings.begin(), config_.warnings.end(),
                                   [&](const std::string& w) { return matter_of(w) == matter_of(warning); });
    if (!known) return invalid(warning);
  }
  ConfigReload out;
  config::NodeConfig next = own_;
  next.warnings = loaded->warnings;
  for (const config::KeySpec& key : config::key_specs()) {
    const std::string name(key.name), wanted = config::value_text(*loaded, key);
    if (wanted == config::value_text(own_, key)) {
      next.origins[name] = loaded->origins[name];
    } else if (switches_tls(name) && next.origins[name] == config::kRuntime) {
      out.kept.push_back(name);
    } else if (key.scope != config::KeyScope::kNodeAtStart) {
      CAIRN_TRY_VOID(config::set_key(next, name, wanted, loaded->origins[name]));
    } else {
      (config::creation_only_text(name).empty() ? out.waiting : out.unheeded).push_back(name);
    }
  }
  auto applied = install(std::move(next), {});
  if (!applied) return applied.error();
  out.applied = std::move(*applied);
  loaded_ = std::move(*loaded);
  return out;
}

Result<void> LiveConfig::rewrite() {
  if (request_.file.empty()) return invalid("The server is running without a config file");
  const auto failed = [](const std::string& why) { return invalid("Rewriting config file: " + why); };
  const auto text = config::read_text(request_.file);
  if (!text) return failed("it " + text.error().message);
  const std::string changed = config::rewritten(*text, config_);
  // Written beside it and loaded: only what reads back as meant takes the file's place.
  const std::string trial = request_.file + ".rewrite";
  if (!write_new_file(trial, changed)) return failed("its folder cannot be written");
  config::LoadRequest request = request_;
  request.file = trial;
  const auto loaded = config::load(request);
  std::error_code ignored;
  std::filesystem::remove(trial, ignored);
  if (!loaded) return failed("the result would not be valid: " + loaded.error().message);
  for (const config::KeySpec& key : config::key_specs()) {
    const auto origin = config_.origins.find(std::string(key.name));
    if (origin == config_.origins.end() || origin->second != config::kRuntime) continue;
    const std::string& from = loaded->origins.at(std::string(key.name));
    if (from.starts_with("flag ") || from.starts_with("environment ")) {
      return failed("`" + std::string(key.name) + "` comes from the " + from + ", which would win over the file");
    }
    if (config::value_text(*loaded, key) != config::value_text(config_, key)) {
      return failed("`" + std::string(key.name) +
                    "` stands there in a way that cannot be changed; write one key to a line");
    }
  }
  if (!replace_file(request_.file, changed)) return failed("it cannot be written");
  if (auto fresh = config::load(request_)) {
    own_.origins = fresh->origins;
    loaded_ = std::move(*fresh);
    config_ = with_stored(own_);
  }
  return {};
}

}  // namespace cairn::server
