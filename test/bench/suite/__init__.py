"""The code of scripts/bench."""
import folders  # noqa: F401  # The suite uses modules of the process tests.
