// Writes the function libraries and scripts of a source, and replays its FUNCTION and SCRIPT commands.
#pragma once

#include <functional>

#include "server/transfer/import_survey.h"

namespace cairn::server::transfer {

// Function libraries belong to the whole cluster, which may have some of other applications. So this class tracks the
// texts that it has loaded, and replaces or deletes only libraries with such a text. A library that the cluster already
// has with the source's text remains the cluster's own.
//
// These commands have no slot that could record their position, so a resumed import may replay them again. A change of
// a library is never resent without another look at the cluster, because an application may have taken its name since.
class CodeReplay {
 public:
  // `save` gets the hashes before a text is loaded, and after one is gone. Without them, an import that resumes would
  // take its own libraries for those of another application.
  using Save = std::function<Result<void>(const LibraryHashes&)>;
  CodeReplay(Target& target, LibraryHashes of_source, Save save = {})
      : target_(target), of_source_(std::move(of_source)), save_(std::move(save)) {}

  Result<void> load_libraries_and_scripts(const Plan& plan);
  Result<void> replay_command(const Command& command);
  Result<void> delete_libraries(std::optional<std::string_view> only = std::nullopt);

 private:
  Result<void> replay_words(const std::vector<std::string>& words);
  Result<void> load_libraries(const LibraryTexts& libraries);
  Result<void> repeat_after_lost_reply(const std::function<Result<void>()>& attempt);
  Result<void> try_to_load_libraries(const LibraryTexts& libraries);
  Result<void> try_to_delete_libraries(std::optional<std::string_view> only);
  Result<void> load_library(const std::string& name, const std::string& text, LibraryTexts& present);
  Result<void> add_library(const std::string& name, const std::string& text, bool is_first_try);
  Result<void> delete_library(const std::string& name, const std::string& text);
  Result<LibraryTexts> fetch_libraries_and_forget_absent(const LibraryTexts& loading = {});
  // Fails with kOutcomeUnknown if the reply is lost.
  Result<void> change_library(std::initializer_list<std::string_view> words);
  Result<void> send(const std::vector<std::string>& words);
  bool is_of_source(const std::string& text) const;
  Result<void> save() const { return save_ ? save_(of_source_) : Result<void>(); }

  Target& target_;
  LibraryHashes of_source_;
  const Save save_;
};

}  // namespace cairn::server::transfer
