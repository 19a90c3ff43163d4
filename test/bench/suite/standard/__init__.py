"""The sections that a plain scripts/bench runs, and whose tables --write puts into the manual."""
