#!/usr/bin/env python3
"""Stores of backups as people have them: archives, many backups, shares that are not mounted, lost objects, virtual hosts, late removals."""
import os
import shutil
import threading
import time
import urllib.parse
from pathlib import Path

from harness import s3_mock
from harness.backup_place import SECRET, Place, credentials, expect_equal, strings
from harness.cluster import BINARY, Cluster, Skipped, expect, need_root
from harness.command_line import cairnd
from harness.runner import Runner


def site_with_bucket(workspace, nodes=1, more_credentials="", prefix=""):
    bucket, file = s3_mock.Bucket(SECRET), credentials(workspace, SECRET)
    with open(file, "a") as out:
        out.write(more_credentials)
    # libcurl takes every name below localhost for loopback, and asks no resolver.
    url = bucket.url.replace("127.0.0.1", "localhost") if "virtual" in more_credentials else bucket.url
    site = Place(workspace, "site", "main=" + url + prefix, nodes, {"backup.credentials_file": file})
    site.send(strings(100))
    return site, bucket


def expect_restores(site, name):
    site.run("backup restore --keyspace default --as " + name)
    expect_equal(site.contents(0), site.contents(site.number(name)), name)


def archived_chunks(workspace):
    """A restore from archived chunks writes nothing until they are thawed, and a new backup does not rely on them."""
    site, bucket = site_with_bucket(workspace)
    site.run("backup create")
    chunks = [key for key in bucket.objects if key.startswith("chunks/")]
    bucket.archived.update(dict.fromkeys(chunks, "frozen"))
    site.run("backup restore --keyspace default --as frozen", 1, "must be thawed there first. Nothing was written")
    site.run("backup list", says="archived")
    bucket.archived.update(dict.fromkeys(chunks, "thawed"))
    expect_restores(site, "thawed")
    expect(site.get("backups")[0]["damage"] == "", "the note of damage stays")
    bucket.archived.update(dict.fromkeys(chunks, "frozen"))
    site.run("backup create")
    expect_restores(site, "fresh")


def many_backups(workspace):
    """Listing backups reads only the catalog, or else all manifests in parallel."""
    site, bucket = site_with_bucket(workspace)
    site.send([("SAVE",)] * 5)
    bucket.requests.clear()
    listed = site.get("backups")
    expect(len(listed) == 5 and listed[0]["keys"] == 100, "the list: %s" % listed)
    expect(not any(target.startswith("/bucket/backups/") for _, target in bucket.requests), "a manifest is read though the catalog has it")
    del bucket.objects["catalog"]
    all_at_once = threading.Barrier(5, timeout=5)
    bucket.fault = lambda _, target: (all_at_once.wait(), None)[1] if target.startswith("/bucket/backups/") else None
    expect(site.get("backups") == listed and not all_at_once.broken, "without the catalog the manifests are read in turn")


def lost_objects(workspace):
    """A lost label or chunk is written again by the next backup, and the list shows the damage that `verify` has found."""
    store, key = Path(workspace.sub("store")), Path(workspace.path, "key")
    key.write_text("12" * 32)
    site = Place(workspace, "site", "main=%s" % store, settings={"backup.key_file": str(key)})
    site.send(strings(100) + [("SAVE",)])
    label, copy = store / "cairn-store", store / "cairn-store.copy"
    for harm in label.unlink, copy.unlink, lambda: label.write_bytes(b"noise"):
        harm()
        site.run("backup verify --deep", says="100 keys")
        site.run("backup create")
        expect(label.read_bytes() == copy.read_bytes(), "the label is not mended")
    max(store.glob("chunks/*"), key=lambda file: file.stat().st_size).unlink()
    site.run("backup verify", 1, "missing")
    expect("is missing" in site.get("backups")[0]["damage"], "the list does not show what verify has found")
    site.run("backup create")
    expect(not any(backup["damage"] for backup in site.get("backups")), "the next backup has not mended the others")
    manifest = store / "backups" / site.ids()[0]
    manifest.write_bytes(manifest.read_bytes()[::-1])
    site.run("backup verify", 1, "corrupt")
    expect("corrupt" in site.get("backups")[0]["damage"], "the list does not show the damaged manifest")


def plain_store_without_label(workspace):
    """An unencrypted store that has lost its labels can be restored from, but takes no new backup."""
    store = Path(workspace.sub("store"))
    site = Place(workspace, "site", "main=%s" % store)
    site.send(strings(100) + [("SAVE",)])
    for file in store.glob("cairn-store*"):
        file.unlink()
    shutil.rmtree(store / "labels")
    expect_restores(site, "copy")
    site.run("backup create", 1, "has lost its files")


