#!/bin/sh
# Every row and curve of scripts/bench, with tiny sizes.
# run-tests: long
LONG=1 exec python3 "$(dirname "$0")/test_bench.py" prints_its_rows
