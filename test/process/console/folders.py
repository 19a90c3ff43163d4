"""Lets a script import the modules of all folders of test/process that have this file. Its copies are equal."""
import sys
from pathlib import Path

sys.path[:0] = sorted(str(copy.parent) for copy in Path(__file__).resolve().parents[1].glob("*/folders.py"))