def lifecycle_rule(workspace):
    """A rule deletes objects after 30 days. The data does not change, so each backup could reuse the chunks of the first."""
    key = Path(workspace.path, "key")
    key.write_text("12" * 32)
    bucket = s3_mock.Bucket(SECRET)
    site = Place(workspace, "site", "main=" + bucket.url, settings={"backup.credentials_file": credentials(workspace, SECRET), "backup.key_file": str(key)})
    site.send(strings(100) + [("SAVE",)])

    def renews_after(days):
        """Whether a backup writes the largest of the first chunks again."""
        bucket.pass_days(days)
        before = bucket.written.get(chunk)
        site.run("backup create")
        return bucket.written[chunk] != before
    chunk = max((name for name in bucket.objects if name.startswith("chunks/")), key=lambda name: len(bucket.objects[name]))
    expect(not renews_after(20), "a chunk is uploaded again although the bucket has no rule")
    bucket.expiry_days = 30
    expect(renews_after(9), "a backup relies on a chunk that expires tomorrow")
    expect(not renews_after(14), "a chunk is uploaded again before half of its lifetime is over")
    bucket.pass_days(15)
    site.run("backup verify --deep", says="100 keys")
    bucket.reports_expiry = False
    site.send([("CONFIG", "SET", "backup.expire_after", "720h")])
    expect(renews_after(0), "backup.expire_after is ignored")
    bucket.pass_days(29)
    expect("cairn-store" in bucket.objects and "cairn-store.copy" in bucket.objects, "the label has expired before the newest backup")
    expect_restores(site, "copy")


def cleaned_directory(workspace):
    """With `backup.expire_after`, a new backup survives the deletion of all old files in its directory."""
    store = Path(workspace.sub("store"))
    site = Place(workspace, "site", "main=%s" % store)
    site.send(strings(100) + [("SAVE",), ("CONFIG", "SET", "backup.expire_after", "720h")])
    old = int(time.time()) - 29 * s3_mock.DAY
    for file in store.rglob("*"):
        os.utime(file, (old, old))
    site.run("backup create")
    for file in [file for file in store.rglob("*") if file.is_file() and file.stat().st_mtime == old]:
        file.unlink()
    expect_restores(site, "copy")


def backups_carry_the_label(workspace):
    """Each backup has a copy of the store's label, so an encrypted store stays readable after a key rotation and the loss of its label."""
    store, key = Path(workspace.sub("store")), Path(workspace.path, "key")
    key.write_text("12" * 32)
    site = Place(workspace, "site", "main=%s" % store, settings={"backup.key_file": str(key)})
    site.send(strings(100) + [("SAVE",)])
    first, = site.ids()
    key.write_text("34" * 32 + "\n" + "12" * 32)
    site.run("backup create")
    second = site.ids()[0]
    key.write_text("34" * 32)
    site.run("backup delete %s --yes" % second)
    expect(os.listdir(store / "labels") == [first], "the label of a deleted backup stays")
    for file in store.glob("cairn-store*"):
        file.unlink()
    cairnd("backup", "verify", "--from", store, "--key-file", key, "--deep", says="100 keys")
    site.run("backup create")
    expect(len({file.read_bytes() for file in [store / "cairn-store", store / "cairn-store.copy", *store.glob("labels/*")]}) == 1, "the labels differ")


def unmounted_share(workspace):
    """An empty mount point in place of a known store is refused and not written to, until the store is configured anew."""
    mount = workspace.sub("mount")
    site = Place(workspace, "site", "main=" + mount)
    site.run("backup create")
    os.rename(mount, mount + "-share")
    os.mkdir(mount)
    for line in "backup create", "backup list", "backup verify":
        site.run(line, 1, "Is its share mounted?")
    expect(not os.listdir(mount), "the mount point was written to")
    site.asked.terminate()
    site.asked.flags.append("--backup.stores=main=%s fresh=%s" % (workspace.sub("elsewhere"), mount))
    site.asked.start().wait_ready()
    for store in "main", "fresh":
        site.run("backup create --store " + store)


def late_removal(workspace):
    """The store carries out a removal when its sender is long dead, and a new backup has the same chunk."""
    site, bucket = site_with_bucket(workspace)
    site.run("backup create")
    reached, late, doomed = threading.Event(), threading.Event(), []

    def hold(method, target):
        if method != "DELETE" or "/chunks/" not in target or reached.is_set():
            return None
        doomed.extend(key for key in bucket.objects if key.startswith("chunks/"))
        reached.set()
        late.wait()
        return 503
    bucket.fault = hold
    site.run("backup delete %s --yes --no-wait" % site.ids()[0])
    expect(reached.wait(20), "no chunk is removed")
    site.kill()
    site.asked.start().wait_ready()
    site.run("job wait backup-2")
    site.run("backup create")
    expect(any(key.endswith("-1") for key in bucket.objects if key.startswith("chunks/")), "the new backup shares no chunk with the old one")
    for key in doomed:
        bucket.objects.pop(key, None)
    late.set()
    expect_restores(site, "copy")


