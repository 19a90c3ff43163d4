cairn_library(cairn_config DIRS . DEPS cairn_base cairn_storage cairn_consensus cairn_sharding LIBS yaml-cpp)
if(TARGET cairn_config_common)
  cairn_cold(cairn_config_common)
endif()
