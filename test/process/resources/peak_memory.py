"""The most memory that a process has used."""
import pathlib

MIB = 1 << 20


def peak_mib(node):
    status = pathlib.Path("/proc/%d/status" % node.pid).read_text()
    return int(status.split("VmHWM:")[1].split()[0]) / 1024
