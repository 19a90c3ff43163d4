// Configurations as people, editors and tools save them: read as they were meant, or refused with the cause.
#include <algorithm>
#include <catch2/catch.hpp>
#include <cstdio>
#include <filesystem>
#include <fstream>

#include "config/node_config.h"
#include "config/text.h"

using namespace cairn;
using namespace cairn::config;

namespace {
namespace fs = std::filesystem;
using Pairs = std::vector<std::pair<std::string, std::string>>;

struct Folder {
  Folder() {
    char name[] = "/tmp/cairn-mistyped-XXXXXX";
    REQUIRE(::mkdtemp(name) != nullptr);
    path = name;
  }
  ~Folder() { fs::remove_all(path); }
  Folder(const Folder&) = delete;
  Folder& operator=(const Folder&) = delete;
  std::string file(const std::string& name, const std::string& text) const {
    std::ofstream(path + "/" + name, std::ios::binary) << text;
    return path + "/" + name;
  }
  std::string path;
};

Result<NodeConfig> loaded(const std::string& text, const Pairs& environment = {}, const Pairs& flags = {}) {
  const Folder folder;
  return load({folder.file("cairn.yaml", text), flags, environment});
}

// "3: what is wrong": without folder and name of the file.
std::string refusal_of(const std::string& text, const Pairs& environment = {}) {
  const auto config = loaded(text, environment);
  if (config) return "no error";
  const std::string& message = config.error().message;
  const size_t name = message.find("cairn.yaml:");
  return name == std::string::npos ? message : message.substr(name + 11);
}

std::string utf16(const std::string& ascii, bool big_endian) {
  std::string out = big_endian ? "\xFE\xFF" : "\xFF\xFE";
  for (const char c : ascii) out += big_endian ? std::string{'\0', c} : std::string{c, '\0'};
  return out;
}
}  // namespace

TEST_CASE("a file that is not UTF-8 is refused with the cause, as configuration and as secret") {
  const std::string text = "data_dir: /d\n";
  const std::string wide = "has zero bytes, so it is UTF-16 or no text; save it as UTF-8";
  const Folder folder;
  for (const auto& [content, cause] : Pairs{{utf16(text, false), wide},
                                            {utf16(text, true), wide},
                                            {utf16(text, false).substr(2), wide},
                                            {text + "# \xC2\x85\n", "has the control character U+0085; remove it"},
                                            {text + "# caf\xE9\n", "is not UTF-8 text in line 2; save it as UTF-8"}}) {
    CHECK(refusal_of(content) == " " + cause);
    CHECK(
        refusal_of(text, {{"CAIRN_REQUIREPASS_FILE", folder.file("secret", content)}}).ends_with("/secret' " + cause));
  }
}

TEST_CASE("reading a file changes no character of a secret") {
  const std::string secret = "e\u0301 \u00e9\t\u00ad\uFB01\U0001F600";
  CHECK(read_text(Folder().file("secret", secret + "\r\n")) == Result<std::string>(secret + "\n"));
}

TEST_CASE("a file means the same in every form that editors save") {
  const std::string text = "data_dir: /d\nclient:\n  max: 7\npeer:\n  secret: a b\n";
  std::string crlf, cr;
  for (const char c : text) {
    crlf += c == '\n' ? std::string("\r\n") : std::string{c};
    cr += c == '\n' ? '\r' : c;
  }
  for (const std::string& form :
       {text, "\xEF\xBB\xBF" + text, crlf, cr, "\xEF\xBB\xBF" + crlf, "# caf\u00e9\f\n" + text,
        "---\n" + text + "...\n", text + "log:\n#  level: warn\n"}) {
    const auto config = loaded(form);
    INFO(visible(form) << (config ? "" : config.error().message));
    REQUIRE(config);
    CHECK(config->connections.clients_max == 7);
    CHECK(config->peer_secret == "a b");
  }
}

TEST_CASE("words mean the same in every letter case, and a list is taken where several values are") {
  for (const char* yes : {"true", "True", "TRUE", "yes", "On", "1"}) {
    const auto config = loaded("data_dir: d\nlog.level: INFO\ninsecure: " + std::string(yes) + "\n");
    REQUIRE(config);
    CHECK((config->insecure && config->log_level == "info"));
  }
  for (const char* no : {"false", "False", "no", "OFF", "0"}) {
    const auto config = loaded("data_dir: d\nlatency:\n  tracking: " + std::string(no) + "\n");
    REQUIRE(config);
    CHECK_FALSE(config->sessions.latency_tracking);
  }
  CHECK(loaded("data_dir: d\nadmin:\n  hosts:\n    - a.org\n    - b.org\n")->admin_hosts == "a.org, b.org");
}

