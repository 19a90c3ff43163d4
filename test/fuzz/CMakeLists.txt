# Fuzz targets: every parser of bytes that come from a disk, a peer or a client. The presets fuzz and fuzz-fixed build
# them, and scripts/fuzz runs one. Every other preset has a test for each, with so many fixed inputs.
# The targets that need the server take most of the time to build, so their tests are LONG.

# cairn_fuzz(NAME RUNS library... [SOURCES file...])
# SOURCES are named from server/, and are those that the libraries of these presets lack.
function(cairn_fuzz name runs)
  if(NOT CAIRN_FUZZ)
    set(tier REST)
    if(cairn_server_core IN_LIST ARGN)
      set(tier LONG)
    endif()
    set(${tier}_fuzzers ${${tier}_fuzzers} ${name} PARENT_SCOPE)
    cairn_add_test(${name} fuzz 10 ${tier} AFTER ${tier}_fuzzers_built
      COMMAND env CAIRN_FUZZ_BUILT=1 ${CMAKE_SOURCE_DIR}/scripts/fuzz ${name} --runs ${runs})
    return()
  endif()
  cmake_parse_arguments(ARG "" "" SOURCES ${ARGN})
  list(TRANSFORM ARG_SOURCES PREPEND ${CMAKE_SOURCE_DIR}/server/)
  add_executable(${name} ${name}.cc ${ARG_SOURCES})
  target_link_libraries(${name} PRIVATE ${ARG_UNPARSED_ARGUMENTS})
  target_link_options(${name} PRIVATE -fsanitize=fuzzer)
  cairn_unity(${name})
endfunction()

cairn_fuzz(log_fuzz 5000 cairn_storage)
cairn_fuzz(sst_fuzz 20000 cairn_storage)
cairn_fuzz(manifest_fuzz 5000 cairn_storage)
cairn_fuzz(message_fuzz 20000 cairn_consensus)
cairn_fuzz(yaml_fuzz 2000 cairn_config)
set(walks coordination/clients/keyspace_walk.cc routing/range_walk.cc)
cairn_fuzz(resp_fuzz 8000 cairn_server_core SOURCES ${walks})
cairn_fuzz(collections_fuzz 2000 cairn_server_core SOURCES ${walks})
cairn_fuzz(lua_fuzz 3000 cairn_server_core)
cairn_fuzz(series_fuzz 3000 cairn_server_core)
cairn_fuzz(search_fuzz 3000 cairn_server_core)
cairn_fuzz(json_fuzz 5000 cairn_server_core)
cairn_fuzz(acl_fuzz 3000 cairn_server_core)
cairn_fuzz(rdb_fuzz 2000 cairn_server_core SOURCES transfer/rdb_source.cc transfer/piece.cc transfer/aof_source.cc
           transfer/propagated_forms.cc transfer/definitions.cc transfer/module_indexes.cc)
cairn_fuzz(peer_fuzz 10000 cairn_server_core OpenSSL::Crypto SOURCES net/peer_wire.cc routing/forward/relay.cc
  routing/forward/script_texts.cc cluster/wire/frame_sender.cc
  cluster/wire/peer_frames.cc cluster/wire/range_facts.cc cluster/wire/replica_report.cc cluster/wire/snapshot_frames.cc
  cluster/wire/probe_frames.cc ranges/convergent/values/notes.cc ranges/convergent/values/versioned_row.cc)
cairn_fuzz(http_fuzz 20000 cairn_server_core nlohmann_json::nlohmann_json
  SOURCES http/http_request.cc http/http_guard.cc http/router.cc http/json_schema.cc http/admin_message.cc)

if(NOT CAIRN_FUZZ)
  cairn_add_build(build_fuzzers REST_fuzzers_built ${CMAKE_SOURCE_DIR}/scripts/build fuzz-fixed ${REST_fuzzers})
  cairn_add_build(build_long_fuzzers LONG_fuzzers_built ${CMAKE_SOURCE_DIR}/scripts/build fuzz-fixed ${LONG_fuzzers})
endif()
