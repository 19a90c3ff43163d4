"""A checkout as Git for Windows makes it by default, with core.autocrlf=true."""
import os
import shutil

from harness.cluster import ROOT
from harness.machine import must

# These are all that the Compose file and an image from a package need.
FOLDERS = ("deploy", "scripts")
FILES = (".gitattributes", ".gitignore", ".dockerignore")


def git(repository: str, *words: str) -> str:
    """The settings of the user who runs the test have no effect."""
    environment = {"PATH": os.environ["PATH"], "GIT_CONFIG_GLOBAL": os.devnull, "GIT_CONFIG_NOSYSTEM": "1"}
    return str(must(["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.com", *words], env=environment))


def clone_with_autocrlf(origin: str, checkout: str) -> None:
    """Commits the deployment files of the working tree to a new repository `origin`, and clones that."""
    for folder in FOLDERS:
        shutil.copytree(os.path.join(ROOT, folder), os.path.join(origin, folder))
    for file in FILES:
        shutil.copy(os.path.join(ROOT, file), origin)
    git(origin, "init")
    git(origin, "add", ".")
    git(origin, "commit", "-m", "Add the deployment files")
    git(origin, "clone", "--config", "core.autocrlf=true", ".", checkout)
