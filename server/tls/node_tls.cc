#include "server/tls/node_tls.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "config/node_config.h"
#include "server/tls/tls_context.h"

namespace cairn::server {
namespace {

using config::TlsAuth;

struct TlsPlan {
  config::TlsFiles paths;
  TlsRules rules;
};

config::TlsFiles paths_of(const TlsContext& context) {
  return {context.files().cert.path, context.files().key.path, context.files().ca.path};
}

// Returns the files and rules for one kind of connection, or nothing if TLS is off for it.
Result<std::optional<TlsPlan>> resolve_tls_files_and_rules(const config::TlsSettings& settings, TlsUse use,
                                                           bool serves_clients) {
  const bool on = use == TlsUse::kClient ? serves_clients
                  : use == TlsUse::kPeer ? settings.peer_step != config::PeerTls::kOff
                                         : settings.admin_mode != config::AdminTls::kOff;
  if (!on) return std::optional<TlsPlan>();
  TlsPlan plan{tls_files_of(settings, use), {}};
  config::TlsSettings folder;
  folder.dir = settings.dir;
  plan.rules.one_authority = use == TlsUse::kPeer || plan.paths == tls_files_of(folder, use);
  if (use == TlsUse::kClient) plan.rules.asks = settings.client_auth;
  if (use == TlsUse::kAdmin && !plan.paths.ca.empty()) plan.rules.asks = TlsAuth::kOptional;
  if (use == TlsUse::kPeer) {
    plan.rules.asks = TlsAuth::kRequired;
    plan.rules.node_names = config::items_of(settings.peer_names);
    plan.rules.node_names.emplace(plan.rules.node_names.begin(), kNodeCertificateName);
  }
  plan.rules.bundle_only_for_chain = plan.rules.asks == TlsAuth::kNo && !plan.rules.one_authority;
  if (plan.rules.bundle_only_for_chain && !read_pem_file(plan.paths.ca)) plan.paths.ca.clear();
  const std::string_view missing = plan.paths.cert.empty()                                    ? "cert_file"
                                   : plan.paths.key.empty()                                   ? "key_file"
                                   : plan.paths.ca.empty() && plan.rules.asks != TlsAuth::kNo ? "ca_file"
                                                                                              : "";
  if (missing.empty()) return std::optional(std::move(plan));
  const std::string_view cause = use != TlsUse::kClient ? "tls" : missing == "ca_file" ? "tls_auth" : "tls_listen";
  return Error{
      ErrorCode::kInvalidArgument,
      fmt::format(
          "`{0}.{1}` needs `tls.dir`, `tls.{2}` or `{0}.tls_{2}` in the configuration file; `cairnd cert` makes "
          "certificates",
          name_of(use), cause, missing)};
}

}  // namespace

std::string_view name_of(TlsUse use) {
  return use == TlsUse::kClient ? "client" : use == TlsUse::kPeer ? "peer" : "admin";
}

config::TlsFiles tls_files_of(const config::TlsSettings& settings, TlsUse use) {
  const config::TlsFiles& own = use == TlsUse::kClient ? settings.client
                                : use == TlsUse::kPeer ? settings.peer
                                                       : settings.admin;
  const auto first = [&](std::string config::TlsFiles::*file, std::string_view in_folder) {
    if (!(own.*file).empty()) return own.*file;
    if (!(settings.all.*file).empty() || settings.dir.empty()) return settings.all.*file;
    return fmt::format("{}{}{}", settings.dir, settings.dir.ends_with('/') ? "" : "/", in_folder);
  };
  return {first(&config::TlsFiles::cert, kNodeCertificateFile), first(&config::TlsFiles::key, kNodeKeyFile),
          first(&config::TlsFiles::ca, kBundleFile)};
}

std::vector<std::string> near_ends(const std::vector<TlsExpiry>& expiries) {
  std::vector<std::string> all;
  for (const TlsExpiry& expiry : expiries) {
    const std::string text =
        fmt::format("the {} in {} {} on {}", expiry.authority ? "CA" : "certificate", expiry.path,
                    expiry.left_s > 0 ? "expires" : "has expired", format_utc_timestamp(expiry.ends));
    if (expiry.is_soon() && std::ranges::find(all, text) == all.end()) all.push_back(text);
  }
  return all;
}

Result<void> NodeTls::configure(const config::TlsSettings& settings, bool serves_clients) {
  std::vector<std::pair<TlsUse, std::shared_ptr<const TlsContext>>> changed;
  for (const TlsUse use : kTlsUses) {
    CAIRN_TRY(const std::optional<TlsPlan> plan, resolve_tls_files_and_rules(settings, use, serves_clients));
    const auto old = context(use);
    if (plan && old && paths_of(*old) == plan->paths && old->rules() == plan->rules) continue;
    changed.emplace_back(use, nullptr);
    if (!plan) continue;
    CAIRN_TRY(TlsFileSet files, read_tls_files(plan->paths));
    CAIRN_TRY(changed.back().second, TlsContext::make(std::move(files), plan->rules, now()));
  }
  const std::lock_guard lock(mutex_);
  settings_ = settings;
  for (auto& [use, made] : changed) slots_[static_cast<size_t>(use)] = {std::move(made)};
  return {};
}

void NodeTls::reload_changed_files(const Log& log) {
  for (const TlsUse use : kTlsUses) reload_if_changed(use, log);
}

void NodeTls::reload_if_changed(TlsUse use, const Log& log) {
  const auto old = context(use);
  if (!old) return;
  const auto load = [&]() -> Result<std::shared_ptr<const TlsContext>> {
    CAIRN_TRY(TlsFileSet files, read_tls_files(paths_of(*old)));
    if (files == old->files()) return old;
    return TlsContext::make(std::move(files), old->rules(), now());
  };
  const auto made = load();
  const std::string fault = made ? "" : made.error().message;
  {
    const std::lock_guard lock(mutex_);
    Slot& slot = slots_[static_cast<size_t>(use)];
    if (slot.context != old) return;  // configure() has replaced the context meanwhile.
    const bool known = std::exchange(slot.fault, fault) == fault;
    if (made ? *made == old : known) return;
    if (made) slot.context = *made;
  }
  (made ? metrics_.reloads : metrics_.failed_reloads).add();
  if (!made)
    return log(LogLevel::kWarn, fmt::format("TLS ({}): the old certificates stay in use: {}", name_of(use), fault));
  log(LogLevel::kInfo, fmt::format("TLS ({}): new certificates are in use; this node's expires on {}", name_of(use),
                                   format_utc_timestamp((*made)->certificate_ends().value_or(0))));
}

std::shared_ptr<const TlsContext> NodeTls::context(TlsUse use) const {
  const std::lock_guard lock(mutex_);
  return slots_[static_cast<size_t>(use)].context;
}

std::shared_ptr<const TlsContext> NodeTls::dialling_context() const {
  const std::lock_guard lock(mutex_);
  return settings_.peer_step >= config::PeerTls::kDial ? slots_[static_cast<size_t>(TlsUse::kPeer)].context : nullptr;
}

config::TlsSettings NodeTls::settings() const {
  const std::lock_guard lock(mutex_);
  return settings_;
}

std::vector<TlsExpiry> NodeTls::expiries() const {
  std::vector<TlsExpiry> all;
  for (const TlsUse use : kTlsUses) {
    const auto used = context(use);
    if (!used) continue;
    if (const auto ends = used->certificate_ends())
      all.push_back({use, false, used->files().cert.path, *ends, *ends - now()});
    if (const auto ends = used->authority_ends())
      all.push_back({use, true, used->files().ca.path, *ends, *ends - now()});
  }
  return all;
}

bool NodeTls::has_own_certificate_expired(TlsUse use) const {
  const auto used = context(use);
  const auto ends = used ? used->certificate_ends() : std::nullopt;
  return ends && *ends <= now();
}

std::vector<std::string> NodeTls::faults() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::string> all;
  for (const Slot& slot : slots_) {
    if (!slot.fault.empty() && std::ranges::find(all, slot.fault) == all.end()) all.push_back(slot.fault);
  }
  return all;
}

}  // namespace cairn::server
