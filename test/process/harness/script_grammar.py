"""Random Lua scripts. In a template, <name> stands for a random choice of RULES[name], or for what the method of that
name returns. Nothing here shows an address, the order of a hash in the server, or a clock."""
import json
import re
import struct


def words(text):
    return text.split()


def lines(text):
    return [line.strip() for line in text.strip().splitlines()]


def quoted(data):
    return "'%s'" % "".join(chr(b) if 32 <= b < 127 and b not in b"'\\<" else "\\%03d" % b for b in data)


RULES = {
    "small": words("0 1 1 2 2 3 4 5 8 -1 -2 -3 11 40"),
    "number": words("""<small> <small> <small> <random_number> <random_number> 0.5 -1.5 0.1 1e15 1e14 99999999999999 1e17 1e100 1e-7
        127 128 255 256 -32 -33 -128 -129 65535 65536 -32768 -32769 2^31 2^31-1 -2^31 -2^31-1 2^32 2^53 2^63 -2^63 2^64 1/0 -1/0 1/3"""),
    "string": ["<subject>", "<subject>", "<bytes>", "''", "'10'", "' 0x1F '", "'1e2'", "'a b'", "'-ERR x'", "'a\\r\\nb\\n'", "ARGV[1]",
               "('xy'):rep(<length>)"],
    "length": words("0 15 16 17 127 128 200"),
    "scalar": words("<number> <number> <string> <string> true false nil cjson.null"),
    "key": words("a b c err ok [1] [2] [3] [7] [30] [0] [-1] [1.5] ['\\n/']"),
    "value": words("<scalar> <scalar> <table>"),
    "table": ["{}", "<list>", "<list>", "{<key>=<value>}", "{<key>=<value>,<key>=<value>,<key>=<value>}", "{<value>,<key>=<value>}"],
    "list": ["{<value>}", "{<value>,<value>,<value>}", "{('x'):rep(<length>):byte(1,-1)}"],
    "flat": ["{}", "{<small>,<small>,<small>,<small>,<number>}", "{<string>,<string>,<string>}", "{<scalar>,<scalar>,<scalar>}"],
    "any": words("<scalar> <scalar> <small> <flat>"),
    "anys": ["", "<any>", "<any>", "<any>,<any>", "<any>,<any>,<any>"],
    "reply": ["<value>", "<value>", "{<reply>,<reply>}", "{ok=<scalar>}", "{err=<scalar>}", "{double=<scalar>}", "{big_number=<scalar>}",
              "{map={<key>=<reply>,<key>=<value>}}", "{set={<key>=1,<key>=true}}", "{map=<scalar>,<reply>}",
              "{verbatim_string={format=<scalar>,string=<scalar>}}", "{verbatim_string={format=<subject>,string=<string>}}",
              "redis.error_reply(<scalar>)", "redis.status_reply(<scalar>)", "{double=1,ok=<scalar>,set={}}"],
    "resp": ["", "", "redis.setresp(3)"],
    "fault": lines("""
        error(<string>)
        error(<string>,<small>%3)
        error(<number>)
        error({err=<string>})
        error(redis.error_reply(<string>))
        assert(<scalar>,<string>)
        local x=<any>+<any>
        local x=<any> .. <any>
        local x=(<any>)<(<any>)
        local x=(<any>).y.z
        local x=#(<any>)
        local f=<any> f()
        local x=<global>
        <shared>.x=1
        <global>=1
        rawset(<shared>,<anys>)
        setmetatable(<shared>,{})
        table.insert(<shared>,1)
        getmetatable('').__index=nil
        getmetatable('').__index.len=nil
        redis.<api>(<anys>)
        redis.call(<failing>)
        local x=unpack({},<small>,1e7)"""),
    "failing": ["", "'nope'", "'get'", "'get',{}", "'incrby',KEYS[1],'x'", "'set',KEYS[1],true"],
    "global": words("io print getfenv setfenv newproxy dofile loadfile require module debug package x type string cjson"),
    "shared": words("_G redis string table math cjson cmsgpack struct bit coroutine"),
    "api": words("sha1hex setresp set_repl error_reply status_reply"),
    "class": words("a b c . . %a %d %s %w %p %l %u %x %c %z %A %S %W %. %% %( [ab] [^a] [a-c] [%d%s] []] [^]] [a-] [%a-z] 1"),
    "item": words("<class> <class> <class>* <class>+ <class>- <class>? (<items>) (<class>+) () %1 %b() %f[%w] %f[^a]"),
    "items": words("<item> <item> <item><item> <item><item><item>"),
    "pattern": words("'<items>' '<items>' '<items>' '^<items>' '<items>$' '<items><flaw>' '<flaw><items>' <subject>"),
    "flaw": words("( ) [ [^ % %b %ba %f %fa %2 %0 ] ^ $ * \\0 [a%"),
    "replacement": words("'' 'x' '%0%0' '[%1]' '%2' '%%' '%' '%y' 7 {a='A',b=false,c={}} string.upper <visitor> nil"),
    "visitor": ["function(a,b) return b end", "function(...) return select('#',...) end", "function() end"],
    "conversion": words("%d %5d %-5s %s %q %x %5.2f %g %e %c %% %.3s %y %100d"),
    "field": words("b B h H l L T i I i1 i2 i3 I3 I7 i8 I8 f d x c c2 c0 s > < ! !2 !4 Bc0 i33 !3 z") + [" "],
    "format": words("'<field>' '<field><field>' '<field><field><field>' '<field><field><field><field>'"),
    "packed": words("<number> <number> <number> <small> <string>"),
    "setting": lines("""
        encode_sparse_array(<switch>,<small>,<small>)
        encode_sparse_array(true)
        encode_max_depth(<small>)
        decode_max_depth(<small>)
        encode_number_precision(<small>)
        encode_invalid_numbers(<switch>)
        decode_invalid_numbers(<switch>)
        encode_keep_buffer(<switch>)"""),
    "switch": words("true false 'on' 'off' 'null' nil"),
    "bit": words("tobit bnot band bor bxor lshift rshift arshift rol ror bswap"),
    "math": words("abs ceil floor sqrt max min fmod modf pow exp log frexp ldexp"),
    "member": words("'a' 'b' 'c' 'd' <small>"),
    "command": lines("""
        'set',KEYS[1],<string>
        'set',KEYS[1],<stored_number>
        'set',KEYS[1],<small>,'nx','get'
        'get',KEYS[1]
        'incrby',KEYS[1],<stored_number>
        'mget',KEYS[1],KEYS[2]
        'type',<anykey>
        'exists',<anykey>,<anykey>
        'del',<anykey>
        'strlen',<anykey>
        'hset',KEYS[2],'f',<string>
        'hgetall',KEYS[2]
        'hmget',<anykey>,'f','g'
        'rpush',KEYS[3],<string>,<stored_number>
        'lrange',<anykey>,<small>,<small>
        'lpop',KEYS[3],<small>
        'sadd',KEYS[4],'m'
        'smembers',KEYS[4]
        'smismember',<anykey>,'m','n'
        'zadd',KEYS[5],<stored_number>,<member>
        'zscore',KEYS[5],<member>
        'zrange',KEYS[5],0,-1,'withscores'
        'zpopmin',KEYS[5]
        'xadd',KEYS[6],'1-*','f',<string>
        'xrevrange',KEYS[6],'+','-','count',2
        'ping'
        'echo',<number>
        <failing>"""),
    "anykey": ["KEYS[%d]" % i for i in range(1, 7)],
    "flag": words("no-writes allow-oom allow-stale allow-cross-slot-keys allow-oom,no-writes x"),
    "name": words("'f' 'f' 'f' 'f' 'f' 'g' 'a-b' '' 1 {}"),
    "body": ["return <reply>", "<fault>", "return {keys,ARGV}", "calls=calls+1 return calls>0", "return redis.pcall(<command>)"],
    "callback": ["function(keys,ARGV) local KEYS=keys <body> end"] * 9 + ["1"],
    "registration": ["redis.register_function(<name>,<callback>)"] * 4 + lines("""
        redis.register_function{function_name=<name>,callback=<callback>,description=<subject>}
        redis.register_function{function_name='f',callback=<callback>,flags={'allow-oom','allow-stale'}}
        redis.register_function{function_name='f',callback=<callback>,flags=<flat>}
        redis.register_function(<name>,<callback>) redis.register_function(<name>,<callback>)
        redis.register_function(<small>,<small>,<small>)
        local x=<global>"""),
    "header": ["#!lua name=mine"] * 12 + ["#!LUA NAME='mine'", "#!lua", "#!js name=mine", "#!lua name=a.b", "#!lua name=mine x", ""],
    "library": ["<header>\nlocal calls=0\n<registration>"],
}

