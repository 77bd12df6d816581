# run-tests: sanitized
"""Nodes that run from etcd's command line (docs/reference/etcd-flags.md)."""

import concurrent.futures
import contextlib
import json
import os
import re
import shutil
import socket
import ssl
import subprocess
import urllib.error
import urllib.request
from pathlib import Path

import pytest

from as_etcd import flags_of, link, peer_url, start_member, words
from cgroups import MIB
from commands import etcdctl
from etcd_flags import flag_table
from machines import Namespace
from shim import FAIL_SYNC, Shim
from synod_cluster import LOCAL, OK, PATIENCE, PORT_IN_USE, ROOT, SYNOD, USAGE, Cluster, Skip, synod, wait_for

READY = '"msg":"ready to serve client requests","status":"SERVING"'
ESTABLISHED = "established TCP streaming connection with remote peer"
REMOVED = "the member has been permanently removed from the cluster"


def variables(flags):
    return {"ETCD_" + name.upper().replace("-", "_"): value for name, value in flags.items()}


def post(n, path, body, context=None):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    url = f"{'https' if context else 'http'}://{n.endpoint}/v3/{path}"
    with opener.open(url, json.dumps(body).encode(), PATIENCE) as answer:
        return json.load(answer)


def client_urls(n):
    return {m.get("name"): m.get("clientURLs") for m in post(n, "cluster/member/list", {})["members"]}


def test_version_and_help_have_the_lines_that_scripts_look_for():
    with Cluster(nodes=1) as c:
        for command in [link(c), "--version"], [SYNOD, "etcd", "-version"]:
            text = subprocess.check_output(command, text=True)
            assert re.match(r"etcd Version: 3\.7\.\d+\nsynod ", text), text
        assert "\n  --unsafe-no-fsync" in subprocess.check_output([link(c), "-h"], text=True)


def test_the_page_has_the_table_of_the_program():
    """SYNOD_RECORD=1 writes the table into the page."""
    made = ""
    for fate, rows in flag_table().items():
        made += f"\n### {fate}\n\n| flag | in Synod |\n|---|---|\n"
        for names, text in rows:
            cell = " ".join(f"`{name}`" + (f" ({default})" if default else "") for name, default in names)
            made += f"| {cell.replace('(*)', '(`*`)')} | {text} |\n"
    page = Path(ROOT, "docs/reference/etcd-flags.md")
    if os.environ.get("SYNOD_RECORD"):
        page.write_text(page.read_text().split("\n### ")[0] + made)
    assert "\n### " + page.read_text().split("\n### ", 1)[1] == made


def test_flags_variables_and_a_file_make_one_cluster_whose_members_announce_their_addresses():
    with Cluster(nodes=3) as c:
        members = [f"{n.name}={peer_url(n)}" for n in c.nodes.values()]
        flags = {
            i: flags_of(c[i]) | {"initial-cluster": ",".join(members[i:] + members[:i]), "initial-cluster-token": "t"}
            for i in c.ids
        }
        file = Path(c.dir, "etcd.yml")
        file.write_text("".join(f"{name}: {value}\n" for name, value in flags[3].items()))
        c[1].spawn([SYNOD, "etcd", *words(flags[1]), "--snapshot-count=10000"])
        c[2].spawn([link(c)], env=variables(flags[2]))
        c[3].spawn([link(c), "--config-file", file])
        c.wait_ready()
        expected = {n.name: [f"http://{n.endpoint}"] for n in c.nodes.values()}
        assert all(client_urls(n) == expected for n in c.nodes.values())
        c.put("k", "v")
        for n in c.nodes.values():
            c[1].says(f"clients at {n.endpoint}")
        lines = [json.loads(line)["msg"] for line in c[1].log().splitlines()]
        assert sum("--snapshot-count has no effect" in line for line in lines) == 1

        # With data, neither the state nor the initial cluster counts, but a new client URL does.
        c.kill()
        expected["n2"] = [f"http://localhost:{c[2].client_port}"]
        flags[1] |= {"initial-cluster-state": "existing", "initial-cluster-token": "other"}
        flags[2] |= {"initial-cluster": members[1], "advertise-client-urls": expected["n2"][0]}
        for i in 1, 2:
            c[i].spawn([link(c), *words(flags[i])])
        c.wait_ready(1, 2)
        wait_for(lambda: client_urls(c[1]) == expected, "the new client URL")
        assert c.get("k", node=2) == "v"


