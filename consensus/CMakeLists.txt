cairn_library(cairn_consensus DIRS . raft DEPS cairn_base ZOO PLANTED ".*")
