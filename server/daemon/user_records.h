// The files in which a node keeps its last known users and its audit log.
#pragma once

#include <functional>
#include <string>

#include "server/daemon/audit_log.h"
#include "server/daemon/user_file.h"

namespace cairn::server {

struct UserRecords {
  UserRecords(const std::string& data_dir, const Clock& clock) : file(data_dir), audit_log(clock) {}

  Result<void> start(const std::string& audit_file) {
    at_start = file.load();
    if (audit_file.empty()) return {};
    audit = [this](const AuditEvent& event) { audit_log.note(event); };
    return audit_log.start(audit_file);
  }
  void prepare(Users& users) const {
    users.starts = true;
    if (at_start != nullptr) users.adopt(at_start);
    users.audit = audit;
  }

  UserFile file;
  Users::Table at_start;  // Null if the users are unknown.
  AuditLog audit_log;
  std::function<void(const AuditEvent&)> audit;  // null: there is no audit.file
};

}  // namespace cairn::server