@pytest.mark.parametrize("learner", [False, True])
def test_a_member_starts_with_the_variables_that_etcdctl_prints(learner):
    if not shutil.which("etcdctl"):
        raise Skip("etcdctl is not in PATH")
    with Cluster(nodes=2) as c:
        c[1].spawn([link(c), *words(flags_of(c[1]))])
        c.wait_ready(1)
        c.put("k", "v", node=1)
        printed = etcdctl(c, "member", "add", "n2", f"--peer-urls={peer_url(c[2])}", f"--learner={learner}", node=1)
        env = variables(flags_of(c[2])) | dict(re.findall(r'^(ETCD_\w+)="(.*)"$', printed, re.M))
        assert env["ETCD_INITIAL_CLUSTER_STATE"] == "existing"
        c[2].spawn([link(c)], env=env)
        c[2].says("serving clients")
        assert client_urls(c[1])["n2"] == [f"http://{c[2].endpoint}"]
        if learner:
            assert post(c[1], "cluster/member/list", {})["members"][1]["isLearner"]

            def promoted():
                try:
                    return post(c[1], "cluster/member/promote", {"ID": "2"})
                except urllib.error.HTTPError:
                    return None

            wait_for(promoted, "the promotion")
        c[1].says("(n2) is promoted")
        c.kill(2)
        c[2].spawn([link(c)], env=env)
        c.wait_ready()
        assert c.get("k", node=2) == "v"

        # A member that has lost its disk does not come back empty.
        c.kill(2)
        shutil.rmtree(c[2].data_dir)
        c[2].spawn([link(c)], env=env)
        assert c[2].wait() == LOCAL and "expects no new member" in c[2].log()


def test_urls_are_listed_as_they_were_given_also_for_a_member_that_is_down():
    def urls(n):
        members = post(n, "cluster/member/list", {})["members"]
        return [m["peerURLs"] + m.get("clientURLs", []) for m in members]

    with Cluster(nodes=2) as c:
        peers = [peer_url(n).replace("http", "https") for n in c.nodes.values()]
        clients = [[f"http://{n.endpoint}", "https://shared:1", "unix://s:2"] for n in c.nodes.values()]
        commands = [
            [
                link(c),
                *words(flags_of(n) | {"initial-advertise-peer-urls": peer, "advertise-client-urls": ",".join(own)}),
            ]
            for n, peer, own in zip(c.nodes.values(), peers, clients, strict=True)
        ]
        expected = [[peer, *own] for peer, own in zip(peers, clients, strict=True)]
        c[1].spawn(commands[0])
        c.wait_ready(1)
        post(c[1], "cluster/member/add", {"peerURLs": peers[1:], "isLearner": True})
        assert urls(c[1]) == [expected[0], peers[1:]]
        c[2].spawn([*commands[1], "--initial-cluster-state=existing", f"--initial-cluster=n1={peers[0]},n2={peers[1]}"])
        c[2].says("serving clients")
        assert urls(c[1]) == expected
        listed = json.loads(synod("member", "list", "-w", "json", "--endpoints", c[1].endpoint).stdout)
        assert [m["client"] for m in listed["members"]] == c.endpoints
        c.kill()
        c[1].spawn(commands[0])
        c.wait_ready(1)
        assert urls(c[1]) == expected
        expected[1][0] = peer_url(c[2])
        post(c[1], "cluster/member/update", {"ID": "2", "peerURLs": expected[1][:1]})
        assert urls(c[1]) == expected


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_call_waits_for_the_bootstrap(nodes):
    with Cluster(nodes=nodes) as c, concurrent.futures.ThreadPoolExecutor() as pool:
        initial = {"initial-cluster": ",".join(f"{n.name}={peer_url(n)}" for n in c.nodes.values())}
        first, *others = c.nodes.values()
        first.spawn([link(c), *words(flags_of(first) | initial)], {"SYNOD_INIT_DELAY": "500ms"})
        first.says("serving clients")
        answer = pool.submit(post, first, "kv/put", {"key": "YQ=="})
        for n in others:
            n.spawn([link(c), *words(flags_of(n) | initial)], {"SYNOD_INIT_DELAY": "500ms"})
        assert answer.result()["header"]["revision"] == "2"


