"""A bucket of S3 on loopback that checks signatures, lists in small pages, and has faults on request."""
import base64
import email.utils
import hashlib
import hmac
import http.server
import re
import ssl
import threading
import time
import urllib.parse

KEY_ID, REGION, BUCKET = "tester", "test-1", "bucket"
DAY = 24 * 3600
GOOGLE_LOCK, R2_LOCK = (403, "RetentionPolicyNotMet"), (409, "ObjectLockedByBucketPolicy")


def error(status, code):
    return status, ("<Error><Code>%s</Code></Error>" % code).encode()


def signature(secret, method, target, headers, names):
    path, _, query = target.partition("?")
    pairs = sorted((name, urllib.parse.quote(value, safe="")) for name, value in urllib.parse.parse_qsl(query))
    canonical = [method, path, "&".join("%s=%s" % pair for pair in pairs), "".join("%s:%s\n" % (name, headers[name]) for name in names),
                 ";".join(names), headers["x-amz-content-sha256"]]
    key, scope = ("AWS4" + secret).encode(), (headers["x-amz-date"][:8], REGION, "s3", "aws4_request")
    for word in scope:
        key = hmac.digest(key, word.encode(), "sha256")
    text = ["AWS4-HMAC-SHA256", headers["x-amz-date"], "/".join(scope), hashlib.sha256("\n".join(canonical).encode()).hexdigest()]
    return "AWS4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%s" % (
        KEY_ID, "/".join(scope), ";".join(names), hmac.digest(key, "\n".join(text).encode(), "sha256").hex())


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version, disable_nagle_algorithm = "HTTP/1.1", True

    def log_message(self, *_):
        pass

    def serve(self, body):
        objects, url = self.server.objects, urllib.parse.urlsplit(self.path)
        signed = re.search("SignedHeaders=([^,]+)", self.headers["authorization"])[1].split(";")
        if (self.headers["authorization"] != signature(self.server.secret, self.command, self.path, self.headers, signed)
                or self.headers["x-amz-content-sha256"] != hashlib.sha256(body).hexdigest()):
            return 403, b"<Error><Code>SignatureDoesNotMatch</Code></Error>"
        if any(name not in signed for name in map(str.lower, self.headers) if name.startswith(("host", "content-type", "content-md5", "x-amz-"))):
            return error(403, "AccessDenied")  # as Ceph does
        if self.headers["x-amz-security-token"] in self.server.expired_tokens:
            return error(400, "ExpiredToken")
        if self.command == "PUT" and self.headers["content-md5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
            return 400, b"<Error><Code>InvalidRequest</Code><Message>Object Lock needs a checksum</Message></Error>"
        virtual, archived = self.headers["host"].startswith(BUCKET + "."), self.server.archived
        key, query = url.path.removeprefix("/" if virtual else "/%s/" % BUCKET), dict(urllib.parse.parse_qsl(url.query))
        if "list-type" in query:
            keys = [k for k in sorted(objects) if k.startswith(query["prefix"]) and "+&=" + k > query.get("continuation-token", "")]
            page = "".join("<Contents><Key>%s</Key><LastModified>%s</LastModified><Size>%d</Size><StorageClass>%s</StorageClass></Contents>" % (
                k, time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(self.server.written.get(k))), len(objects[k]),
                self.server.storage_class(k)) for k in keys[:3])
            more = "true</IsTruncated><NextContinuationToken>+&amp;=%s</NextContinuationToken>" % keys[2] if keys[3:] else "false</IsTruncated>"
            return 200, ("<ListBucketResult><IsTruncated>%s%s</ListBucketResult>" % (more, page)).encode()
        if self.command == "HEAD":
            self.more_headers = self.server.headers_of(key)
            return 200 if key in objects else 404, b""
        if self.command == "GET" and archived.get(key) in ("frozen", "tiered"):
            return 403, b"<Error><Code>InvalidObjectState</Code></Error>"
        if self.command == "GET":
            return (200, objects[key]) if key in objects else (404, b"<Error><Code>NoSuchKey</Code></Error>")
        if self.server.is_locked(key) or key in self.server.held:
            return error(*self.server.lock_answer)
        if self.command == "DELETE":
            objects.pop(key, None)
            return 204, b""
        if key in objects and self.headers["if-none-match"] == "*":
            return 412, b""
        objects[key], self.server.written[key] = body, time.time()
        self.server.retained_days[key] = self.server.retention_days
        archived.pop(key, None)
        return 200, b""

    def do_GET(self):
        length = int(self.headers["content-length"] or 0)
        body, self.more_headers = self.rfile.read(length), {}
        self.server.requests.append((self.command, self.path))
        self.server.observe(self.command, self.path, self.headers, body)
        fault = self.server.fault(self.command, self.path)
        with self.server.lock:
            status, answer = (fault, b"") if isinstance(fault, int) else self.serve(body)
        self.close_connection = fault in ("lost", "cut")
        if fault != "lost":
            self.send_response(status)
            self.send_header("Content-Length", str(len(answer)))
            self.send_header("Location", "/elsewhere")
            for name, value in self.more_headers.items():
                self.send_header(name, value)
            self.end_headers()
            if self.command != "HEAD":
                self.wfile.write(answer[:len(answer) // 2] if fault == "cut" else answer)

    do_PUT = do_DELETE = do_HEAD = do_GET


class Bucket(http.server.ThreadingHTTPServer):
    """`fault(method, target)` may wait, and gives None, a status, or what becomes of the answer: "lost" or "cut".

    It has Object Lock, so it wants a checksum of each object. `archived` maps keys to "frozen" or "thawed". If `expiry_days` is set,
    a lifecycle rule deletes objects of that age in `pass_days`. If `tiering_days` is set, all objects are in Intelligent-Tiering, and
    `pass_days` moves the chunks of that age to an archive tier. If `lock_days` is set, an object below `lock_prefix` can be neither replaced
    nor deleted before that age. The keys in `held` are protected at any age. `retention_days` is the default retention of Object Lock."""
    request_queue_size = 64

    def __init__(self, secret, pair=None):
        super().__init__(("127.0.0.1", 0), Handler)
        self.secret, self.objects, self.requests, self.lock, self.fault = secret, {}, [], threading.Lock(), lambda *_: None
        self.archived, self.observe = {}, lambda method, target, headers, body: None
        self.written, self.expiry_days, self.reports_expiry = {}, None, True
        self.retention_days, self.retained_days = 0, {}
        self.expired_tokens, self.tiering_days = set(), None
        self.lock_days, self.lock_prefix, self.lock_answer, self.held = 0, "", GOOGLE_LOCK, set()
        self.url = "%s://127.0.0.1:%d/%s" % ("https" if pair else "http", self.server_port, BUCKET)
        if pair:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*pair)
            self.socket = context.wrap_socket(self.socket, server_side=True, do_handshake_on_connect=False)
        threading.Thread(target=self.serve_forever, daemon=True).start()

    def storage_class(self, key):
        return "INTELLIGENT_TIERING" if self.tiering_days else "DEEP_ARCHIVE" if key in self.archived else "STANDARD"

    def is_locked(self, key):
        return bool(self.lock_days) and key in self.objects and key.startswith(self.lock_prefix) and time.time() < self.written[key] + self.lock_days * DAY

    def retained_until(self, key):
        return self.written[key] + self.retained_days[key] * DAY

    def headers_of(self, key):
        written = self.written.get(key, time.time())
        headers = {"Last-Modified": email.utils.formatdate(written, usegmt=True)}
        if self.expiry_days and self.reports_expiry:
            midnight = (written // DAY + self.expiry_days + 1) * DAY
            headers["X-Amz-Expiration"] = 'expiry-date="%s", rule-id="old"' % email.utils.formatdate(midnight, usegmt=True)
        if self.retained_days.get(key):
            headers["X-Amz-Object-Lock-Retain-Until-Date"] = time.strftime("%Y-%m-%dT%H:%M:%S.000Z", time.gmtime(self.retained_until(key)))
        if self.archived.get(key) == "tiered":
            headers["X-Amz-Archive-Status"] = "ARCHIVE_ACCESS"
        return headers

    def pass_days(self, days):
        """Makes all objects older, and applies the lifecycle rule."""
        with self.lock:
            for key in list(self.objects):
                self.written[key] -= days * DAY
                if self.tiering_days and key.startswith("chunks/") and self.written[key] + self.tiering_days * DAY <= time.time():
                    self.archived[key] = "tiered"
                if self.expiry_days and self.written[key] + self.expiry_days * DAY <= time.time():
                    del self.objects[key]

    def handle_error(self, *_):
        """Its clients get killed."""
