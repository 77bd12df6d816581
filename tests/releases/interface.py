#!/usr/bin/env python3
"""Finds out what a built checkout of Synod offers to its users' scripts and programs.

    tests/releases/interface.py CHECKOUT >> tests/releases/interface.txt

The output names the release, and then lists the items that no earlier release had. Each line is a
kind, followed by one item of that kind. test_interface.py checks that the present build still has
every item in the file.

Most kinds are listed by asking the programs. For settings, routes and fault scripts, the checkout
only supplies candidates, and an item counts if the programs accept it.
"""

import contextlib
import http.client
import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "support/python"))
from synod_cluster import OK, PATIENCE, Cluster, wait_for

TXN = 'mod("a") > "0"\n\nput t 1 --prev-kv\nget a\ndel b --prev-kv\n\n'

# These run in this order, with `-w json`, against one node. A release skips those that it lacks.
# The last `hash` writes the state to the disk, so that a dump finds all of it.
CLIENT_COMMANDS = """
    put a 1; put a 2 --prev-kv; put b 1; get a --prefix; get a z --limit 1; txn; del t --prev-kv; compact 3;
    revert a --revision 3; export; import /dev/null; ls;
    status; members; member list; member add --dry-run --learner --peer 127.0.0.1:1 --client 127.0.0.1:2;
    member update n1 --name m1; why; log; hash; defrag; alarm list; alarm disarm;
    lease grant 600; put held 1 --lease LEASE; get held; lease ttl LEASE --keys; lease list;
    lease keep-alive LEASE --once; lease revoke LEASE;
    cluster init; cluster format; cluster engine multipaxos; cluster renew; snapshot save SNAPSHOT;
    user add u:pw; role add r; role grant-permission r readwrite a z; user grant-role u r; user get u; user list;
    role get r; role list; auth status; user revoke-role u r; role revoke-permission r a z; role delete r;
    user delete u; hash
"""
OFFLINE_COMMANDS = "snapshot status SNAPSHOT -w json", "dump log --data-dir DIR", "dump state --data-dir DIR"

# Which of these fields appear depends on the run: on timing, or on the paths that a seed takes.
UNSTABLE = re.compile(r"\.marks\.|\.typical\.|\.profile\.|synod_durable_index|\.cpu\b|\.load\.clients")


def upgrade_sources():
    """Returns the commit of each version in tests/upgrade-from."""
    lines = (Path(__file__).resolve().parents[1] / "upgrade-from").read_text().splitlines()
    return dict(line.split() for line in lines if not line.startswith("#"))


def recorded() -> dict[str, list[str]]:
    """Returns the lines that each release has added to interface.txt."""
    sections = re.split(r"^release ", Path(__file__).with_suffix(".txt").read_text(), flags=re.M)[1:]
    return {version: lines for version, *lines in map(str.splitlines, sections)}


class Build:
    def __init__(self, root, programs=None):
        self.root = Path(root).resolve()
        self.programs = Path(programs or self.root / "build")

    def run(self, program, *words, stdin="", endpoint=""):
        env = {k: v for k, v in os.environ.items() if not k.startswith("SYNOD_")} | {"SYNOD_ENDPOINTS": endpoint}
        command = [self.programs / program, *map(str, words)]
        return subprocess.run(
            command, input=stdin, capture_output=True, text=True, env=env, cwd=self.root, timeout=300, check=False
        )

    @contextlib.contextmanager
    def cluster(self, nodes):
        with Cluster(nodes=nodes) as c:
            c.program = str(self.programs / "synod")
            for node in c.nodes.values():
                node.start()
            for endpoint in c.endpoints:
                wait_for(lambda e=endpoint: self.run("synod", "get", "a", endpoint=e).returncode == OK, "a node")
            yield c


# ---- What the programs list


def commands(build):
    def listed(program):
        overview = re.sub(r"First steps:\n(  .*\n)+", "", build.run(program, "--help").stdout)
        return re.findall(r"^  ([a-z]+(?: [a-z-]+)?(?=  )|[a-z]+ [a-z-]{16,})", overview, re.M)

    found = {f"{program} {name}" for program in ("synod", "synod-sim") for name in listed(program)}
    loads = re.search(r"synod-bench ([a-z|]+)", build.run("synod-bench", "--help").stdout)[1]
    return found | {f"synod-bench {name}" for name in loads.split("|")}


