// Admin requests and replies that are forwarded between nodes keep their bytes, and their decoders keep accepting the
// same inputs.
#include <catch2/catch.hpp>

#include "server/http/forwarded_request.h"
#include "test/support/golden_formats.h"

namespace cairn::server {
namespace {

TEST_CASE("forwarded admin requests and replies have their golden bytes, and damaged ones are decoded as ever") {
  cairn::test::GoldenFormats golden;
  ForwardedRequest forwarded{"cluster", {301}, false, {"GET", "/v1/node", {}, "", true}};
  forwarded.request.login = HashedLogin();
  golden.add("request/without-role", forwarded);
  forwarded.verified_role = Access::kOpen;
  forwarded.request.login->of_session = true;
  golden.add("request/open", forwarded);
  forwarded.verified_role = Access::kViewer;
  forwarded.logged_in = true;
  golden.add("request/viewer", forwarded);
  forwarded.verified_role = Access::kOperator;
  forwarded.request = {"PUT", "/v1/config", {}, "body", false, "certificate", "host", true};
  forwarded.request.headers = {{"accept", "*/*"}, {"authorization", "secret"}, {"if-match", "1"}};
  forwarded.request.login = {HashedLogin::Kind::kToken, "user", "hash"};
  golden.add("request/operator", forwarded);
  forwarded.verified_role = Access::kAdmin;
  golden.add("request/admin", forwarded);

  const AdminReply reply{599, "text/plain", "body", {{"etag", "1"}, {"empty", ""}}};
  golden.add("reply", reply, encode_forwarded_reply, decode_forwarded_reply);
  golden.add("reply/empty", AdminReply{200, "", ""}, encode_forwarded_reply, decode_forwarded_reply);
  golden.compare_with("admin-forwarding.txt");
}

}  // namespace
}  // namespace cairn::server