def test_an_added_member_is_told_the_flag_that_it_lacks():
    with Cluster(nodes=2) as c:
        c[1].spawn([link(c), *words(flags_of(c[1]))])
        c.wait_ready(1)
        post(c[1], "cluster/member/add", {"peerURLs": [peer_url(c[2])], "isLearner": True})
        command = [link(c), *words(flags_of(c[2])), f"--initial-cluster=n1={peer_url(c[1])},n2={peer_url(c[2])}"]
        c[2].spawn(command)
        assert c[2].wait() == LOCAL
        assert "--initial-cluster-state existing" in c[2].log()
        assert "repair plan" not in c[2].log()
        c[2].spawn([*command, "--initial-cluster-state=existing"])
        c[2].says("serving clients")
        wait_for(lambda: "n2" in client_urls(c[1]), "the new member")


def test_auto_tls_offers_only_the_versions_and_suites_of_the_flags():
    def handshake(version):
        context = ssl.create_default_context(cafile=f"{c[1].data_dir}/fixtures/client/cert.pem")
        context.minimum_version = context.maximum_version = version
        with socket.create_connection((c[1].host, c[1].client_port), PATIENCE) as plain:
            try:
                with context.wrap_socket(plain, server_hostname=c[1].host) as secured:
                    return secured.cipher()[0]
            except ssl.SSLError:
                return None

    old, new = ssl.TLSVersion.TLSv1_2, ssl.TLSVersion.TLSv1_3
    chacha = "TLS_RSA_WITH_3DES_EDE_CBC_SHA,TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305"
    with Cluster(nodes=1) as c:
        command = [link(c), *words(flags_of(c[1], "https")), "--auto-tls"]
        for flag, with_old, with_new in [
            ("--tls-min-version=TLS1.3", None, True),
            ("--tls-max-version=TLS1.2", "ECDHE-ECDSA-AES256-GCM-SHA384", False),
            (f"--cipher-suites={chacha}", "ECDHE-ECDSA-CHACHA20-POLY1305", True),
            ("--cipher-suites=TLS_AES_128_GCM_SHA256", None, True),
        ]:
            c[1].spawn([*command, flag])
            c[1].says("serving clients")
            assert (handshake(old), handshake(new) is not None) == (with_old, with_new)
            c.kill()
            os.remove(c[1].log_path)
        c[1].spawn([*command, "--cipher-suites=AES"])
        assert c[1].wait() == LOCAL and "'AES' is not a cipher suite" in c[1].log()


def test_wal_dir_holds_the_log_and_cannot_change_unnoticed():
    with Cluster(nodes=1) as c:
        command = [link(c), *words(flags_of(c[1]))]
        c[1].spawn([*command, "--wal-dir=fast/wal"])
        c.wait_ready()
        c.put("k", "v")
        c.kill()
        assert Path(c.dir, "fast/wal/SEGMENTS").exists()
        c[1].spawn([*command, "--wal-dir=other"])
        assert c[1].wait() == LOCAL and "does not link to --wal-dir other" in c[1].log()
        c[1].spawn([*command, "--wal-dir=fast/wal"])
        c.wait_ready()
        assert c.get("k") == "v"


