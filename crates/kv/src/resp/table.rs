//! The table of all commands: their names, their arity, the positions of their keys, and the documentation that
//! `COMMAND` returns.

use CommandName::*;

/// The supported commands.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "each is the command of that name")]
pub enum CommandName {
    Get,
    Set,
    Incr,
    Mget,
    Mset,
    Del,
    Exists,
    Decr,
    IncrBy,
    DecrBy,
    Append,
    StrLen,
    RPush,
    LRange,
    LLen,
    DbSize,
    Ping,
    Echo,
    Hello,
    Auth,
    Client,
    Command,
    Config,
    Info,
    Cluster,
    Select,
    Wait,
    Quit,
    Reset,
    ReadOnly,
    ReadWrite,
    Asking,
    Seedfast,
    SetNx,
    GetSet,
    GetDel,
    Unlink,
    Type,
    Multi,
    Exec,
    Discard,
    Watch,
    Unwatch,
    SetEx,
    PSetEx,
    Expire,
    PExpire,
    ExpireAt,
    PExpireAt,
    Persist,
    Ttl,
    PTtl,
    Scan,
    Keys,
    FlushAll,
    FlushDb,
    DelEx,
    Digest,
}

/// The description of a command.
#[derive(Clone, Copy, Debug)]
pub struct Spec {
    /// The command that is described.
    pub verb: CommandName,
    /// The name in lowercase letters.
    pub name: &'static str,
    /// The number of words including the name; if negative, the minimum number.
    pub arity: i64,
    /// Redis's flags: `write`, `readonly`, `fast` and others.
    pub flags: &'static [&'static str],
    /// First key, last key (negative: from the end) and step, or zeros.
    pub keys: (i64, i64, i64),
    /// Redis's group of commands.
    pub group: &'static str,
    /// The first Redis version with this command.
    pub since: &'static str,
    /// A summary of one sentence.
    pub summary: &'static str,
    /// The arguments, as `COMMAND DOCS` returns them. `redis-cli` derives its hints from them.
    pub arguments: &'static [Argument],
}

/// One argument of a command.
#[derive(Clone, Copy, Debug)]
pub struct Argument {
    /// The argument's name.
    pub name: &'static str,
    /// The argument's type, in Redis's terms.
    pub kind: &'static str,
    /// The keyword that precedes the argument.
    pub token: Option<&'static str>,
    /// Whether the argument is optional.
    pub optional: bool,
    /// Whether the argument may be repeated.
    pub multiple: bool,
    /// The parts of a `block` or the alternatives of a `oneof`.
    pub inner: &'static [Argument],
}

const fn argument(name: &'static str, kind: &'static str) -> Argument {
    Argument { name, kind, token: None, optional: false, multiple: false, inner: &[] }
}

const fn token(name: &'static str, token: &'static str) -> Argument {
    Argument { token: Some(token), ..argument(name, "pure-token") }
}

const fn optional(argument: Argument) -> Argument {
    Argument { optional: true, ..argument }
}

const fn several(argument: Argument) -> Argument {
    Argument { multiple: true, ..argument }
}

const KEY: Argument = argument("key", "key");
const VALUE: Argument = argument("value", "string");
const PAIR: [Argument; 2] = [KEY, VALUE];
const IFEQ: Argument = Argument { token: Some("IFEQ"), ..argument("ifeq-value", "string") };
const IFNE: Argument = Argument { token: Some("IFNE"), ..argument("ifne-value", "string") };
const IFDEQ: Argument = Argument { token: Some("IFDEQ"), ..argument("ifdeq-digest", "string") };
const IFDNE: Argument = Argument { token: Some("IFDNE"), ..argument("ifdne-digest", "string") };
const CONDITION: [Argument; 6] = [token("nx", "NX"), token("xx", "XX"), IFEQ, IFNE, IFDEQ, IFDNE];
const COMPARISON: Argument =
    optional(Argument { inner: &[IFEQ, IFNE, IFDEQ, IFDNE], ..argument("condition", "oneof") });
const SECONDS: Argument = argument("seconds", "integer");
const MILLISECONDS: Argument = argument("milliseconds", "integer");
const UNIX_SECONDS: Argument = argument("unix-time-seconds", "unix-time");
const UNIX_MILLISECONDS: Argument = argument("unix-time-milliseconds", "unix-time");
const EXPIRATION: [Argument; 5] = [
    Argument { token: Some("EX"), ..SECONDS },
    Argument { token: Some("PX"), ..MILLISECONDS },
    Argument { token: Some("EXAT"), ..UNIX_SECONDS },
    Argument { token: Some("PXAT"), ..UNIX_MILLISECONDS },
    token("keepttl", "KEEPTTL"),
];
const EXPIRE_IF: Argument = optional(Argument {
    inner: &[token("nx", "NX"), token("xx", "XX"), token("gt", "GT"), token("lt", "LT")],
    ..argument("condition", "oneof")
});
const PATTERN: Argument = argument("pattern", "pattern");
const SCAN: [Argument; 4] = [
    argument("cursor", "integer"),
    optional(Argument { token: Some("MATCH"), ..PATTERN }),
    optional(Argument { token: Some("COUNT"), ..argument("count", "integer") }),
    optional(Argument { token: Some("TYPE"), ..argument("type", "string") }),
];
const FLUSH_MODE: Argument = optional(Argument {
    inner: &[token("async", "ASYNC"), token("sync", "SYNC")],
    ..argument("async", "oneof")
});
const SUBCOMMAND: [Argument; 2] =
    [argument("subcommand", "string"), optional(several(argument("argument", "string")))];
