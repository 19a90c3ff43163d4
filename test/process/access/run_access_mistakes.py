#!/usr/bin/env python3
"""No mistake opens a cluster: every way of changing users or configuration meets the same refusals, certificates that will be
refused are reported before a restart, and new files are closed to others."""
import http.client
import os
import shutil
import signal
import subprocess
from pathlib import Path

from harness.admin_api import TOKEN, single
from harness.cluster import expect, need_root, wait_for, write_config
from harness.command_line import cairnd_at
from harness.logins import ROOT_LOGIN, SECRET, basic, call, read, set_user, write
from harness.runner import Runner
from harness.tls import Certs, TlsCluster, cairnd as run_cairnd, context_for
from harness.tls_node import is_refused, logged, messages

QUIET = {"cluster.ranges": 2, "cluster.balance": False}


def says(node, *commands):
    """The reply to the last command, on a new connection."""
    with node.client_connection() as client:
        return str(client.pipeline(list(commands))[-1])


def reload(node, changes, told):
    """Writes the changes into the file, where None takes a key away, and waits for the line of the log."""
    known = len(node.log())
    node.values = {key: value for key, value in {**node.values, **changes}.items() if value is not None}
    node.write({})
    node.process.send_signal(signal.SIGHUP)
    wait_for(lambda: told in node.log()[known:], "'%s' in the log" % told)


def import_shop_user(node):
    """Stores an open default user, and the user `shop`, who may use only its own keys."""
    rules = b"user default on nopass ~* &* +@all\nuser shop on >pw ~shop:* +@all -debug -cluster|reset -@json\n"
    cairnd_at(node, "acl", "import", write(node, "users.acl", rules), CAIRN_ADMIN__TOKEN=TOKEN)


def passwords(workspace):
    """A reload that has lost a secret is refused, and a password setting that has no effect is reported wherever it is set."""
    node = TlsCluster(workspace.path, 1, {**QUIET, "client.tls_listen": "off", "requirepass": "old", "peer.secret": "s", "admin.token": TOKEN})
    node = node.nodes[0].start()
    node.wait_ready()
    reload(node, {"requirepass": None}, "not reloaded: `requirepass` is not in the file")
    reload(node, {"requirepass": "old", "peer.secret": None}, "not reloaded: `peer.secret` is not in the file")
    expect(says(node, ("GET", "k")).startswith("NOAUTH"), "a lost line has opened the node")
    reload(node, {"requirepass": "", "peer.secret": "s"}, "are now open")
    reload(node, {"requirepass": "old"}, "configuration reloaded")

    wait_for(lambda: "OK" in says(node, ("AUTH", "old"), ("ACL", "SETUSER", "default", "resetpass", ">old")), "a stored password")
    for key, value in (("requirepass", "new"), ("requirepass", "old"), ("requirepass_second", "new"), ("client.tls_auth", "required")):
        expect(b"has no effect" in call(node, ROOT_LOGIN, "PATCH", "/v1/config?scope=node", {key: value}).body, "PATCH of " + key)
    expect("has no effect" in says(node, ("AUTH", "old"), ("CONFIG", "SET", "client.tls_auth", "required")), "CONFIG SET")
    reload(node, {"requirepass": "new"}, "warning configuration: `requirepass` has no effect")
    expect(b"`requirepass` has no effect" in call(node, ROOT_LOGIN, "GET", "/v1/cluster").body, "the status")


def default_switched_on(workspace):
    """Enabling the default user without a password is refused unless the rule says `nopass`."""
    node = TlsCluster(workspace.path, 1, {**QUIET, "client.tls_listen": "off", "requirepass": "old"}).nodes[0].start()
    node.wait_ready()
    ops = "AUTH", "ops", "pw"
    wait_for(lambda: "OK" in says(node, ("AUTH", "old"), ("ACL", "SETUSER", "ops", "on", ">pw", "+@all")), "a second user")
    says(node, ops, ("ACL", "SETUSER", "default", "off"))
    reload(node, {"requirepass": None}, "configuration reloaded")
    expect("without a password" in says(node, ops, ("ACL", "SETUSER", "default", "on")), "`on` alone opens the port")
    expect("OK" in says(node, ops, ("ACL", "SETUSER", "default", "on", "nopass")), "`nopass` asks for it")


def root_makes_files_for_the_service(workspace):
    """A node that root starts in another account's directory gives its data files to that account."""
    need_root("giving files away")
    os.chown(workspace.path, 65534, 65534)
    node = TlsCluster(workspace.path, 1, {**QUIET, "client.tls_listen": "off"}).nodes[0]
    os.chown(node.directory, 65534, 65534)
    node.start().wait_ready()
    data = next(Path(node.directory).rglob("IDENTITY")).parent
    expect({path.stat().st_uid for path in (data, data / "IDENTITY")} == {65534}, "root has kept its files")


