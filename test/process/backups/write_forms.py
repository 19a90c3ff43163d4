"""Every form in which a client writes to Redis 8.8 or Valkey 9.1. A source passes many of them on in other words.

Each form runs on keys of its own, which START has made: `<s>` and `<t>` are strings, `<n>` a number, `<l>` and `<m>` lists, `<e>` and
`<f>` sets, `<z>` and `<y>` sorted sets, `<h>` a hash, `<p>` a HyperLogLog, `<g>` places, and `<x>` a stream with the group `g`. `<d>` is absent.
A semicolon separates the commands of one form."""
import shlex

START = """SET <s> hello; SET <t> world; SET <n> 10; RPUSH <l> 3 1 2 1; RPUSH <m> 7; SADD <e> a b c; SADD <f> b c d; ZADD <z> 1 a 2 b 3 c;
    ZADD <y> 5 b 6 c 7 d; HSET <h> a 1 b 2 c 3; PFADD <p> a b; GEOADD <g> 13.4 52.5 berlin 2.35 48.85 paris 12.5 41.9 rome;
    XADD <x> 1-1 f 1; XADD <x> 2-1 f 2; XADD <x> 3-1 f 3; XADD <x> 4-1 f 4; XGROUP CREATE <x> g 0; XREADGROUP GROUP g a COUNT 2 STREAMS <x> >"""
LONG_STREAM = "EVAL \"for i = 1, 350 do redis.call('xadd', KEYS[1], i + 10 .. '-1', 'f', i) end\" 1 <x>"
SECOND, MS = 4_000_000_000, 4_000_000_000_000