def test_a_wal_dir_with_the_files_of_etcd_is_left_alone():
    with Cluster(nodes=1) as c:
        wal = Path(c.dir, "wal", f"{0:016}-{0:016}.wal")
        wal.parent.mkdir()
        wal.touch()
        c[1].spawn([link(c), *words(flags_of(c[1])), "--wal-dir=wal"])
        assert c[1].wait() == LOCAL and "--wal-dir wal holds the WAL of etcd" in c[1].log(), c[1].log()
        assert os.listdir(wal.parent) == [wal.name] and not os.path.exists(c[1].data_dir)


def test_an_empty_directory_one_dash_and_peer_port_0_will_do():
    with Cluster(nodes=1) as c:
        os.mkdir(c[1].data_dir)
        flags = flags_of(c[1]) | {"listen-peer-urls": "http://127.0.0.1:0", "log-outputs": f"{c.dir}/out"}
        c[1].spawn([link(c), *(word for name, value in flags.items() for word in (f"-{name}", value))])
        c.wait_ready()
        assert "serving clients" in Path(c.dir, "out").read_text() and c[1].log() == ""


@pytest.mark.parametrize("scheme", ["unix", "unixs"])
def test_a_unix_peer_url_will_do_until_the_member_has_peers(scheme):
    with Cluster(nodes=2) as c:
        url = f"{scheme}://peer.sock:0"
        flags = flags_of(c[1]) | {"listen-peer-urls": url, "initial-advertise-peer-urls": url}
        for change in (
            ("kv/put", {"key": "YQ=="}),
            ("cluster/member/add", {"peerURLs": [peer_url(c[2])], "isLearner": True}),
        ):
            c[1].spawn([link(c), *words(flags)])
            c.wait_ready(1)
            post(c[1], *change)
            assert c[1].stop() == OK
        assert re.search(r'peers on 127.0.0.1:\d+"', c[1].log())
        c[1].spawn([link(c), *words(flags)])
        assert c[1].wait() == USAGE and "has peers" in c[1].log(), c[1].log()


def test_members_with_long_names_meet_at_their_second_listeners_and_serve_on_port_0():
    with Cluster(nodes=2) as c:
        names = {n: n.name.rjust(255, "x") for n in c.nodes.values()}
        for n, name in names.items():
            flags = flags_of(n) | {
                "name": name,
                "initial-cluster": ",".join(f"{names[m]}={peer_url(m)}" for m in names),
                "listen-peer-urls": f"http://127.0.0.1:0,{peer_url(n)}",
                "listen-client-urls": "http://127.0.0.1:0,https://127.0.0.1:0",
                "advertise-client-urls": "http://127.0.0.1:0",
            }
            n.spawn([link(c), *words(flags), "--auto-tls", "--election-timeout=500"])
        for n in names:
            n.says(READY)
            n.client_port = int(re.search(r"serving clients on 127.0.0.1:(\d+)", n.log())[1])
        wait_for(lambda: client_urls(c[1]) == {names[n]: [f"http://{n.endpoint}"] for n in names}, "the client URLs")


@pytest.mark.parametrize("flag", ["--unsafe-no-fsync", "--listen-peer-urls=http://127.0.0.1:0", "--pre-vote"])
def test_only_a_member_for_tests_does_not_wait_for_an_older_cluster(flag):
    with Cluster(nodes=1) as c:
        c[1].spawn([link(c), *words(flags_of(c[1])), flag], {"SYNOD_INIT_DELAY": ""})
        c[1].says("serving clients")
        assert ("it listens for 2000 ms" in c[1].log()) == (flag == "--pre-vote"), c[1].log()


