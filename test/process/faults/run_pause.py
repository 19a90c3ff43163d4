#!/usr/bin/env python3
"""SIGSTOP of a leader for 5 s, then SIGCONT, under load.

While it is stopped, reads of its ranges' keys are sent to it all the time; they wait in its sockets while others write
those keys, and none of them may be answered with what the stopped node remembers."""

from harness.runner import Runner
from pause_rounds import rounds


def main():
    runner = Runner(__doc__)
    count = runner.rounds(1, 10)
    runner.check("pause", lambda w: rounds(w, count))
    runner.finish()


if __name__ == "__main__":
    main()
