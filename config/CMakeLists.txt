cairn_library(cairn_config DIRS . COLD . DEPS cairn_base cairn_storage cairn_consensus cairn_sharding LIBS cairn::yaml cairn::utf8proc)
