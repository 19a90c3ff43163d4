// The result of handing a command to a range's leader.
#pragma once

namespace cairn::server {

// Says where the reply to a command is. It says nothing about success, because an error is a reply too.
enum class ReplyDelivery : bool {
  kDeferred,  // Nothing was appended. The reply is delivered to the call's target separately, exactly once.
  kWritten,   // The reply was appended to the caller's RespWriter, and the caller has to send it.
};

}  // namespace cairn::server
