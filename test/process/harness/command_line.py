"""Runs one command of `cairnd` to its end, and checks how it ends."""
import subprocess

from harness.cluster import BINARY, expect


def run_cairnd(*words, code=0, says="", binary=BINARY, timeout=600, **more):
    """Expects the exit code `code`, unless that is None, and `says` in the output. `more` goes to subprocess.run."""
    words = list(map(str, words))
    done = subprocess.run([binary, *words], capture_output=True, text=True, timeout=timeout, stdin=subprocess.DEVNULL, **more)
    text = done.stdout + done.stderr
    expect(code in (None, done.returncode) and says in text, "cairnd %s ends with %d: %s" % (" ".join(words), done.returncode, text[-600:]))
    return done


def cairnd(*words, **choices):
    """Returns all that the command has printed."""
    done = run_cairnd(*words, **choices)
    return done.stdout + done.stderr


def cairnd_at(node, *words, code=0, **variables):
    """Runs in the node's directory and asks its admin port. The environment has nothing else but `variables`."""
    return cairnd(*words, code=code, timeout=60, cwd=node.directory, env={"CAIRN_ADDRESS": "127.0.0.1:%d" % node.admin, **variables})
