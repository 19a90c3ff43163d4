cairn_library(cairn_base DIRS . LIBS cairn::xxhash ZOO)