const HELLO: [Argument; 1] = [optional(Argument {
    inner: &[
        argument("protover", "integer"),
        optional(Argument { token: Some("SETNAME"), ..argument("clientname", "string") }),
    ],
    ..argument("arguments", "block")
})];

const fn spec(verb: CommandName, name: &'static str, arity: i64, summary: &'static str) -> Spec {
    let (flags, keys) = (&["fast"] as &[_], (0, 0, 0));
    Spec { verb, name, arity, flags, keys, group: "connection", since: "1.0.0", summary, arguments: &[] }
}

impl Spec {
    /// A command that changes keys.
    const fn write(self, keys: (i64, i64, i64), arguments: &'static [Argument]) -> Self {
        Spec { flags: &["write", "denyoom", "fast"], keys, group: "string", arguments, ..self }
    }

    /// A command that only reads.
    const fn read(self, keys: (i64, i64, i64), arguments: &'static [Argument]) -> Self {
        Spec { flags: &["readonly", "fast"], keys, group: "string", arguments, ..self }
    }

    const fn group(self, group: &'static str) -> Self {
        Spec { group, ..self }
    }

    const fn since(self, since: &'static str) -> Self {
        Spec { since, ..self }
    }

    const fn taking(self, arguments: &'static [Argument]) -> Self {
        Spec { arguments, ..self }
    }

    /// Marks a command for operators and client libraries.
    const fn about(self, group: &'static str, arguments: &'static [Argument]) -> Self {
        Spec { flags: &["admin", "loading", "stale"], group, arguments, ..self }
    }

    const fn transaction(self, keys: (i64, i64, i64)) -> Self {
        Spec { flags: &["noscript", "loading", "stale", "fast"], keys, group: "transactions", ..self }
    }

    /// A command that lists keys.
    const fn list(self, arguments: &'static [Argument]) -> Self {
        Spec { flags: &["readonly"], group: "generic", arguments, ..self }
    }

    /// A command that removes all keys.
    const fn flush(self) -> Self {
        Spec { flags: &["write"], group: "server", arguments: &[FLUSH_MODE], ..self }
    }

    /// A command that removes a key, or changes when it expires.
    const fn expire(self, arguments: &'static [Argument]) -> Self {
        Spec { flags: &["write", "fast"], keys: ONE, group: "generic", arguments, ..self }
    }
}

const NONE: (i64, i64, i64) = (0, 0, 0);
const ONE: (i64, i64, i64) = (1, 1, 1);
const ALL: (i64, i64, i64) = (1, -1, 1);

