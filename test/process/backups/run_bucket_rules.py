#!/usr/bin/env python3
"""Backups under the rules of real buckets: expiring tokens, private authorities, archive tiers, and locks that keep no versions."""
import os
import shutil
import subprocess
import threading
import time
from pathlib import Path

from harness import s3_mock
from harness.backup_place import SECRET, Place, credentials, expect_equal, strings
from harness.cluster import BINARY, Skipped, expect, wait_for
from harness.runner import Runner
from harness.tls import Certs

SYSTEM_BUNDLE = "/etc/ssl/certs/ca-certificates.crt"
WARNING = "backup_retention_failing"


def site_with_bucket(workspace, nodes=1, key=None):
    bucket, settings = s3_mock.Bucket(SECRET), {"backup.credentials_file": credentials(workspace, SECRET)}
    if key:
        key.write_text("12" * 32)
        settings["backup.key_file"] = str(key)
    site = Place(workspace, "site", "main=%s other=%s" % (bucket.url, workspace.sub("other")), nodes, settings)
    site.send(strings(100))
    return site, bucket


def expect_restores(site, name="copy"):
    site.run("backup restore --keyspace default --as " + name)
    expect_equal(site.contents(0), site.contents(site.number(name)), name)


def in_folder(bucket, folder):
    return {key for key in list(bucket.objects) if key.startswith(folder + "/")}


def chunk_requests(bucket, method):
    return [target.removeprefix("/bucket/") for asked, target in bucket.requests if asked == method and "/chunks/" in target]


def largest_chunk(bucket):
    return max(in_folder(bucket, "chunks"), key=lambda key: len(bucket.objects[key]))


def warning(site):
    return "".join(message["text"] for message in site.get("cluster")["messages"] if message["name"] == WARNING)


def expired_tokens(workspace):
    """The token expires at each kind of request in turn, and is renewed only after the second refusal."""
    site, bucket = site_with_bucket(workspace)
    file, serial, guard = Path(credentials(workspace, SECRET)), [0], threading.Lock()
    keys = file.read_text()

    def renew():
        serial[0] += 1
        draft = file.with_suffix(".new")
        draft.write_text(keys + "aws_session_token = token%d\n" % serial[0])
        draft.replace(file)

    def run_with_expiry(line, method, part, says=""):
        refused = []

        def observe(asked, target, headers, _):
            token = headers["x-amz-security-token"]
            with guard:
                if asked == method and part in target and len(refused) < 2:
                    bucket.expired_tokens.add(token)
                    refused.append(target)
                    if len(refused) == 2:
                        renew()
        bucket.observe = observe
        expect("not cleared" not in site.run(line, says=says) and len(refused) == 2, "%s: %s %s" % (line, method, refused))
    renew()
    run_with_expiry("backup create", "PUT", "/chunks/")
    run_with_expiry("backup create", "HEAD", "/chunks/")
    run_with_expiry("backup list", "GET", "list-type")
    run_with_expiry("backup delete %s --yes" % site.ids()[1], "DELETE", "/backups/")
    run_with_expiry("backup restore --keyspace default --as copy", "GET", "/chunks/")
    run_with_expiry("backup verify --store main --from %s --credentials-file %s" % (bucket.url, file), "GET", "/chunks/", "intact")


def replaced_keys(workspace):
    """A permanent key is revoked while a request is on its way, and its file is rewritten in place."""
    site, bucket = site_with_bucket(workspace)

    def rotate(method, target, *_):
        if method == "PUT" and "/chunks/" in target and bucket.secret == SECRET:
            bucket.secret = "next"
            credentials(workspace, "next")
    bucket.observe = rotate
    site.run("backup create")
    expect(bucket.secret == "next", "no chunk was uploaded")
    credentials(workspace, "wrong")
    bucket.requests.clear()
    site.run("backup create", 1, "SignatureDoesNotMatch")
    expect(len(bucket.requests) == 1, "a wrong key is tried again: %s" % bucket.requests)


