"""Finds the batches in the log of a stopped node, by `cairnd dump log`."""
import collections
import glob
import os
import re
import subprocess

Batch = collections.namedtuple("Batch", "path offset length")


def log_batches(node):
    """Returns the batches that recovery needs, oldest first."""
    batches, oldest = [], 0
    for path in sorted(glob.glob(os.path.join(node.directory, "data", "log", "0", "*.log"))):
        text = subprocess.run([node.binary, "dump", "log", path], capture_output=True, text=True, check=False).stdout
        for offset, length, needed in re.findall(r"^batch \d+ offset (\d+) bytes (\d+) .* oldest (\d+)$", text, re.M):
            batches.append(Batch(path, int(offset), int(length)))
            oldest = int(needed)
    return [batch for batch in batches if int(os.path.basename(batch.path)[:-4]) >= oldest]