COMMON = f"""
APPEND <s> more | DECR <n> | DECRBY <n> 3 | INCR <n> | INCRBY <n> 3 | INCRBYFLOAT <n> 0.25 | GETDEL <s> | GETSET <s> x | SETNX <d> x
SETRANGE <s> 9 x | SETEX <s> 9000 x | PSETEX <s> 9000000 x | MSET <s> 1 <d> 2 | MSETNX <d> 1 <d>2 2 | SET <s> x XX GET | SET <d> x NX
SET <s> x EX 9000 | SET <s> x PX 9000000 GET | SET <s> x EXAT {SECOND} | SET <s> x PXAT 1 | EXPIRE <s> 9000; SET <s> x KEEPTTL
GETEX <s> EX 9000 | GETEX <s> PXAT 1 | EXPIRE <s> 9000; GETEX <s> PERSIST | SETBIT <s> 70 1 | BITOP XOR <d> <s> <t> | BITOP NOT <d> <s>
BITFIELD <s> GET u4 0 SET u8 8 200 OVERFLOW SAT INCRBY u8 8 100 OVERFLOW FAIL INCRBY u2 0 9
DEL <s> <l> <d> | UNLINK <s> <x> | EXPIRE <s> 9000 NX | PEXPIRE <s> 9000000 LT | EXPIREAT <s> {SECOND}; PEXPIREAT <s> {MS + 1} GT
EXPIRE <s> -1 | EXPIRE <s> 9000; PERSIST <s> | RENAME <x> <d> | RENAMENX <h> <d> | COPY <z> <d> | COPY <l> <s> REPLACE | COPY <h> <d> DB 3
MOVE <x> 3 | RESTORE <d> 9000000 <dump> IDLETIME 5 | RESTORE <s> {MS} <dump> REPLACE ABSTTL FREQ 5 | RESTORE <s> 1 <dump> REPLACE ABSTTL
RESTORE-ASKING <d> 0 <dump> | SORT <l> DESC LIMIT 0 3 STORE <d> | SET <s>1 x; SORT <l> BY nosort GET # GET <s>* STORE <d> | SORT <d> STORE <s>
LPUSH <l> 4 | LPUSHX <l> 4 | RPUSH <l> 4 5 | RPUSHX <l> 4 | LPOP <l> | RPOP <l> 2 | LINSERT <l> AFTER 1 9 | LSET <l> -1 9 | LREM <l> -1 1
LTRIM <l> 1 2 | LMOVE <l> <m> LEFT RIGHT | RPOPLPUSH <l> <l> | LMPOP 2 <d> <l> RIGHT COUNT 2 | BLPOP <d> <l> 1 | BRPOP <l> 1
BLMOVE <l> <d> RIGHT LEFT 1 | BRPOPLPUSH <m> <l> 1 | BLMPOP 1 2 <d> <l> LEFT COUNT 9
SADD <e> d | SREM <e> a | SPOP <e> | SPOP <e> 2 | SPOP <e> 9 | SMOVE <e> <f> a | SDIFFSTORE <d> <e> <f> | SINTERSTORE <d> <e> <f>
SUNIONSTORE <e> <e> <f> | SINTERSTORE <s> <e> <d>
ZADD <z> XX GT CH 9 a 0 b | ZADD <z> NX INCR 1.5 d | ZINCRBY <z> 0.1 a | ZREM <z> a | ZPOPMAX <z> 2 | ZPOPMIN <z> | BZPOPMAX <d> <z> 1
BZPOPMIN <z> 1 | ZMPOP 2 <d> <z> MIN COUNT 2 | BZMPOP 1 1 <z> MAX | ZDIFFSTORE <d> 2 <z> <y> | ZINTERSTORE <d> 2 <z> <y> WEIGHTS 2 3
ZUNIONSTORE <d> 3 <z> <y> <e> AGGREGATE MAX | ZRANGESTORE <d> <z> 3 1 BYSCORE REV LIMIT 0 2 | ZREMRANGEBYLEX <z> - [a
ZREMRANGEBYRANK <z> 0 1 | ZREMRANGEBYSCORE <z> (1 2
HSET <h> d 4 | HMSET <h> d 4 | HSETNX <h> d 4 | HDEL <h> a | HINCRBY <h> a 2 | HINCRBYFLOAT <h> a 0.5
PFADD <p> c | PFMERGE <d> <p> | PFCOUNT <p>; PFADD <p> c | PFADD <d> c; PFCOUNT <p> <d>; PFMERGE <p> <d> | PFDEBUG TODENSE <p>
GEOADD <g> XX CH 13 52 berlin | GEORADIUS <g> 10 50 900 KM COUNT 2 ASC STORE <d> | GEORADIUSBYMEMBER <g> rome 1200 KM STOREDIST <d>
GEOSEARCHSTORE <d> <g> FROMLONLAT 10 50 BYBOX 2000 900 KM STOREDIST | GEOSEARCHSTORE <d> <g> FROMMEMBER rome BYRADIUS 1150 KM
XADD <x> * f v | XADD <x> 9-* f v | XADD <x> NOMKSTREAM MAXLEN 2 * f v | XADD <x> MINID = 3 * f v | XADD <x> MAXLEN ~ 2 * f v
{LONG_STREAM}; XADD <x> MAXLEN ~ 100 LIMIT 150 * f v | {LONG_STREAM}; XADD <x> LIMIT 500 MINID ~ 250 * LIMIT 1
XADD <x> MAXLEN ~ 100 LIMIT 0 * f v | {LONG_STREAM}; XTRIM <x> MAXLEN ~ 100 LIMIT 150 | {LONG_STREAM}; XTRIM <x> MINID ~ 250 LIMIT 0
XTRIM <x> MAXLEN 1 | XDEL <x> 2-1 4-1 | XSETID <x> 9-9 ENTRIESADDED 12 MAXDELETEDID 1-0 | XACK <x> g 1-1 | XGROUP CREATE <d> g $ MKSTREAM
XGROUP CREATE <x> h 2-1 ENTRIESREAD 2 | XGROUP SETID <x> g $ | XGROUP DESTROY <x> g | XGROUP CREATECONSUMER <x> g b | XGROUP DELCONSUMER <x> g a
XREADGROUP GROUP g b BLOCK 1 STREAMS <x> > | XREADGROUP GROUP g b NOACK STREAMS <x> > | XREADGROUP GROUP g b STREAMS <x> 0
XCLAIM <x> g b 0 1-1 3-1 IDLE 5 RETRYCOUNT 7 FORCE JUSTID LASTID 3-1 | XDEL <x> 1-1; XCLAIM <x> g b 0 1-1 2-1
XDEL <x> 1-1; XAUTOCLAIM <x> g b 0 0 COUNT 5 | XTRIM <x> MAXLEN 0; XAUTOCLAIM <x> g b 0 0 JUSTID
MULTI; INCR <n>; SPOP <e>; EXEC | EVAL "redis.call('spop', KEYS[1]) redis.call('set', KEYS[2], redis.call('time')[2])" 2 <e> <d>
MIGRATE 127.0.0.1 <port> <s> 0 5000 | PUBLISH <d> news | SPUBLISH <d> news
"""

FIELD_EXPIRIES = f"""
HEXPIRE <h> 9000 NX FIELDS 2 a x | HPEXPIRE <h> 9000000 LT FIELDS 1 a | HEXPIREAT <h> {SECOND} FIELDS 1 a; HPEXPIREAT <h> {MS + 1} GT FIELDS 2 a b
HEXPIRE <h> 0 FIELDS 3 a b c | HEXPIRE <h> 9000 FIELDS 1 a; HPERSIST <h> FIELDS 2 a b | HEXPIRE <h> 9000 FIELDS 1 a; HINCRBYFLOAT <h> a 0.5
HEXPIRE <h> 9000 FIELDS 1 a; HINCRBY <h> a 1 | HGETDEL <h> FIELDS 2 a x | HGETEX <h> EX 9000 FIELDS 2 a x | HGETEX <h> PXAT 1 FIELDS 1 a
HEXPIRE <h> 9000 FIELDS 1 a; HGETEX <h> PERSIST FIELDS 1 a | HSETEX <h> FNX EX 9000 FIELDS 2 x 1 y 2 | HSETEX <h> FXX PXAT 1 FIELDS 1 a 2
HEXPIRE <h> 9000 FIELDS 1 a; HSETEX <h> KEEPTTL FIELDS 2 a 5 x 6 | HSETEX <d> FIELDS 1 a 1
MSETEX 2 <s> 1 <d> 2 EX 9000 | MSETEX 2 <d> 1 <d>2 2 NX | EXPIRE <s> 9000; MSETEX 1 <s> 1 XX KEEPTTL | MSETEX 1 <s> 1 PXAT 1
SET <s> x IFEQ hello GET EX 9000 | SET <s> x IFEQ hello
"""

