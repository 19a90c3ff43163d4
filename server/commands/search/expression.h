// An expression of APPLY or FILTER, as a program for a stack.
#pragma once

#include <functional>

#include "server/commands/search/functions.h"
#include "server/commands/search/words.h"
#include "server/commands/search/work.h"

namespace cairn::server::search {

inline constexpr size_t kExpressionBytesMax = 16U << 10, kOperationsMax = 1024;

struct Expression {
  // It calls a function with the top of the stack, or pushes a value of the row or a constant.
  struct Operation {
    enum class Kind : uint8_t { kCall, kSlot, kConstant, kParameter };
    Kind kind;
    size_t number = 0;  // For kCall the number of arguments, and for kSlot the slot.
    const Function* function = nullptr;
    Value constant = {};  // For kParameter, this is the name of the parameter.
  };
  using SlotOf = std::function<size_t(std::string_view name)>;

  static Expression parse(std::string_view text, const SlotOf& slot_of, Failure& failure);
  // Puts in the values of the parameters. Call it before evaluate().
  void bind_parameters(const Params& params, Failure& failure);
  Value evaluate(const Row& row, Row& stack, Work& work) const;

  std::vector<Operation> operations;
};

}  // namespace cairn::server::search