TEST_CASE("a YAML mistake is refused with its line and a clear cause") {
  const std::string d = "data_dir: d\n";
  CHECK(refusal_of(d + "client:\n\tmax: 5\n") == "3: the line is indented with a tab; YAML takes only blanks");
  CHECK(refusal_of("```yaml\n" + d + "```\n") == "1: the line is Markdown: take the lines with ``` away");
  CHECK(refusal_of("data_dir:d\nclient:\n  max: 5\n") == "1: the line needs a blank behind the colon");
  CHECK(refusal_of(d + "client:\n  max:5\n") == "3: the line needs a blank behind the colon");
  CHECK(refusal_of(d + "client:\n  max\uFF1A5\n") == "3: the line has a full-width colon (U+FF1A): write a plain one");
  CHECK(refusal_of(d + "client:\n  max:\u00A05\n") == "3: the line has a no-break space (U+00A0): write a plain blank");
  CHECK(refusal_of(d + "client: 127.0.0.1:1\n") ==
        "2: `client` is a group: its keys go below it, indented, each as `key: value`");
  CHECK(refusal_of(d + "client:\n max: 5\n   listen: h:1\n").starts_with("4: this is not YAML: "));
  CHECK(refusal_of(d + "client.idle_timeout: 1.5s\n") ==
        "2: `client.idle_timeout` is '1.5s': only whole numbers are taken; write it in a smaller unit; allowed: "
        "[0, 1000h]");
  CHECK(refusal_of(d + "\x04\nclient.max: 5\n") ==
        "2: the line has an invisible character (U+0004): write a plain blank");
  CHECK(refusal_of(d + "...\n---\nclient.max: 5\n") == "4: a second document is here, and is not read");
  CHECK(refusal_of(d + "...\n---\n}\n") == "4: a second document is here, and is not read");
  CHECK(refusal_of(",\xF2") != "no error");  // the parser sees documents without end
  CHECK(refusal_of(d + "client.advertise: \"h\\nforged:1\"\n") ==
        "2: `client.advertise` is 'h\\nforged:1', which is not HOST:PORT; allowed: HOST:PORT");
  CHECK(refusal_of(d + "log.file: \"a\\nb\"\n") ==
        "2: `log.file` is 'a\\nb', which is not a line of text; allowed: a file");
  CHECK(refusal_of(d + "\"a\\nINFO forged\": 1\n").starts_with("2: unknown key `a\\nINFO forged`; "));
}

TEST_CASE("a secret with typographic quotes, a trailing line end or invalid UTF-8 is refused") {
  const std::string d = "data_dir: d\nrequirepass: ";
  const std::string quotes =
      "2: `requirepass` is in typographic quotes, which YAML takes for a part of the value; write \" or '";
  CHECK(refusal_of(d + "\u201Chush\u201D\n") == quotes);
  CHECK(refusal_of(d + "\u2018hush\u2019\n") == quotes);
  CHECK(loaded(d + "'\u201Chush\u201D'\n")->node.requirepass == "\u201Chush\u201D");
  CHECK(loaded(d + "it\u2019s\n")->node.requirepass == "it\u2019s");
  CHECK(refusal_of(d + "my\u00A0word\n") ==
        "2: `requirepass` has a no-break space (U+00A0); if it is meant, write it as \"\\uXXXX\"");
  CHECK(refusal_of(d + "'word\u200B'\n").starts_with("2: `requirepass` has an invisible character (U+200B)"));
  CHECK(loaded(d + "\"my\\u00A0word\"\n")->node.requirepass == "my\u00A0word");
  CHECK(refusal_of(d + "my\aword\n").starts_with("2: `requirepass` has an invisible character (U+0007)"));
  CHECK(refusal_of(d + "|\n  hush\n").starts_with("2: `requirepass` ends in a line end because of the | or >"));
  CHECK(loaded(d + "|-\n  hush\n")->node.requirepass == "hush");
  CHECK(refusal_of(d + "caf\xE9\n") == " is not UTF-8 text in line 2; save it as UTF-8");
}

TEST_CASE("a secret that begins with a sign of YAML needs quotes") {
  const std::string d = "data_dir: d\nrequirepass: ";
  for (const char* word : {"&pass", "!pass", "!pass word", "{pass}", "[pass]"}) {
    CHECK(refusal_of(d + word + "\n") == "2: `requirepass` begins with " + std::string(1, *word) +
                                             ", which means something in YAML: put the value in quotes");
    CHECK(loaded(d + "'" + word + "'\n")->node.requirepass == word);
  }
  for (const char* word : {"@pass", "%pass", "*pass", "`pass"}) {
    CHECK(refusal_of(d + word + "\n").ends_with("; does a value begin with @, %, ` or *, and is not in quotes?"));
  }
  CHECK(loaded(d + "!!str 0123\n")->node.requirepass == "0123");
}

