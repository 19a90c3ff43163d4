// An authority and its certificates for tests, in memory or in a folder.
#pragma once

#include <catch2/catch.hpp>
#include <ctime>
#include <filesystem>
#include <fstream>

#include "server/tls/authority.h"
#include "server/tls/node_tls.h"
#include "server/tls/tls_context.h"

namespace cairn::test {

struct TestAuthority {
  static constexpr int64_t kDay = int64_t{24} * 3600;

  server::Validity days(int64_t from, int64_t to) const { return {now + from * kDay, now + to * kDay}; }
  server::TlsFileSet files(const server::CertificateOrder& order) const {
    const server::KeyPair pair = server::issue_certificate(bundle, {"ca.key", own.key}, order).value();
    return {{"own.crt", pair.certificate}, {"own.key", pair.key}, bundle};
  }
  server::TlsFileSet node(int64_t from = -1, int64_t to = 30) const {
    return files({"cairn-node", {"cairn-node", "db1", "10.0.0.1"}, days(from, to)});
  }

  const int64_t now = std::time(nullptr);
  const server::KeyPair own = server::generate_self_signed_ca(days(-100, 100)).value();
  const server::PemFile bundle{"ca.crt", own.certificate};
};

class TestCertsFolder {
 public:
  explicit TestCertsFolder(const server::TlsFileSet& files) {
    REQUIRE(::mkdtemp(dir_.data()) != nullptr);
    write(files);
  }
  ~TestCertsFolder() { std::filesystem::remove_all(dir_); }
  TestCertsFolder(const TestCertsFolder&) = delete;
  TestCertsFolder& operator=(const TestCertsFolder&) = delete;

  void write(const server::TlsFileSet& files) const {
    std::ofstream(dir_ + "/ca.crt") << files.ca.text;
    std::ofstream(dir_ + "/node.crt") << files.cert.text;
    std::ofstream(dir_ + "/node.key") << files.key.text;
  }
  config::TlsSettings settings(config::PeerTls step = config::PeerTls::kOff) const {
    config::TlsSettings settings;
    settings.dir = dir_;
    settings.peer_step = step;
    return settings;
  }

 private:
  std::string dir_ = std::filesystem::temp_directory_path() / "cairn-certs-XXXXXX";
};

}  // namespace cairn::test
