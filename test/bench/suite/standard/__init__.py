"""The sections that a plain scripts/bench runs, and most of whose tables --write puts into the manual."""
