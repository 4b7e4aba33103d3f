//! Faults at one request between two programs, and the traffic in which an exploration finds their places.
//!
//! A place is a TCP connection and offsets in its two streams, so that a kernel needs to know no protocol.

use crate::failure::{FailureIdentity, FailureName, FailureRule};
use crate::plan::{Plan, ProgramFault};
use crate::schedule::Nanos;
use serde::{Deserialize, Serialize};

/// What precedes the key of a request at the end of a stored shape, and of a kind.
pub const KEY_MARK: &str = ", on key ";
/// What precedes the name of a script after that. It is no part of a kind, because not every run shows it.
const SCRIPT_MARK: &str = ", script ";
/// What precedes the error of a lasting symptom in a stored label, and its place. Labels before 0.1.7 have neither.
const LASTING_MARK: &str = "; lasting: ";
const PLACE_MARK: &str = "; place: ";
/// The commands of Redis whose first argument is a subcommand. A stored shape has that as its key.
pub const COMMAND_GROUPS: [&str; 11] = [
    "ACL", "CLIENT", "CLUSTER", "COMMAND", "CONFIG", "FUNCTION", "OBJECT", "PUBSUB", "SCRIPT", "XGROUP",
    "XINFO",
];

/// What happens to a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RequestFault {
    /// The server receives the bytes before the request, and then both ends get a reset.
    LostRequest,
    /// Both ends get a reset when the server writes the reply, of which the caller receives nothing.
    LostReply,
    /// The reply, and all that follows it on the connection, arrives this much later.
    HeldReply(Nanos),
    /// The server's program is killed when it writes the reply, of which the caller receives nothing.
    ServerKilled,
    /// The caller's program is killed after the server has written the reply, and before it can read it.
    CallerKilled,
    /// The request, and all that follows it on the connection, arrives this much later.
    HeldRequest(Nanos),
    /// The server's program is killed before it can read the request.
    ServerKilledEarly,
    /// The caller's program is killed when it writes the request, of which the server receives nothing.
    CallerKilledEarly,
}

impl RequestFault {
    /// Returns the fault that looks the same to the caller, on the other side of the request's effect.
    pub fn twin(self) -> Self {
        match self {
            Self::LostRequest => Self::LostReply,
            Self::LostReply => Self::LostRequest,
            Self::HeldReply(hold) => Self::HeldRequest(hold),
            Self::HeldRequest(hold) => Self::HeldReply(hold),
            Self::ServerKilled => Self::ServerKilledEarly,
            Self::ServerKilledEarly => Self::ServerKilled,
            Self::CallerKilled => Self::CallerKilledEarly,
            Self::CallerKilledEarly => Self::CallerKilled,
        }
    }

    /// Whether it is only compared with a schedule, and so is never reported or stored.
    pub fn is_only_twin(self) -> bool {
        matches!(self, Self::HeldRequest(_) | Self::ServerKilledEarly | Self::CallerKilledEarly)
    }

    /// Returns what reports call it.
    pub fn name(self) -> &'static str {
        match self {
            Self::LostRequest => "lost request",
            Self::LostReply => "lost reply",
            Self::HeldReply(_) | Self::HeldRequest(_) => "held reply",
            Self::ServerKilled | Self::ServerKilledEarly => "server killed",
            Self::CallerKilled | Self::CallerKilledEarly => "caller killed",
        }
    }
}

/// Where a request and its reply are in a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequestPlace {
    /// The node that has opened the connection.
    pub caller: u8,
    /// The node that has accepted it, which may be the same.
    pub server: u8,
    /// The connection, as in [`SocketChannel::stream`](crate::explanation::SocketChannel::stream).
    pub stream: u64,
    /// The number of bytes that the caller writes before the request.
    pub request: u64,
    /// The number of bytes that the server writes before the reply.
    pub reply: u64,
}

/// What a report calls a request. It has no effect on the trace.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct RequestLabel {
    /// The request without its values: `RPUSH, on key mails`, `INSERT INTO jobs`.
    pub shape: String,
    /// The line of the user's code that sends it, if that is known: `rq/queue.py:412`.
    pub line: String,
    /// The function of that line.
    pub function: String,
    /// A digest of the test and the error that the fault has caused, by which a later run recognises them. The
    /// [lasting symptom](Self::set_lasting) follows.
    pub symptom: String,
    /// Whether all exits of the test runner have one kind. In labels up to 0.1.7, the request names an exit.
    #[serde(skip_serializing_if = "core::ops::Not::not")]
    pub groups_exits: bool,
}

impl RequestLabel {
    /// Appends the pattern of the request's key to the shape, unless it is empty.
    pub fn add_key(&mut self, key: &str) {
        if !key.is_empty() {
            self.shape.extend([KEY_MARK, key]);
        }
    }

    /// Appends the name of the script that the request runs, unless it is empty.
    pub fn add_script(&mut self, name: &str) {
        if !name.is_empty() {
            self.shape.extend([SCRIPT_MARK, name]);
        }
    }

    /// Returns the shape without its key, and the key with its mark.
    pub fn shape_and_key(&self) -> (&str, &str) {
        let shape = self.shape.split(SCRIPT_MARK).next().unwrap_or_default();
        shape.split_at(shape.find(KEY_MARK).unwrap_or(shape.len()))
    }

    /// Whether 0.1.4 has written it. Its shapes have no keys, and its symptom is one digest of a message.
    pub fn predates_keys(&self) -> bool {
        !self.digest().contains(' ')
    }

    /// Whether a release before 0.1.7 has written it, so that its kinds are those of that release.
    pub fn predates_lasting(&self) -> bool {
        !self.symptom.contains(LASTING_MARK)
    }