@pytest.mark.needs("unshare", "nsenter", "ip", "ss", "/proc/net/if_inet6")
def test_the_wildcard_covers_ipv6_only_under_the_name_etcd():
    with contextlib.ExitStack() as stack, Cluster(nodes=2) as c:
        net = Namespace(stack, ["unshare", "--map-root-user", "--net"])
        flags = flags_of(c[1]) | {
            "listen-client-urls": "http://0.0.0.0:1,http://0.0.0.0:2,http://[::1]:2",
            "listen-peer-urls": "http://0.0.0.0:3",
            "listen-metrics-urls": "https://0.0.0.0:4",
        }
        c[1].spawn([*net.enter, link(c), *words(flags), "--auto-tls"])
        c[2].spawn([*net.enter, SYNOD, "serve", "--listen-client=http://0.0.0.0:5", "--listen-peer=0.0.0.0:6"])
        c[1].says(READY)
        c[2].says("leads")
        listeners = {line.split()[3] for line in net.attempt("ss", "-Hltn").stdout.splitlines()}
        assert listeners == {"*:1", "0.0.0.0:2", "[::1]:2", "*:3", "*:4", "0.0.0.0:5", "0.0.0.0:6"}
        for host in "127.0.0.1", "[::1]":
            net.run(SYNOD, "put", "k", "v", f"--endpoints={host}:1", f"--timeout={PATIENCE:.0f}s")
        for port, line in (3, "peer port from 127.0.0.1:"), (4, "client 127.0.0.1:"):
            net.attempt("bash", "-c", f"exec 3<>/dev/tcp/127.0.0.1/{port}; echo 'this is not TLS' >&3; read <&3")
            c[1].says(line)
        assert "ready to serve" not in c[2].log()


def test_addresses_that_overlap_are_not_blamed_on_another_process():
    with Cluster(nodes=1) as c:
        for flag, cause in [
            (f"--listen-client-urls=http://{c[1].endpoint},https://{c[1].endpoint}", "plain text and TLS on one port"),
            (f"--listen-metrics-urls={peer_url(c[1])}", "the addresses overlap"),
        ]:
            refused = synod("etcd", *words(flags_of(c[1], "https")), "--auto-tls", flag)
            assert refused.returncode == PORT_IN_USE and cause in refused.stderr.decode()


def test_the_line_for_a_removed_member_follows_a_removal_but_never_a_repair():
    """Bitnami's script deletes the data directory after that line, and after a fatal one."""

    def start(n):
        Path(n.log_path).unlink(missing_ok=True)
        n.spawn([link(c), *words(flags_of(n)), f"--initial-cluster={initial}", "--election-timeout=500"])

    def whole_log(n):
        start(n)
        n.wait()
        assert '"level":"fatal"' not in n.log() and READY not in n.log()
        return n.log()

    def removed():
        with contextlib.suppress(urllib.error.HTTPError):
            post(c[1], "cluster/member/remove", {"ID": "3"})
        return all("(n3) is removed" in c[i].log() for i in (1, 2))

    with Cluster(nodes=3) as c:
        initial = ",".join(f"{n.name}={peer_url(n)}" for n in c.nodes.values())
        for n in c.nodes.values():
            start(n)
        for n in c.nodes.values():
            n.says(ESTABLISHED)
            n.says(READY)
        c.stop(3)
        assert REMOVED not in c[3].log()
        wait_for(removed, "the removal")
        c.put("k", "v", node=1)
        for _ in range(2):  # First its peers tell it, and then its directory.
            assert REMOVED in whole_log(c[3])
        c.kill()
        assert REMOVED not in c[1].log() and c[1].log().count(READY) == 1
        plan = re.search(r"--plan (\w+)", synod("repair", "plan", "--data-dir", c[1].data_dir).stdout.decode())[1]
        assert synod("repair", "apply", "--plan", plan, "--data-dir", c[1].data_dir, "--yes").returncode == OK
        start(c[1])
        for _ in range(2):
            log = whole_log(c[2])
            assert "repaired without this node" in log and REMOVED not in log