def virtual_host(workspace):
    """`addressing_style = virtual` keeps the bucket out of the path, and an unknown style is refused."""
    site, bucket = site_with_bucket(workspace, more_credentials="addressing_style = virtual\n", prefix="/some/prefix")
    site.run("backup create")
    expect_restores(site, "copy")
    expect(not any(target.startswith("/bucket") for _, target in bucket.requests), "the bucket is in the path")
    with open(credentials(workspace, SECRET), "a") as out:
        out.write("addressing_style = sideways\n")
    site.run("backup create", 1, "addressing_style")


def botocore_agrees(workspace):
    """botocore computes the same signature for every kind of S3 request, in both addressing styles."""
    try:
        from botocore.auth import S3SigV4Auth
        from botocore.awsrequest import AWSRequest
        from botocore.credentials import Credentials
    except ImportError:
        raise Skipped("python3-botocore is not installed")
    for style in "path", "virtual":
        own = type(workspace)(style)
        site, bucket = site_with_bucket(own, more_credentials="addressing_style = %s\naws_session_token = a/b+c=\n" % style, prefix="/a.b/c_d")
        seen = []
        bucket.observe = lambda *request: seen.append(request)
        site.send([("SAVE",)])
        site.run("backup delete %s --yes" % site.ids()[0])
        site.kill()
        expect({method for method, *_ in seen} == {"GET", "PUT", "DELETE"} and any("continuation" in one[1] for one in seen), "too few kinds of requests")
        for method, target, headers, body in seen:
            path, _, query = target.partition("?")
            # botocore escapes the parameters, and hashes the body, by itself.
            given = {name: value for name, value in headers.items() if name.startswith(("x-amz-", "content-md5", "content-type", "if-"))}
            request = AWSRequest(method, "http://" + headers["host"] + path, given, body, dict(urllib.parse.parse_qsl(query)))
            request.context["timestamp"] = headers["x-amz-date"]
            signer = S3SigV4Auth(Credentials(s3_mock.KEY_ID, SECRET, "a/b+c="), "s3", s3_mock.REGION)
            signer._modify_request_before_signing(request)
            signer._inject_signature_to_request(request, signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request))
            expect(request.headers["Authorization"] == headers["authorization"], "%s %s has another signature" % (method, target))


def files_of_credentials(workspace):
    """A credentials file yields only the store's own profile, however it is formatted, and a malformed one is refused."""
    bucket, file, signers = s3_mock.Bucket(SECRET), Path(workspace.path, "credentials"), set()
    bucket.observe = lambda method, target, headers, body: signers.add((headers["authorization"].split("=")[1].split("/")[0], headers["x-amz-security-token"]))
    own = "aws_access_key_id = %s\naws_secret_access_key = %s\nregion = %s\n" % (s3_mock.KEY_ID, SECRET, s3_mock.REGION)
    other = "aws_access_key_id = other\naws_secret_access_key = x\naws_session_token = foreign\n"
    opens = "no backup was ever written"
    for text, says in (("[main]\n" + own + "[far]  # the second provider\n" + other, opens), ("[default]\n" + other + "[main];ours [1]\n" + own, opens),
                       ("\ufeff[main]\r\n" + own.replace("\n", " # note\r\n") + "; region = elsewhere\r\n[default]\r\n" + other, opens),
                       ("[default]\r" + other.replace("\n", "\r") + "[ main ]\r" + own.replace(" = ", ": ").replace("aws_", "AWS_"), opens),
                       ("[default]\n" + other + "[profile main]\n" + own.replace(" = ", ' = "').replace("\n", '"# note\n'), opens),
                       ("['main']\n" + own.replace(" = ", "='").replace("\n", "'\r\n") + 'note = "a # b" ; c\n', opens),
                       ("[main]\n" + own + "[far\n" + other, "line 5 is no"), ("[main]\n" + own + "far]\n" + other, "line 5 is no"),
                       ("[default]\n" + other + "[main]\nrole_arn = x\n", "under [main]"), (("[main]\n" + own).encode("utf-16"), "UTF-16")):
        file.write_bytes(text if isinstance(text, bytes) else text.encode())
        cairnd("backup", "list", "--from", bucket.url, "--store", "main", "--credentials-file", file, code=None, says=says)
    expect(signers == {(s3_mock.KEY_ID, None)}, "the store has seen %s" % signers)


