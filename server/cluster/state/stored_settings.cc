#include "server/cluster/state/stored_settings.h"

#include "base/fields.h"
#include "server/cluster/state/directory.h"
#include "server/cluster/state/primary_zone.h"
#include "server/commands/rows/level.h"

namespace cairn::server {

void fields(auto& io, StoredSettings& settings) {
  io.constant(uint8_t{1});
  io(settings.version, settings.values);
}

std::string StoredSettings::encode() const { return version == 0 ? std::string() : to_bytes(*this); }

std::optional<StoredSettings> StoredSettings::decode(std::string_view row) {
  return row.empty() ? StoredSettings() : from_bytes<StoredSettings>(row);
}

// A primary zone that has lost its nodes since it was set must not block changes of other settings.
Result<void> check_stored_settings(const Directory& directory, const StoredSettings& next) {
  const StoredSettings::Values& present = directory.settings().values;
  const std::string key(kPrimaryZoneKey);
  const auto zone = next.values.find(key);
  if (zone == next.values.end() || (present.contains(key) && present.at(key) == zone->second)) return {};
  return check_primary_zone_value(directory, zone->second);
}

Result<std::string> changed_settings_row(const Directory& directory, const SettingChanges& changes) {
  StoredSettings next = directory.settings();
  for (const auto& [key, value] : changes) {
    next.values.erase(key);
    if (value) next.values.emplace(key, *value);
  }
  if (next == directory.settings()) return next.encode();
  if (directory.level() < kStoredSettingsLevel)
    return Error{ErrorCode::kUnsupported, level_too_low("storing a setting", kStoredSettingsLevel)};
  ++next.version;
  CAIRN_TRY_VOID(check_stored_settings(directory, next));
  return next.encode();
}

}  // namespace cairn::server
