// Compares the keys of a source with those of a cluster, by the replies that commands must give for them.
#pragma once

#include <memory>

#include "server/transfer/import_survey.h"

namespace cairn::server {
struct Delivery;
}

namespace cairn::server::transfer {

using KeyName = std::pair<uint64_t, std::string>;  // A database, and the name of a key in it.

// The second pass of `cairnd verify`. For each piece of the source it sends reading commands to the cluster, and checks
// their replies. It writes nothing. A key is reported at most once, and not if its expiry can explain the difference.
class Comparison final : public Sink {
 public:
  static constexpr std::string_view kStranger = "only in the cluster";
  // A Report gets one line for each key or library that differs.
  using Report = std::function<void(const std::string& line)>;
  Comparison(Target& target, const Plan& plan, const Clock& clock, Report report)
      : target_(target), plan_(plan), clock_(clock), report_(std::move(report)) {}

  Result<void> take_key_piece(const Piece& piece) override;
  // Looks at the libraries, and for keys that only the cluster has, in the databases of the plan.
  Result<void> compare_extra_keys_and_libraries();

  // After collect_in(), the lines about keys go into `differing` instead of the report.
  using Differing = std::map<KeyName, std::string>;
  void collect_in(Differing& differing) { differing_ = &differing; }
  Result<void> report_if_key_exists(const KeyName& key, std::string_view message = kStranger);
  Result<void> expect_left_out_keys_absent();  // compare_extra_keys_and_libraries() calls this function too.

 private:
  class Reply;
  using ReplyCheck = std::function<bool(std::string_view reply)>;
  void send_and_check_reply(ReplyCheck is_right, size_t reply_bytes, std::string_view what, Request request);
  void compare_string(const std::string& key, const std::string& value);
  void compare_bitmap(const Piece& piece);
  void send_and_compare_reply(const Reply& wanted, std::string_view what, std::initializer_list<std::string_view> words,
                              std::span<const std::string> more = {});
  void report_difference(uint64_t database, const std::string& key, std::string_view what);
  void compare_elements(const Piece& piece);
  void compare_hash_fields(const Piece& piece);
  void compare_stream_entries(const Piece& piece);
  void compare_consumer_groups(const Piece& piece);
  void compare_consumers(const std::string& key, const std::string& group, std::set<std::string> names);
  void compare_pending_entries(const std::string& key, const std::string& group, std::vector<Delivery> page);
  // Returns whether a difference of this kind is to be expected, and warns of the first one. `what` is a string
  // literal.
  bool excuse_unreplicated(const std::string& key, std::string_view what);
  void compare_document(const Piece& piece);
  void compare_samples(const Piece& piece);
  void compare_series_options(const Piece& last_piece);
  void compare_bloom_filter(const Piece& last_piece);
  // Reports the keys of `database` that the source lacks. `named_by` is the database through which the import reached
  // them; it differs from `database` under a prefix rule.
  Result<void> report_extra_keys(uint64_t database, uint64_t named_by);

  // The key that is being compared.
  struct Subject {
    Key key;
    // When the key or one of its fields expires, or 0. A difference that is seen after that time is ignored.
    uint64_t changes_ms = 0;
    bool reported = false;
    uint64_t elements = 0;  // The number of elements in the pieces so far, without expired fields.
    uint64_t samples = 0;   // The number of samples in the pieces of a time series so far.
    uint64_t set_bits = 0;  // The number of bits that are set in the pieces of a bitmap so far.
    std::string text = {};  // The parts of a JSON document so far.
  };

  Target& target_;
  const Plan& plan_;
  const Clock& clock_;
  const Report report_;
  Differing* differing_ = nullptr;
  std::shared_ptr<Subject> subject_;    // Null while the pieces of a key that is not compared come in.
  Result<void> outcome_;                // The first error that send_and_compare_reply() has met.
  std::set<std::string_view> excused_;  // The kinds that excuse_unreplicated() has warned of.
  std::vector<uint64_t> seen_;          // A hash of database and name for each key of the source.
};

}  // namespace cairn::server::transfer