def private_and_system_authorities(workspace):
    """The command runs in a mount namespace of its own, in which the system trusts an authority of this test."""
    certs = {name: Certs(workspace.path, name) for name in ("private", "system", "unknown")}
    as_system = ["unshare", "--map-root-user", "--mount", "sh", "-c", 'mount --bind "$0" %s && exec "$@"' % SYSTEM_BUNDLE, certs["system"].ca]
    if not shutil.which("unshare") or not os.path.exists(SYSTEM_BUNDLE) or subprocess.run([*as_system, "true"], capture_output=True).returncode:
        raise Skipped("the system's authorities cannot be replaced in a mount namespace")
    for name, ca_file, says in (("private", certs["private"].ca, "no backup was ever"), ("system", certs["private"].ca, "no backup was ever"),
                                ("unknown", certs["private"].ca, "certificate"), ("system", workspace.path + "/missing", "CA cert")):
        bucket = s3_mock.Bucket(SECRET, (certs[name].file("node.crt"), certs[name].file("node.key")))
        done = subprocess.run([*as_system, BINARY, "backup", "list", "--from", bucket.url, "--store", "main", "--store-cacert", ca_file,
                               "--credentials-file", credentials(workspace, SECRET)], capture_output=True, text=True, timeout=60)
        expect(says in done.stdout + done.stderr and bool(bucket.requests) == says.startswith("no backup"), "%s: %s" % (name, done))


def intelligent_tiering(workspace):
    """A backup uploads a chunk again once the bucket has archived it, and touches no chunk that is still readable."""
    site, bucket = site_with_bucket(workspace)
    bucket.tiering_days = 120
    site.run("backup create")
    chunk = largest_chunk(bucket)

    def backup_after(days):
        bucket.pass_days(days)
        bucket.requests.clear()
        site.run("backup create")
    backup_after(80)
    expect(len(set(chunk_requests(bucket, "HEAD"))) <= 4, "chunks that are too young for an archive are looked up")
    backup_after(20)
    expect(chunk not in chunk_requests(bucket, "PUT") + chunk_requests(bucket, "GET"), "a readable chunk is moved to the most expensive tier")
    backup_after(20)
    expect(chunk in chunk_requests(bucket, "PUT"), "a backup relies on an archived chunk")
    expect_restores(site)
    bucket.pass_days(120)
    for _ in "unmarked", "marked as damaged":
        site.run("backup restore --keyspace default --as frozen", 1, "must be thawed there first. Nothing was written")
    backup_after(0)
    expect_restores(site, "fresh")


def retention_under_lock(workspace):
    """In a bucket with an object lock, retention deletes expired backups after their lock ends, and leaves little behind."""
    site, bucket = site_with_bucket(workspace)
    bucket.lock_days, ever = 3, set()
    for day in range(12):
        bucket.lock_answer = (s3_mock.GOOGLE_LOCK, s3_mock.R2_LOCK)[day % 2]
        site.send([("FLUSHALL",)] + strings(100, seed=day))
        expect("not cleared" not in site.run("backup create"), "day %d" % day)
        if day == 0:
            site.run("backup schedule --every 1d --keep-last 4")
            first = largest_chunk(bucket)
        ever |= in_folder(bucket, "condemned")
        bucket.pass_days(1)
    expect(len(site.ids()) == 4 and first not in bucket.objects and not warning(site), "the backups: %s" % site.ids())
    left = {folder: len(in_folder(bucket, folder)) for folder in ("parts", "labels", "condemned")}
    expect(len(ever) > 4 and left["parts"] <= 6 and left["labels"] == 4 and left["condemned"] <= 3, "left behind: %s" % left)
    expect_restores(site)


def lock_outlasts_retention(workspace):
    """Backups that a lock keeps beyond their retention cause a warning and few requests, and are deleted when it ends."""
    site, bucket = site_with_bucket(workspace)
    bucket.lock_days, bucket.lock_answer = 30, s3_mock.R2_LOCK
    site.run("backup create")
    site.run("backup schedule --every 1d --keep-last 1")
    site.send([("SAVE",)] * 13)
    bucket.requests.clear()
    site.run("backup create", says="and 13 more")
    # Of 44 locked objects in two folders: in each the first one, four or five by halving, and the eight oldest.
    expect(sum(method == "DELETE" for method, _ in bucket.requests) <= 27, "each locked object costs a request")
    site.run("backup delete %s --yes" % site.ids()[-1], 1, "ObjectLockedByBucketPolicy")
    for _ in range(21):  # Other jobs must not push the reason out of the cluster's memory.
        site.run("backup verify --store other", 1)
    wait_for(lambda: "a lock protects the expired backup" in warning(site), "the warning")
    bucket.pass_days(30)
    site.run("backup create", says="15 older")
    wait_for(lambda: not warning(site), "the end of the warning")


