"""make deb and make rpm: what the packages hold, and a node's life with each under systemd, from the
installation to the removal (docs/guide/install.md). It also follows docs/guide/production.md and the pages
that continue with its cluster, word for word."""
# run-tests: long, needs all

import base64
import functools
import glob
import gzip
import json
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest

from container import PATIENCE, container, containers
from releases import upgrade_sources
from synod_cluster import ROOT, Skip, wait_for

WORK = tempfile.TemporaryDirectory()


def out(*command, **options):
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, **options)
    assert done.returncode == 0, f"{command}\n{done.stdout}{done.stderr}"
    return done.stdout


@pytest.fixture(scope="module", autouse=True)
def tools_and_playground():
    global PLAYGROUND
    if os.environ.get("BUILD", "release") != "release" or not os.path.exists("/etc/debian_version"):
        raise Skip("this test needs Debian and the release build")
    out("scripts/install-deps", "dpkg-dev", "rpm", "libsnappy-dev", "g++", "systemd-container", "iproute2")
    # First of all: else test_break.py could build it between the packing and the comparison.
    PLAYGROUND = subprocess.run(["flock", "Makefile", "make", "-s", "wasm"], cwd=ROOT, capture_output=True).returncode == 0


@functools.cache
def packages(kind):
    if not shutil.which({"deb": "dpkg-gencontrol", "rpm": "rpmbuild"}[kind]):
        raise Skip(f"the tools of make {kind} are not there")
    out("make", "-o", "package-parts", kind, f"PACKAGE_DIR={WORK.name}", "RELEASE=7")
    # It displaces an etcd that this machine may have, so the other tests must not install it.
    (link,) = glob.glob(f"{WORK.name}/synod-etcd*.{kind}")
    os.rename(link, f"{WORK.name}/etcd-{kind}")
    return sorted(glob.glob(f"{WORK.name}/*-7[._]*.{kind}"))


def contents(root):
    """By path: where a link points; or whether a program may be run; or the mode and bytes of another file."""
    found = {}
    for path in Path(root).rglob("*"):
        name = str(path.relative_to(root)).removesuffix(".gz")
        if path.is_symlink():
            found[name] = os.readlink(path)
        elif path.is_file():
            data, mode = path.read_bytes(), path.stat().st_mode & 0o7777
            if data.startswith((b"\x7fELF", b"!<arch>")):  # the packages strip them
                found[name] = mode if "/bin/" in name else "library"
            else:
                found[name] = mode, gzip.decompress(data) if path.suffix == ".gz" else data
    return found


def matches_make_install(root, own, *variables):
    """own: a pattern for what only packages have."""
    out("make", "-o", "all", "install", f"DESTDIR={root}.made", "PREFIX=/usr", *variables)
    made, packed = contents(f"{root}.made"), contents(root)
    differ = [name for name in {*made, *packed} if made.get(name) != packed.get(name) and not re.fullmatch(own, name)]
    assert not differ and "usr/bin/synod" in packed, sorted(differ)


def test_the_debs_hold_what_make_install_brings():
    root = f"{WORK.name}/deb"
    for package in packages("deb"):
        out("dpkg-deb", "--extract", package, root)
    matches_make_install(root, r"usr/share/doc/[^/]*/(copyright|changelog\.Debian)|etc/needrestart/.*")
    assert "LevelDB Authors" in Path(root, "usr/share/doc/synod/copyright").read_text()
    manual = Path(root, "usr/share/doc/synod")
    for page in manual.glob("**/*.md"):
        for link in re.findall(r"\]\(([^:#)]+)[#)]", page.read_text()):
            assert (page.parent / link).exists(), f"{page.name} links to {link}, which is not installed"
    assert (manual / "cluster-configs/helm/synod/templates/members.yaml").exists()


