cairn_library(cairn_consensus DIRS . DEPS cairn_base ZOO)