def holds_on_old_backups(workspace):
    """Removable backups lie between older ones under a hold and younger ones under the lock."""
    site, bucket = site_with_bucket(workspace)
    site.send([("SAVE",)] * 9)
    bucket.held, bucket.lock_days = in_folder(bucket, "backups"), 3
    for count in 9, 3:
        bucket.pass_days(5)
        site.send([("SAVE",)] * count)
    site.run("backup schedule --keep-last 1")
    site.run("backup create", says="9 older")
    bucket.pass_days(5)
    site.run("backup create", says="4 older")
    expect(len(in_folder(bucket, "backups") - bucket.held) == 1, "the backups: %s" % site.ids())


def other_failures_of_retention(workspace):
    """A missing permission to delete, and locked chunks, each cause a warning that names the reason."""
    site, bucket = site_with_bucket(workspace)
    site.run("backup create")
    site.run("backup schedule --every 1d --keep-last 1")
    bucket.fault = lambda method, _: 403 if method == "DELETE" else None
    site.run("backup create")
    wait_for(lambda: "403 to DELETE" in warning(site), "the warning of a missing permission")
    bucket.fault, bucket.lock_days, bucket.lock_prefix = lambda *_: None, 30, "chunks/"
    bucket.pass_days(1)
    site.send([("FLUSHALL",)] + strings(100, seed=2) + [("SAVE",)])
    wait_for(lambda: "chunks that no backup needs" in warning(site), "the warning of locked chunks")
    site.run("backup schedule --off")
    wait_for(lambda: not warning(site), "the end of the warning")


def locked_chunks_are_replaced(workspace):
    """A chunk that is about to expire, is corrupt or is archived cannot be overwritten, so it gets another name."""
    site, bucket = site_with_bucket(workspace, key=Path(workspace.path, "key"))
    bucket.lock_days, bucket.expiry_days = 30, 31
    site.run("backup create")
    chunk = largest_chunk(bucket)
    bucket.pass_days(20)
    site.run("backup create")
    bucket.requests.clear()
    site.run("backup create")
    expect(chunk + "-1" in bucket.objects and not any(name.startswith(chunk) for name in chunk_requests(bucket, "PUT")), "the copy is not reused")
    bucket.objects[chunk + "-1"] = bucket.objects[chunk + "-1"][::-1]
    site.run("backup verify", 1, "corrupt")
    site.run("backup create")
    bucket.archived[chunk + "-2"] = "frozen"
    site.run("backup create")
    bucket.pass_days(15)
    expect(chunk not in bucket.objects and chunk + "-3" in bucket.objects, "the copies: %s" % in_folder(bucket, "chunks"))
    expect_restores(site)


def repeated_writes_under_lock(workspace):
    """The answer to the first write of each kind is lost, so its repetition finds a locked object."""
    site, bucket = site_with_bucket(workspace, 3, Path(workspace.path, "key"))
    bucket.lock_days, bucket.lock_answer, seen = 30, s3_mock.R2_LOCK, set()

    def lose_first(method, target):
        kind = target.split("/")[2] if method == "PUT" else None
        if kind and kind not in seen:
            seen.add(kind)
            return "lost"
        return None
    bucket.fault = lose_first
    site.run("backup create", says="complete")
    expect({"cairn-store", "parts", "chunks", "labels", "backups"} <= seen, "the writes: %s" % seen)

    def write_first(method, target):
        """Does what a leader does that dies before the cluster learns of its snapshot."""
        if method == "PUT" and "/parts/" in target:
            bucket.fault, key = lambda *_: None, target.removeprefix("/bucket/")
            bucket.objects[key], bucket.written[key] = b"another snapshot", max(bucket.written.values())
    bucket.fault = write_first
    site.run("backup create", says="complete")
    expect_restores(site)


