#!/usr/bin/env python3
"""kill -9 of the node that leads a key's range, under load, again and again.

Prints the acknowledged writes a second around each kill, and the time until writes to every range of the killed node
succeed again through the others. Nothing acknowledged may be lost, no read may be stale."""

from failover_rounds import rounds
from harness.runner import Runner


def main():
    runner = Runner(__doc__)
    count = runner.rounds(3, 20)
    runner.check("failover", lambda w: rounds(w, count))
    runner.finish()


if __name__ == "__main__":
    main()
