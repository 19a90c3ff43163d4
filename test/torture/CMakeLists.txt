# Random histories of the storage engine with power cuts: a few of them as a test, as many as one likes by cairn-torture.
add_library(cairn_histories STATIC tablet_history.cc reshape_history.cc thread_history.cc log_history.cc)
target_link_libraries(cairn_histories PUBLIC cairn_storage PRIVATE cairn_fake_disks)
cairn_cold(cairn_histories)  # most of its time goes into the engine
cairn_unity(cairn_histories)
add_executable(cairn-torture main.cc)
target_link_libraries(cairn-torture PRIVATE cairn_histories)
if(Catch2_FOUND)
  add_executable(test_torture history_test.cc)
  target_link_libraries(test_torture PRIVATE cairn_histories cairn_catch)
  set(cases)
  if(CAIRN_SANITIZE STREQUAL "thread")
    set(cases "*real threads")  # The other cases have one thread.
  endif()
  cairn_add_test(test_torture unit 20 QUICK NEEDS test_torture COMMAND $<TARGET_FILE:test_torture> ${cases})
endif()
add_dependencies(deep_tests cairn-torture)  # No test runs it, but it must compile.
