"""The code that tests with real nodes share. Each folder with scripts has a symbolic link to this package, so a script runs alone."""
