// Replays the FUNCTION and SCRIPT commands of a source.
#pragma once

#include <functional>

#include "server/transfer/import_survey.h"

namespace cairn::server::transfer {

// Function libraries belong to the whole cluster, which may have some of other applications. So this class tracks which
// ones came from the source, and the source's commands replace and delete only those.
//
// These commands have no slot that could record their position, so they are sent in a form that is safe to repeat.
class CodeReplay {
 public:
  // `save` gets the names before a new library is loaded, and after one was deleted. Without them, an import that
  // resumes would take a later version of its own library for that of another application.
  using Save = std::function<Result<void>(const LibraryNames&)>;
  CodeReplay(Target& target, LibraryNames of_source, Save save = {})
      : target_(target), of_source_(std::move(of_source)), save_(std::move(save)) {}

  Result<void> replay_command(const Command& command);
  // Makes these libraries the source's. Fails if the cluster has a different library of its own under such a name.
  Result<void> claim(const LibraryTexts& libraries);
  Result<void> delete_all();

 private:
  Result<void> replay_words(const std::vector<std::string>& words);
  Result<void> delete_library(const std::string& name);
  Result<void> send(const std::vector<std::string>& words);
  Result<void> save() const { return save_ ? save_(of_source_) : Result<void>(); }

  Target& target_;
  LibraryNames of_source_;
  const Save save_;
};

}  // namespace cairn::server::transfer