REDIS_8 = f"""
DELEX <s> | DELEX <s> IFEQ hello | DELEX <s> IFNE x | DELEX <s> IFDNE 0000000000000000 | SET <s> x IFNE y | SET <s> x IFDNE 0000000000000000 PX 9000000
BITOP DIFF <d> <s> <t> | BITOP DIFF1 <d> <s> <t> | BITOP ANDOR <d> <s> <t> | BITOP ONE <d> <s> <t>
INCREX <n> | INCREX <n> BYINT 5 UBOUND 12 SATURATE EX 9000 | INCREX <n> BYFLOAT 0.5 LBOUND 0 PXAT {MS} ENX | EXPIRE <n> 9000; INCREX <n> PERSIST
INCREX <n> PXAT 1 | HEXPIRE <h> 9000 FIELDS 1 a NX | HSETEX <h> FIELDS 1 a 2 FXX EX 9000 | HGETEX <h> FIELDS 1 a EX 9000
HSETEX <h> FIELDS 1 a 2 KEEPTTL | HEXPIRE <h> 9000 FIELDS 1 a; HGETEX <h> FIELDS 1 a PERSIST
ZUNIONSTORE <d> 3 <z> <y> <e> AGGREGATE COUNT | ZINTERSTORE <d> 2 <z> <y> WEIGHTS 2 3 AGGREGATE COUNT
XADD <x> IDMP p 1 * f v; XADD <x> IDMP p 1 MAXLEN 1 * f v | XADD <x> NOMKSTREAM DELREF IDMPAUTO p MAXLEN 2 * IDMP v | XADD <x> ACKED MAXLEN 1 * f v
XCFGSET <x> IDMP-DURATION 50 IDMP-MAXSIZE 5 | XIDMPRECORD <x> p 1 1-1 | {LONG_STREAM}; XADD <x> DELREF MAXLEN ~ 100 LIMIT 150 * f v
{LONG_STREAM}; XTRIM <x> MAXLEN ~ 100 LIMIT 150 ACKED | XTRIM <x> MINID 2 DELREF | XDELEX <x> ACKED IDS 2 1-1 4-1 | XDELEX <x> DELREF IDS 1 1-1
XACKDEL <x> g ACKED IDS 2 1-1 3-1 | XACKDEL <x> g KEEPREF IDS 1 2-1 | XREADGROUP GROUP g b CLAIM 0 STREAMS <x> >
XDEL <x> 1-1; XNACK <x> g FAIL IDS 1 1-1 | XNACK <x> g SILENT IDS 2 1-1 2-1; XAUTOCLAIM <x> g b 0 0 COUNT 1 | XNACK <x> g FATAL IDS 1 3-1 FORCE
XNACK <x> g FATAL IDS 1 1-1; XCLAIM <x> g b 0 1-1
XNACK <x> g FAIL IDS 1 1-1 RETRYCOUNT 5; XGROUP DELCONSUMER <x> g a | XNACK <x> g FAIL IDS 1 1-1; XREADGROUP GROUP g b CLAIM 9000 STREAMS <x> >
"""

VALKEY_9 = """
DELIFEQ <s> hello | HSETEX <d> NX FIELDS 1 a 1 | HSETEX <h> XX FNX EX 9000 FIELDS 1 x 1
GEOSEARCHSTORE <d> <g> BYPOLYGON 4 0 45 20 45 20 55 0 55 | GEOSEARCHSTORE <d> <g> BYPOLYGON 3 0 40 30 40 13 60 ASC COUNT 1 STOREDIST
"""

# These make keys of types that Cairn lacks.
REDIS_8_FOREIGN = """
ARSET <d> 0 a b; ARDEL <d> 0 | ARMSET <d> 0 a 5 b; ARDELRANGE <d> 0 1 | ARINSERT <d> a; ARSEEK <d> 4 | ARRING <d> 2 a b c
VADD <d> VALUES 2 1 0 a; VADD <d> VALUES 2 0 1 b; VSETATTR <d> a {}; VREM <d> b
"""


def forms(*tables):
    return [form.strip() for table in tables for line in table.strip().splitlines() for form in line.split(" | ")]


def commands_of(text, prefix, dump):
    """`dump` is a payload for RESTORE."""
    words = [shlex.split(command) for command in text.split(";")]
    return [[dump if word == "<dump>" else prefix + word[1:].replace(">", "", 1) if word.startswith("<") else word for word in command]
            for command in words]
