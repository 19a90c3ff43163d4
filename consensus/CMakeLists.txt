cairn_library(cairn_consensus DIRS . leader raft multipaxos zab convergent DEPS cairn_base ZOO PLANTED ".*")