def test_a_restored_directory_starts_with_any_name_and_token():
    with Cluster(nodes=2) as c:
        c[1].spawn([link(c), *words(flags_of(c[1]))])
        c.wait_ready(1)
        c.put("k", "v", node=1)
        assert synod("snapshot", "save", f"{c.dir}/s", "--endpoints", c[1].endpoint).returncode == OK
        assert synod("snapshot", "restore", f"{c.dir}/s", "--data-dir", c[2].data_dir).returncode == OK
        for _ in range(2):
            c[2].spawn([link(c), *words(flags_of(c[2])), "--initial-cluster-token=t"])
            c.wait_ready(2)
            assert c.get("k", node=2) == "v" and client_urls(c[2]) == {"n2": [f"http://{c[2].endpoint}"]}
            c.stop(2)


def test_etcdctl_saves_a_snapshot_in_the_format_of_etcd():
    if not shutil.which("etcdctl"):
        raise Skip("etcdctl is not in PATH")
    with Cluster(nodes=1) as c:
        c[1].spawn([link(c), *words(flags_of(c[1]))])
        c.wait_ready()
        c.put("k", "v")
        etcdctl(c, "snapshot", "save", f"{c.dir}/s")
        assert Path(c.dir, "s").read_bytes()[16:20] == b"\xed\xda\x0c\xed"  # the magic number of bbolt


def test_a_refusal_leaves_the_directory_alone():
    with Cluster(nodes=1) as c:
        refused = synod("etcd", *words(flags_of(c[1])), "--force-new-cluster")
        assert refused.returncode == USAGE and b"--force-new-cluster is refused: " in refused.stderr
        assert not os.path.exists(c[1].data_dir)
        Path(c[1].data_dir, "member/snap").mkdir(parents=True)
        refused = synod("etcd", *words(flags_of(c[1])))
        assert refused.returncode == LOCAL and f"restore {c[1].data_dir}/member/snap/db" in refused.stderr.decode()
        assert os.listdir(c[1].data_dir) == ["member"]


@pytest.mark.parametrize("syncs", [True, False])
def test_a_failing_sync_ends_the_node_unless_it_was_told_not_to_sync(syncs):
    with Cluster(nodes=1) as c:
        c[1].command_line = lambda *_: [link(c), *words(flags_of(c[1])), f"--unsafe-no-fsync={not syncs}"]
        shim = Shim(c[1])
        shim.page[FAIL_SYNC] = 5  # EIO
        os.mkdir(c[1].data_dir)
        shim.start()
        if syncs:
            assert c[1].wait() == LOCAL and "does not try again" in c[1].log()
        else:
            c.wait_ready()
            c.put("k", "v")
            assert "can lose acknowledged writes" in c[1].log()


@pytest.mark.parametrize("names_user", [True, False])
def test_a_certificate_names_a_user_only_with_client_cert_auth(names_user):
    with Cluster(nodes=1) as c:
        certs = f"{c.dir}/certs"
        assert synod("cert", "--config", c.config_path, "--dir", certs).returncode == OK
        files = {"cert-file": "node-n1.crt", "key-file": "node-n1.key", "trusted-ca-file": "ca.crt"}
        flags = flags_of(c[1], "https") | {name: f"{certs}/{file}" for name, file in files.items()}
        c[1].spawn([link(c), *words(flags), f"--client-cert-auth={names_user}"])
        c[1].says("leads")
        context = ssl.create_default_context(cafile=f"{certs}/ca.crt")
        with pytest.raises(OSError, match=r"(?i)certificate.required|reset|EOF|closed|pipe"):
            post(c[1], "maintenance/status", {}, context)
        root = ["--cacert", f"{certs}/ca.crt", "--cert", f"{certs}/user-root.crt", "--key", f"{certs}/user-root.key"]
        context.load_cert_chain(root[3], root[5])
        post(c[1], "auth/user/add", {"name": "root", "password": "secret"}, context)
        post(c[1], "auth/role/add", {"name": "root"}, context)
        post(c[1], "auth/user/grant", {"user": "root", "role": "root"}, context)
        post(c[1], "auth/enable", {}, context)
        assert (c.cli("put", "k", "v", *root).returncode == OK) == names_user


