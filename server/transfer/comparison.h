// Compares the keys of a source with those of a cluster, by the replies that commands must give for them.
#pragma once

#include <memory>

#include "server/transfer/import_survey.h"

namespace cairn::server::transfer {

using KeyName = std::pair<uint64_t, std::string>;  // with its database

class Comparison final : public Sink {
 public:
  static constexpr std::string_view kStranger = "only in the cluster";
  using Report = std::function<void(const std::string& line)>;  // once for each key or library that differs
  Comparison(Target& target, const Plan& plan, const Clock& clock, Report report)
      : target_(target), plan_(plan), clock_(clock), report_(std::move(report)) {}

  Result<void> take(const Piece& piece) override;
  // Looks at the libraries, and for keys that only the cluster has, in the databases of the plan.
  Result<void> finish();

  // The lines about keys go there, in place of the report.
  using Differing = std::map<KeyName, std::string>;
  void collect_in(Differing& differing) { differing_ = &differing; }
  Result<void> expect_absent(const KeyName& key, std::string_view otherwise = kStranger);
  Result<void> expect_left_out_keys_absent();  // finish() calls it too.

 private:
  class Reply;
  using Judge = std::function<bool(std::string_view reply)>;
  void expect_that(Judge is_right, size_t reply_bytes, std::string_view what, Request request);
  void compare_string(const std::string& key, const std::string& value);
  void expect(const Reply& wanted, std::string_view what, std::initializer_list<std::string_view> words,
              std::span<const std::string> more = {});
  void differs(uint64_t database, const std::string& key, std::string_view what);
  void compare_elements(const Piece& piece);
  void compare_fields(const Piece& piece);
  void compare_entries(const Piece& piece);
  void compare_groups(const Piece& piece);
  Result<void> find_strangers(uint64_t database, uint64_t named_by);  // They differ under a prefix rule.

  struct Subject {
    Key key;
    uint64_t changes_ms = 0;  // when it or one of its fields expires, if ever; a later difference says nothing
    bool reported = false;
    uint64_t elements = 0;  // so far, without fields that are due
  };

  Target& target_;
  const Plan& plan_;
  const Clock& clock_;
  const Report report_;
  Differing* differing_ = nullptr;
  std::shared_ptr<Subject> subject_;  // null: the present key is not compared
  Result<void> outcome_;              // of expect()
  std::vector<uint64_t> seen_;        // hashes of database and key
};

}  // namespace cairn::server::transfer