TEST_CASE("a secret's file may have a byte order mark or a line end, but must not be empty") {
  const Folder folder;
  const auto config = [&](const std::string& content) {
    return load({"", {{"data_dir", "d"}}, {{"CAIRN_REQUIREPASS_FILE", folder.file("secret", content)}}});
  };
  for (const std::string& content :
       {std::string("hush"), std::string("hush\n"), std::string("\xEF\xBB\xBFhush\r\nx")}) {
    REQUIRE(config(content));
    CHECK(config(content)->node.requirepass == "hush");
    CHECK(config(content)->sessions.second_password.empty());
  }
  const std::string where = "environment CAIRN_REQUIREPASS_FILE: '" + folder.path + "/secret' ";
  CHECK(config("").error().message == where + "is empty");
  CHECK(config("\nhush\n").error().message == where + "begins with an empty line");
  const auto both = load(
      {"", {{"data_dir", "d"}}, {{"CAIRN_REQUIREPASS", "x"}, {"CAIRN_REQUIREPASS_FILE", folder.file("secret", "y")}}});
  CHECK(both.error().message ==
        "environment CAIRN_REQUIREPASS_FILE: is set together with CAIRN_REQUIREPASS; take one of them away");
}

TEST_CASE("a comment or a carriage return from an env file does not silently become part of a value") {
  const auto refusal = [](const std::string& name, const std::string& value) {
    return refusal_of("data_dir: d\n", {{name, value}});
  };
  for (const std::string name : {"CAIRN_REQUIREPASS", "CAIRN_PEER__SECRET", "CAIRN_LOG__FILE"}) {
    const std::string where = "environment " + name + ": the value ";
    for (const char* value : {"hush # for the shop", "hush\t#shop", "hush# prod"}) {
      CHECK(refusal(name, value).starts_with(where + "includes what looks like a comment"));
      CHECK(!refusal(name, value).contains("hush"));
    }
    for (const char* value : {"hush\r", "hush\rCAIRN_TLS=on"})
      CHECK(refusal(name, value) == where + "contains a carriage return; save the env file with LF line endings");
  }
  CHECK(loaded("data_dir: d\n", {{"CAIRN_REQUIREPASS", "#hush#1 2"}})->node.requirepass == "#hush#1 2");
  CHECK(loaded("data_dir: d\nrequirepass: 'hush #1'\n")->node.requirepass == "hush #1");
}

TEST_CASE("an admin token is what a request can carry, or is refused") {
  const std::string token = "0123456789abcdef";
  for (const char* end : {" ", "\t", "\n", " \n"})
    CHECK(loaded("data_dir: d\n", {{"CAIRN_ADMIN__TOKEN", token + end}})->admin_token == token);
  CHECK(refusal_of("data_dir: d\n", {{"CAIRN_ADMIN__TOKEN", token + "\nmore"}}).contains("no request can carry"));
  CHECK(refusal_of("data_dir: d\n", {{"CAIRN_ADMIN__TOKEN", std::string(16, ' ')}}).contains("only white space"));
}

TEST_CASE("a misspelt CAIRN_ variable is refused with the nearest name, and unrelated ones are ignored") {
  const auto meant = [](const std::string& name) {
    const std::string text = refusal_of("data_dir: d\n", {{name, "1"}});
    const std::string said = "environment " + name + ": no key has this variable; the nearest one is ";
    return text.starts_with(said) ? text.substr(said.size()) : text;
  };
  CHECK(meant("CAIRN_STORAGE_MEMTABLE_BYTES") == "CAIRN_STORAGE__MEMTABLE_BYTES");
  CHECK(meant("CAIRN_STORAGE__MEMTABLE_BYTE") == "CAIRN_STORAGE__MEMTABLE_BYTES");
  CHECK(meant("CAIRN_REQUIRE_PASS") == "CAIRN_REQUIREPASS");
  CHECK(meant("CAIRN_DATADIR") == "CAIRN_DATA_DIR");
  CHECK(meant("CAIRN_PEER_SECRET_FILE") == "CAIRN_PEER__SECRET_FILE");
  CHECK(meant("CAIRN_LOG__LEVEL_FILE") == "CAIRN_LOG__LEVEL");
  CHECK(meant("CAIRN_CLIENT__MAXIMUM_NUMBER") == "CAIRN_CLIENT__MAX");
  // Of tests, images and Kubernetes, which has such names for a service `cairn` or `cairn-client`.
  for (const char* other :
       {"CAIRN_SEED", "CAIRN_VERSION", "CAIRN_PORT", "CAIRN_SERVICE_HOST", "CAIRN_PORT_6379_TCP_ADDR",
        "CAIRN_CLIENT_PORT", "CAIRN_ADMIN_SERVICE_PORT", "CAIRN_PEER_PORT_7379_TCP"}) {
    CHECK(meant(other) == "no error");
  }
}