def admins(workspace):
    """No command, import or setting removes the last admin's login, and deleting the last role says that the API is open."""
    certs = Certs(workspace.path)
    node = single(workspace, {**QUIET, "tls.dir": certs.dir})
    expect("neither an admin" in cairnd_at(node, "user", "set", "ada", "--role", "admin", code=1), "an admin without a login")
    set_user(node, "ada", {}, role="admin", password=SECRET, rules="~* +@all")
    for rule in ("off", "resetpass", "reset", "<" + SECRET):
        expect("neither an admin" in says(node, ("AUTH", "ada", SECRET), ("ACL", "SETUSER", "ada", rule)), "ACL SETUSER ada " + rule)
    ada = ("--user", "ada", "--password-file", write(node, "ada.txt", SECRET.encode()))
    expect("neither an admin" in cairnd_at(node, "acl", "import", write(node, "users.acl", b"user ada on"), *ada, code=1), "an import")

    def by_certificate():
        connection = http.client.HTTPSConnection("127.0.0.1", node.admin, context=context_for(certs.ca, certs.client("ada")))
        connection.request("GET", "/v1/whoami")
        status = connection.getresponse().status
        connection.close()
        return status

    for value, status in (("off", 401), ("cn", 200)):
        call(node, basic("ada"), "PATCH", "/v1/config", {"admin.tls": "accept", "admin.tls_user": value})
        expect(by_certificate() == status, "admin.tls_user: " + value)
    with node.client_connection() as client:
        expect(client.pipeline([("AUTH", "ada", SECRET), ("ACL", "SETUSER", "ada", "resetpass")])[1] == b"OK", "a certificate is a login")
        for key in ("admin.tls", "admin.tls_user"):
            expect("neither an admin" in str(client("CONFIG", "SET", key, "off")), key + " takes the last login")
        client("ACL", "SETUSER", "ada", ">" + SECRET)
    expect("API is now open" in cairnd_at(node, "user", "delete", "ada", "--yes", *ada), "the last role")
    wait_for(lambda: b"API is now open" in read(node, "log"), "the line of the log")


def absent_index(workspace):
    """A user from an imported ACL file, who may use only some keys, gets the usual error for an index that does not exist."""
    node = single(workspace, {**QUIET, "admin.token": TOKEN})
    import_shop_user(node)
    for name in ("FT.INFO", "FT.DROPINDEX"):
        expect(says(node, ("AUTH", "shop", "pw"), (name, "absent")) == says(node, (name, "absent")), name + " of an absent index")


def exports_are_audited(workspace):
    """The audit log has the result of each export, by `cairnd export` or by SYNC."""
    node = single(workspace, {**QUIET, "admin.token": TOKEN, "audit.file": "audit"})
    cairnd_at(node, "export", "all.rdb", "--from", "127.0.0.1:%d" % node.client, "--for", "redis-8")
    with node.client_connection() as client:
        client.pipeline([("REPLCONF", "capa", "eof", "rdb-only", 1)])
        client.send("SYNC")
        wait_for(lambda: read(node, "audit").count(b'"object":"SYNC","result":"ok"') == 2, "the result of both exports")


def new_files_are_private(workspace):
    """Other accounts have no rights to a node's data, log and backups, even if the umask would allow it."""
    store, umask = workspace.sub("store"), os.umask(0o022)
    try:
        node = single(workspace, {**QUIET, "admin.token": TOKEN, "backup.stores": "main=" + store})
    finally:
        os.umask(umask)
    import_shop_user(node)  # This makes the USERS file.
    cairnd_at(node, "backup", "create", CAIRN_ADMIN__TOKEN=TOKEN)
    made = [path for folder in (Path(store), Path(node.directory, "data")) for path in folder.rglob("*")] + [Path(node.directory, "log")]
    expect(not [path for path in made if path.exists() and path.stat().st_mode & 0o007], "others have rights to new files")


def restore_keeps_the_password(workspace):
    """A restore of users is refused if it would let clients in without a password."""
    node = single(workspace, {**QUIET, "admin.token": TOKEN, "backup.stores": "main=" + workspace.sub("store")})
    import_shop_user(node)
    cairnd_at(node, "backup", "create", CAIRN_ADMIN__TOKEN=TOKEN)
    says(node, ("ACL", "SETUSER", "default", ">closed"))
    told = cairnd_at(node, "backup", "restore", "--keyspace", "default", "--as", "copy", "--users", code=1, CAIRN_ADMIN__TOKEN=TOKEN)
    expect("without a password" in told and says(node, ("GET", "k")).startswith("NOAUTH"), "a restore opens the cluster: " + told)