def test_the_rpms_hold_it_too_and_need_only_what_rhel_9_has():
    root = f"{WORK.name}/rpm"
    main, devel, static = packages("rpm")
    for package in main, devel, static:
        out("sh", "-c", 'mkdir -p "$1" && rpm2archive - <"$0" | tar -xzpC "$1"', package, root)
    matches_make_install(root, "usr/share/licenses/synod/copyright", "LIBDIR=/usr/lib64")
    query = functools.partial(out, "rpm", "--dbpath", f"{WORK.name}/db", "-qp")
    assert query("--list", static) == "/usr/lib64/libsynod-consensus.a\n"
    assert re.findall(r"libsynod-consensus\.so\.(.*?)\(", query("--provides", main)) == ["1.3"]
    assert "pkgconfig(synod-consensus)" in query("--provides", devel)
    if not Path("/etc/debian_version").read_text().startswith("12"):
        raise Skip("only an rpm from Debian 12 is promised to run on RHEL 9")
    licences = Path(root, "usr/share/licenses/synod/copyright").read_text()
    for holder in "LevelDB Authors", "Tatsuhiro Tsujikawa", "Kirill Simonov", "GCC RUNTIME LIBRARY EXCEPTION":
        assert holder in licences, holder
    rhel_9 = (r"(libc\.so\.6|libm\.so\.6|ld-linux.*)\((GLIBC_2\.([12]?\d|3[0-4])(\.\d)?)?\)|libcrypt\.so\.1\((XCRYPT_2\.0)?\)"
              r"|lib(ssl|crypto)\.so\.3\((OPENSSL_3\.0\.0)?\)|libgcc_s\.so\.1\((GCC_[34]\..*)?\)|libz\.so\.1\((ZLIB_1\.2\.0)?\)")
    needed = re.findall(r"^(.*)\(64bit\)$", query("--requires", main), re.M)
    lacking = [name for name in needed if not re.fullmatch(rhel_9, name)]
    assert "libssl.so.3()" in needed and not lacking, lacking


@pytest.mark.parametrize("kind", ["deb", "rpm"])
def test_a_package_of_its_own_has_the_name_etcd(kind):
    packages(kind)
    package, root = f"{WORK.name}/etcd-{kind}", f"{WORK.name}/link-{kind}"
    if kind == "deb":
        out("dpkg-deb", "--extract", package, root)
        assert out("dpkg-deb", "--field", package, "Conflicts").strip() == ""
    else:
        out("sh", "-c", 'mkdir -p "$1" && rpm2archive - <"$0" | tar -xzpC "$1"', package, root)
        assert out("rpm", "--dbpath", f"{WORK.name}/db", "-qp", "--conflicts", package) == "etcd\n"
    assert {name: link for name, link in contents(root).items() if "/doc/" not in name} == {"usr/bin/etcd": "synod"}


OTHER_ACCOUNT = "setpriv --reuid=nobody --clear-groups --regid=nogroup"


