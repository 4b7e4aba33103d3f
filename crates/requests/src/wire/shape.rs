//! Reduces a request to what it has in common with those that the same line of code sends.
//!
//! Users store names, and a hash of the details of scripts and transactions, in their known failures. Both must stay.

pub(crate) use super::request::DataAccess;
use super::request::{RequestSubject, TypedRequest, is_among};
use seedfast_campaign::{mask_data, template};

/// Maximum number of characters of a key, a table or a path.
const LONGEST_SUBJECT: usize = 60;
/// Minimum number of characters of a generated name.
const SHORTEST_ID: usize = 8;

/// The commands of Redis that concern only channels.
const OF_CHANNELS: &str =
    "PSUBSCRIBE PUBLISH PUBSUB PUNSUBSCRIBE SPUBLISH SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE UNSUBSCRIBE";

/// A request without its values.
#[derive(Clone, Debug, Default)]
pub(crate) struct RequestShape {
    /// What reports call it: `RPUSH`, `INSERT INTO jobs`, `POST /orders/#`. It is empty for binary data.
    pub(crate) name: String,
    /// The verb of its main command, as it was sent.
    pub(crate) verb: String,
    /// The pattern of its key, such as `job:#`, or the first column that it updates.
    pub(crate) subject: String,
    /// Whether it is a script or a transaction of Redis, whose name says little about it.
    pub(crate) is_compound: bool,
    /// The digest of the script of Redis that it runs, if any.
    pub(crate) script: String,
    /// All that distinguishes it from others of that name.
    pub(crate) detail: String,
    pub(crate) access: DataAccess,
}

fn without_values(subject: &str) -> String {
    template(&format!("{:.LONGEST_SUBJECT$}", mask_data(subject)))
}

/// Whether a name is an id, as when each test has a schema or a table of its own.
fn is_generated(name: &str) -> bool {
    name.len() >= SHORTEST_ID && template(name).is_empty()
}

impl RequestShape {
    /// Whether it may read or write what its server stores.
    pub(crate) fn uses_stored_data(&self) -> bool {
        self.access != DataAccess::Routine && !is_among(&self.verb, OF_CHANNELS)
    }

    pub(crate) fn of(request: &TypedRequest) -> Self {
        let mut shape = RequestShape {
            name: mask_data(&request.verb).to_ascii_uppercase(),
            verb: request.verb.clone(),
            access: request.access,
            ..Self::default()
        };
        match &request.subject {
            RequestSubject::Unknown => {}
            RequestSubject::Login => shape.name = super::sql::LOGIN.to_owned(),
            RequestSubject::Operand(word) => shape.detail = without_values(word),
            RequestSubject::Key(key) => {
                shape.subject = without_values(key);
                shape.detail = without_values(key.split_whitespace().next().unwrap_or_default());
            }
            RequestSubject::Path(path) => shape.name += &format!(" {}", without_values(path)),
            RequestSubject::Procedure(path) => shape.name = format!("gRPC {}", without_values(path)),
            RequestSubject::Resource { protocol, name } => {
                let [verb, name] = [&request.verb, name].map(|part| without_values(part));
                shape.name = format!("{protocol} {verb} {name}").trim_end().to_owned();
            }
            RequestSubject::Script { beginning, key } => {
                shape.subject = without_values(key);
                shape.detail.clone_from(beginning);
                shape.script.clone_from(&request.script.digest);
                shape.is_compound = true;
            }
            RequestSubject::Table { table, column, identifiers } => {
                shape.subject = without_values(column);
                let steps: Vec<_> = table.split('.').filter(|name| !is_generated(name)).collect();
                shape.name =
                    format!("{} {}", request.verb, without_values(&steps.join("."))).trim_end().to_owned();
                let fixed = identifiers.iter().filter(|name| !is_generated(name));
                shape.detail = fixed.flat_map(|name| name.chars()).filter(|c| c.is_alphabetic()).collect();
            }
            RequestSubject::Statements(statements) => shape = Self::of_batch(statements.iter().map(Self::of)),
            RequestSubject::Transaction(commands) => {
                // An empty transaction commits a `WATCH`, and its caller retries it as it would a write.
                if !commands.is_empty() {
                    shape = Self::of_batch(commands.iter().map(Self::of));
                }
                shape.name = match shape.access {
                    DataAccess::Cumulative => format!("MULTI .. {} .. EXEC", shape.name),
                    _ => "MULTI .. EXEC".to_owned(),
                };
                shape.is_compound = true;
            }
        }
        shape
    }

    /// Whether it is a transaction of Redis.
    pub(crate) fn is_transaction(&self) -> bool {
        self.name.starts_with("MULTI ..")
    }

    /// Returns the shape of requests that are sent together. The first of those that change most gives it its name.
    pub(crate) fn of_batch(parts: impl Iterator<Item = Self>) -> Self {
        let mut main = RequestShape { access: DataAccess::Routine, ..Self::default() };
        let mut detail = String::new();
        for part in parts {
            let entry = format!("{} {};", part.name, part.detail);
            if !detail.contains(&entry) {
                detail += &entry;
            }
            if part.access > main.access || main.name.is_empty() {
                main = RequestShape { access: main.access.max(part.access), ..part };
            }
        }
        RequestShape { detail, ..main }
    }
}
