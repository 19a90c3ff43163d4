# The simulator links the production objects of storage, consensus, sharding and the core of server.
file(GLOB_RECURSE parts CONFIGURE_DEPENDS *.cc)
list(FILTER parts EXCLUDE REGEX "/(main|check_lists|[a-z_]*_test)\\.cc$")
# Every event of a run passes through these files, so they are optimized like the nodes.
file(GLOB engine invariants.cc network.cc sim_node.cc world.cc)
list(REMOVE_ITEM parts ${engine})
add_library(cairn_sim_engine OBJECT ${engine} ${CMAKE_SOURCE_DIR}/server/net/peer_wire.cc)
target_compile_definitions(cairn_sim_engine PRIVATE CAIRN_WITHOUT_PLANTS=1)
target_link_libraries(cairn_sim_engine PRIVATE cairn_server_core)
cairn_unity(cairn_sim_engine)
add_library(cairn_sim_parts OBJECT ${parts})
target_compile_definitions(cairn_sim_parts PRIVATE CAIRN_WITHOUT_PLANTS=1)
cairn_cold(cairn_sim_parts)
target_compile_options(cairn_sim_parts PRIVATE -O1)  # most of its time goes into the nodes
target_link_libraries(cairn_sim_parts PRIVATE cairn_server_core)
cairn_unity(cairn_sim_parts "crossing harness" "stays steady" "zones links" "directed backups traces sizes")
# The linker takes the first copy of an inline function. As an archive that comes last, the less optimized parts supply
# none to the nodes.
add_library(cairn_sim_workloads STATIC $<TARGET_OBJECTS:cairn_sim_parts>)
add_executable(cairn-sim $<TARGET_OBJECTS:cairn_sim_engine> main.cc)
cairn_link_node(cairn-sim cairn_fake_disks "$<LINK_GROUP:RESCAN,cairn_server_core,cairn_sim_workloads>" OpenSSL::Crypto)
add_executable(cairn-sim-zoo main.cc $<TARGET_OBJECTS:cairn_sim_engine> $<TARGET_OBJECTS:cairn_sim_parts>)
target_link_libraries(cairn-sim-zoo PRIVATE cairn_fake_disks cairn_server_core_zoo OpenSSL::Crypto)
if(TARGET cairn::jemalloc)
  target_link_libraries(cairn-sim-zoo PRIVATE cairn::jemalloc)
endif()
add_library(cairn_list_checker OBJECT transactions/list_checker.cc transactions/dependency_graph.cc transactions/history.cc)
target_link_libraries(cairn_list_checker PRIVATE cairn_base)
cairn_unity(cairn_list_checker)
add_executable(cairn-check-lists check_lists.cc)
target_link_libraries(cairn-check-lists PRIVATE cairn_list_checker cairn_base)
if(Catch2_FOUND)
  add_executable(test_checker checker_test.cc checker.cc list_checker_test.cc)
  set_source_files_properties(checker_test.cc list_checker_test.cc PROPERTIES COMPILE_OPTIONS -Og)
  target_link_libraries(test_checker PRIVATE cairn_list_checker cairn_base cairn_catch)
  cairn_add_test(test_checker unit 2 QUICK NEEDS test_checker COMMAND $<TARGET_FILE:test_checker>)
endif()

# cairn_lives(NAME SECONDS [QUICK|DEEP] FLAGS flag...)
function(cairn_lives name seconds)
  cmake_parse_arguments(PARSE_ARGV 2 ARG "" "" FLAGS)
  cairn_add_test(lives_${name} sim ${seconds} ${ARG_UNPARSED_ARGUMENTS} NEEDS cairn-sim
    COMMAND $<TARGET_FILE:cairn-sim> ${ARG_FLAGS})
endfunction()

# cairn_seeds(MODE FIRST LAST SECONDS [QUICK|DEEP])
function(cairn_seeds mode first last seconds)
  cairn_lives(${mode}_${first}_${last} ${seconds} ${ARGN} FLAGS --mode ${mode} --seeds ${first}..${last})
endfunction()

# `scripts/test` plays each directed scenario twice, and has a few runs of each mode.
cairn_add_test(lives_directed sim 8 QUICK NEEDS cairn-sim COMMAND bash -c
  [["$0" --mode directed --seeds "1..$((2 * $("$0" --scenario list | wc -l)))"]] $<TARGET_FILE:cairn-sim>)
