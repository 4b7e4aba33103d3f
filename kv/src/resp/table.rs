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
const CONDITION: [Argument; 3] = [
    token("nx", "NX"),
    token("xx", "XX"),
    Argument { token: Some("IFEQ"), ..argument("ifeq-value", "string") },
];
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

/// A command that changes keys.
const fn write(spec: Spec, keys: (i64, i64, i64), arguments: &'static [Argument]) -> Spec {
    Spec { flags: &["write", "denyoom", "fast"], keys, group: "string", arguments, ..spec }
}

/// A command that only reads.
const fn read(spec: Spec, keys: (i64, i64, i64), arguments: &'static [Argument]) -> Spec {
    Spec { flags: &["readonly", "fast"], keys, group: "string", arguments, ..spec }
}

const fn group(spec: Spec, group: &'static str) -> Spec {
    Spec { group, ..spec }
}

const fn since(spec: Spec, since: &'static str) -> Spec {
    Spec { since, ..spec }
}

const fn taking(spec: Spec, arguments: &'static [Argument]) -> Spec {
    Spec { arguments, ..spec }
}

/// Marks a command for operators and client libraries.
const fn about(spec: Spec, group: &'static str, arguments: &'static [Argument]) -> Spec {
    Spec { flags: &["admin", "loading", "stale"], group, arguments, ..spec }
}

const fn transaction(spec: Spec, since: &'static str) -> Spec {
    Spec { flags: &["noscript", "loading", "stale", "fast"], group: "transactions", since, ..spec }
}

/// A command that changes when a key expires.
const fn expire(spec: Spec, since: &'static str, arguments: &'static [Argument]) -> Spec {
    Spec { flags: &["write", "fast"], keys: ONE, group: "generic", since, arguments, ..spec }
}

const NONE: (i64, i64, i64) = (0, 0, 0);
const ONE: (i64, i64, i64) = (1, 1, 1);
const ALL: (i64, i64, i64) = (1, -1, 1);

