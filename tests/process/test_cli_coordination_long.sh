#!/bin/sh
# The cases of test_cli_coordination.py that wait for time-outs.
# run-tests: long
LONG=1 exec python3 "$(dirname "$0")/test_cli_coordination.py"
