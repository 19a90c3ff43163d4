# The simulator links the production objects of storage, consensus, sharding and the core of server.
file(GLOB_RECURSE parts CONFIGURE_DEPENDS *.cc)
list(FILTER parts EXCLUDE REGEX "/(main|check_lists|[a-z_]*_test)\\.cc$")
add_library(cairn_sim_parts OBJECT ${parts} ${CMAKE_SOURCE_DIR}/server/net/peer_wire.cc)
target_compile_definitions(cairn_sim_parts PRIVATE CAIRN_WITHOUT_PLANTS=1)
target_compile_options(cairn_sim_parts PRIVATE -O1)  # most of its time goes into the nodes
target_link_libraries(cairn_sim_parts PRIVATE cairn_server_core)
cairn_unity(cairn_sim_parts crossing stays)
add_executable(cairn-sim main.cc $<TARGET_OBJECTS:cairn_sim_parts>)
cairn_link_node(cairn-sim cairn_server_core OpenSSL::Crypto)
add_executable(cairn-sim-zoo main.cc $<TARGET_OBJECTS:cairn_sim_parts>)
target_link_libraries(cairn-sim-zoo PRIVATE cairn_server_core_zoo OpenSSL::Crypto)
if(JEMALLOC_FOUND AND NOT CAIRN_SANITIZE)
  target_link_libraries(cairn-sim-zoo PRIVATE PkgConfig::JEMALLOC)
endif()
add_library(cairn_list_checker OBJECT transactions/list_checker.cc transactions/dependency_graph.cc transactions/history.cc)
target_link_libraries(cairn_list_checker PRIVATE cairn_base)
cairn_unity(cairn_list_checker)
add_executable(cairn-check-lists check_lists.cc)
target_link_libraries(cairn-check-lists PRIVATE cairn_list_checker cairn_base)
if(Catch2_FOUND)
  add_executable(test_checker checker_test.cc checker.cc list_checker_test.cc)
  set_source_files_properties(checker_test.cc list_checker_test.cc PROPERTIES COMPILE_OPTIONS -Og)
  target_link_libraries(test_checker PRIVATE cairn_list_checker cairn_base Catch2::Catch2WithMain)
  cairn_add_test(test_checker unit 2 QUICK NEEDS test_checker COMMAND $<TARGET_FILE:test_checker>)
endif()

# cairn_lives(MODE FIRST LAST SECONDS [QUICK|DEEP|DEEP])
function(cairn_lives mode first last seconds)
  cairn_add_test(lives_${mode}_${first}_${last} sim ${seconds} ${ARGN} NEEDS cairn-sim
    COMMAND $<TARGET_FILE:cairn-sim> --mode ${mode} --seeds ${first}..${last})
endfunction()

cairn_lives(mix 1 10 10 QUICK)
cairn_lives(mix 11 70 60 DEEP)
cairn_lives(mix 11 210 200 DEEP)  # 200 lives in one run must meet every kind of fault.
cairn_lives(crossing 166 180 10 QUICK)
cairn_lives(crossing 1 165 150)  # These must give every pair of values a verdict.
cairn_lives(crossing 363100200 363100200 1)  # A move sends a FLUSHDB at the level LOCAL to another site.
cairn_lives(directed 1 104 8 QUICK)
cairn_lives(traces 1 20 2 QUICK)
cairn_lives(backups 1 12 3 QUICK)
cairn_lives(backups 13 100 20 DEEP)
cairn_lives(steady 1 12 20 DEEP)
cairn_lives(steady 25 25 3 DEEP)  # A split multiplies the looks of workers that wait at two queues.
cairn_lives(stays 1 6 3 QUICK)
cairn_lives(stays 7 66 30 DEEP)
cairn_lives(stays 311400076 311400076 2 DEEP)  # A narrow link in `sites` looks well once a relay has its load.
cairn_lives(stays 321400185 321400185 2 DEEP)  # A lossy node hears of only one of the blocked connections of another.
cairn_lives(stays 321400719 321400719 2 DEEP)  # Each life of a node in a crash loop meets a node that is slow already.
cairn_lives(transactions 341200155 341200155 4 DEEP)  # Only a learner has the newest entry of a range.
cairn_lives(keyspaces 1 2 3 QUICK)
cairn_lives(keyspaces 3 41 40 DEEP)
foreach(mode multipaxos zab durability quorum sites series transactions addresses feed)
  cairn_lives(${mode} 1 2 3 QUICK)
  cairn_lives(${mode} 3 20 20 DEEP)
endforeach()
foreach(mode indexes cuts)
  cairn_lives(${mode} 1 1 3 QUICK)
  cairn_lives(${mode} 2 8 20 DEEP)
endforeach()

cairn_add_test(lives_resting sim 10 DEEP NEEDS cairn-sim COMMAND $<TARGET_FILE:cairn-sim> --resting --seeds 1..10)
cairn_add_test(lives_stays_resting sim 6 DEEP NEEDS cairn-sim
  COMMAND $<TARGET_FILE:cairn-sim> --mode stays --resting --seeds 67..76)
# Each life of a node in a crash loop has to judge an ill node anew.
cairn_add_test(lives_stays_new_life_clocks sim 2 DEEP NEEDS cairn-sim
  COMMAND $<TARGET_FILE:cairn-sim> --mode stays --fault crash-loop,data-delay --seeds 19..19)
cairn_add_test(lives_stays_new_life_blame sim 3 DEEP NEEDS cairn-sim
  COMMAND $<TARGET_FILE:cairn-sim> --mode stays --fault crash-loop,lossy --seeds 1042..1043)
cairn_add_test(sizes sim 5 DEEP NEEDS cairn-sim COMMAND $<TARGET_FILE:cairn-sim> --sizes 10,30 --ranges-per-node 2)

set(same_lives ${CMAKE_CURRENT_SOURCE_DIR}/same_lives)
cairn_add_test(same_lives_twice determinism 60 DEEP NEEDS cairn-sim
  COMMAND ${same_lives} 1..30 $<TARGET_FILE:cairn-sim> $<TARGET_FILE:cairn-sim>)
cairn_add_test(same_lives_in_zoo determinism 40 DEEP NEEDS cairn-sim cairn-sim-zoo
  COMMAND ${same_lives} 1..20 $<TARGET_FILE:cairn-sim> $<TARGET_FILE:cairn-sim-zoo>)

# Each line of zoo.txt is a test, which passes if a life with that planted bug has a violation.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS zoo.txt)
file(STRINGS zoo.txt plants REGEX "^[^# ]")
foreach(line ${plants})
  separate_arguments(words UNIX_COMMAND "${line} mix")
  list(POP_FRONT words plant seeds mode)
  cairn_add_test(plant_${plant} zoo 2 DEEP NEEDS cairn-sim-zoo
    COMMAND $<TARGET_FILE:cairn-sim-zoo> --plant ${plant} --seeds ${seeds} --mode ${mode})
  set_tests_properties(plant_${plant} PROPERTIES PASS_REGULAR_EXPRESSION "(^|\n)violation seed=")
endforeach()
cairn_add_test(plants_have_seeds zoo 1 DEEP NEEDS cairn-sim-zoo COMMAND bash -c
  [[diff <("$0" --plant list | sort) <(awk '/^[^# ]/ { print $1 }' test/sim/zoo.txt test/zoo/cases.txt | sort)]] $<TARGET_FILE:cairn-sim-zoo>)