# Gives every value a form that a reply keeps whole.
SHOW = """local function show(...) local out={} for i=1,select('#',...) do local v=select(i,...)
if type(v)=='table' then local t={} for k,x in pairs(v) do t[#t+1]=show(k,x) end table.sort(t) v='{'..table.concat(t,';')..'}'
elseif type(v)=='number' then v=v~=v and 'nan' or ('%.17g'):format(v) elseif type(v)=='string' then v='"'..v
elseif type(v)=='function' then v='function' end out[i]=tostring(v) end return table.concat(out,',') end
"""

TEMPLATES = {
    "results": ["<resp> return <reply>"],
    "errors": ["<fault>", "\n\n<fault> return 1", "local function f()\n<fault>\nend\nf()", "return show(pcall(function() <fault> end))",
               "return show(xpcall(function() <fault> end,function(e) return {e} end))", "coroutine.wrap(function() <fault> end)()",
               "return show(coroutine.resume(coroutine.create(function() <fault> end)))", "<broken_script>",
               "#!lua flags=<flag>\nerror(<string>)", "return show(loadstring(<subject>))"],
    "patterns": lines("""
        return show(string.find(<subject>,<pattern>))
        return show(string.find(<subject>,<pattern>,<small>,<scalar>))
        return show(string.match(<subject>,<pattern>))
        return show((<subject>):match(<pattern>,<small>))
        return show(string.gsub(<subject>,<pattern>,<replacement>))
        return show(string.gsub(<subject>,<pattern>,<replacement>,<small>))
        local t={} for a,b in string.gmatch(<subject>,<pattern>) do t[#t+1]=show(a,b) end return t"""),
    "standard": lines("""
        return show(string.rep(<any>,<small>),string.sub(<string>,<small>,<small>),string.byte(<string>,<small>,<small>))
        return show(string.upper(<any>),string.lower(<string>),string.reverse(<string>),string.len(<any>),string.char(<small>))
        return string.format('<conversion> <conversion>',<packed>,<packed>)
        return show(tonumber(<any>),tonumber(<string>,16),tostring(<scalar>),type(<any>),select(<small>,<any>,<any>))
        return show(unpack(<flat>,<small>,<small>))
        return show(table.concat(<flat>,<string>),table.maxn(<table>),table.getn(<flat>))
        return show(table.concat(<flat>,',',<small>,<small>))
        local t=<flat> table.insert(t,<small>,<any>) table.insert(t,<any>) return show(table.remove(t,<small>),table.remove(t),t)
        local t=<flat> table.sort(t) return show(t)
        local t=<flat> table.sort(t,function(a,b) return a>b end) return show(t)
        local t={} for i,v in ipairs(<any>) do t[i]=v end return show(t,next(<flat>),table.foreachi(t,<visitor>))
        return show(math.<math>(<number>,<small>))
        math.randomseed(<small>) return show(math.random(),math.random(<small>),math.random(<small>,1000))
        local c=coroutine.wrap(function(...) return coroutine.yield(...) end) return show(c(<anys>))..show(c(<anys>))..show(pcall(c))
        local t={'return ',<small>,<string>} local f,e=load(function() return table.remove(t,1) end) return f and 1 or e
        return show(rawget(<shared>,'x'),rawget(string,'len'),getmetatable(redis),getmetatable(<any>)~=nil,redis.sha1hex(<any>))
        local n=0 for k in pairs(_G) do if k~='os' and k~='server' then n=n+1 end end return show(n,cjson,struct,bit,table,string,math,coroutine)
        local r={} for k,v in pairs(redis) do if not (k:find('^VALKEY') or k:find('^REDIS_VERSION') or k=='SERVER_NAME') then r[k]=v end end return show(r)
        return [[ <subject> [[ ]=] ]] --[[ [[ ]]"""),
    "cjson": lines("""
        return cjson.encode(<value>)
        return show(cjson.decode(<json>))
        return show(cjson.decode(<broken_json>))
        return cjson.encode(cjson.decode(<json>))
        local c=cjson.new() return show(c.<setting>)..c.encode(<table>)
        local c=cjson.new() c.<setting> return show(c.decode(<broken_json>))"""),
    "cmsgpack": lines("""
        return cmsgpack.pack(<value>,<value>)
        return show(cmsgpack.unpack(cmsgpack.pack(<value>,<value>)))
        return show(cmsgpack.unpack(<msgpack>))
        return show(cmsgpack.unpack(cmsgpack.pack(<table>):sub(<small>,<small>)))
        return show(cmsgpack.unpack_one(<msgpack>,<small>))
        return show(cmsgpack.unpack_limit(cmsgpack.pack(<value>,<value>,<value>),<small>,<small>))"""),
    "struct": lines("""
        return struct.pack(<format>,<packed>,<packed>,<packed>,<packed>,<packed>,<packed>,<packed>,<packed>)
        return show(struct.unpack(<format>,<bytes>..<bytes>..<bytes>))
        return show(struct.unpack(<format>,<bytes>..<bytes>,<small>))
        return struct.size(<format>)"""),
    "bit": ["return bit.<bit>(<number>,<number>,<number>)", "return bit.<bit>(<anys>)", "return bit.tohex(<number>,<small>)"],
    "commands": ["<resp> return redis.call(<command>)", "<resp> return {redis.pcall(<command>),redis.pcall(<command>)}",
                 "<resp> return show(redis.pcall(<command>),redis.call(<command>))"],
    "functions": ["<library>"],
}
KEYS = ["{s}string", "{s}hash", "{s}list", "{s}set", "{s}zset", "{s}stream"]


