//! What the programs of a run have tried to reach, and how servers have responded.
//!
//! It explains a boot or a test that fails without faults, and `init` derives its servers from it.

use serde::{Deserialize, Serialize};

/// Maximum number of addresses, and of sessions, that a run reports.
const MAX_ENTRIES: usize = 32;

/// An address at which no program of the cluster listens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MissingEndpoint {
    /// A hostname that does not resolve.
    Name(String),
    /// A port of TCP.
    Port {
        /// `localhost`, the name of a node, or an IP address outside the cluster.
        host: String,
        /// Its number.
        port: u16,
    },
    /// The path of a Unix socket.
    Socket(String),
}

/// What an error of a database reports as absent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MissingObject {
    /// The user or the database of a login.
    Login {
        /// The user, if the server checks it.
        user: Option<String>,
        /// The database.
        database: String,
    },
    /// A table.
    Table,
}

/// The summary of a TCP connection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerSession {
    /// The name of the server's node.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// The scheme of its protocol's URLs, if the client's first bytes show that.
    pub scheme: Option<String>,
    /// The first error with which a database has responded.
    pub error: Option<String>,
    /// What that error reports as absent.
    pub missing: Option<MissingObject>,
}

/// The distinct contacts of a run, including its boot, the latest last.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerContacts {
    /// The addresses that were tried in vain.
    pub unreached: Vec<MissingEndpoint>,
    /// The connections that were recorded. A run reports only those of its boot, because it has the others in full.
    pub sessions: Vec<ServerSession>,
}

fn push_bounded<T: PartialEq>(entries: &mut Vec<T>, entry: T) {
    entries.retain(|other| *other != entry);
    if entries.len() == MAX_ENTRIES {
        entries.remove(0);
    }
    entries.push(entry);
}

impl ServerContacts {
    /// Records an attempt to reach an address.
    pub fn add_unreached(&mut self, endpoint: MissingEndpoint) {
        push_bounded(&mut self.unreached, endpoint);
    }

    /// Records a connection.
    pub fn add_session(&mut self, session: ServerSession) {
        push_bounded(&mut self.sessions, session);
    }

    /// Discards the attempts at a port that a program has now bound. They have only waited for its start.
    pub fn note_bound(&mut self, bound: u16) {
        self.unreached
            .retain(|endpoint| !matches!(endpoint, MissingEndpoint::Port { port, .. } if *port == bound));
    }

    /// Describes the latest error of a server and the latest address that was tried in vain.
    pub fn problems(&self) -> Vec<String> {
        let failed = self.sessions.iter().filter(|session| session.error.is_some());
        let error = failed
            .max_by_key(|session| session.missing.is_some())
            .and_then(|session| Some(format!("{} responded `{}`", session.host, session.error.as_ref()?)));
        let unreached = self.unreached.last().map(|endpoint| match endpoint {
            MissingEndpoint::Name(name) => format!("no server has the name {name}"),
            MissingEndpoint::Port { host, port } => format!("no server listens at {host}:{port}"),
            MissingEndpoint::Socket(path) => format!("its node has no Unix socket {path}"),
        });
        error.into_iter().chain(unreached).collect()
    }
}