cairn_seeds(mix 1 4 8 QUICK)
cairn_seeds(crossing 166 169 12 QUICK)
cairn_seeds(traces 1 20 2 QUICK)
cairn_seeds(backups 1 12 3 QUICK)
cairn_seeds(stays 1 6 4 QUICK)
cairn_seeds(steady 1 1 2)
cairn_seeds(zones 4 6 3 QUICK)
cairn_seeds(links 1 18 3 QUICK)
foreach(mode multipaxos zab durability quorum sites series transactions addresses)
  cairn_seeds(${mode} 1 2 3 QUICK)
endforeach()
foreach(mode keyspaces feed indexes cuts moves)
  cairn_seeds(${mode} 1 1 4 QUICK)
endforeach()
cairn_seeds(one-slot 1 1 4)
cairn_lives(resting_1_1 2 FLAGS --resting --seeds 1..1)

cairn_seeds(mix 5 104 190 DEEP)  # A test with 100 runs fails unless every kind of fault has struck.
cairn_seeds(mix 105 157 100 DEEP)
cairn_seeds(mix 158 210 100 DEEP)
cairn_seeds(crossing 1 165 500 DEEP)  # These must give every pair of values a verdict, so they are one test.
cairn_seeds(crossing 170 180 35 DEEP)
cairn_seeds(directed 101 300 25 DEEP)
cairn_lives(outages 10 DEEP FLAGS --mode directed --scenario outcomes-outlast-an-outage --seeds 1..20)
cairn_seeds(backups 13 100 20 DEEP)
cairn_seeds(steady 2 12 30 DEEP)
cairn_seeds(zones 7 100 60 DEEP)
cairn_seeds(links 19 516 60 DEEP)
cairn_lives(zones_behind_narrow_link 30 DEEP FLAGS --mode zones --seeds 2027101021..2027101061 --only nodes=2+2
  --only "incident=narrow link")
cairn_lives(script_behind_split 2 FLAGS --mode transactions --seeds 2801080005)
cairn_lives(relay_beside_flapping_link 2 FLAGS --mode transactions --seeds 2801080350)
cairn_lives(rows_without_log 2 FLAGS --mode moves --seeds 3109400419 --only across-keyspaces=yes)
cairn_lives(order_behind_missed_switch 2 FLAGS --mode moves --seeds 3109400257 --only across-keyspaces=yes)
cairn_lives(entries_behind_system_snapshot 2 DEEP FLAGS --mode moves --seeds 270104024)
# Synchronous writes go on after a change of the metadata, although the leader of the system range is cut off from the standby.
foreach(change prefix-rule deletion new-keyspace)
  cairn_lives(promotion_after_${change} 4 DEEP FLAGS --mode zones --seeds 1..8 --only late-change=${change} --only nodes=2+2
    --only replicas=4 --only incident=none --expect writes-after-a-late-change)
endforeach()
cairn_lives(promotion_after_switch 8 DEEP FLAGS --mode zones --seeds 1..16 --only late-change=switch --only incident=none
  --expect key-move-that-has-switched)
cairn_lives(promotion_during_blocked_split 2 DEEP FLAGS --mode zones --seeds 270105174)
cairn_seeds(stays 7 66 45 DEEP)
cairn_seeds(keyspaces 2 41 150 DEEP)
cairn_seeds(feed 2 20 60 DEEP)
cairn_seeds(moves 2 40 120 DEEP)
foreach(mode multipaxos zab durability quorum sites series transactions addresses)
  cairn_seeds(${mode} 3 20 30 DEEP)
endforeach()
foreach(mode indexes cuts)
  cairn_seeds(${mode} 2 8 30 DEEP)
endforeach()
cairn_lives(resting_2_10 20 DEEP FLAGS --resting --seeds 2..10)
cairn_lives(gathered_leaders 8 DEEP FLAGS --mode stays --seeds 1..6 --fault crash-loop --only gathers=yes --only idle=no
  --only protocol=raft --expect leaders-together)
cairn_lives(stays_resting 6 DEEP FLAGS --mode stays --resting --seeds 67..76)
cairn_add_test(sizes sim 5 DEEP NEEDS cairn-sim COMMAND $<TARGET_FILE:cairn-sim> --sizes 10,30 --ranges-per-node 2)

