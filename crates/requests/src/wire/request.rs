//! What a decoder has understood of a request: its verb, its subject, and whether it writes.

pub(crate) use super::DataAccess;
use super::scripts::RedisScript;

/// The commands of Redis and SQL, the methods of HTTP and the usual verbs of other protocols that change no data.
const READS: &str = "BEGIN BITCOUNT COUNT DBSIZE DESCRIBE DUMP ECHO EVALSHA_RO EVAL_RO EXISTS EXPIRETIME EXPLAIN FCALL_RO \
    GEOPOS GEOSEARCH GET GETBIT GETRANGE GETS HEAD HEXISTS HGET HGETALL HKEYS HLEN HMGET HSCAN HSTRLEN HVALS INFO KEYS \
    LINDEX LIST LLEN LPOS LRANGE MGET OBJECT OPTIONS PFCOUNT PING PTTL PUBSUB READ ROLLBACK SAVEPOINT SCAN SCARD SCRIPT \
    SDIFF SELECT SHOW SINTER SISMEMBER SMEMBERS SMISMEMBER SRANDMEMBER SSCAN START STRLEN SUNION TIME TTL TYPE UNWATCH \
    WATCH XINFO XLEN XPENDING XRANGE XREAD XREVRANGE ZCARD ZCOUNT ZMSCORE ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANK \
    ZREVRANGE ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE";
/// Those whose effect adds up when they are repeated.
const CUMULATIVE: &str = "APPEND BLMOVE BLPOP BRPOP BRPOPLPUSH BZPOPMAX BZPOPMIN DECR DECRBY HINCRBY HINCRBYFLOAT INCR \
    INCRBY INCRBYFLOAT INSERT LINSERT LMOVE LPOP LPUSH POST RPOP RPOPLPUSH RPUSH SPOP XADD ZINCRBY ZPOPMAX ZPOPMIN";
/// Maximum number of bytes of a verb.
const LONGEST_VERB: usize = 24;
/// The number of characters of a command that distinguish its script or the hash of that.
const SCRIPT_PREFIX: usize = 40;

/// What a request addresses. It still has its values.
#[derive(Clone, Default)]
pub(super) enum RequestSubject {
    #[default]
    Unknown,
    Login,
    Key(String),
    /// The path of a URL, without the query.
    Path(String),
    /// The service and the method of gRPC.
    Procedure(String),
    /// The table or the function of a statement, the first column that it updates, and all its words but data.
    Table {
        table: String,
        column: String,
        identifiers: Vec<String>,
    },
    /// A collection of MongoDB, or a queue or an exchange of AMQP.
    Resource {
        protocol: &'static str,
        name: String,
    },
    /// The word after the verb of any other statement.
    Operand(String),
    /// A script of Redis, with its first key.
    Script {
        beginning: String,
        key: String,
    },
    /// The commands between `MULTI` and `EXEC`.
    Transaction(Vec<TypedRequest>),
    /// A transaction of SQL in one query.
    Statements(Vec<TypedRequest>),
}

/// The meaning of a request. The default stands for one that is not understood.
#[derive(Clone, Default)]
pub(crate) struct TypedRequest {
    pub(super) verb: String,
    pub(super) subject: RequestSubject,
    pub(crate) access: DataAccess,
    pub(super) script: RedisScript,
}

pub(super) fn is_among(word: &str, list: &str) -> bool {
    list.split(' ').any(|listed| listed.eq_ignore_ascii_case(word))
}

impl TypedRequest {
    pub(super) fn new(verb: &str, subject: RequestSubject) -> Self {
        if verb.len() > LONGEST_VERB || !verb.chars().all(|c| c.is_ascii_alphabetic() || "_.".contains(c)) {
            return Self::default();
        }
        let access = if is_among(verb, READS) {
            DataAccess::Read
        } else if is_among(verb, CUMULATIVE) {
            DataAccess::Cumulative
        } else {
            DataAccess::Write
        };
        TypedRequest { verb: verb.to_owned(), subject, access, ..Self::default() }
    }

    pub(super) fn of_operation(
        protocol: &'static str,
        verb: &str,
        resource: &str,
        access: DataAccess,
    ) -> Self {
        let subject = RequestSubject::Resource { protocol, name: resource.to_owned() };
        TypedRequest { verb: verb.to_owned(), subject, access, ..Self::default() }
    }

    /// Returns a request for a path or a key.
    pub(super) fn of_target(verb: &str, target: &str) -> Self {
        let subject = match target.split('?').next() {
            Some(path) if path.starts_with('/') => RequestSubject::Path(path.to_owned()),
            _ => RequestSubject::Key(target.to_owned()),
        };
        Self::new(verb, subject)
    }

    /// Reads a verb with its arguments, as Redis and most line protocols have them.
    pub(super) fn of_command(words: &[String]) -> Self {
        let word = |index: usize| words.get(index).map_or("", String::as_str);
        if is_among(word(0), "EVAL EVALSHA EVAL_RO EVALSHA_RO") {
            let beginning = format!("{:.SCRIPT_PREFIX$}", words.join(" "));
            let key = if word(2) == "0" { "" } else { word(3) }.to_owned();
            let script = RedisScript { digest: word(1).to_ascii_lowercase(), ..RedisScript::default() };
            return TypedRequest { script, ..Self::new(word(0), RequestSubject::Script { beginning, key }) };
        }
        let target = match &*word(0).to_ascii_uppercase() {
            _ if word(1).starts_with('/') => word(1).to_owned(),
            "HINCRBY" | "HINCRBYFLOAT" => format!("{} {}", word(1), word(2)),
            "XREAD" | "XREADGROUP" => {
                let streams = words.iter().position(|word| word.eq_ignore_ascii_case("STREAMS"));
                streams.map_or("", |index| word(index + 1)).to_owned()
            }
            "FCALL" | "FCALL_RO" if word(2) != "0" => format!("{} {}", word(1), word(3)),
            _ => word(1).to_owned(),
        };
        Self::of_target(word(0), &target).with_data(words.iter().map(String::as_bytes))
    }

    /// Guesses the meaning of a message in an unknown protocol from its first words.
    pub(crate) fn of_unknown(bytes: &[u8]) -> Self {
        let line = super::printable(bytes);
        let words: Vec<_> = line.trim_end_matches(';').split_whitespace().map(str::to_owned).collect();
        super::statement::on_table(&words).unwrap_or_else(|| Self::of_command(&words))
    }

    /// Looks for an idempotency key among the arguments, headers or body. With one, a repetition does not add up.
    pub(super) fn with_data<'a>(mut self, data: impl Iterator<Item = &'a [u8]>) -> Self {
        const STEM: &[u8] = b"idempoten";
        let mut parts = data.flat_map(|bytes| super::text::beginning(bytes).windows(STEM.len()));
        if self.access == DataAccess::Cumulative && parts.any(|part| part.eq_ignore_ascii_case(STEM)) {
            self.access = DataAccess::Write;
        }
        self
    }
}
