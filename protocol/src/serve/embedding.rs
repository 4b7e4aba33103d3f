//! `format` and `serve` as functions. Their options are lists of flags, so that both have the same ones, with the same checks.

use super::handle::{EmbeddedNode, NodeError};
use super::options::ServeNodeArgs;
use super::{check_name, data};
use crate::Protocol;
use clap::{Args, Command};
use seedfast_boundary::NodeId;
use seedfast_node::log::LogFormat;
use std::ffi::{OsStr, OsString};
use std::path::Path;

/// The options of [`Protocol::format_node`]. They are checked when they are used.
///
/// It needs the feature `serve`.
///
/// ```
/// # use seedfast_protocol as seedfast;
/// # use seedfast::prelude::*;
/// # use seedfast::FormatOptions;
/// let founder = FormatOptions::new(NodeId(0), "data").cluster("0=a:7300,1=b:7300,2=c:7300");
/// let spare = FormatOptions::new(NodeId(3), "data").join("a:7300", "d:7300");
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct FormatOptions(Vec<OsString>);

/// The options of [`Protocol::start_node`]. They are checked when they are used.
///
/// It needs the feature `serve`.
///
/// ```
/// # use seedfast_protocol::ServeOptions;
/// let options = ServeOptions::new("data").peer_secret_file("secret").flags(["--client-timeout", "10s"]);
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct ServeOptions(Vec<OsString>);

/// Returns one word, so that a value which begins with a dash is not taken for a flag.
fn flag(name: &str, value: impl AsRef<OsStr>) -> OsString {
    let mut word = OsString::from(format!("--{name}="));
    word.push(value);
    word
}

impl FormatOptions {
    /// Describes the directory `data` for one node, by default of the cluster of `local`.
    pub fn new(node: NodeId, data: impl AsRef<Path>) -> Self {
        FormatOptions(vec![flag("id", node.0.to_string()), flag("data", data.as_ref())])
    }

    /// Sets the founders of a new cluster, as in `0=a:7300,1=b:7300,2=c:7300`.
    pub fn cluster(self, list: &str) -> Self {
        self.flags([flag("cluster", list)])
    }

    /// Makes the node a spare of the running cluster that has a node at `peer`. Its own address will be `address`. Both
    /// are addresses for peers, as `HOST:PORT`.
    pub fn join(self, peer: &str, address: &str) -> Self {
        self.flags([flag("join", peer), flag("address", address)])
    }

    /// Sets the size of the device in bytes.
    pub fn size(self, bytes: u64) -> Self {
        self.flags([flag("size", bytes.to_string())])
    }

    /// Adds any flags of `format`, as in `["--name", "staging", "--nvm"]`.
    pub fn flags(mut self, words: impl IntoIterator<Item = impl Into<OsString>>) -> Self {
        self.0.extend(words.into_iter().map(Into::into));
        self
    }
}

impl ServeOptions {
    /// Describes the node of the directory `data`.
    pub fn new(data: impl AsRef<Path>) -> Self {
        ServeOptions(vec![flag("data", data.as_ref())])
    }

    /// Gives a [setting](Protocol::setting) another value than its default.
    pub fn set(self, name: &str, value: u64) -> Self {
        self.flags([flag("set", format!("{name}={value}"))])
    }

    /// Serves metrics and probes over HTTP at `HOST:PORT`.
    pub fn metrics(self, address: &str) -> Self {
        self.flags([flag("metrics", address)])
    }

    /// Records the node's inputs in this directory.
    pub fn record(self, directory: impl AsRef<Path>) -> Self {
        self.flags([flag("record", directory.as_ref())])
    }

    /// Requires peers to prove the secret in this file.
    pub fn peer_secret_file(self, file: impl AsRef<Path>) -> Self {
        self.flags([flag("peer-secret-file", file.as_ref())])
    }

    /// Requires clients to send one of the passwords in this file.
    pub fn password_file(self, file: impl AsRef<Path>) -> Self {
        self.flags([flag("password-file", file.as_ref())])
    }

    /// Permits administrative requests to clients that send one of the passwords in this file. Without it, a node that
    /// has a [`password_file`](Self::password_file) forbids them to all clients.
    pub fn admin_password_file(self, file: impl AsRef<Path>) -> Self {
        self.flags([flag("admin-password-file", file.as_ref())])
    }

    /// States that the files of credentials are supplied for each start, so that `/stoppable` accepts a missing one.
    pub fn credentials_from_launcher(self) -> Self {
        self.flags(["--credentials-from-launcher"])
    }

    /// Lets the node listen beyond loopback without TLS. It still needs passwords and the peers' secret.
    pub fn plain_text(self) -> Self {
        self.flags(["--plain-text"])
    }

    /// Adds any flags of `serve`, as in `["--listen", "0.0.0.0:8300", "--busy-poll"]`, except for those that concern the
    /// whole process: `--log`, `--log-format` and `--with-parent`.
    pub fn flags(mut self, words: impl IntoIterator<Item = impl Into<OsString>>) -> Self {
        self.0.extend(words.into_iter().map(Into::into));
        self
    }
}

/// A node inside an application (`docs/protocols/embedding.md`). These methods need the feature `serve`.
impl<S> Protocol<S> {
    /// Creates the data directory of a node, as `format` does. Call it when a node is installed, and not whenever its
    /// directory is missing: a node that starts afresh under its id would break its promises.
    ///
    /// # Errors
    /// An option is wrong, or the directory is not empty or cannot be written.
    pub fn format_node(&self, options: &FormatOptions) -> Result<(), NodeError> {
        check_name(&self.definition).map_err(NodeError::of)?;
        data::format(&self.definition, &parse("format", &options.0)?).map(drop).map_err(NodeError::of)
    }

    /// Starts a node on a thread of its own, as `serve` does, and blocks until it listens and has had its first turn.
    /// A founder of a new cluster has that turn only once all founders have met, and the call does not wait for absent ones.
    /// It waits for up to a minute for each of its own addresses that does not resolve yet, or is not there yet, and as long
    /// for credentials that are missing or outside their dates.
    /// It leaves the arguments, signals, panic hook, allocator, limits and `tracing` subscriber of the process alone.
    ///
    /// # Errors
    /// An option is wrong, the directory or an address cannot be used, or the first turn halts or panics.
    pub fn start_node(&self, options: &ServeOptions) -> Result<EmbeddedNode, NodeError> {
        check_name(&self.definition).map_err(NodeError::of)?;
        let options: ServeNodeArgs = parse("serve", &options.0)?;
        let flags = &options.server;
        if flags.with_parent || flags.log.level.is_some() || flags.log.format != LogFormat::Text {
            let why = "--log, --log-format and --with-parent concern the whole process: install a subscriber of \
                       `tracing`, and stop the node through its handle";
            return Err(NodeError::Refused(why.into()));
        }
        EmbeddedNode::start(self.definition.clone(), options)
    }
}

fn parse<A: Args>(command: &'static str, words: &[OsString]) -> Result<A, NodeError> {
    let parser = Command::new(command).no_binary_name(true).disable_help_flag(true).args_override_self(true);
    let matches = A::augment_args(parser).try_get_matches_from(words);
    matches.and_then(|matches| A::from_arg_matches(&matches)).map_err(|error| {
        // The paragraphs after the first show how to use a command line.
        let text = error.to_string();
        let lines: Vec<&str> = text.lines().map(str::trim).take_while(|line| !line.is_empty()).collect();
        NodeError::Refused(format!(
            "the options of `{command}`: {}",
            lines.join(" ").trim_start_matches("error: ")
        ))
    })
}