TEST_CASE("a configuration error that stops a new node is only a warning for a node that has data") {
  const Folder folder;
  fs::create_directory(folder.path + "/d");
  const std::string text = "data_dir: d\nrequirepass: \u201Chush\u201D\nclient.advertise: h\u00F6st:1\n";
  const LoadRequest request{folder.file("cairn.yaml", text), {}, {{"CAIRN_LOG_LEVEL", "warn"}}};
  const auto fresh = load(request);
  REQUIRE_FALSE(fresh);
  folder.file("d/IDENTITY", "");
  const auto used = load(request);
  REQUIRE(used);
  CHECK(used->node.requirepass == "\u201Chush\u201D");
  CHECK(used->client_advertise == "h\u00F6st:1");
  REQUIRE(used->warnings.size() == 3);
  CHECK(used->warnings[0] == fresh.error().message);
  CHECK(used->warnings[2] ==
        "environment CAIRN_LOG_LEVEL: no key has this variable; the nearest one is CAIRN_LOG__LEVEL");
  CHECK(show(*used).ends_with("\n# warning: " + used->warnings[2] + "\n"));
}

TEST_CASE("a node that listens on a wildcard advertises a concrete peer address") {
  const Folder folder;
  const auto config = [&](const std::string& more, const char* own) {
    const std::string open = "data_dir: d\ninsecure: true\npeer.listen: 0.0.0.0:7379\nclient.listen: '[::]:6379'\n";
    const auto loaded = load({folder.file("cairn.yaml", open + more), {}, {}, own});
    REQUIRE(loaded);
    return *loaded;
  };
  CHECK(config("", "172.17.0.2").peer_advertise == "172.17.0.2:7379");
  CHECK(config("", "172.17.0.2").origins["peer.advertise"] == kOwnAddress);
  CHECK(config("peer.advertise: 0.0.0.0:17379\n", "172.17.0.2").peer_advertise == "172.17.0.2:17379");
  CHECK(config("", "").peer_advertise == "0.0.0.0:7379");  // there is no other machine
  const auto sandboxed = [&](const std::string& more) {
    const std::string text = "data_dir: d\ninsecure: true\npeer.listen: 0.0.0.0:7379\n" + more;
    return load({folder.file("cairn.yaml", text), {}, {}, std::string(LoadRequest::kUnknownHost)});
  };
  REQUIRE_FALSE(sandboxed(""));
  CHECK(sandboxed("").error().message.contains("AF_NETLINK"));
  CHECK(sandboxed("peer.advertise: 10.0.0.7:7379\n"));
  // A container's clients may come by another address than the nodes, so theirs is only derived from what is said.
  CHECK(config("", "172.17.0.2").client_advertise == "[::]:6379");
  const NodeConfig said = config("peer.advertise: 10.0.0.7:17379\n", "172.17.0.2");
  CHECK(said.peer_advertise == "10.0.0.7:17379");
  CHECK(said.client_advertise == "10.0.0.7:6379");
  CHECK(said.admin_advertise == "127.0.0.1:8379");
}

TEST_CASE("a second password or peer secret is refused without the first one") {
  CHECK(refusal_of("data_dir: d\nrequirepass_second: x\n") == "2: `requirepass_second` is set, but not `requirepass`");
  CHECK(refusal_of("data_dir: d\npeer:\n  secret_second: x\n") ==
        "3: `peer.secret_second` is set, but not `peer.secret`");
  CHECK(refusal_of("data_dir: d\npeer:\n  secret: y\n  secret_second: x\n") == "no error");
}

TEST_CASE("control characters and invalid UTF-8 are escaped in messages") {
  CHECK(visible("a\nb\r\x1B[2J\x7F") == "a\\nb\\x0d\\x1b[2J\\x7f");
  CHECK(visible("caf\u00E9 \xE9\xFF \u2028\xC2\x85") == "caf\u00E9 \\xe9\\xff \\u2028\\x85");
  CHECK(visible("\xF0\x9F\x91\xA9 \xED\xA0\x80") == "\xF0\x9F\x91\xA9 \\xed\\xa0\\x80");
}

