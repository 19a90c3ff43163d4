#include "config/backup_stores.h"

#include <algorithm>

#include "config/node_config.h"

namespace cairn::config {
namespace {

bool has_only_alphanumerics_or(std::string_view text, std::string_view extra_characters) {
  const auto allowed = [&](unsigned char c) {
    return std::isalnum(c) != 0 || extra_characters.contains(static_cast<char>(c));
  };
  return !text.empty() && std::ranges::all_of(text, allowed);
}

// Accepts only URLs that need no escaping, which also rules out an embedded password.
bool is_bucket_url(std::string_view url) {
  if (!url.starts_with("http://") && !url.starts_with("https://")) return false;
  url.remove_prefix(url.find("//") + 2);
  const size_t slash = url.find('/');
  return slash != std::string_view::npos && has_only_alphanumerics_or(url.substr(0, slash), ".-:[]") &&
         has_only_alphanumerics_or(url.substr(slash), "/._-") && !url.contains("//") && !url.contains("/.");
}

}  // namespace

Result<std::vector<NamedStore>> parse_stores(std::string_view text) {
  constexpr size_t kNameBytesMax = 64;
  std::vector<NamedStore> stores;
  for (const std::string& item : items_of(text)) {
    const size_t equals = item.find('=');
    NamedStore store{item.substr(0, equals), equals == std::string::npos ? "" : item.substr(equals + 1)};
    while (store.place.ends_with('/')) store.place.pop_back();
    if (!has_only_alphanumerics_or(store.name, "_-") || store.name.size() > kNameBytesMax ||
        !(store.is_directory() || is_bucket_url(store.place))) {
      return Error{ErrorCode::kInvalidArgument,
                   "store " + std::to_string(stores.size() + 1) +
                       " is neither NAME=/DIRECTORY nor NAME=https://HOST/BUCKET[/PREFIX]"};
    }
    if (std::ranges::count(stores, store.name, &NamedStore::name) != 0)
      return Error{ErrorCode::kInvalidArgument, "two stores are called " + store.name};
    stores.push_back(std::move(store));
  }
  return stores;
}

}  // namespace cairn::config