def test_optional_certificates_draw_a_warning_while_auth_is_off():
    warning = "anybody who reaches this node can read and write all keys"
    with Cluster(nodes=1, sections={"tls": {"client_certs": "optional"}}) as c:
        certs = f"{c.dir}/certs"
        assert synod("cert", "--config", c.config_path, "--dir", certs).returncode == OK
        context = ssl.create_default_context(cafile=f"{certs}/ca.crt")
        c[1].start("--tls-dir", certs)
        c[1].says(warning)
        post(c[1], "auth/user/add", {"name": "root", "password": "secret"}, context)
        post(c[1], "auth/role/add", {"name": "root"}, context)
        post(c[1], "auth/user/grant", {"user": "root", "role": "root"}, context)
        post(c[1], "auth/enable", {}, context)
        c.kill()
        assert c[1].log().count(warning) == 1
        os.remove(c[1].log_path)
        c[1].start("--tls-dir", certs)
        c[1].says("leads")
        post(c[1], "auth/authenticate", {"name": "root", "password": "secret"}, context)
        assert warning not in c[1].log()


@pytest.mark.parametrize(("size", "warns"), [(2 * MIB, False), (32 * MIB, True), (10**9, True)])
def test_a_request_limit_beyond_the_memory_draws_a_warning(size, warns):
    with Cluster(nodes=1) as c:
        start_member(c, c[1], f"--max-request-bytes={size}", f"--memory-bytes={128 * MIB}")
        c[1].says("leads")
        assert ("can exceed the memory limit of 128 MiB" in c[1].log()) == warns


def test_an_initial_member_with_the_state_existing_is_told_what_to_change():
    with Cluster() as c:
        for n in c.nodes.values():
            start_member(c, n, "--initial-cluster-state=" + ("existing" if n.id == 3 else "new"))
        c[3].says("start this member with --initial-cluster-state=new")
        c[3].stop()
        start_member(c, c[3], "--initial-cluster-state=new")
        c.wait_ready()
        c.put("k", "v", node=3)


def test_the_advised_steps_move_peers_to_https_one_at_a_time():
    def restart(n, *more):
        n.stop()
        url, own = peer_url(n).replace("http", "https"), f"{c.dir}/certs/node-{n.name}"
        flags = {"listen-peer-urls": url, "initial-advertise-peer-urls": url}
        flags |= {"peer-cert-file": f"{own}.crt", "peer-key-file": f"{own}.key"}
        n.spawn([link(c), *words(flags_of(n) | flags), *more])

    steps = (
        "give every member --peer-cert-file and --peer-key-file; until all have them, "
        "run each without --peer-trusted-ca-file and --peer-client-cert-auth"
    )
    with Cluster() as c:
        assert synod("cert", "--dir", f"{c.dir}/certs", "--config", c.config_path).returncode == OK
        strict = f"--peer-trusted-ca-file={c.dir}/certs/ca.crt", "--peer-client-cert-auth"
        for n in c.nodes.values():
            start_member(c, n)
        c.wait_ready()
        for n in c[3], c[1]:
            restart(n, *strict)
            n.says(steps)
            wait_for(lambda: steps in c.cli("why").stdout.decode(), "the steps in synod why")
            restart(n)
            c.wait_ready()
        for n, more in (c[2], ()), *((n, strict) for n in c.nodes.values()):
            restart(n, *more)
            c.wait_ready()
            c.put("k", "v", node=n.id)
