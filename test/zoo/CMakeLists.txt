# The compiled cases of a unit test are linked once more, with the libraries that have the planted bugs.
add_library(cairn_chosen_plant OBJECT chosen_plant.cc)
target_link_libraries(cairn_chosen_plant PRIVATE cairn_base_zoo)
function(cairn_zoo_test program library)
  add_executable(${program}_zoo $<TARGET_OBJECTS:${program}>)
  add_dependencies(${program}_zoo ${program})
  target_link_libraries(${program}_zoo PRIVATE cairn_chosen_plant ${library}_zoo cairn_source_tree Catch2::Catch2WithMain)
endfunction()
cairn_zoo_test(test_consensus cairn_consensus)
cairn_zoo_test(test_storage cairn_storage)
cairn_zoo_test(test_server cairn_server_core)

# Each line of cases.txt is a test.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS cases.txt)
file(STRINGS cases.txt plants REGEX "^[^# ]")
foreach(line ${plants})
  separate_arguments(words UNIX_COMMAND "${line}")
  list(POP_FRONT words plant program)
  cairn_add_test(plant_${plant} zoo 1 DEEP NEEDS ${program}_zoo
    COMMAND ${CMAKE_CURRENT_SOURCE_DIR}/finds_plant $<TARGET_FILE:${program}_zoo> ${plant})
endforeach()
