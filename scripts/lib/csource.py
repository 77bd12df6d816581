"""What the check scripts share: finding C files, and seeing a C file without its comments."""

import os
import re
import sys

from usage import check_usage

FOLDERS = ("base", "consensus", "proto", "net", "kv", "tools", "lab", "tests")
NOT_CODE = re.compile(r"""/\*.*?\*/|//[^\n]*|"(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'""", re.S)


def root_of(argv):
    """The tree to check: the first argument, or the checkout the script is in."""
    if len(argv) > 1:
        check_usage(os.path.isdir(argv[1]))
        return os.path.abspath(argv[1])
    return os.path.dirname(os.path.dirname(os.path.abspath(argv[0])))


def files(root, folders, extensions):
    """Paths, relative to root and sorted, of the files below these folders with these extensions."""
    found = []
    for folder in folders:
        for place, below, names in os.walk(os.path.join(root, folder)):
            below[:] = [f for f in below if not f.startswith(".") and f != "corpus"]
            for name in names:
                if os.path.splitext(name)[1] in extensions:
                    found.append(os.path.relpath(os.path.join(place, name), root))
    return sorted(found)


def c_files(root):
    return files(root, FOLDERS, (".c", ".h"))


def read(root, path):
    with open(os.path.join(root, path), encoding="utf-8") as f:
        return f.read()


def split(text):
    """Returns (code, comments, line_comments): the text with comments, and the contents of strings
    and characters, replaced by blanks; the text with everything but comments replaced by blanks;
    and the offsets of // comments. Newlines stay, so line numbers are those of the file."""
    code, comments, line_comments, end = [], [], [], 0
    for found in NOT_CODE.finditer(text):
        before, piece = text[end:found.start()], found[0]
        if piece[0] == "/":
            code += before, blank(piece)
            comments += blank(before), piece
        else:
            code += before, piece[0], blank(piece[1:-1]), piece[-1]
            comments.append(blank(before + piece))
        if piece.startswith("//"):
            line_comments.append(found.start())
        end = found.end()
    return "".join(code) + text[end:], "".join(comments) + blank(text[end:]), line_comments


def blank(text):
    return "\n".join([" " * len(line) for line in text.split("\n")])


def line_of(text, offset):
    return text.count("\n", 0, offset) + 1


class Report:
    """Collects violations, prints them as file:line: rule, and ends the script."""

    def __init__(self):
        self.count = 0

    def fail(self, path, line, rule):
        print(f"{path}:{line}: {rule}")
        self.count += 1

    def end(self, files):
        print(f"{files} files checked, {self.count} violations")
        sys.exit(1 if self.count else 0)
