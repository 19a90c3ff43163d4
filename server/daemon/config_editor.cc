#include "server/daemon/config_editor.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/daemon/redis_parameters.h"

namespace cairn::server {
namespace {

constexpr std::string_view kFirstPassword = "requirepass", kSecondPassword = "requirepass_second";

Error wrong_config_request(std::string text) { return Error{ErrorCode::kInvalidArgument, std::move(text)}; }

Error error_of_storing(std::string_view reply, bool has_changed_node) {
  const std::string text(reply.substr(1, reply.find('\r') - 1));
  if (has_changed_node) return {ErrorCode::kOutcomeUnknown, "the settings of this node have changed, but: " + text};
  if (text.starts_with("ERR ")) return wrong_config_request(text.substr(text.find(' ') + 1));
  return {text.starts_with("INDETERMINATE") ? ErrorCode::kOutcomeUnknown : ErrorCode::kUnavailable, text};
}

}  // namespace

struct ConfigEditor::Parts {
  ConfigValues of_node;
  SettingChanges of_cluster;
  acl::PasswordChange passwords;

  bool has_passwords() const { return passwords.first || passwords.second; }
  bool stores(const std::string& key) const {
    return of_cluster.contains(key) || (has_passwords() && key.starts_with(kFirstPassword));
  }
};

// What will be stored is checked here, as if it were set on this node. The other nodes cannot refuse it any more.
Result<ConfigEditor::Parts> ConfigEditor::divide(const ConfigRequest& request) const {
  const bool stores = !request.only_this_node && store_.can_store_settings();
  Parts parts;
  config::NodeConfig trial = shown_config();
  for (const auto& [name, value] : request.values) {
    CAIRN_TRY_VOID(config::set_key(trial, name, value, std::string(config::kRuntime)));
    const config::KeySpec& key = *config::find_key(name);
    if (!request.only_this_node && name.starts_with(kFirstPassword)) {
      (name == kFirstPassword ? parts.passwords.first : parts.passwords.second) = value;
    } else if (stores && key.of_cluster()) {
      parts.of_cluster[name] = config::value_text(trial, key);
    } else {
      parts.of_node.emplace_back(name, value);
    }
  }
  for (const std::string& name : request.removed) {
    const config::KeySpec* key = config::find_key(name);
    if (key == nullptr) return wrong_config_request("there is no key `" + name + "`");
    if (!request.only_this_node && name.starts_with(kFirstPassword))
      return wrong_config_request("`" + name + "` is removed by setting it to an empty text");
    if (stores && key->of_cluster()) parts.of_cluster[name] = std::nullopt;
  }
  if (parts.passwords.first && !parts.passwords.second) trial.sessions.second_password.clear();
  if (parts.has_passwords() || !parts.of_cluster.empty()) {
    // A node beyond loopback needs a password, unless the user `default` is protected in another way.
    if (!parts.passwords.first && trial.node.requirepass.empty())
      trial.node.requirepass = live_.current().node.requirepass;
    CAIRN_TRY_VOID(config::validate(trial));
  }
  return parts;
}

// Stored passwords exist only as hashes, so placeholders stand for them.
config::NodeConfig ConfigEditor::shown_config() const {
  config::NodeConfig shown = live_.current();
  if (const std::optional<size_t> passwords = store_.stored_passwords()) {
    shown.node.requirepass = *passwords > 0 ? "(stored)" : "";
    shown.sessions.second_password = *passwords > 1 ? "(stored)" : "";
    shown.origins[std::string(kFirstPassword)] = shown.origins[std::string(kSecondPassword)] = config::kStored;
  }
  return shown;
}

Parameters::Storing ConfigEditor::storing_of(const Parts& parts, bool if_unchanged) {
  if (parts.of_cluster.empty() && !parts.has_passwords()) return nullptr;
  return [this, parts, if_unchanged](const ReplyDone& done) {
    if (parts.of_cluster.empty()) return store_.store_passwords(parts.passwords, done);
    store_.store_settings(parts.of_cluster, if_unchanged, [this, parts, done](std::string_view reply) {
      if (reply.starts_with('-')) return done(reply);
      // The cluster may have had these values already. Then nothing has displaced what was set on this node alone.
      std::vector<std::string> keys;
      for (const auto& [key, value] : parts.of_cluster) keys.push_back(key);
      (void)live_.apply_config({}, keys);
      parts.has_passwords() ? store_.store_passwords(parts.passwords, done) : done(reply);
    });
  };
}

void ConfigEditor::change(const ConfigRequest& request, const ConfigDone& done) {
  const Result<Parts> parts = divide(request);
  if (!parts) return done(parts.error());
  const config::NodeConfig before = shown_config();
  std::vector<std::string> removed = request.removed;
  std::erase_if(removed, [&](const std::string& key) { return parts->stores(key); });
  const auto here = live_.apply_config(parts->of_node, removed);
  const Storing storing = storing_of(*parts, request.fails_after_other_change);
  if (!here || !storing) return done(here);
  storing([this, parts = *parts, before, here = *here, done](std::string_view reply) {
    if (reply.starts_with('-')) return done(error_of_storing(reply, !here.empty()));
    config::NodeConfig after = shown_config();
    if (parts.passwords.first) after.node.requirepass = *parts.passwords.first;
    if (parts.passwords.second) after.sessions.second_password = *parts.passwords.second;
    std::vector<ConfigChange> changes = here;
    for (ConfigChange& change : config_changes(before, after)) {
      change.is_stored = true;
      if (parts.stores(change.key)) changes.push_back(std::move(change));
    }
    std::ranges::sort(changes, {}, &ConfigChange::key);
    done(changes);
  });
}

std::map<std::string, std::string> ConfigEditor::list() const {
  const config::NodeConfig shown = shown_config();
  auto all = redis_parameters(shown);
  for (const config::KeySpec& key : config::key_specs()) all.emplace(key.name, config::shown_value(shown, key));
  return all;
}

Result<Parameters::Storing> ConfigEditor::set(const Changes& changes, bool can_wait) {
  const config::NodeConfig& config = live_.current();
  ConfigRequest request;
  for (const auto& asked : changes) {
    const std::string& name = asked.first;
    const std::string& value = asked.second;
    const auto failed = [&](const std::string& why) {
      return wrong_config_request("CONFIG SET failed (possibly related to argument '" + name + "') - " + why);
    };
    Result<Changes> translated = Changes{{name, value}};
    if (config::find_key(name) == nullptr) translated = changes_of(config, name, value);
    if (!translated && translated.error().code == ErrorCode::kNotFound)
      return wrong_config_request("Unknown option or number of arguments for CONFIG SET - '" + name + "'");
    if (!translated) return failed(translated.error().message);
    if (!can_wait && (name == kFirstPassword || name == kSecondPassword))
      return failed("a password concerns all nodes, and cannot be set in a transaction");
    for (auto& change : *translated) {
      config::NodeConfig tried = config;
      const auto good = config::set_key(tried, change.first, change.second, std::string(config::kRuntime));
      if (!good) return failed(good.error().message);
      request.values.push_back(std::move(change));
    }
  }
  const auto failed = [](const Error& error) { return wrong_config_request("CONFIG SET failed - " + error.message); };
  const Result<Parts> parts = divide(request);
  if (!parts) return failed(parts.error());
  // A transaction cannot wait for the system range, so this node changes at once, and the others follow. If the values
  // cannot be stored, the status shows that this node differs.
  if (const auto here = live_.apply_config(can_wait ? parts->of_node : request.values); !here)
    return failed(here.error());
  const Storing storing = storing_of(*parts, false);
  if (can_wait) return storing;
  if (storing) storing([](std::string_view /*reply*/) {});
  return Storing();
}

}  // namespace cairn::server