/// Every command, the most frequent ones first.
pub const COMMANDS: [Spec; 58] = [
    spec(Get, "get", 2, "Returns the string at a key.").read(ONE, &[KEY]),
    spec(Set, "set", -3, "Sets a key to a string, optionally under a condition.").write(
        ONE,
        &[
            KEY,
            VALUE,
            optional(Argument { inner: &CONDITION, ..argument("condition", "oneof") }),
            optional(token("get", "GET")),
            optional(Argument { inner: &EXPIRATION, ..argument("expiration", "oneof") }),
        ],
    ),
    spec(Incr, "incr", 2, "Adds one to the integer at a key.").write(ONE, &[KEY]),
    spec(Mget, "mget", -2, "Returns the strings at several keys.").read(ALL, &[several(KEY)]),
    spec(Mset, "mset", -3, "Sets several keys to strings atomically.")
        .write((1, -1, 2), &[several(Argument { inner: &PAIR, ..argument("data", "block") })])
        .since("1.0.1"),
    spec(Del, "del", -2, "Removes keys.").write(ALL, &[several(KEY)]).group("generic"),
    spec(Exists, "exists", -2, "Counts the keys that exist.").read(ALL, &[several(KEY)]).group("generic"),
    spec(Decr, "decr", 2, "Subtracts one from the integer at a key.").write(ONE, &[KEY]),
    spec(IncrBy, "incrby", 3, "Adds to the integer at a key.")
        .write(ONE, &[KEY, argument("increment", "integer")]),
    spec(DecrBy, "decrby", 3, "Subtracts from the integer at a key.")
        .write(ONE, &[KEY, argument("decrement", "integer")]),
    spec(Append, "append", 3, "Appends to the string at a key.").write(ONE, &PAIR).since("2.0.0"),
    spec(StrLen, "strlen", 2, "Returns the length of a string.").read(ONE, &[KEY]).since("2.2.0"),
    spec(RPush, "rpush", -3, "Appends elements to a list.")
        .write(ONE, &[KEY, several(argument("element", "string"))])
        .group("list"),
    spec(LRange, "lrange", 4, "Returns a range of a list's elements.")
        .read(ONE, &[KEY, argument("start", "integer"), argument("stop", "integer")])
        .group("list"),
    spec(LLen, "llen", 2, "Returns the length of a list.").read(ONE, &[KEY]).group("list"),
    spec(DbSize, "dbsize", 1, "Returns the number of keys.").read(NONE, &[]).group("server"),
    spec(Ping, "ping", -1, "Returns PONG or the message, without contacting the other replicas.")
        .taking(&[optional(argument("message", "string"))]),
    spec(Echo, "echo", 2, "Returns its argument.").taking(&[argument("message", "string")]),
    spec(Hello, "hello", -1, "Selects the protocol version and returns the server's properties.")
        .taking(&HELLO)
        .since("6.0.0"),
    spec(Auth, "auth", -2, "Authenticates the connection. The only user is `default`.")
        .taking(&[optional(argument("username", "string")), argument("password", "string")]),
    spec(Client, "client", -2, "Lists connections, and sets this connection's name.")
        .about("connection", &SUBCOMMAND)
        .since("2.4.0"),
    spec(Command, "command", -1, "Returns information about commands.")
        .about("server", &[optional(SUBCOMMAND[0]), SUBCOMMAND[1]])
        .since("2.8.13"),
    spec(Config, "config", -2, "Returns settings; none can be changed at run time.")
        .about("server", &SUBCOMMAND)
        .since("2.0.0"),
    spec(Info, "info", -1, "Returns this node's status and statistics.")
        .about("server", &[optional(several(argument("section", "string")))]),
    spec(Cluster, "cluster", -2, "Returns the cluster's nodes, slots and leader.")
        .about("cluster", &SUBCOMMAND)
        .since("3.0.0"),
    spec(Select, "select", 2, "Selects database 0, the only one.").taking(&[argument("index", "integer")]),
    spec(Wait, "wait", 3, "Returns the number of other replicas that have the preceding writes.")
        .taking(&[argument("numreplicas", "integer"), argument("timeout", "integer")])
        .group("generic")
        .since("3.0.0"),
    spec(Quit, "quit", -1, "Closes the connection after all pending replies."),
    spec(Reset, "reset", 1, "Resets the connection to its initial state.").since("6.2.0"),
    spec(
        ReadOnly,
        "readonly",
        1,
        "Lets a follower serve the reads of this connection, if the cluster uses leases.",
    )
    .group("cluster")
    .since("3.0.0"),
    spec(ReadWrite, "readwrite", 1, "Ends the effect of READONLY.").group("cluster").since("3.0.0"),
    spec(Asking, "asking", 1, "Does nothing: slots never migrate.").group("cluster").since("3.0.0"),
    spec(Seedfast, "seedfast", -2, "Provides operator commands for this node.").about("server", &SUBCOMMAND),
    spec(SetNx, "setnx", 3, "Sets a key to a string if the key does not exist.").write(ONE, &PAIR),
    spec(GetSet, "getset", 3, "Sets a key to a string and returns the previous one.").write(ONE, &PAIR),
    spec(GetDel, "getdel", 2, "Returns the string at a key and deletes the key.")
        .write(ONE, &[KEY])
        .since("6.2.0"),
    spec(Unlink, "unlink", -2, "Removes keys.").write(ALL, &[several(KEY)]).group("generic").since("4.0.0"),
    spec(Type, "type", 2, "Returns the type of the value at a key.").read(ONE, &[KEY]).group("generic"),
    spec(SetEx, "setex", 4, "Sets a key to a string that expires, in seconds.")
        .write(ONE, &[KEY, SECONDS, VALUE])
        .since("2.0.0"),
    spec(PSetEx, "psetex", 4, "Sets a key to a string that expires, in milliseconds.")
        .write(ONE, &[KEY, MILLISECONDS, VALUE])
        .since("2.6.0"),
    spec(Expire, "expire", -3, "Lets a key expire after a number of seconds.")
        .expire(&[KEY, SECONDS, EXPIRE_IF]),
    spec(PExpire, "pexpire", -3, "Lets a key expire after a number of milliseconds.")
        .expire(&[KEY, MILLISECONDS, EXPIRE_IF])
        .since("2.6.0"),
    spec(ExpireAt, "expireat", -3, "Lets a key expire at a time in seconds.")
        .expire(&[KEY, UNIX_SECONDS, EXPIRE_IF])
        .since("1.2.0"),
    spec(PExpireAt, "pexpireat", -3, "Lets a key expire at a time in milliseconds.")
        .expire(&[KEY, UNIX_MILLISECONDS, EXPIRE_IF])
        .since("2.6.0"),
    spec(Persist, "persist", 2, "Keeps a key from expiring.").expire(&[KEY]).since("2.2.0"),
    spec(Ttl, "ttl", 2, "Returns the seconds until a key expires.").read(ONE, &[KEY]).group("generic"),
    spec(PTtl, "pttl", 2, "Returns the milliseconds until a key expires.")
        .read(ONE, &[KEY])
        .group("generic")
        .since("2.6.0"),
    spec(Multi, "multi", 1, "Starts a transaction: the commands that follow are queued.")
        .transaction(NONE)
        .since("1.2.0"),
    spec(Exec, "exec", 1, "Executes the queued commands atomically.").transaction(NONE).since("1.2.0"),
    spec(Discard, "discard", 1, "Discards the queued commands and the watched keys.")
        .transaction(NONE)
        .since("2.0.0"),
    spec(Watch, "watch", -2, "Makes the next transaction conditional on keys being unchanged.")
        .transaction(ALL)
        .taking(&[several(KEY)])
        .since("2.2.0"),
    spec(Unwatch, "unwatch", 1, "Discards the watched keys.").transaction(NONE).since("2.2.0"),
    spec(Scan, "scan", -2, "Returns some keys, and the cursor for the next ones.").list(&SCAN).since("2.8.0"),
    spec(Keys, "keys", 2, "Returns all keys that match a pattern.").list(&[PATTERN]),
    spec(FlushAll, "flushall", -1, "Removes all keys.").flush(),
    spec(FlushDb, "flushdb", -1, "Removes all keys of database 0, the only one.").flush(),
    spec(DelEx, "delex", -2, "Removes a key, optionally only if its string passes a comparison.")
        .expire(&[KEY, COMPARISON])
        .group("string")
        .since("8.4.0"),
    spec(Digest, "digest", 2, "Returns the hash of the string at a key.").read(ONE, &[KEY]).since("8.4.0"),
];