def flags(build):
    """An item is a command and one spelling of a flag, with "=" if the flag takes a value."""
    found = set()
    for command in commands(build):
        text = build.run(*command.split(), "--help").stdout
        for short, name, value in re.findall(r"^ {2,6}(?:(-\w), )?(--?[a-z][a-z-]*)( [A-Z]| \w+\|)?", text, re.M):
            found |= {f"{command} {spelling}{'=' if value else ''}" for spelling in (short, name) if spelling}
    return found


def variables(build):
    texts = build.run("synod", "help", "get").stdout + build.run("synod-bench", "--help").stdout
    return set(re.findall(r"SYNOD_[A-Z]+", texts))


def field_paths(value, path=""):
    if isinstance(value, dict):
        return {found for name, inner in value.items() for found in field_paths(inner, f"{path}.{name}")}
    if isinstance(value, list):
        return {found for inner in value for found in field_paths(inner, f"{path}[]")}
    kinds = {bool: "boolean", int: "number", float: "number", str: "string"}
    return set() if value is None or UNSTABLE.search(path) else {f"{path} {kinds[type(value)]}"}


def fields_of(source, documents):
    """The lines of a dump count separately for each type of line."""
    found = set()
    for document in map(json.loads, documents):
        kind = f" ({document['type']})" if "type" in document else ""
        found |= {f"{source}{kind} {path}" for path in field_paths(document)}
    return found


def fields_of_clients(build):
    known, found = commands(build), set()
    with build.cluster(1) as c:
        names = {"SNAPSHOT": f"{c.dir}/snapshot", "DIR": c[1].data_dir}

        def ask(line, *more):
            words = [names.get(word, word) for word in line.split()]
            command = next((n for n in (" ".join(["synod", *words[:k]]) for k in (2, 1)) if n in known), None)
            output = build.run("synod", *words, *more, stdin=TXN, endpoint=c[1].endpoint).stdout if command else ""
            if command == "synod lease grant":
                names["LEASE"] = f"{int(json.loads(output)['ID']):x}"
            return fields_of(command, output.splitlines())

        for line in CLIENT_COMMANDS.split(";"):
            found |= ask(line, "-w", "json", "--timeout", f"{PATIENCE:.0f}s")
        if "synod watch" in known:
            command = [c.program, "watch", "a", "--rev", "3", "-w", "json", "--endpoints", c[1].endpoint]
            with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as watch:
                found |= fields_of("synod watch", [watch.stdout.readline()])
                watch.kill()
        for path in "/health", "/version":
            found |= fields_of(path, [c[1].http(path)[1]] if has_route(c[1], f"GET {path}") else [])
        for load in "put", "get":
            words = load, "--total", 5, "--key-space", 5, "--clients", 1, "--connections", 1, "-w", "json"
            found |= fields_of("synod-bench", [build.run("synod-bench", *words, "--endpoints", c[1].endpoint).stdout])
        c.stop()
        for line in OFFLINE_COMMANDS:
            found |= ask(line)
        if "synod archive list" in known:  # a base alone is an archive
            index = int(re.search(rb"\nindex: (\d+)", Path(names["SNAPSHOT"]).read_bytes())[1])
            os.rename(names["SNAPSHOT"], f"{c.dir}/{index:020}-{1:020}.snap")
            found |= ask("archive list -w json", c.dir)
        if "--log-format" in build.run("synod", "serve", "--help").stdout:
            c[1].start("--log-format", "json")
            lines = wait_for(lambda: re.findall(r"^(\{.*)\n", c[1].log(), re.M), "a line in the log")
            found |= fields_of("log", lines[:1])
    return found


