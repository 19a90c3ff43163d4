#include "test/support/tls_files.h"

#include <fstream>

#include "config/node_config.h"
#include "server/runtime/event_loop.h"
#include "server/tls/certs_folder.h"
#include "server/tls/peer_steps.h"

namespace cairn::server {
namespace {

using Catch::Contains;
using config::PeerTls;

template <class T>
std::string fault_of(const Result<T>& result) {
  return result ? "none" : result.error().message;
}

}  // namespace

TEST_CASE("a file that is cut anywhere is called half-written") {
  const test::TestAuthority authority, second;
  TlsFileSet whole = authority.node();
  whole.ca.text += second.bundle.text;
  for (PemFile TlsFileSet::*file : {&TlsFileSet::cert, &TlsFileSet::key, &TlsFileSet::ca}) {
    for (size_t size = 0; size + 1 < (whole.*file).text.size(); ++size) {
      TlsFileSet cut = whole;
      (cut.*file).text.resize(size);
      const size_t first = authority.bundle.text.size();
      if (file == &TlsFileSet::ca && (size == first || size + 1 == first)) continue;  // a whole, shorter bundle
      const std::string fault = file == &TlsFileSet::key
                                    ? fault_of(TlsContext::make({cut.cert, cut.key, {}}, {}, authority.now))
                                    : fault_of(describe_pem_certificates(cut.*file));
      INFO(size << ": " << fault);
      REQUIRE((fault.starts_with((whole.*file).path) && fault.contains("half-written")));
    }
  }
}

TEST_CASE("a bad set of files is refused with its cause") {
  const test::TestAuthority authority, other;
  const TlsFileSet good = authority.node(), foreign = other.node();
  const TlsRules rules{.asks = config::TlsAuth::kRequired, .one_authority = true, .node_names = {"cairn-node"}};
  const auto context = TlsContext::make(good, rules, authority.now).value();
  CHECK(context->certificate_ends() == authority.days(0, 30).ends);
  CHECK(context->authority_ends() == authority.days(0, 100).ends);
  PemFile damaged = good.cert;
  damaged.text.replace(30, 8, "AAAAAAAA");
  const std::pair<TlsFileSet, const char*> cases[] = {
      {{good.cert, foreign.key, good.ca}, "the key in own.key does not fit the certificate in own.crt"},
      {{good.key, good.key, good.ca}, "has a key, but no certificate"},
      {{good.cert, good.cert, good.ca}, "has a certificate, but no key"},
      {{good.cert,
        {"own.key", "-----BEGIN ENCRYPTED PRIVATE KEY-----\nAA==\n-----END ENCRYPTED PRIVATE KEY-----\n"},
        good.ca},
       "needs a passphrase"},
      {{{"own.crt", "\x30\x82\x01"}, good.key, good.ca}, "may be DER"},
      {{{"own.crt", "\xFF\xFE-"}, good.key, good.ca}, "is UTF-16"},
      {{damaged, good.key, good.ca}, "own.crt is corrupt in certificate 1"},
      {{foreign.cert, foreign.key, good.ca}, "is from an unknown CA"},
      {authority.node(-9, -2), "has expired on"},
      {authority.node(2, 9), "is not valid before"},
      {authority.files({"cairn-node", {"db1"}, authority.days(-1, 1)}), "lacks the alternative name cairn-node"}};
  for (const auto& [files, cause] : cases)
    CHECK_THAT(fault_of(TlsContext::make(files, rules, authority.now)), Contains(cause));
  CHECK_THAT(fault_of(TlsContext::make(good, rules, authority.days(0, 101).ends)),
             Contains("every CA in ca.crt has expired"));
  CHECK_THAT(fault_of(read_pem_file("/no/such.crt")), Contains("/no/such.crt cannot be read: No such file"));
}

TEST_CASE("changed certificate files are reloaded, and invalid ones keep the old set with one warning") {
  const test::TestAuthority authority;
  const TlsFileSet first = authority.node(), next = authority.node(-1, 10);
  const test::TestCertsFolder folder(first);
  const RealClock clock;
  NodeTls tls(clock);
  CHECK_THAT(fault_of(tls.configure({}, true)), Contains("`client.tls_listen` needs `tls.dir`"));
  REQUIRE(tls.configure(folder.settings(), true));
  const auto old = tls.context(TlsUse::kClient);
  std::vector<std::string> lines;
  const auto reload_changed_files = [&] {
    tls.reload_changed_files([&](LogLevel, std::string_view line) { lines.emplace_back(line); });
  };
  reload_changed_files();
  CHECK((lines.empty() && near_ends(tls.expiries()).empty() && !tls.context(TlsUse::kPeer)));

  folder.write({first.cert, next.key, first.ca});
  reload_changed_files();
  reload_changed_files();
  REQUIRE(lines.size() == 1);
  CHECK((lines[0].contains("does not fit") && tls.faults().size() == 1 && tls.context(TlsUse::kClient) == old));
  CHECK_FALSE(tls.configure(folder.settings(PeerTls::kAccept), true));
  CHECK(tls.settings().peer_step == PeerTls::kOff);

  folder.write(next);
  reload_changed_files();
  CHECK((tls.faults().empty() && tls.context(TlsUse::kClient) != old));
  CHECK(near_ends(tls.expiries()).size() == 1);
}

TEST_CASE("a step of peer.tls is taken only if every member understands it") {
  for (int from = 0; from < 4; ++from) {
    for (int to = 0; to < 4; ++to) {
      for (int other = std::max(0, from - 1); other <= std::min(3, from + 1); ++other) {
        const auto step = [&](bool reachable, uint64_t plain) {
          return check_peer_tls_transition(PeerTls(from), PeerTls(to), {{NodeId{2}, reachable, PeerTls(other)}}, plain)
              .has_value();
        };
        const bool understood = std::abs(to - other) <= 1;
        CHECK(step(true, 0) == understood);
        CHECK(step(true, 1) == (understood && (to != 3 || from == 3)));
        CHECK(step(false, 0) == (to <= from || to == 1));
      }
    }
  }
}

TEST_CASE("creating certificates keeps existing files and CAs, and refuses invalid hosts and names") {
  const test::TestAuthority authority;
  const test::TestCertsFolder parent(authority.node());
  const std::filesystem::path place = parent.settings().dir;
  CertsFolder folder{place / "certs", place / "certs/../certs/ca.key", authority.now};
  CHECK_THAT(fault_of(folder.create_ca_and_extend_bundle(1000)), Contains("must be outside"));
  folder.ca_key = place / "first.key";
  CHECK_THAT(fault_of(folder.create_node_certificate({}, 100)), Contains("create-ca"));
  REQUIRE(folder.create_ca_and_extend_bundle(1000));
  CHECK_THAT(fault_of(folder.create_ca_and_extend_bundle(1000)), Contains("exists already"));
  for (const char* host : {"db1:6379", "a,DNS:b", "", "300.1.1.1", "a b"})
    CHECK_THAT(fault_of(folder.create_node_certificate({host}, 100)), Contains("is no host"));
  for (const char* user : {"", "../x", "a\nb"}) CHECK_FALSE(folder.create_client_certificate(user, 100));
  REQUIRE(folder.create_node_certificate({"[fd00::1]", "*.example.com"}, 5000));
  CHECK_THAT(fault_of(folder.create_node_certificate({}, 100)), Contains("--overwrite"));
  const PemFile node = read_pem_file(folder.dir / "node.crt").value();
  CHECK(describe_pem_certificates(node)->front().ends == authority.now + 1000);
  for (const char* host : {"fd00::1", "db.example.com", "localhost", "127.0.0.1"})
    CHECK(certificate_names_host(node, host).value());
  folder.ca_key = place / "node.key";
  CHECK_THAT(fault_of(folder.create_client_certificate("ada", 100)), Contains("does not belong to any CA"));
  folder.ca_key = place / "second.key";
  REQUIRE(folder.create_ca_and_extend_bundle(1000));
  CHECK(describe_pem_certificates(read_pem_file(folder.dir / "ca.crt").value())->size() == 2);
  // Files of a Windows editor have been joined to a chain.
  std::ofstream(place / "joined.crt") << "\xEF\xBB\xBF" << node.text << "\xEF\xBB\xBF" << node.text;
  CHECK(describe_pem_certificates(read_pem_file(place / "joined.crt").value())->size() == 2);
}

TEST_CASE("conflicting client ports are refused, and the TLS port is advertised on the client host") {
  const auto load = [](std::vector<std::pair<std::string, std::string>> flags) {
    flags.emplace_back("data_dir", "/no/such");
    return config::load({"", flags, {}});
  };
  CHECK_THAT(fault_of(load({{"client.listen", "off"}})), Contains("need `client.tls_listen`"));
  CHECK_THAT(fault_of(load({{"client.tls_listen", "127.0.0.1:6379"}})), Contains("or `client.listen: off`"));
  CHECK_THAT(fault_of(load({{"client.tls_listen", "0.0.0.0:6380"}})), Contains("beyond loopback"));
  CHECK(load({{"client.tls_advertise", "db1:6380"}}).value().client_tls_advertise.empty());
  const auto advertised = [&](const char* plain) {
    return load({{"insecure", "true"},
                 {"client.listen", plain},
                 {"client.advertise", "db1:1"},
                 {"client.tls_listen", "0.0.0.0:6380"}})
        .value()
        .client_tls_advertise;
  };
  CHECK(advertised("0.0.0.0:6379") == "db1:6380");
  CHECK(advertised("off") == "db1:6380");
}

}  // namespace cairn::server