/// Returns the command with this name, ignoring case.
#[inline]
pub fn find(name: &[u8]) -> Option<&'static Spec> {
    static TABLE: [Spec; COMMANDS.len()] = COMMANDS;
    TABLE.iter().find(|spec| spec.name.len() == name.len() && spec.name.as_bytes().eq_ignore_ascii_case(name))
}

impl Spec {
    /// Returns whether the command accepts a request of `words` words, including its name.
    #[inline]
    pub const fn takes(&self, words: usize) -> bool {
        let words = words as i64;
        if self.arity < 0 { words >= -self.arity } else { words == self.arity }
    }

    /// Returns whether this node handles the command without a request to the replicas.
    #[inline]
    pub const fn is_local(&self) -> bool {
        self.keys.0 == 0 && !matches!(self.verb, DbSize) && !self.is_of_keyspace()
    }

    /// Returns whether the command lists or removes all keys.
    #[inline]
    pub(crate) const fn is_of_keyspace(&self) -> bool {
        matches!(self.verb, Scan | Keys | FlushAll | FlushDb)
    }

    /// Returns whether the command controls transactions: `MULTI`, `EXEC`, `DISCARD`, `WATCH` and `UNWATCH`.
    #[inline]
    pub const fn is_of_transactions(&self) -> bool {
        matches!(self.verb, Multi | Exec | Discard | Watch | Unwatch)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_and_found_in_any_letters() {
        for (index, spec) in COMMANDS.iter().enumerate() {
            assert!(COMMANDS[..index].iter().all(|other| other.name != spec.name), "{}", spec.name);
            let found = find(spec.name.to_ascii_uppercase().as_bytes());
            assert_eq!(found.map(|found| found.verb), Some(spec.verb));
            assert!(spec.name.bytes().all(|byte| byte.is_ascii_lowercase()));
        }
        assert!(find(b"getx").is_none() && find(b"").is_none());
    }

    #[test]
    fn key_positions_agree_with_the_arity() {
        for spec in COMMANDS {
            let (first, last, step) = spec.keys;
            assert_eq!(first == 0, step == 0, "{}", spec.name);
            if first > 0 {
                let least = spec.arity.abs();
                assert!(least > first && (last == -1 || last == first), "{}", spec.name);
                let flags = if spec.is_of_transactions() { "noscript" } else { spec.flags[0] };
                assert!(["write", "readonly", "noscript"].contains(&flags), "{}", spec.name);
            }
        }
    }
}