def life_of_a_node(install, upgrade, remove, purge):
    """Each argument is a command. The upgrade is to the same version, which runs the same scripts."""
    with container(WORK.name) as sh:
        def show(name):
            return sh(f"systemctl show synod --value -p {name}")
        sh("echo /usr/lib64 >/etc/ld.so.conf.d/rpm.conf")  # as on an rpm system
        sh(install)
        assert (show("ActiveState"), show("UnitFileState")) == ("inactive", "disabled")
        sh("ldconfig -p | grep libsynod-consensus.so.1")
        sh("cp /usr/share/doc/synod/cluster-configs/nodes-1.yaml /etc/synod.yaml\n"
           "echo 'SYNOD_FLAGS=--node 1' >/etc/default/synod\n"
           "systemctl enable --now --no-block synod\n"
           "synod cluster init --timeout 20s || { journalctl -u synod; false; }\n"
           "systemctl start synod\n"
           "echo 'SYNOD_FLAGS=--node 1 --init' >/etc/default/synod")  # as release 1.0.0 advised
        pid = show("MainPID")
        assert sh(f"stat -c %U /proc/{pid}/task /var/lib/synod").split() == ["synod", "synod"]
        assert sh("synod put greeting hello; synod get greeting").split() == ["OK", "greeting", "hello"]
        assert "hello" in sh(f"{OTHER_ACCOUNT} synod get greeting")
        sh("echo 'limit: 1' >>/etc/synod.yaml; if systemctl reload synod; then false; fi")
        assert "the last reload failed" in sh("synod why || true")
        sh("sed -i '$d' /etc/synod.yaml; systemctl reload synod; synod why")
        sh("synod-bench put --total 10 --clients 1; synod-sim compare --list | grep crash-leader")
        if PLAYGROUND:
            sh("synod-sim play --output /tmp/playground.html")

        sh("echo 'SYNOD_FLAGS=--node 1 --listen-client 0.0.0.0:2379' >/etc/default/synod")
        assert "SYNOD_ALLOW_OPEN=1" in sh(f"if {upgrade}; then false; fi")
        assert sh(f"readlink /proc/{pid}/exe") == "/usr/bin/synod", "a refused upgrade replaces nothing"
        sh("mkdir /etc/systemd/system/synod.service.d; cd /etc/systemd/system/synod.service.d\n"
           "printf '[Service]\\nEnvironment=SYNOD_ALLOW_OPEN=1\\n' >open.conf; systemctl daemon-reload")
        assert "systemctl restart synod" in sh(upgrade)
        assert (show("MainPID"), show("UnitFileState")) == (pid, "enabled"), "an upgrade leaves the node alone"
        assert sh(f"readlink /proc/{pid}/exe") == "/usr/bin/synod (deleted)"
        assert "hello" in sh("systemctl restart synod; synod get greeting")

        pid = show("MainPID")
        sh(remove)
        sh(f"test ! -e /proc/{pid}; test ! -e /usr/bin/synod; test ! -e /usr/include/synod")
        assert show("LoadState") == "not-found" and "libsynod" not in sh("ldconfig -p")
        sh(f"{purge}; rm -r /etc/systemd/system/synod.service.d; echo SYNOD_ALLOW_OPEN=1 >>/etc/default/synod")
        assert sh("find /etc/systemd -name 'synod*'") == ""
        assert "restart" not in sh(install) and show("ActiveState") == "inactive"
        assert "hello" in sh("systemctl start synod; synod get greeting"), "the data outlasts the package"


def test_a_node_from_the_deb():
    names = " ".join(os.path.basename(path).split("_")[0] for path in packages("deb"))
    install = "dpkg --install /mnt/*.deb"
    life_of_a_node(install, install, f"dpkg --remove {names}", f"dpkg --purge {names}")


def test_other_accounts_are_served_through_an_upgrade_and_a_downgrade():
    *_, commit = upgrade_sources().values()
    tree = Path(ROOT, "build/upgrade/package", commit)
    if not tree.exists():
        out("sh", "-c", 'mkdir -p "$0.part" && git archive "$1" | tar -xmC "$0.part" && mv "$0.part" "$0"', tree, commit)
    out("env", "-uMAKEFLAGS", "make", "-C", tree, f"-j{os.cpu_count()}", "WERROR=", "deb",
        f"PACKAGE_DIR={WORK.name}/last", "RELEASE=1")
    packages("deb")
    get = f"{OTHER_ACCOUNT} synod get greeting"
    with container(WORK.name) as sh:
        sh("dpkg --install /mnt/last/synod_*.deb\n"
           "cp /usr/share/doc/synod/cluster-configs/nodes-1.yaml /etc/synod.yaml\n"
           "echo 'SYNOD_FLAGS=--node 1 --init' >/etc/default/synod; systemctl start synod; synod put greeting hello")
        assert "hello" in sh(f"dpkg --install /mnt/synod_*.deb; systemctl reload synod; systemctl restart synod; {get}")
        said = sh(f"echo SYNOD_ALLOW_LOCAL=0 >>/etc/default/synod; systemctl restart synod; synod get greeting; ! {get}")
        assert "hello" in said and "belongs to another account" in said
        sh("echo SYNOD_ALLOW_LOCAL=1 >>/etc/default/synod; systemctl restart synod")
        assert "hello" in sh(f"dpkg --install /mnt/last/synod_*.deb; systemctl restart synod; {get}")
        assert "SYNOD_ALLOW_LOCAL" not in sh("systemctl cat synod")


