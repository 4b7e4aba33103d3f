//! Names the scripts of Redis. A client sends the source once, on any connection, and from then on only its SHA-1.

use super::text::escaped;
use super::{TrafficExchange, WireExchange, WireProtocol};
use seedfast_campaign::{clipped, mask_data};
use seedfast_sim::BTreeMap;

/// Maximum number of characters of a name.
const MAX_NAME: usize = 48;
/// The beginnings of comments that do not describe their script as a whole, in lower case.
const NO_TITLES: [&str; 12] = [
    "argv",
    "args",
    "copyright",
    "input",
    "key",
    "licen",
    "luacheck",
    "output",
    "spdx",
    "this file",
    "author",
    "all rights",
];

/// The script that a command loads or runs.
#[derive(Clone, Default)]
pub(super) struct RedisScript {
    /// Its SHA-1 in lower case.
    pub(super) digest: String,
    /// It is empty if the command lacks the source.
    pub(super) name: String,
}

/// Returns the first line of the comment with which a script begins.
fn title(source: &str) -> Option<&str> {
    let code = if source.starts_with("#!") { source.split_once('\n')?.1 } else { source };
    let comment = code.trim_start().strip_prefix("--")?;
    let comment =
        if comment.starts_with('[') { comment.trim_start_matches(['[', '=']).trim_start() } else { comment };
    let line = comment.split(['\n', ']']).next()?.trim_matches(|c: char| !c.is_alphanumeric());
    let lower = line.to_ascii_lowercase();
    // A notice of copyright may begin with the name of its project.
    let is_notice = ["part of ", "copyright", "license", "licence"].iter().any(|part| lower.contains(part));
    (!line.is_empty() && !is_notice && !NO_TITLES.iter().any(|start| lower.starts_with(start)))
        .then_some(line)
}

/// Lists the commands that a script calls, each once.
fn commands(source: &str) -> String {
    let mut names = Vec::new();
    for arguments in source.split("call(").skip(1) {
        let quoted = arguments.trim_start().strip_prefix(['"', '\'']);
        let name = quoted.and_then(|rest| rest.split(['"', '\'']).next()).map(str::to_ascii_uppercase);
        names.extend(name.filter(|name| !names.contains(name)));
    }
    names.join(", ")
}

impl RedisScript {
    pub(super) fn of_source(bytes: &[u8]) -> Self {
        // A secret that was cut could not be masked later.
        let source = mask_data(&String::from_utf8_lossy(bytes));
        let name = title(&source).map_or_else(|| commands(&source), str::to_owned);
        let digest = sha1_smol::Sha1::from(bytes).digest().to_string();
        RedisScript { digest, name: clipped(&escaped(name.as_bytes()), MAX_NAME) }
    }
}

/// The names of the scripts of a run, by their digests.
#[derive(Default)]
pub(crate) struct ScriptNames(BTreeMap<String, String>);

impl ScriptNames {
    pub(crate) fn learn(&mut self, exchanges: &[WireExchange]) {
        let scripts = exchanges.iter().map(|exchange| &exchange.typed.script);
        for script in scripts.filter(|script| !script.name.is_empty()) {
            self.0.insert(script.digest.clone(), script.name.clone());
        }
    }

    pub(crate) fn get(&self, digest: &str) -> Option<&str> {
        self.0.get(digest).map(String::as_str)
    }
}

impl ScriptNames {
    /// Decodes a connection as [`decode`](super::decode) does, and learns the scripts in it.
    pub(crate) fn decode(
        &mut self,
        client: &[u8],
        server: &[u8],
        port: u16,
    ) -> Option<(WireProtocol, Vec<TrafficExchange>)> {
        let (protocol, exchanges) = super::decode(client, server, port)?;
        self.learn(&exchanges);
        let plain = |WireExchange { request, typed, reply, traits }| TrafficExchange {
            request,
            typed: typed.access,
            reply,
            traits,
        };
        Some((protocol, exchanges.into_iter().map(plain).collect()))
    }

    /// Replaces the digests in the text of a request by the names.
    pub(crate) fn complete(&self, text: &mut String) {
        if !self.0.is_empty() {
            let named =
                |word: &str| self.get(word).map_or_else(|| word.to_owned(), |name| format!("<{name}>"));
            *text = text.split(' ').map(named).collect::<Vec<_>>().join(" ");
        }
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn a_script_is_named_by_its_title_or_its_commands() {
        for (source, name) in [
            ("--[[\n  Adds a job.\n\n  Input: ]] return 1", "Adds a job"),
            ("#!lua flags=no-writes\n-- unlock.lua\nreturn 1", "unlock.lua"),
            ("-- KEYS[1]: a lock\nredis.call('get', a) redis.pcall( \"DEL\") rcall('GET')", "GET, DEL"),
            ("-- This file is a part of Shop.\n--\n-- Copyright\nredis.call('del')", "DEL"),
            ("--\nreturn redis.call(name)", ""),
        ] {
            assert_eq!(super::RedisScript::of_source(source.as_bytes()).name, name);
        }
    }
}
