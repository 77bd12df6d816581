#!/bin/sh
# Every story of test_members.py under every engine, with up to seven voters.
# run-tests: long
LONG=1 exec python3 "$(dirname "$0")/test_members.py"