def test_a_node_from_the_rpm():
    """On Debian, rpm does not know what is installed, so it cannot check what a package needs."""
    packages("rpm")
    life_of_a_node("rpm --install --nodeps /mnt/*.rpm", "rpm --reinstall --nodeps /mnt/*.rpm",
                   "rpm --erase --nodeps synod synod-devel synod-static", "true")


def test_the_name_etcd_leaves_debians_etcd_installed():
    packages("deb")
    out("sh", "-c", 'mkdir "$0" && cd "$0" && apt-get download etcd-server', f"{WORK.name}/debian")
    with container(WORK.name) as sh:
        sh("systemctl mask etcd; dpkg --force-depends --install /mnt/debian/*.deb /mnt/synod_*.deb; systemctl unmask etcd")
        original = sh("cksum </usr/bin/etcd")
        said = sh("dpkg --install /mnt/etcd-deb")
        assert "next start of etcd.service" in said and "deletes /var/lib/etcd" in said
        sh("echo ETCD_DATA_DIR=/var/lib/etcd/synod >/etc/default/etcd; chown etcd /var/lib/etcd; systemctl enable --now etcd")
        sh("dpkg --install /mnt/etcd-deb; synod put greeting hello")
        assert sh("cksum </usr/bin/etcd.distrib") == original and sh("readlink /usr/bin/etcd") == "synod"

        assert "Do not start etcd on Synod's data" in sh("dpkg --purge synod-etcd")
        assert sh("systemctl is-active etcd || systemctl is-enabled etcd || true").split() == ["inactive", "disabled"]
        assert sh("cksum </usr/bin/etcd") == original and sh("dpkg-divert --list synod-etcd") == ""
        assert "hello" in sh("dpkg --install /mnt/etcd-deb; systemctl start etcd; synod get greeting")


def follow(run, page, part=".*"):
    """Runs the console blocks in this part of a page. A block that starts with "# /PATH" is a file for the admin machine."""
    for kind, text in re.findall(r"^```(\w*)\n(.*?)^```", re.search(part, Path(ROOT, page).read_text(), re.S)[0], re.M | re.S):
        if kind == "console":
            # The write after a bootstrap may have to wait for the first election.
            run(re.sub(r"cluster init .*\nyou\$ synod user add", r"\g<0> --timeout 1m", text))
        elif text.startswith("# /"):
            run(f"you$ base64 -d <<<{base64.b64encode(text.encode()).decode()} >{text.split()[1]}\n")


def check_the_alerts(you):
    """Prometheus sees all four targets, has loaded each rule, and has a series for each metric in them."""
    query = "curl -s localhost:9090/api/v1/query -d 'query=sum(up)==4' || true"
    wait_for(lambda: "value" in you(query), "four targets that are up", PATIENCE)
    rules = Path(ROOT, "cluster-configs/synod-alerts.yaml").read_text()
    (group,) = json.loads(you("curl -fs localhost:9090/api/v1/rules"))["data"]["groups"]
    assert len(group["rules"]) == rules.count("- alert:") > 0
    scraped = json.loads(you("curl -fs localhost:9090/api/v1/label/__name__/values"))["data"]
    assert set(re.findall(r"\b(?:synod|etcd)_\w+", rules)) - set(scraped) == {  # These need peer certificates.
        f"synod_tls_peer_{name}" for name in ("certificate_expiry_seconds", "ca_expiry_seconds", "files_refused")}
    assert {rule["labels"].get("severity") for rule in group["rules"]} == {"critical", "warning"}