def untrusted_certificate(workspace):
    """A reloaded certificate that the peer does not trust gives a warning on both nodes, and existing connections keep working."""
    certs = Certs(workspace.path)
    cluster = TlsCluster(workspace.path, 2, {**QUIET, "tls.dir": certs.dir, "peer.tls": "require"})
    first, second = cluster.nodes
    own = shutil.copytree(certs.dir, os.path.join(workspace.path, "own"))
    second.write({"tls.dir": own})
    cluster.start()
    shared = certs.dir
    certs.dir, certs.ca_key = own, os.path.join(workspace.path, "new.key")
    certs.make("create-ca")
    certs.make("create-node", "--overwrite")
    second.process.send_signal(signal.SIGHUP)
    logged(second, "cannot connect anew")
    expect("does not know the CA" in messages(second), "the cause: " + messages(second))
    wait_for(lambda: "certificate" in messages(first), "the warning on the other node")
    # The side connections may not have been opened yet, and now they cannot be. The existing ones must keep working.
    for node in cluster.nodes:
        expect(says(node, ("SET", "k", "v")) == str(b"OK"), "a write through node %d" % node.number)
    shutil.copy(certs.file("ca.crt"), shared)
    first.process.send_signal(signal.SIGHUP)
    wait_for(lambda: "certificate" not in messages(first) + messages(second), "the end of the warning")


def intermediate_authority(workspace):
    """A node sends its intermediate CA to clients, and the status reports a certificate with the wrong usage or name."""
    def make(name, issuer, extensions):
        signer = ["-CA", issuer + ".crt", "-CAkey", issuer + ".key"] if issuer else []
        subprocess.run(["openssl", "req", "-x509", "-config", os.devnull, "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                        "-keyout", name + ".key", "-out", name + ".crt", "-subj", "/CN=" + name, "-days", "90", *signer,
                        *(word for one in extensions for word in ("-addext", one))], cwd=workspace.path, check=True, capture_output=True)
        return Path(workspace.path, name + ".crt")

    authority = ["basicConstraints=critical,CA:TRUE", "keyUsage=critical,keyCertSign", "subjectKeyIdentifier=hash"]
    issued = ["authorityKeyIdentifier=keyid"]
    root, issuing = make("root", None, authority), make("issuing", "root", authority + issued)
    own, bundle = make("own", "issuing", issued + ["subjectAltName=IP:127.0.0.1"]), Path(workspace.path, "bundle.crt")
    bundle.write_text(root.read_text() + issuing.read_text())
    files = {"tls.cert_file": str(own), "tls.key_file": str(own.with_suffix(".key")), "tls.ca_file": str(bundle)}
    node = TlsCluster(workspace.path, 1, {**QUIET, **files}).start().nodes[0]
    expect(not is_refused(node.tls, context_for(root)), "a client that knows only the root")
    make("own", "issuing", issued + ["subjectAltName=DNS:other", "extendedKeyUsage=clientAuth"])
    node.process.send_signal(signal.SIGHUP)
    wait_for(lambda: all(text in call(node, {}, "GET", "/v1/cluster").body for text in (b"not made for servers", b"does not name")), "the notes")


def files_stay_with_the_service(workspace):
    """`cairnd cert`, run by root, leaves the configuration and the node's key to the service account, with their modes."""
    need_root("giving files away")
    account, file, certs = 65534, Path(workspace.path, "cairn.yaml"), Path(workspace.path, "certs")
    write_config(file, {"data_dir": "data", "requirepass": SECRET})
    os.chown(file, account, account)
    file.chmod(0o640)
    run_cairnd("cert", "enable", "--config", file)
    os.chown(certs, 0, 0)
    run_cairnd("cert", "create-node", "--overwrite", "--certs-dir", certs, "--ca-key", file.with_name("ca.key"))
    owners = [(path.stat().st_uid, path.stat().st_gid, path.stat().st_mode & 0o777) for path in (file, certs / "node.key")]
    expect(owners == [(account, account, 0o640), (account, account, 0o600)], "owners and modes: %s" % owners)


def main():
    runner = Runner(__doc__)
    for check in (passwords, default_switched_on, root_makes_files_for_the_service, admins, absent_index, exports_are_audited,
                  new_files_are_private, restore_keeps_the_password, untrusted_certificate, intermediate_authority, files_stay_with_the_service):
        runner.check("mistakes_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
