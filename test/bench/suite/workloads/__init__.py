"""Ordinary application workloads, and the CPU time that they cost Cairn compared with Redis."""