/// Every command, the most frequent ones first.
pub const COMMANDS: [Spec; 52] = [
    read(spec(Get, "get", 2, "Returns the string at a key."), ONE, &[KEY]),
    write(
        spec(Set, "set", -3, "Sets a key to a string, optionally under a condition."),
        ONE,
        &[
            KEY,
            VALUE,
            optional(Argument { inner: &CONDITION, ..argument("condition", "oneof") }),
            optional(token("get", "GET")),
            optional(Argument { inner: &EXPIRATION, ..argument("expiration", "oneof") }),
        ],
    ),
    write(spec(Incr, "incr", 2, "Adds one to the integer at a key."), ONE, &[KEY]),
    read(spec(Mget, "mget", -2, "Returns the strings at several keys."), ALL, &[several(KEY)]),
    write(
        since(spec(Mset, "mset", -3, "Sets several keys to strings atomically."), "1.0.1"),
        (1, -1, 2),
        &[several(Argument { inner: &PAIR, ..argument("data", "block") })],
    ),
    group(write(spec(Del, "del", -2, "Removes keys."), ALL, &[several(KEY)]), "generic"),
    group(read(spec(Exists, "exists", -2, "Counts the keys that exist."), ALL, &[several(KEY)]), "generic"),
    write(spec(Decr, "decr", 2, "Subtracts one from the integer at a key."), ONE, &[KEY]),
    write(
        spec(IncrBy, "incrby", 3, "Adds to the integer at a key."),
        ONE,
        &[KEY, argument("increment", "integer")],
    ),
    write(
        spec(DecrBy, "decrby", 3, "Subtracts from the integer at a key."),
        ONE,
        &[KEY, argument("decrement", "integer")],
    ),
    write(since(spec(Append, "append", 3, "Appends to the string at a key."), "2.0.0"), ONE, &PAIR),
    read(since(spec(StrLen, "strlen", 2, "Returns the length of a string."), "2.2.0"), ONE, &[KEY]),
    group(
        write(
            spec(RPush, "rpush", -3, "Appends elements to a list."),
            ONE,
            &[KEY, several(argument("element", "string"))],
        ),
        "list",
    ),
    group(
        read(
            spec(LRange, "lrange", 4, "Returns a range of a list's elements."),
            ONE,
            &[KEY, argument("start", "integer"), argument("stop", "integer")],
        ),
        "list",
    ),
    group(read(spec(LLen, "llen", 2, "Returns the length of a list."), ONE, &[KEY]), "list"),
    group(read(spec(DbSize, "dbsize", 1, "Returns the number of keys."), NONE, &[]), "server"),
    taking(
        spec(Ping, "ping", -1, "Returns PONG or the message, without contacting the other replicas."),
        &[optional(argument("message", "string"))],
    ),
    taking(spec(Echo, "echo", 2, "Returns its argument."), &[argument("message", "string")]),
    taking(
        since(
            spec(Hello, "hello", -1, "Selects the protocol version and returns the server's properties."),
            "6.0.0",
        ),
        &HELLO,
    ),
    taking(
        spec(Auth, "auth", -2, "Authenticates the connection. The only user is `default`."),
        &[optional(argument("username", "string")), argument("password", "string")],
    ),
    about(
        since(spec(Client, "client", -2, "Lists connections, and sets this connection's name."), "2.4.0"),
        "connection",
        &SUBCOMMAND,
    ),
    about(
        since(spec(Command, "command", -1, "Returns information about commands."), "2.8.13"),
        "server",
        &[optional(SUBCOMMAND[0]), SUBCOMMAND[1]],
    ),
    about(
        since(spec(Config, "config", -2, "Returns settings; none can be changed at run time."), "2.0.0"),
        "server",
        &SUBCOMMAND,
    ),
    about(
        spec(Info, "info", -1, "Returns this node's status and statistics."),
        "server",
        &[optional(several(argument("section", "string")))],
    ),
    about(
        since(spec(Cluster, "cluster", -2, "Returns the cluster's nodes, slots and leader."), "3.0.0"),
        "cluster",
        &SUBCOMMAND,
    ),
    taking(spec(Select, "select", 2, "Selects database 0, the only one."), &[argument("index", "integer")]),
    group(
        taking(
            since(
                spec(Wait, "wait", 3, "Returns the number of other replicas that have the preceding writes."),
                "3.0.0",
            ),
            &[argument("numreplicas", "integer"), argument("timeout", "integer")],
        ),
        "generic",
    ),
    spec(Quit, "quit", -1, "Closes the connection after all pending replies."),
    since(spec(Reset, "reset", 1, "Resets the connection to its initial state."), "6.2.0"),
    group(
        since(
            spec(
                ReadOnly,
                "readonly",
                1,
                "Lets a follower serve the reads of this connection, if the cluster uses leases.",
            ),
            "3.0.0",
        ),
        "cluster",
    ),
    group(since(spec(ReadWrite, "readwrite", 1, "Ends the effect of READONLY."), "3.0.0"), "cluster"),
    group(since(spec(Asking, "asking", 1, "Does nothing: slots never migrate."), "3.0.0"), "cluster"),
    about(spec(Seedfast, "seedfast", -2, "Provides operator commands for this node."), "server", &SUBCOMMAND),
    write(spec(SetNx, "setnx", 3, "Sets a key to a string if the key does not exist."), ONE, &PAIR),
    write(spec(GetSet, "getset", 3, "Sets a key to a string and returns the previous one."), ONE, &PAIR),
    write(
        since(spec(GetDel, "getdel", 2, "Returns the string at a key and deletes the key."), "6.2.0"),
        ONE,
        &[KEY],
    ),
    group(
        write(since(spec(Unlink, "unlink", -2, "Removes keys."), "4.0.0"), ALL, &[several(KEY)]),
        "generic",
    ),
    group(read(spec(Type, "type", 2, "Returns the type of the value at a key."), ONE, &[KEY]), "generic"),
    write(
        since(spec(SetEx, "setex", 4, "Sets a key to a string that expires, in seconds."), "2.0.0"),
        ONE,
        &[KEY, SECONDS, VALUE],
    ),
    write(
        since(spec(PSetEx, "psetex", 4, "Sets a key to a string that expires, in milliseconds."), "2.6.0"),
        ONE,
        &[KEY, MILLISECONDS, VALUE],
    ),
    expire(
        spec(Expire, "expire", -3, "Lets a key expire after a number of seconds."),
        "1.0.0",
        &[KEY, SECONDS, EXPIRE_IF],
    ),
    expire(
        spec(PExpire, "pexpire", -3, "Lets a key expire after a number of milliseconds."),
        "2.6.0",
        &[KEY, MILLISECONDS, EXPIRE_IF],
    ),
    expire(
        spec(ExpireAt, "expireat", -3, "Lets a key expire at a time in seconds."),
        "1.2.0",
        &[KEY, UNIX_SECONDS, EXPIRE_IF],
    ),
    expire(
        spec(PExpireAt, "pexpireat", -3, "Lets a key expire at a time in milliseconds."),
        "2.6.0",
        &[KEY, UNIX_MILLISECONDS, EXPIRE_IF],
    ),
    expire(spec(Persist, "persist", 2, "Keeps a key from expiring."), "2.2.0", &[KEY]),
    group(
        read(since(spec(Ttl, "ttl", 2, "Returns the seconds until a key expires."), "1.0.0"), ONE, &[KEY]),
        "generic",
    ),
    group(
        read(
            since(spec(PTtl, "pttl", 2, "Returns the milliseconds until a key expires."), "2.6.0"),
            ONE,
            &[KEY],
        ),
        "generic",
    ),
    transaction(
        spec(Multi, "multi", 1, "Starts a transaction: the commands that follow are queued."),
        "1.2.0",
    ),
    transaction(spec(Exec, "exec", 1, "Executes the queued commands atomically."), "1.2.0"),
    transaction(spec(Discard, "discard", 1, "Discards the queued commands and the watched keys."), "2.0.0"),
    Spec {
        keys: ALL,
        arguments: &[several(KEY)],
        ..transaction(
            spec(Watch, "watch", -2, "Makes the next transaction conditional on keys being unchanged."),
            "2.2.0",
        )
    },
    transaction(spec(Unwatch, "unwatch", 1, "Discards the watched keys."), "2.2.0"),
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
        self.keys.0 == 0 && !matches!(self.verb, DbSize)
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
