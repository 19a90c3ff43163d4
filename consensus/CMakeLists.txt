cairn_library(cairn_consensus DIRS . leader raft multipaxos zab DEPS cairn_base ZOO PLANTED ".*")