def key_rotation_under_lock(workspace):
    """The encryption key can be rotated in a bucket with an object lock, and the old key stops working after the lock ends."""
    key = Path(workspace.path, "key")
    site, bucket = site_with_bucket(workspace, key=key)
    bucket.lock_days = 30
    site.run("backup create")
    for keys in "34" * 32 + "\n" + "12" * 32, "34" * 32:
        key.write_text(keys)
        site.run("backup create")
    site.run("backup verify --deep " + site.ids()[-1], says="100 keys")
    bucket.pass_days(30)
    site.run("backup create")
    key.write_text("12" * 32)
    site.run("backup verify", 1, "wrong key")


def deletion_after_rotation(workspace):
    """The lock keeps the shared labels from the rotation, and then the only backup with the new key is deleted."""
    key = Path(workspace.path, "key")
    site, bucket = site_with_bucket(workspace, key=key)
    bucket.lock_days = 30
    site.run("backup create")
    key.write_text("34" * 32 + "\n" + "12" * 32)
    site.run("backup create")
    key.write_text("34" * 32)
    newer, older = site.ids()
    bucket.pass_days(31)
    site.run("backup delete %s --yes" % newer)
    site.run("backup verify " + older, says="intact")
    site.run("backup create")


def a_locked_damage_mark(workspace):
    """The mark of an archived chunk cannot be deleted, although the chunk has been uploaded again."""
    site, bucket = site_with_bucket(workspace)
    bucket.lock_days = 30
    site.run("backup create")
    bucket.pass_days(100)
    bucket.archived[largest_chunk(bucket)] = "frozen"
    site.run("backup verify", 1)
    bucket.pass_days(1)
    site.run("backup create")
    expect(in_folder(bucket, "damaged") and not site.get("backups")[0]["damage"], "the new backup: %s" % site.get("backups")[0])


def chunks_of_a_failed_backup(workspace):
    """They are locked and older than every backup, but no backup has expired."""
    site, bucket = site_with_bucket(workspace)
    bucket.lock_days = 30
    bucket.fault = lambda method, target: 403 if method == "PUT" and "/backups/" in target else None
    site.run("backup create", 1)
    bucket.fault = lambda *_: None
    bucket.pass_days(1)
    site.send([("FLUSHALL",)] + strings(100, seed=2))
    for _ in range(2):
        expect("not cleared" not in site.run("backup create"), "the result blames the retention")
        bucket.pass_days(1)


def object_lock_covers_new_backups(workspace):
    """Chunks are uploaded again if they have no lock, or less than half of the period left, and only then."""
    site, bucket = site_with_bucket(workspace)
    site.run("backup create")
    bucket.retention_days = 30
    for days, is_sent_again in (0, True), (10, False), (10, True), (40, True):
        bucket.pass_days(days)
        bucket.requests.clear()
        site.run("backup create")
        expect((largest_chunk(bucket) in chunk_requests(bucket, "PUT")) == is_sent_again, "the upload after %d days" % days)
    for key in list(bucket.objects):
        if bucket.retained_until(key) < time.time() + 14 * s3_mock.DAY:
            del bucket.objects[key]
    expect_restores(site)


def object_lock_after_a_pause(workspace):
    """The chunks without a lock are newer than those with a long one."""
    site, bucket = site_with_bucket(workspace)
    bucket.retention_days = 365
    for number in range(4):
        site.send([("SET", "a%d:%d" % (number, i), "x" * 1000) for i in range(100)])
        site.run("backup create")
    site.send([("SET", "unlocked", "y" * 1000)])
    for bucket.retention_days in 0, 30:
        bucket.pass_days(1)
        site.run("backup create")
    for key in list(bucket.objects):
        if "chunks/" in key and bucket.retained_until(key) < time.time() + 14 * s3_mock.DAY:
            del bucket.objects[key]
    site.run("backup verify latest")


def main():
    runner = Runner(__doc__)
    for check in (expired_tokens, replaced_keys, private_and_system_authorities, intelligent_tiering, retention_under_lock, lock_outlasts_retention,
                  other_failures_of_retention, locked_chunks_are_replaced, repeated_writes_under_lock, key_rotation_under_lock,
                  deletion_after_rotation, a_locked_damage_mark, chunks_of_a_failed_backup, holds_on_old_backups, object_lock_covers_new_backups,
                  object_lock_after_a_pause):
        runner.check("bucket_" + check.__name__, check)
    runner.finish()


if __name__ == "__main__":
    main()