# These runs are aimed at situations that once showed a bug. --expect fails a test that no longer reaches its situation.
#
# A move sends a flush at the level LOCAL to another site.
cairn_lives(local_flush_after_move 5 DEEP FLAGS --mode crossing --seeds 1..4 --only protocol=sites --only meanwhile=move
  --only level=LOCAL --only command=FLUSHDB --only form=alone --only door=another-node
  --expect local-flush-in-another-site)
# A split multiplies the requests of workers that wait at two queues.
cairn_lives(split_beside_workers 6 DEEP FLAGS --mode steady --seeds 1..2 --only clients=two-nodes --only protocol=raft
  --only splits=yes --only workers=yes --expect split-beside-blocked-workers)
# A narrow link looks healthy as soon as a relay carries its load.
cairn_lives(narrow_link_between_sites 15 DEEP FLAGS --mode stays --seeds 1..4 --fault narrow,wrong-clock --only scope=link
  --only protocol=sites --expect backlog-on-a-narrow-link)
# A site whose nodes reach only each other, and that only late, must not call itself ready.
cairn_lives(slow_isolated_site 10 DEEP FLAGS --mode stays --seeds 1..12 --fault stalled,starved --only scope=node
  --only protocol=sites --only idle=no --expect own-status-under-stalled)
# A node that loses packets hears of only one of the blocked connections of another node.
cairn_lives(lossy_node_with_partial_news 6 DEEP FLAGS --mode stays --seeds 1..4 --fault node-channel,lossy --only idle=no
  --expect own-status-under-lossy)
# Each process of a node in a crash loop has to judge an unhealthy node anew, before it blames a clock or a link, and
# before it sends a write that has no receipt.
foreach(protocol raft sites)
  foreach(fault data-delay lossy)
    cairn_lives(crash_loop_${protocol}_${fault} 4 DEEP FLAGS --mode stays --seeds 1..3 --fault crash-loop,${fault}
      --only scope=node --only protocol=${protocol} --only idle=no --expect own-status-under-crash-loop)
  endforeach()
endforeach()
# What is bad for all nodes alike blames nobody, and moves no leader.
foreach(condition all-pausing all-jittery all-far-and-full)
  cairn_lives(${condition} 5 DEEP FLAGS --mode stays --seeds 1..4 --fault ${condition} --expect ${condition})
endforeach()
# Behind full links, the clients of a zone without leaders get no replies. The status has to say so.
cairn_lives(full_links_to_leaders 5 DEEP FLAGS --mode stays --seeds 5..10 --fault all-far-and-full --expect lasting-refusals)
foreach(protocol raft sites)
  cairn_lives(flapping_node_${protocol} 4 DEEP FLAGS --mode stays --seeds 1..3 --fault flapping --only idle=no
    --only protocol=${protocol} --expect own-status-under-flapping)
endforeach()
foreach(refusal abandoned-import stalled-restore paused-clients full-keyspace lost-majority all-disks-full)
  cairn_lives(${refusal} 3 DEEP FLAGS --mode stays --seeds 1..4 --fault ${refusal} --expect "(lasting refusals)")
endforeach()
cairn_lives(stalled_compactions 4 DEEP FLAGS --mode stays --seeds 1..2 --fault stalled-compactions
  --expect own-status-under-stalled-compactions)

# Two programs must give a seed the same run. That shows determinism, and that an injected bug does nothing while it is off.
cairn_add_test(same_lives determinism 60 DEEP NEEDS cairn-sim cairn-sim-zoo
  COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/same_lives 1..30 $<TARGET_FILE:cairn-sim> $<TARGET_FILE:cairn-sim-zoo>)

# Each line of zoo.txt is a test.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS zoo.txt)
file(STRINGS zoo.txt plants REGEX "^[^# ]")
foreach(line ${plants})
  separate_arguments(words UNIX_COMMAND "${line}")
  list(GET words 0 plant)
  if(TEST plant_${plant})  # A bug may have to be found in several modes.
    list(GET words 1 mode)
    string(APPEND plant _${mode})
  endif()
  cairn_add_test(plant_${plant} zoo 5 DEEP NEEDS cairn-sim-zoo
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/search_for_bug $<TARGET_FILE:cairn-sim-zoo> ${words})
endforeach()
cairn_add_test(every_plant_has_a_test zoo 1 DEEP NEEDS cairn-sim-zoo COMMAND bash -c
  [[diff <("$0" --plant list | sort) <(awk '/^[^# ]/ { print $1 }' test/sim/zoo.txt test/zoo/cases.txt | sort -u)]] $<TARGET_FILE:cairn-sim-zoo>)
