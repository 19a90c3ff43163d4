#include "server/admin/config_json.h"

#include <fmt/format.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>

#include <array>
#include "base/units.h"

namespace cairn::server {

using config::KeyKind;
using nlohmann::json;

namespace {

std::string_view kind_name(KeyKind kind) {
  switch (kind) {
    case KeyKind::kText: return "text";
    case KeyKind::kSecret: return "secret";
    case KeyKind::kAddress: return "address";
    case KeyKind::kBool: return "bool";
    case KeyKind::kCount: return "count";
    case KeyKind::kBytes: return "bytes";
    case KeyKind::kDuration: return "duration";
    case KeyKind::kChoice: return "choice";
  }
  return "text";
}

json json_of_key(const config::KeySpec& key, const config::NodeConfig& config) {
  if (key.kind == KeyKind::kSecret) return nullptr;
  if (key.text_of != nullptr) return key.text_of(config);
  const uint64_t number = key.number_of(config);
  if (key.kind == KeyKind::kBool) return number != 0;
  if (key.kind == KeyKind::kDuration) return format_duration(number);
  return number;
}

}  // namespace

json key_json(const config::KeySpec& key, const config::NodeConfig& config) {
  const auto origin = config.origins.find(std::string(key.name));
  const std::string from = origin == config.origins.end() ? "default" : origin->second;
  const bool set = key.text_of == nullptr || !key.text_of(config).empty();
  return {{"key", key.name},      {"value", json_of_key(key, config)},
          {"set", set},           {"kind", kind_name(key.kind)},
          {"allowed", key.range}, {"origin", from},
          {"help", key.help},     {"scope", key.of_cluster() ? "cluster" : "node"}};
}

json config_json(const config::NodeConfig& config) {
  json list = json::array();
  for (const config::KeySpec& key : config::key_specs()) list.push_back(key_json(key, config));
  return list;
}

std::string config_tag(const config::NodeConfig& config) {
  // Secrets are in it, so it has a key of this process: nobody can try passwords against the tag.
  static const std::array<unsigned char, 32> key = [] {
    std::array<unsigned char, 32> random{};
    RAND_bytes(random.data(), static_cast<int>(random.size()));
    return random;
  }();
  std::string all = config_json(config).dump();
  for (const config::KeySpec& spec : config::key_specs()) {
    if (spec.kind == KeyKind::kSecret) all += "\n" + spec.text_of(config);
  }
  std::array<unsigned char, EVP_MAX_MD_SIZE> digest{};
  HMAC(EVP_sha256(), key.data(), static_cast<int>(key.size()), reinterpret_cast<const unsigned char*>(all.data()),
       all.size(), digest.data(), nullptr);
  return fmt::format("\"{:02x}{:02x}{:02x}{:02x}\"", digest[0], digest[1], digest[2], digest[3]);
}

}  // namespace cairn::server
