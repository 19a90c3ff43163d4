# How a test is declared to CTest. docs/internals/testing.md lists the labels.
#
# The tests run in two queues side by side. Process tests wait for clocks, and three of them run at a time. All others
# depend on no clock, and get the processor time that the process tests leave.
include(ProcessorCount)
ProcessorCount(processors)
set(CAIRN_TEST_JOBS ${processors} CACHE STRING "How many tests without a clock run at once")
set(CAIRN_BUILD_JOBS ${processors} CACHE STRING "How many compilers run at once when CTest builds the tests")
set(CTEST_RESOURCE_SPEC_FILE ${CMAKE_BINARY_DIR}/test_queues.json)
file(CONFIGURE OUTPUT ${CTEST_RESOURCE_SPEC_FILE} CONTENT [[
{"version": {"major": 1, "minor": 0},
 "local": [{"clusters": [{"id": "0", "slots": 3}], "processors": [{"id": "0", "slots": ${CAIRN_TEST_JOBS}}]}]}
]])
enable_testing()

set(CAIRN_TEST_TIERS LINT SMOKE CI DEEP)

# cairn_add_test(NAME KIND SECONDS [LINT|SMOKE|CI|DEEP] [QUICK] [CLOCKS [ALONE]|PARALLEL] [NEEDS target...] [AFTER fixture]
#                COMMAND word...)
# KIND is a label. SECONDS is about what the test takes; long tests begin first. A test passes if its exit code is 0.
# Without a tier, `scripts/test` and `.ci/run` run it.
#   LINT      `.ci/run` runs it before it builds anything.
#   SMOKE     `scripts/test smoke` runs it too. It needs no program but cairnd.
#   CI        `.ci/run` runs it after `scripts/test`.
#   DEEP      `scripts/test deep` runs it.
#   QUICK     `scripts/test quick` runs it too.
#   CLOCKS    It depends on real clocks, as a process test does. With ALONE, no other one runs beside it.
#   PARALLEL  It uses all processors by itself.
#   NEEDS     CTest builds these targets before the test, together with those of the other tests of its tier.
function(cairn_add_test name kind seconds)
  cmake_parse_arguments(PARSE_ARGV 3 ARG "${CAIRN_TEST_TIERS};QUICK;CLOCKS;ALONE;PARALLEL" "AFTER" "NEEDS;COMMAND")
  if(ARG_UNPARSED_ARGUMENTS OR (ARG_NEEDS AND (ARG_LINT OR ARG_SMOKE)))
    message(FATAL_ERROR "The test ${name} has unknown options, or builds a program in a tier that builds none: ${ARGN}")
  endif()
  set(tier usual)
  set(labels ${kind})
  foreach(option LINT CI DEEP)
    if(ARG_${option})
      string(TOLOWER ${option} tier)
    endif()
  endforeach()
  foreach(option SMOKE QUICK)
    if(ARG_${option})
      string(TOLOWER ${option} label)
      list(APPEND labels ${label})
    endif()
  endforeach()
  list(APPEND labels ${tier})
  if(ARG_NEEDS)
    add_dependencies(${tier}_tests ${ARG_NEEDS})
    list(APPEND ARG_AFTER ${tier}_built)
  endif()
  if(kind STREQUAL "check")
    math(EXPR seconds "${seconds} + 20000")  # These need no build, so they begin even before the builds.
  endif()
  if(ARG_CLOCKS)
    set(queue clusters:1)
    if(ARG_ALONE)
      set(queue clusters:3)
    endif()
    set(limit 900)
  else()
    set(queue processors:1)
    if(ARG_PARALLEL)
      set(queue processors:${CAIRN_TEST_JOBS})
    endif()
    set(limit 3600)  # It may wait long for the processor, so when_idle also limits its processor time.
    if(CAIRN_SANITIZE)  # The unit tests take up to 40 times as long, which is more than when_idle allows.
      set(limit 10800)
    else()
      list(PREPEND ARG_COMMAND ${CMAKE_SOURCE_DIR}/test/support/when_idle)
    endif()
  endif()
  add_test(NAME ${name} COMMAND ${CMAKE_SOURCE_DIR}/test/support/record ${name} ${ARG_COMMAND}
    WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES LABELS "${labels}" COST ${seconds} RESOURCE_GROUPS ${queue} TIMEOUT ${limit}
    FIXTURES_REQUIRED "${ARG_AFTER}")
endfunction()

# cairn_add_build(NAME FIXTURE word...)
# A build that CTest runs before the tests of the fixture, while the process tests have already begun.
function(cairn_add_build name fixture)
  add_test(NAME ${name} COMMAND ${CMAKE_SOURCE_DIR}/test/support/record ${name}
    ${CMAKE_SOURCE_DIR}/test/support/when_idle ${ARGN} WORKING_DIRECTORY ${CMAKE_SOURCE_DIR})
  set_tests_properties(${name} PROPERTIES LABELS build COST 10000 RESOURCE_GROUPS processors:${CAIRN_TEST_JOBS}
    TIMEOUT 3600 FIXTURES_SETUP ${fixture})
endfunction()

foreach(tier usual ci deep)
  add_custom_target(${tier}_tests)
  cairn_add_build(build_${tier}_tests ${tier}_built
    ${CMAKE_COMMAND} --build ${CMAKE_BINARY_DIR} -j ${CAIRN_BUILD_JOBS} --target ${tier}_tests)
endforeach()

# cairn_test(NAME FOLDER SECONDS library... [CLOCKS] [UNITS "folder..."...])
# A program of Catch2 out of every *.cc in and below the folder.
function(cairn_test name folder seconds)
  cmake_parse_arguments(ARG CLOCKS "" UNITS ${ARGN})
  file(GLOB_RECURSE sources CONFIGURE_DEPENDS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/*.cc)
  add_executable(${name} ${sources})
  target_link_libraries(${name} PRIVATE ${ARG_UNPARSED_ARGUMENTS} cairn_source_tree cairn_catch)
  target_compile_definitions(${name} PRIVATE CATCH_CONFIG_FAST_COMPILE)  # An exception ends its case, not only its check.
  cairn_cold(${name})  # optimizing the assertions takes longer than running them
  cairn_unity(${name} ${ARG_UNITS})
  set(options QUICK)
  if(ARG_CLOCKS)
    list(APPEND options CLOCKS)
  endif()
  cairn_add_test(${name} unit ${seconds} ${options} NEEDS ${name} COMMAND $<TARGET_FILE:${name}>)
endfunction()