    /// Returns the digest of the test and its error.
    pub fn digest(&self) -> &str {
        self.symptom.split(LASTING_MARK).next().unwrap_or_default()
    }

    /// Names the failure that a test does not recover. With an empty place, the request names it.
    pub fn set_lasting(&mut self, error: &str, place: &str) {
        self.symptom = format!("{}{LASTING_MARK}{error}{PLACE_MARK}{place}", self.digest());
    }

    /// Returns the error and the place that were [set](Self::set_lasting).
    pub fn lasting(&self) -> Option<(&str, &str)> {
        let (_, lasting) = self.symptom.split_once(LASTING_MARK)?;
        lasting.split_once(PLACE_MARK).filter(|(_, place)| !place.is_empty())
    }

    /// Names the function and its file, if they are known.
    pub fn caller(&self) -> Option<String> {
        let file = self.line.rsplit_once(':').map_or(&*self.line, |(file, _)| file);
        (!self.function.is_empty())
            .then(|| format!("{} in {}", self.function, file.rsplit('/').next().unwrap_or(file)))
    }
}

/// One fault at one request. The run before it is that without the fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RequestDeviation {
    /// What happens.
    pub fault: RequestFault,
    /// Where it happens.
    pub place: RequestPlace,
    /// The request in words.
    #[serde(default)]
    pub label: RequestLabel,
}

impl RequestDeviation {
    /// Returns the first one of a plan.
    pub fn of_plan(plan: &Plan) -> Option<Self> {
        plan.schedule.faults.iter().find_map(|timed| match timed.fault.program()? {
            ProgramFault::Request(deviation) => Some(deviation.clone()),
            _ => None,
        })
    }

    /// Names its two programs, given the names of the nodes: `api to postgres`.
    pub fn route(&self, names: &[String]) -> String {
        let programs = [self.place.caller, self.place.server].map(|node| {
            let name = names.get(usize::from(node)).map_or("", String::as_str);
            name.rsplit_once('-').map_or(name, |(program, _)| program)
        });
        programs.join(" to ")
    }

    /// Returns the identity of a failure that it has caused in a suite.
    pub fn identity(&self, suite: &str, rule: FailureRule, names: &[String]) -> FailureIdentity {
        let (shape, key) = self.label.shape_and_key();
        let caller = self.label.caller().unwrap_or_else(|| format!("a call from {}", self.route(names)));
        let has_subcommand = COMMAND_GROUPS.contains(&shape) && !self.label.predates_lasting();
        let (program, place) = match self.label.lasting() {
            Some((error, place)) if rule == FailureRule::NoRecovery => (error.to_owned(), place.to_owned()),
            _ if has_subcommand => (shape.to_owned() + &key.replace(KEY_MARK, " "), caller),
            // Drivers send one script in both ways.
            _ if shape == "EVAL" => ("EVALSHA".to_owned(), caller + key),
            _ => (shape.to_owned(), caller + key),
        };
        FailureIdentity {
            invariant: FailureName::user(suite),
            rule,
            program,
            frames: vec![place],
            ..FailureIdentity::default()
        }
    }

    /// Describes it as a clause, with the names of the nodes: ``the reply to `RPUSH` at queue.py:412 is lost``.
    pub fn clause(&self, names: &[String]) -> String {
        let name = |node: u8| names.get(usize::from(node)).cloned().unwrap_or_else(|| format!("n{node}"));
        let line = &self.label.line;
        let mut request = match self.label.shape_and_key().0 {
            _ if let Some((_, script)) = self.label.shape.split_once(SCRIPT_MARK) => {
                format!("the script `{script}`")
            }
            "" => format!("a request from {} to {}", name(self.place.caller), name(self.place.server)),
            shape => format!("`{shape}`"),
        };
        if !line.is_empty() {
            request += &format!(" at {line}");
        }
        match self.fault {
            RequestFault::LostRequest => format!("the connection is reset before {request} arrives"),
            RequestFault::LostReply => format!("the reply to {request} is lost"),
            RequestFault::HeldReply(hold) | RequestFault::HeldRequest(hold) => {
                format!("the reply to {request} is {:?} late", core::time::Duration::from_nanos(hold))
            }
            RequestFault::ServerKilled | RequestFault::ServerKilledEarly => {
                format!("{} is killed before it replies to {request}", name(self.place.server))
            }
            RequestFault::CallerKilled | RequestFault::CallerKilledEarly => {
                format!("{} is killed before it reads the reply to {request}", name(self.place.caller))
            }
        }
    }
}

/// One write to a connection.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StreamWrite {
    /// Its time, on the monotonic clock of its node.
    pub at: Nanos,
    /// The number of bytes that this side had written before.
    pub written: u64,
    /// The number of bytes that it had read.
    pub read: u64,
}

/// The traffic of one TCP connection.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conversation {
    /// The connection, with the lengths of its two streams as the offsets.
    pub end: RequestPlace,
    /// The server's port.
    pub port: u16,
    /// Whether the caller's program, and the server's, is restarted after a kill.
    pub restarts: [bool; 2],
    /// What the caller and the server have written; only the beginning if that is very much.
    pub bytes: [Vec<u8>; 2],
    /// The writes of the caller and of the server.
    pub writes: [Vec<StreamWrite>; 2],
    /// The numbers of bytes that the caller and the server have read.
    pub read: [u64; 2],
    /// Whether the caller has received a reset.
    pub is_reset: bool,
    /// When the caller closed its socket.
    pub closed: Option<Nanos>,
    /// The number of system calls of all nodes between the boot and the caller's first write after it.
    pub earlier_calls: u64,
}