class Grammar:
    def __init__(self, rng, after_7_0=False):
        self.rng, self.after_7_0 = rng, after_7_0

    def script(self, family):
        text = self.expand(self.rng.choice(TEMPLATES[family]))
        return (SHOW + text if "show(" in text else text).encode("latin1")

    def expand(self, template):
        def choose(match):
            name = match.group(1)
            return self.expand(self.rng.choice(RULES[name])) if name in RULES else getattr(self, name)()
        return re.sub(r"<([a-z_]+)>", choose, template)

    def damaged(self, data, alphabet):
        at = self.rng.randrange(len(data) + 1)
        return data[:at] + self.rng.choice(alphabet) + data[at + self.rng.choice((0, 0, 1, 2, len(data))):]

    def stored_number(self):
        """Redis 7.0 passes a number on with other digits, and later commands would see that."""
        return self.expand("<number>" if self.after_7_0 else "('%.17g'):format(<number>)")

    def random_number(self):
        rng = self.rng
        return "(%r)" % rng.choice((rng.randrange(-2 ** 34, 2 ** 34) >> rng.randrange(34), rng.uniform(-1, 1) * 10 ** rng.randrange(-9, 20)))

    def subject(self):
        return quoted(bytes(self.rng.choices(b"aaabbc  1(()).A%]-\0\xe9", k=self.rng.randrange(12))))

    def bytes(self):
        return quoted(bytes(self.rng.choice((0, 1, 2, 255, self.rng.randrange(256))) for _ in range(self.rng.randrange(10))))

    def document(self, depth=0):
        rng = self.rng
        text = "".join(rng.choices('ab"\\/\n\0\x7f\xe9\u20ac\U0001f600', k=rng.randrange(5)))
        kind = rng.randrange(6 if depth < 3 else 4)
        if kind == 4:
            return [self.document(depth + 1) for _ in range(rng.randrange(4))]
        if kind == 5:
            return {rng.choice(("a", "b", "id", text)): self.document(depth + 1) for _ in range(rng.randrange(4))}
        return (text, rng.choice((True, False, None)), rng.randrange(-999, 10 ** rng.randrange(22)), rng.random() * 10 ** rng.randrange(-30, 30))[kind]

    def json_bytes(self):
        return json.dumps(self.document(), ensure_ascii=self.rng.random() < 0.7, indent=self.rng.choice((None, 1))).encode()

    def json(self):
        return quoted(self.json_bytes())

    def broken_json(self):
        return quoted(self.damaged(self.json_bytes(), b'{ } [ ] , : " \\ \\u \\ud800 \\udc00 - + . e 0 0x inf nan NaN(1) Infinity 1e999 t \0'.split() + [b""]))

    def msgpack(self):
        rng = self.rng
        pieces = (lambda: bytes([rng.randrange(0xC0, 0xE0)]), lambda: bytes([rng.choice((0x81, 0x91, 0x92, 0xA1, 0, 0, 1, 0xFF))]),
                  lambda: struct.pack(">BH", rng.choice((0xDA, 0xDC, 0xDE, 0xD1)), rng.randrange(3)), lambda: rng.randbytes(4))
        return quoted(b"".join(rng.choice(pieces)() for _ in range(rng.randrange(7))))

    def broken_script(self):
        # Without rep(), because a damaged count makes redis-server build gigabytes.
        text = self.expand("local t={<key>=<number>,<subject>} if t then return <subject> end").encode("latin1")
        return self.damaged(text, b"[[ [=[ [= --[[ ' \" \\ \x1b ) end 1e .. \n".split(b" ")).decode("latin1")