def no_conditional_writes(workspace):
    """A bucket without conditional writes is refused as a new store, but works once it has a label."""
    bucket, directory, conditional = s3_mock.Bucket(SECRET), workspace.sub("store"), []
    bucket.observe = lambda method, target, headers, body: conditional.append("if-none-match" in headers)
    bucket.fault = lambda *_: 501 if conditional[-1] else None
    site = Place(workspace, "site", "main=%s near=%s" % (bucket.url, directory), settings={"backup.credentials_file": credentials(workspace, SECRET)})
    site.send(strings(10))
    site.run("backup create", 1, "lacks conditional writes")
    site.run("backup create --store near")
    bucket.objects["cairn-store"] = Path(directory, "cairn-store").read_bytes()
    site.run("backup create")
    expect_restores(site, "copy")


def gateway_gives_up(workspace):
    """A backup outlasts the answers of a gateway that has given up waiting, which have no error code of S3."""
    site, bucket = site_with_bucket(workspace)
    statuses = [408, 499, 504]
    bucket.fault = lambda method, target: statuses.pop() if statuses and method == "PUT" and "/chunks/" in target else None
    site.run("backup create")
    expect(not statuses, "no request has met %s" % statuses)
    expect_restores(site, "copy")


def foreign_names(workspace):
    """What other programs put into the folders of a store is neither read nor removed, even before the first backup."""
    store, foreign = Path(workspace.sub("store")), []
    for folder in "", "backups", "chunks", "condemned", "damaged", "drafts", "labels", "parts":
        for name in "@eaDir", "2026":
            (store / folder / name).mkdir(parents=True)
        (store / folder / "Thumbs.db").write_text("x")
        (store / folder / "loop").symlink_to("loop")
        foreign += [store / folder / name for name in ("@eaDir", "2026", "Thumbs.db")]
    for path in foreign:
        os.utime(path, (1, 1))
    site = Place(workspace, "site", "main=%s" % store)
    site.send(strings(100))
    for _ in range(2):
        site.run("backup create")
    site.run("backup delete %s --yes" % site.ids()[1])
    expect_restores(site, "copy")
    expect(len(site.ids()) == 1 and all(path.exists() for path in foreign), "a foreign name is listed or removed")


def different_user_ids(workspace):
    """Nodes with different user ids and the umask of the service share a directory of their group, and are told if they cannot."""
    need_root("other user ids")
    group, stores = 60000, {"inherits": 0o2770, "plain": 0o770, "open": 0o777}
    for name, mode in stores.items():
        os.chown(workspace.sub(name), 0, group)
        os.chmod(workspace.sub(name), mode)
    os.chmod(workspace.path, 0o755)
    binary = shutil.copy(BINARY, workspace.path)  # The build directory may be closed to other users.
    settings = {"cluster.ranges": 3, "backup.stores": " ".join("%s=%s" % (name, workspace.sub(name)) for name in stores)}
    cluster = Cluster(workspace.path, 3, settings, binary)
    for node in cluster.nodes:
        user = group + 1 + node.number
        os.chown(node.directory, user, user)
        node.start(["sh", "-c", 'umask 077; exec "$@"', "-", "setpriv", "--reuid=%d" % user, "--regid=%d" % user, "--groups=%d" % group])
    cluster.wait_ready()
    with cluster.nodes[0].client_connection(60) as client:
        client.pipeline(strings(100))
    address = "--address=127.0.0.1:%d" % cluster.nodes[0].admin
    for name in "inherits", "plain":
        for _ in range(2):
            cairnd("backup", "create", "--store", name, address)
        cairnd("backup", "verify", "--from", workspace.sub(name), "--deep", says="100 keys")
        found = [path.stat() for path in Path(workspace.sub(name)).rglob("*")]
        expect(len({one.st_uid for one in found}) > 1, "only one node has written")
        expect(all(one.st_gid == group and one.st_mode & 0o47 == 0o40 for one in found), "the group lacks rights, or others have some")
    cairnd("backup", "create", "--store", "open", address, code=1, says="the same user id, or a common group")


def main():
    runner = Runner(__doc__)
    for check in (archived_chunks, many_backups, lost_objects, plain_store_without_label, unmounted_share, late_removal, virtual_host, botocore_agrees,
                  files_of_credentials, no_conditional_writes, lifecycle_rule, cleaned_directory, backups_carry_the_label, gateway_gives_up, foreign_names,
                  different_user_ids):
        runner.check("stores_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