def fields_of_the_simulator(build):
    script = "scenario 2\nengine raft\nnodes 3\nlength 5s\nat 1s crash leader for 1s\nat 3s pause leader for 1s\n"
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "a.fault").write_text(script)
        build.run("synod-sim", "run", "--scenario", folder / "a.fault", "--trace", folder / "trace")
        build.run("synod-sim", "compare", folder / "a.fault", "-e", "raft", "--trials", 1, "-o", folder / "compare")
        build.run("synod-sim", "sweep", "--engine", "raft", "--seeds", 1, "--json", folder / "sweep")
        columns = (folder / "compare.csv").read_text().splitlines()[0].split(",")
        return (
            fields_of("trace", (folder / "trace").read_text().splitlines())
            | fields_of("synod-sim compare", [(folder / "compare.json").read_text()])
            | fields_of("synod-sim sweep", [(folder / "sweep").read_text()])
            | {f"synod-sim compare (csv) {column}" for column in columns}
        )


def fields(build):
    return fields_of_clients(build) | fields_of_the_simulator(build)


def messages(build):
    """The fields of the client API. They are also those of the JSON gateway."""
    found = set()
    for path in (build.root / "proto").glob("*.proto"):
        scope = []
        text = re.sub(r"//.*|^option .*|^service (?s:.*?)^\}", "", path.read_text(), flags=re.M)
        pattern = r"(message|enum|oneof) (\w+) \{|(\})|(\w+) = (\d+)"
        for keyword, name, end, field, number in re.findall(pattern, text):
            if keyword:
                scope.append("" if keyword == "oneof" else f"{name}.")
            elif end:
                scope.pop()
            elif path.name != "peer.proto":
                found.add(f"{''.join(scope)}{field} {number}")
    return found


def metrics_of(c):
    """Each family with its type, and each of its labels. Some appear only when peers have talked."""
    found = set()
    for node in c.nodes.values():
        text = node.http("/metrics")[1]
        found |= set(re.findall(r"^# TYPE (.*)", text, re.M))
        for name, labels in re.findall(r"^(\w+)\{(.*)\}", text, re.M):
            found |= {f"{name} {{{label}}}" for label in re.findall(r'(\w+)="', labels)}
    return found


def functions(build):
    libraries = sorted((build.root / "build/lib").glob("*.so.*"), key=os.path.getmtime)
    if not libraries:
        return set()
    symbols = subprocess.check_output(["nm", "-D", "--defined-only", libraries[-1]], text=True)
    headers = "".join(path.read_text() for path in (build.root / "build/lib/include").rglob("*.h"))
    exported = set(re.findall(r" (\w+)(?:@.*)?$", symbols, re.M)) & set(re.findall(r"\w+", headers))
    return exported | set(re.findall(r"^static inline [^(]*?(\w+)\(", headers, re.M))


def files(build):
    include = build.root / "build/lib/include"
    examples = {str(path.relative_to(build.root)) for path in build.root.glob("cluster-configs/*.yaml")}
    return examples | {f"<{path.relative_to(include)}>" for path in include.rglob("*.h")}


def targets(build):
    makefile = "".join(path.read_text() for path in [build.root / "Makefile", *build.root.glob("mk/*.mk")])
    rules = {word for line in re.findall(r"^([a-z][\w. -]*):(?!=)", makefile, re.M) for word in line.split()}
    return rules & set(re.findall(r"@echo 'make (\S+)", makefile))


def faults(build):
    """The names that `synod-sim compare` knows."""
    return set(re.findall(r"^\S+$", build.run("synod-sim", "compare", "--list").stdout, re.M))


# ---- What the programs accept


def setting_candidates(build):
    """Each setting with its default."""
    found, section = set(), ""
    for indent, name, value in re.findall(
        r"^( {2})?(\w+):? *(\S*)", build.run("synod", "serve", "--help-config").stdout, re.M
    ):
        if not indent:
            section = name
        elif name != "members":
            found.add(f"{section}.{name} {json.dumps(value.strip(chr(34))) if '{' in value else value}")
    return found


def settings(build, candidates):
    def accepts(c, some):
        member = json.dumps({"id": 1, "name": "n1", "peer": f"127.0.0.1:{c[1].peer_port}", "client": c[1].endpoint})
        sections = {"cluster": f"  members: [{member}]\n"}
        for item in some:
            section, name, value = re.split(r"[. ]", item, maxsplit=2)
            sections[section] = sections.get(section, "") + f"  {name}: {value}\n"
        Path(c.config_path).write_text("".join(f"{section}:\n{lines}" for section, lines in sections.items()))
        return build.run("synod", "serve", "--config", c.config_path, "--check").returncode == OK

    with Cluster(nodes=1) as c:
        return set(candidates) if accepts(c, candidates) else {item for item in candidates if accepts(c, [item])}


