// cairn-check-lists: judges a history of real processes as the simulator judges its own. It reads one transaction a
// line:
//   CONNECTION NODE FORM ok|refused|unknown INVOKED RETURNED STEP...
// with times in nanoseconds, and steps such as `append KEY ELEMENT LENGTH` and `read KEY COUNT ELEMENT...`. A length of
// 0 is not known. Exit code 1: it has printed anomalies. 2: a line is malformed.
#include <iostream>
#include <optional>
#include <sstream>
#include <string>

#include "test/sim/transactions/list_checker.h"

namespace {
using cairn::sim::Outcome;
using namespace cairn::sim::transactions;

bool read_step(std::istream& in, const std::string& verb, Step& step) {
  uint64_t number = 0, next = 0;
  in >> step.key >> number;
  if (verb == "append") {
    step.appended = number;
    if (in >> next && next != 0) step.length = next;
  } else {
    while (step.read.size() < number && in >> next) step.read.push_back(next);
  }
  return !in.fail() && (verb == "append" || verb == "read");
}

std::optional<Transaction> read_transaction(const std::string& line) {
  std::istringstream in(line);
  Transaction transaction;
  std::string outcome;
  in >> transaction.connection >> transaction.node >> transaction.form >> outcome >> transaction.invoked >>
      transaction.returned;
  if (in.fail() || (outcome != "ok" && outcome != "refused" && outcome != "unknown")) return std::nullopt;
  transaction.outcome = outcome == "ok"        ? Outcome::kOk
                        : outcome == "refused" ? Outcome::kNotApplied
                                               : Outcome::kUnknown;
  transaction.error = outcome;
  for (std::string verb; in >> verb;) {
    if (!read_step(in, verb, transaction.steps.emplace_back())) return std::nullopt;
  }
  return transaction;
}
}  // namespace

int main() {
  std::ios::sync_with_stdio(false);
  History history;
  for (std::string line; std::getline(std::cin, line);) {
    std::optional<Transaction> transaction = read_transaction(line);
    if (!transaction) {
      std::cerr << "cairn-check-lists: line " << history.size() + 1 << " is no transaction\n";
      return 2;
    }
    history.push_back(std::move(*transaction));
  }
  const std::vector<Anomaly> anomalies = check_lists(history);
  for (const Anomaly& anomaly : anomalies) std::cout << anomaly.text << '\n';
  std::cout << "transactions=" << history.size() << " anomalies=" << anomalies.size() << '\n';
  return anomalies.empty() ? 0 : 1;
}
