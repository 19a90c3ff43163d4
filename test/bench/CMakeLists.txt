# Measurements that print CSV; nothing of this is in the daemon.
add_executable(cairn-bench main.cc compaction_tablets.cc engine.cc engine_before.cc engine_cairn.cc engine_cell.cc engine_kinds.cc engine_memory.cc
  engine_report.cc engine_statistics.cc engine_workloads.cc machine_gaps.cc series_codecs.cc strategy_switch.cc tablets.cc
  ${CMAKE_SOURCE_DIR}/server/runtime/background_pool.cc ${CMAKE_SOURCE_DIR}/server/runtime/cpu_pace.cc
  ${CMAKE_SOURCE_DIR}/server/runtime/control_groups.cc ${CMAKE_SOURCE_DIR}/server/runtime/polled_reads.cc
  ${CMAKE_SOURCE_DIR}/server/runtime/uring_reads.cc)
add_library(cairn_growth OBJECT growth.cc growth_keys.cc growth_node.cc ../sim/crossing/command.cc ../sim/crossing/command_draw.cc
  ../sim/harness/reply.cc)
cairn_cold(cairn_growth)
target_compile_options(cairn_growth PRIVATE -O1)  # most of its time goes into the node
target_link_libraries(cairn_growth PRIVATE cairn_server_core)
cairn_unity(cairn_growth)
cairn_link_node(cairn-bench cairn_growth cairn_fake_disks cairn_server_core cairn::uring OpenSSL::Crypto)
# What the engine is compared with. Both libraries are linked into this program only.
foreach(peer rocksdb leveldb)
  string(TOUPPER ${peer} upper)
  find_library(CAIRN_${upper} ${peer})
  find_path(CAIRN_${upper}_INCLUDE ${peer}/db.h)
  if(CAIRN_${upper} AND CAIRN_${upper}_INCLUDE)
    target_sources(cairn-bench PRIVATE engine_${peer}.cc)
    target_compile_definitions(cairn-bench PRIVATE CAIRN_BENCH_${upper}=1)
    target_include_directories(cairn-bench SYSTEM PRIVATE ${CAIRN_${upper}_INCLUDE})
    target_link_libraries(cairn-bench PRIVATE ${CAIRN_${upper}})
  else()
    message(STATUS "cairn-bench engine is built without ${peer}: lib${peer}-dev is not installed")
  endif()
endforeach()
cairn_unity(cairn-bench)
set_source_files_properties(engine_cairn.cc engine_leveldb.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)  # private names collide
cairn_add_test(growth growth 60 DEEP NEEDS cairn-bench COMMAND $<TARGET_FILE:cairn-bench> growth --items=1000 --forms=2)
add_executable(cairn-planner-bench planner.cc planner_steps.cc)
cairn_link_node(cairn-planner-bench cairn_server_core)
if(NOT CAIRN_SANITIZE)  # which has its own operator new
  add_executable(cairn-counts counts/counted_nodes.cc counts/main.cc counts/meter.cc)
  cairn_link_node(cairn-counts cairn_fake_disks cairn_server_core)
  cairn_unity(cairn-counts)
  set_source_files_properties(counts/meter.cc PROPERTIES SKIP_UNITY_BUILD_INCLUSION ON)  # so that none of it is inlined
  cairn_add_test(counts counts 3 DEEP NEEDS cairn-counts COMMAND ${CMAKE_SOURCE_DIR}/scripts/bench counts --no-build
    --no-instructions --results ${CMAKE_BINARY_DIR}/Testing/bench)
endif()
add_executable(cairn-client-load client_load.cc)
target_link_libraries(cairn-client-load PRIVATE cairn_server_core OpenSSL::SSL)
add_dependencies(deep_tests cairn-planner-bench cairn-client-load)  # No test runs these, but they must compile.
