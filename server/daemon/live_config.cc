#include "server/daemon/live_config.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstdio>
#include <filesystem>

#include "config/text.h"
#include "server/daemon/redis_parameters.h"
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
    : config_(std::move(config)), request_(std::move(request)), apply_(std::move(apply)) {
  for (const std::string& warning : config_.warnings) log_line(LogLevel::kWarn, "configuration: " + warning);
  if (config_.origins["peer.advertise"] != config::kOwnAddress) return;
  log_line(LogLevel::kInfo, "other nodes are told " + config_.peer_advertise +
                                ", an address of this machine; `peer.advertise` can name another one");
}

Result<std::vector<ConfigChange>> LiveConfig::install(config::NodeConfig next, const Changes& requested) {
  if (const auto valid = config::validate(next); !valid) return valid.error();
  if (admit) CAIRN_TRY_VOID(admit(next, requested));
  std::vector<ConfigChange> changes;
  for (const config::KeySpec& key : config::key_specs()) {
    if (config::value_text(config_, key) != config::value_text(next, key)) {
      changes.push_back({std::string(key.name), config::shown_value(config_, key), config::shown_value(next, key)});
    }
  }
  config_ = std::move(next);
  apply_(config_);
  return changes;
}

Result<std::vector<ConfigChange>> LiveConfig::apply_config(const Changes& changes) {
  config::NodeConfig next = config_;
  for (const auto& [name, value] : changes) {
    const config::KeySpec* key = config::find_key(name);
    config::NodeConfig tried = next;
    CAIRN_TRY_VOID(config::set_key(tried, name, value, std::string(config::kRuntime)));
    if (config::value_text(tried, *key) == config::value_text(next, *key)) continue;  // its origin stays, too
    if (std::string text = config::creation_only_text(name); !text.empty()) return invalid(std::move(text));
    if (!key->reload) return invalid("`" + name + "` cannot change while the node runs: change the file and restart");
    if (key->by_file_only) return invalid("`" + name + "` changes only in the file: write it there and send SIGHUP");
    next = std::move(tried);
  }
  return install(std::move(next), changes);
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
  config::NodeConfig next = config_;
  next.warnings = loaded->warnings;
  for (const config::KeySpec& key : config::key_specs()) {
    const std::string name(key.name), wanted = config::value_text(*loaded, key);
    if (wanted == config::value_text(config_, key)) {
      next.origins[name] = loaded->origins[name];
    } else if (switches_tls(name) && next.origins[name] == config::kRuntime) {
      out.kept.push_back(name);
    } else if (key.reload) {
      CAIRN_TRY_VOID(config::set_key(next, name, wanted, loaded->origins[name]));
    } else {
      (config::creation_only_text(name).empty() ? out.waiting : out.unheeded).push_back(name);
    }
  }
  auto applied = install(std::move(next), {});
  if (!applied) return applied.error();
  out.applied = std::move(*applied);
  return out;
}

std::map<std::string, std::string> LiveConfig::list() const {
  auto all = redis_parameters(config_);
  for (const config::KeySpec& key : config::key_specs()) {
    all.emplace(key.name, config::shown_value(config_, key));
  }
  return all;
}

Result<void> LiveConfig::set(const Parameters::Changes& changes) {
  Changes ours;
  for (const auto& [name, value] : changes) {
    const auto failed = [&](const std::string& why) {
      return invalid("CONFIG SET failed (possibly related to argument '" + name + "') - " + why);
    };
    Result<Changes> translated = Changes{{name, value}};
    if (config::find_key(name) == nullptr || name == "requirepass") translated = changes_of(config_, name, value);
    if (!translated && translated.error().code == ErrorCode::kNotFound) {
      return invalid("Unknown option or number of arguments for CONFIG SET - '" + name + "'");
    }
    if (!translated) return failed(translated.error().message);
    for (auto& change : *translated) {
      config::NodeConfig tried = config_;
      const auto good = config::set_key(tried, change.first, change.second, std::string(config::kRuntime));
      if (!good) return failed(good.error().message);
      ours.push_back(std::move(change));
    }
  }
  const auto done = apply_config(ours);
  if (!done) return invalid("CONFIG SET failed - " + done.error().message);
  return {};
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
  const auto fresh = config::load(request_);
  if (fresh) config_.origins = fresh->origins;
  return {};
}

}  // namespace cairn::server
