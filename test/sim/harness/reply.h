// The words of a command, its parsed reply, and the exception that fails a simulation run.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace cairn::sim {

// A broken promise. It ends the life.
struct Violation : std::runtime_error {
  using std::runtime_error::runtime_error;
};

using Words = std::vector<std::string>;
std::string to_text(const Words& words);

struct Reply {
  static constexpr char kLost = 0;  // the connection broke before it came
  char type = kLost;                // as in RESP; every nil is '_'
  int64_t number = 0;
  std::string text = {};
  std::vector<Reply> items = {};

  // Takes one whole reply from the front of `bytes`.
  static Reply read(std::string_view& bytes);
  friend bool operator==(const Reply&, const Reply&) = default;
  bool nil() const { return type == '_'; }
  bool error() const { return type == '-'; }
  bool in_doubt() const { return type == kLost || (error() && text.starts_with("INDETERMINATE")); }
  // The cluster could not run the command just now, and docs/using/clients.md promises that nothing has changed.
  bool not_applied() const {
    return error() && (text.starts_with("CLUSTERDOWN") || text.ends_with("; the command was not applied"));
  }
};
std::string to_text(const Reply& reply);

}  // namespace cairn::sim