def route_candidates(build):
    texts = "".join(path.read_text() for path in (build.root / "kv").rglob("api*.c"))
    found = {f"GET {path}" for path in re.findall(r'\{"(/(?:[a-z_]+[a-z_/.]*)?)",', texts)}
    found |= {f"POST /v3/{path}" for path in re.findall(r'\{"([a-z/-]+)", "/', texts)}
    return found | {f"gRPC {path}" for path in re.findall(r'"(/[a-z][\w.]+\.[A-Z]\w+/\w+)"', texts)}


def has_route(node, item):
    """Sends a body that does not parse, so no call has an effect."""
    method, path = item.split()
    if method == "gRPC":
        command = [
            "curl",
            "-si",
            "--http2-prior-knowledge",
            "-H",
            "content-type: application/grpc",
            "--data-binary",
            "@-",
        ]
        answer = subprocess.run(
            [*command, node.endpoint + path],
            input=b"\0\0\0\0\1\xff",
            capture_output=True,
            timeout=PATIENCE,
            check=False,
        )
        return re.search(rb"grpc-status: (?!12\b)", answer.stdout) is not None  # 12 is UNIMPLEMENTED
    with contextlib.closing(http.client.HTTPConnection(node.endpoint, timeout=PATIENCE)) as connection:
        try:
            connection.request(method, path, "{" if method == "POST" else None)
            return connection.getresponse().status not in (404, 405, 501)
        except (http.client.HTTPException, ConnectionError):
            return False


def routes(build, candidates):
    with build.cluster(1) as c:
        return {item for item in candidates if has_route(c[1], item)}


def script_candidates(build):
    """The shipped scripts, and some drawn from seeds, which set every option. ";" separates lines."""
    texts = [
        path.read_text() for path in build.root.rglob("*.fault") if "build" not in path.relative_to(build.root).parts
    ]
    texts += [build.run("synod-sim", "run", f"raft:{seed}", "--print").stdout for seed in (1, 2, 3)]
    lines = ([" ".join(line.split("#")[0].split()) for line in text.splitlines()] for text in texts)
    return {";".join(filter(None, script)) for script in lines}


def scripts(build, candidates):
    with tempfile.NamedTemporaryFile("w") as file:

        def accepts(script):
            Path(file.name).write_text(script.replace(";", "\n") + "\n")
            engine = [] if re.search(r";engine (?!any)", script) else ["--engine", "raft"]
            return build.run("synod-sim", "run", "--scenario", file.name, "--print", *engine).returncode == OK

        return set(filter(accepts, candidates))


def metrics(build):
    with build.cluster(3) as c:
        build.run("synod", "put", "a", "1", endpoint=c[1].endpoint)
        return metrics_of(c) if has_route(c[1], "GET /metrics") else set()


LISTED = {
    "command": commands,
    "flag": flags,
    "variable": variables,
    "field": fields,
    "message": messages,
    "metric": metrics,
    "function": functions,
    "file": files,
    "target": targets,
    "fault": faults,
}
ACCEPTED = {
    "setting": (setting_candidates, settings),
    "route": (route_candidates, routes),
    "script": (script_candidates, scripts),
}


def main():
    if len(sys.argv) != 2:
        sys.exit(__doc__)
    build = Build(sys.argv[1])
    version = build.run("synod", "--version").stdout.split()[1]
    if version in recorded():
        sys.exit(f"interface.txt already has release {version}")
    found = {kind: lister(build) for kind, lister in LISTED.items()}
    found |= {kind: accepted(build, candidates(build)) for kind, (candidates, accepted) in ACCEPTED.items()}
    known = {line for lines in recorded().values() for line in lines}
    print("release", version)
    for kind, items in found.items():
        for item in sorted(items):
            if f"{kind} {item}" not in known:
                print(kind, item)


if __name__ == "__main__":
    main()
