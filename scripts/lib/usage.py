"""--help for the scripts that need no argparse."""

import sys


def check_usage(valid: bool) -> None:
    """Prints the script's docstring and exits, if the user asks for it or the arguments are not valid."""
    asked = sys.argv[1:2] in (["-h"], ["--help"])
    if asked or not valid:
        print(str(sys.modules["__main__"].__doc__).strip(), file=sys.stdout if asked else sys.stderr)
        sys.exit(0 if asked else 2)