TEST_CASE("an unclosed quote or a comment that swallows the next lines is refused") {
  const std::string d = "data_dir: d\n";
  for (const std::string quote : {"\"", "'"}) {
    CHECK(refusal_of(d + "peer:\n  secret: " + quote + "hush\n  tls: require\n") ==
          "3: `peer.secret` lacks its closing quote in this line, and takes in the next lines");
    CHECK(refusal_of(d + "requirepass: " + quote + "hush\n").starts_with("2: `requirepass` lacks its closing quote"));
  }
  CHECK(refusal_of(d + "requirepass: \"hush\\\"\nlog.level: warn\n").starts_with("2: `requirepass` lacks its closing"));
  CHECK(refusal_of(d + "requirepass: hush\n of the shop\n").starts_with("2: `requirepass` continues on the next line"));
  CHECK(refusal_of(d + "# of the shoprequirepass: hush\n").starts_with("2: `requirepass` is part of a comment here"));
  CHECK(refusal_of(d + "peer:  # nodes  tls: require\n").starts_with("2: `peer.tls` is part of a comment here"));
  for (const char* meant :
       {"requirepass: 'it''s' # \"\n", "requirepass:\n  \"a\\\"b\"\n", "# requirepass: hush\n#requirepass: hush\n",
        "peer:\n  #   tls: require\n# for example peer.tls: require, or `requirepass: x`\n", "requirepass: &a x\n"}) {
    CHECK(refusal_of(d + meant) == "no error");
  }
}

TEST_CASE("an unclosed quote that swallows later settings is an error, even for a node that has data") {
  const Folder folder;
  fs::create_directory(folder.path + "/d");
  folder.file("d/IDENTITY", "");
  CHECK_FALSE(load({folder.file("cairn.yaml", "data_dir: d\npeer.secret: \"hush\npeer.tls: require\n"), {}, {}}));
}

TEST_CASE("a file with one character added or removed is refused, or no other line changes its value") {
  // The file follows the checklist of docs/operating/security.md, in each style of YAML that people use.
  const std::string text = R"(# The first node of the shop
data_dir: /var/lib/cairn
# Clients need this one.
requirepass: "Zk3v9-long-password"
acl:
  max_staleness: 30s  # revocations matter
client:
  listen: off
  tls_listen: 10.0.0.1:6379
  tls_auth: 'optional'
tls:
  dir: /etc/cairn/certs
peer:  # between the nodes
  listen: "10.0.0.1:7379"
  secret: 'Qw8x2-long-secret'
  # since the changeover
  tls: require
  tls_names: [cairn-node, db1]

admin:
  listen: 10.0.0.1:8379
  token: 0123456789abcdef0123
  hosts:
    - db1.example.com
    - "db1"
  tls: require
log:
  level: info
# shipped elsewhere
audit:
  file: /var/log/cairn/audit.log
backup: {stores: "main=/mnt/backups", key_file: /etc/cairn/backup.key}
admin.tls_user: "off"
)";
  const Folder folder;
  const auto config_of = [&](const std::string& content) { return load({folder.file("cairn.yaml", content), {}, {}}); };
  const auto meant = config_of(text);
  REQUIRE(meant);
  size_t tried = 0, refused = 0, line = 1;
  for (size_t at = 0; at < text.size(); ++at) {
    const std::string own_line = folder.path + "/cairn.yaml:" + std::to_string(line);
    for (const std::string& slip : {std::string(text).erase(at, 1), std::string(text).insert(at, 1, text[at])}) {
      ++tried;
      const auto got = config_of(slip);
      refused += got ? 0 : 1;
      for (const KeySpec& key : got ? key_specs() : std::span<const KeySpec>()) {
        const std::string name(key.name), &origin = meant->origins.at(name);
        // A default may follow from the changed value, as an advertised address does.
        if (origin == own_line || (origin == "default" && got->origins.at(name) == origin)) continue;
        if (value_text(*got, key) != value_text(*meant, key)) FAIL_CHECK(name << " has changed in:\n" << slip);
      }
    }
    // The items of a list belong to the line of their key.
    if (text[at] == '\n' && text.compare(at + 1, 5, "    -") != 0)
      line = 2 + static_cast<size_t>(std::count(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(at), '\n'));
  }
  std::printf("%zu variants of the configuration were tried, and %zu of them refused\n", tried, refused);
  CHECK((refused > 0 && refused < tried));
}