def check_the_nightly_backup(you):
    """It keeps 14 files, deletes none if the save fails, and then tries again until it succeeds."""
    count = "cd /var/lib/synod-backup; ls | wc -l; ls | head -1"
    assert "synod-backup.service" in you("systemctl list-timers")
    you("cd /var/lib/synod-backup; rm *; for day in $(seq -w 20); do touch 2001-01-$day.snap; done\n"
        "echo SYNOD_KEY=/missing >/etc/default/synod-backup; ! systemctl start synod-backup")
    assert you(count).split() == ["20", "2001-01-01.snap"]
    assert "synod-backup.service" in you("systemctl --failed")
    you("cd /etc/systemd/system; mkdir synod-backup-retry.timer.d synod-backup.service.d\n"
        "printf '[Unit]\\nStartLimitIntervalSec=0\\n' | tee synod-backup.service.d/a.conf >synod-backup-retry.timer.d/a.conf\n"
        "printf '[Timer]\\nOnActiveSec=200ms\\nAccuracySec=1ms\\n' >>synod-backup-retry.timer.d/a.conf; systemctl daemon-reload")
    wait_for(lambda: you("journalctl -p err -t synod-backup").count("synod snapshot") >= 3, "two more attempts")
    you(": >/etc/default/synod-backup")
    states = "systemctl is-active synod-backup.service synod-backup-retry.timer || true"
    wait_for(lambda: you(states).split() == ["inactive", "inactive"], "a successful attempt")
    assert you(count).split() == ["14", "2001-01-08.snap"]


def test_the_production_guide_and_the_recipes_that_continue_it():
    (package,) = (os.path.basename(path) for path in packages("deb") if "/synod_" in path)
    # The containers have no way out, so apt finds Prometheus in its cache.
    os.makedirs(f"{WORK.name}/apt/partial")
    out("apt-get", "install", "-y", "--download-only", "--no-install-recommends",
        "-o", f"Dir::Cache::archives={WORK.name}/apt", "prometheus", "curl", "jq")
    addresses = {"you": ["10.0.0.100"], "db1": ["10.0.0.1"], "db2": ["10.0.0.2"], "db3": ["10.0.0.3"],
                 "db4": ["10.0.0.4", "10.0.0.5"]}
    with containers(WORK.name, addresses) as (run, machines):
        you = machines["you"]
        you(f"cp /mnt/{package} /root; rm -f /etc/apt/apt.conf.d/docker-clean\n"
            "find /mnt/apt -name '*.deb' -exec cp -t /var/cache/apt/archives {} +")
        for name in "db1", "db2", "db3", "db4":
            machines[name]("rm -rf /var/lib/apt/lists/*")  # apt would take seconds to read them
        follow(run, "docs/guide/production.md")
        check_the_alerts(you)
        you("systemctl stop prometheus")
        check_the_nightly_backup(you)
        follow(run, "docs/guide/tls.md")
        run("each$ systemctl reload synod\n")  # The unit has no client certificate.
        leaked = "--cert certs.old/user-root.crt --key certs.old/user-root.key"
        run(f"you$ synod get greeting {leaked} 2>&1 | grep 'no endpoint can be reached.*certificate'\n"
            "you$ systemctl start synod-backup\n")
        for page in "docs/guide/upgrades.md", "docs/guide/operations.md":
            follow(run, page)


def test_the_move_from_etcd_to_new_machines():
    """Synod stands in for the old cluster. test_etcd_page.py has the real etcd, but no systemd."""
    packages("deb")
    addresses = {"you": ["10.0.0.100", "10.0.0.9"], "db1": ["10.0.0.1"], "db2": ["10.0.0.2"], "db3": ["10.0.0.3"]}
    with containers(WORK.name, addresses) as (run, _):
        run("each$ rm -rf /var/lib/apt/lists/*\nyou$ cp /mnt/synod_*.deb . && dpkg --install synod_*.deb\n")
        follow(run, "docs/guide/production.md", "## Write the configuration.*## Start the nodes")
        run("""\
you$ synod cert --node old --hosts 10.0.0.9
you$ synod serve --name old --client 10.0.0.9:2379 --tls-dir certs &
you$ synod put a 1 --endpoints 10.0.0.9:2379 --cacert certs/ca.crt --cert certs/user-root.crt --key certs/user-root.key # repeat until it succeeds
you$ etcdctl() { synod snapshot save --format etcd "$5" "$1" "$2"; }
each$ mount --bind /homes/you /mnt
you$ mount --bind /homes/you /mnt
""")
        follow(run, "docs/guide/etcd.md", "## To new machines.*## In place")
        run("you$ synod get a --raw --endpoints $NEW\n1\n")
