//! Commands that the node handles without the replicas.

use super::client::ClientInfo;
use super::cluster;
use super::info::{self, REDIS_VERSION};
use super::service::{Operated, RespService};
use crate::resp::table::{COMMANDS, CommandName, find};
use crate::resp::{Args, ReplyWriter, RespVersion, help};
use crate::{glob, integer};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Write;
use seedfast_core::runtime::Ends;

/// The state of the connection after a command.
pub(super) enum AfterCommand {
    /// The reply was written, and the connection stays open.
    Continue,
    /// The reply was written, and the connection closes after it.
    Close,
    /// The reply will be available once this future completes.
    Wait(Operated),
}

const NOT_AN_INTEGER: &str = "ERR value is not an integer or out of range";
const NO_PASSWORD: &str = "ERR AUTH <password> called without any password configured for the default user. \
                           Are you sure your configuration is correct?";
pub(super) const NOT_ADMITTED: &str = "NOAUTH Authentication required.";

/// Replies to a command that needs no replica.
pub(super) fn answer(
    verb: CommandName,
    args: Args<'_>,
    service: &RespService,
    client: &ClientInfo,
    out: &mut Vec<u8>,
) -> AfterCommand {
    if verb == CommandName::Hello {
        hello(args, service, client, out);
        return AfterCommand::Continue;
    }
    if verb == CommandName::Reset {
        client.version.set(RespVersion::Resp2);
        client.name.borrow_mut().clear();
        client.reset_rights();
    }
    let out = &mut ReplyWriter::new(out, client.version.get());
    match verb {
        CommandName::Ping if args.len() > 2 => out.error("ERR wrong number of arguments for 'ping' command"),
        CommandName::Ping if args.len() == 2 => out.bulk(args.get(1)),
        CommandName::Ping => out.simple("PONG"),
        CommandName::Echo => out.bulk(args.get(1)),
        CommandName::Auth if args.len() > 3 => out.error("ERR syntax error"),
        CommandName::Auth if args.len() == 2 && !client.needs_password() => out.error(NO_PASSWORD),
        CommandName::Auth => {
            let user = if args.len() == 3 { args.get(1) } else { b"default" };
            match service.authenticate(client, user, args.get(args.len() - 1)) {
                Ok(()) => out.ok(),
                Err(error) => out.error(error),
            }
        }
        CommandName::Client => return self::client(args, service, client, out),
        CommandName::Command => command(args, out),
        CommandName::Config => config(args, service, out),
        CommandName::Info => out.text(&info::info(service, args.from(1).collect::<Vec<_>>().into_iter())),
        CommandName::Cluster => {
            let parts = ("CLUSTER", &cluster::HELP[..]);
            if cluster::answer(service, args, out).is_err() {
                subcommand(parts, args, out);
            }
        }
        CommandName::Select => match integer::parse(args.get(1)) {
            Some(0) => out.ok(),
            // The commands that follow are meant for the other database and must not be executed on this one.
            Some(_) => {
                out.error("ERR SELECT is not allowed in cluster mode");
                return AfterCommand::Close;
            }
            None => out.error(NOT_AN_INTEGER),
        },
        CommandName::Wait => wait(args, service, out),
        CommandName::Quit => {
            out.ok();
            return AfterCommand::Close;
        }
        CommandName::Reset => out.simple("RESET"),
        // The handler has changed the settings of the connection.
        CommandName::ReadOnly | CommandName::ReadWrite | CommandName::Asking => out.ok(),
        CommandName::Seedfast => return seedfast(args, service, out),
        other => panic!("{other:?} is for the replicas"),
    }
    AfterCommand::Continue
}

/// `HELLO [version [AUTH user password] [SETNAME name]]`
fn hello(args: Args<'_>, service: &RespService, client: &ClientInfo, out: &mut Vec<u8>) {
    let mut version = client.version.get();
    let mut wrong = |error: &str| ReplyWriter::new(out, version).error(error);
    if args.len() > 1 {
        version = match integer::parse(args.get(1)) {
            Some(2) => RespVersion::Resp2,
            Some(3) => RespVersion::Resp3,
            Some(_) => return wrong("NOPROTO unsupported protocol version"),
            None => return wrong("ERR Protocol version is not an integer or out of range"),
        };
    }
    let (mut words, mut name) = (args.from(2), None);
    while let Some(word) = words.next() {
        let is = |option: &str| word.eq_ignore_ascii_case(option.as_bytes());
        if is("AUTH") && words.len() >= 2 {
            let user = words.next().unwrap_or_default();
            if let Err(error) = service.authenticate(client, user, words.next().unwrap_or_default()) {
                return ReplyWriter::new(out, client.version.get()).error(error);
            }
        } else if is("SETNAME") && words.len() >= 1 {
            let Some(valid) = words.next().and_then(name_of) else {
                return ReplyWriter::new(out, client.version.get()).error(BAD_NAME);
            };
            name = Some(valid);
        } else {
            let word = String::from_utf8_lossy(&word[..word.len().min(128)]);
            let error = format_args!("ERR Syntax error in HELLO option '{word}'");
            return ReplyWriter::new(out, client.version.get()).error(error);
        }
    }
    if !client.is_admitted() {
        return ReplyWriter::new(out, client.version.get()).error(NOT_ADMITTED);
    }
    if let Some(name) = name {
        *client.name.borrow_mut() = name;
    }
    client.version.set(version);
    let out = &mut ReplyWriter::new(out, version);
    out.map(7);
    let mut field = |name: &str, value: &str| {
        out.bulk(name.as_bytes());
        out.bulk(value.as_bytes());
    };
    field("server", "seedfast");
    field("version", REDIS_VERSION);
    out.bulk(b"proto");
    out.integer(if version == RespVersion::Resp3 { 3 } else { 2 });
    out.bulk(b"id");
    out.integer(client.id as i64);
    let role = if service.leads() { "master" } else { "replica" };
    for (name, value) in [("mode", "cluster"), ("role", role)] {
        out.bulk(name.as_bytes());
        out.bulk(value.as_bytes());
    }
    out.bulk(b"modules");
    out.array(0);
}

const BAD_NAME: &str = "ERR Client names cannot contain spaces, newlines or special characters.";

/// Returns the name if it has the form that Redis requires: printable ASCII without blanks.
fn name_of(word: &[u8]) -> Option<String> {
    let printable = word.iter().all(|byte| (b'!'..=b'~').contains(byte));
    (printable && word.len() <= 256).then(|| String::from_utf8_lossy(word).into_owned())
}

const CLIENT_HELP: [(&str, &str); 7] = [
    ("GETNAME", "Returns the name of this connection."),
    ("ID", "Returns the number of this connection."),
    ("INFO", "Describes this connection."),
    ("LIST [ID <number> ...]", "Describes the connections of this node."),
    ("REPLY ON", "Does nothing: every request has a reply here."),
    ("SETINFO (LIB-NAME|LIB-VER) <value>", "Sets the name or version of the client's library."),
    ("SETNAME <name>", "Sets the name of this connection."),
];

fn client(
    args: Args<'_>,
    service: &RespService,
    client: &ClientInfo,
    out: &mut ReplyWriter<'_>,
) -> AfterCommand {
    let is = |name: &str, words: usize| {
        args.get(1).eq_ignore_ascii_case(name.as_bytes()) && args.len() == words + 2
    };
    if is("ID", 0) {
        out.integer(client.id as i64);
    } else if is("GETNAME", 0) {
        match client.name.borrow().as_str() {
            "" => out.null(),
            name => out.bulk(name.as_bytes()),
        }
    } else if is("SETNAME", 1) {
        match name_of(args.get(2)) {
            Some(name) => {
                *client.name.borrow_mut() = name;
                out.ok();
            }
            None => out.error(BAD_NAME),
        }
    } else if is("SETINFO", 2) {
        let fields = ["LIB-NAME", "LIB-VER"];
        let field = fields.into_iter().position(|field| args.get(2).eq_ignore_ascii_case(field.as_bytes()));
        match (field, name_of(args.get(3))) {
            (None, _) => out.error(format_args!(
                "ERR Unrecognized option '{}'",
                String::from_utf8_lossy(&args.get(2)[..args.get(2).len().min(128)])
            )),
            (Some(field), None) => out.error(format_args!(
                "ERR {} cannot contain spaces, newlines or special characters.",
                fields[field].to_ascii_lowercase()
            )),
            (Some(field), Some(value)) => {
                client.library.borrow_mut()[field] = value;
                out.ok();
            }
        }
    } else if is("LIST", 0) || args.get(1).eq_ignore_ascii_case(b"LIST") && is_list_of_numbers(args) {
        client.last.set("client|list");
        let mut text = String::new();
        // Parsed once and not for each connection, because a request can contain hundreds of thousands of numbers.
        let wanted: BTreeSet<_> = args.from(3).filter_map(integer::parse).collect();
        service.each_client(|client| {
            if args.len() == 2 || wanted.contains(&(client.id as i64)) {
                describe(client, service, &mut text);
            }
        });
        out.text(&text);
    } else if is("INFO", 0) {
        client.last.set("client|info");
        let mut text = String::new();
        describe(client, service, &mut text);
        out.text(&text);
    } else if is("REPLY", 1) && args.get(2).eq_ignore_ascii_case(b"ON") {
        out.ok();
    } else if is("REPLY", 1) {
        // The client expects no reply: it would assign this one, and all later ones, to the wrong requests.
        out.error("ERR CLIENT REPLY OFF and SKIP are not supported; the connection ends here");
        return AfterCommand::Close;
    } else {
        subcommand(("CLIENT", &CLIENT_HELP), args, out);
    }
    AfterCommand::Continue
}

/// Returns whether these are the arguments of `CLIENT LIST ID <number> ...`.
fn is_list_of_numbers(args: Args<'_>) -> bool {
    args.len() > 3
        && args.get(2).eq_ignore_ascii_case(b"ID")
        && args.from(3).all(|id| integer::parse(id).is_some())
}

/// Appends one line with those of Redis's fields that apply to this server.
fn describe(client: &ClientInfo, service: &RespService, text: &mut String) {
    let version = if client.version.get() == RespVersion::Resp3 { 3 } else { 2 };
    let library = client.library.borrow();
    let _ = write!(text, "id={} ", client.id);
    if let Some(Ends { peer, local, descriptor }) = &*client.ends.borrow() {
        let _ = write!(text, "addr={peer} laddr={local} fd={descriptor} ");
    }
    let _ = writeln!(
        text,
        "name={} age={} idle={} flags=N db=0 cmd={} user=default lib-name={} lib-ver={} resp={version}",
        client.name.borrow(),
        service.seconds_since(client.since),
        service.seconds_since(client.active.get()),
        client.last.get(),
        library[0],
        library[1],
    );
}

const COMMAND_HELP: [(&str, &str); 4] = [
    ("COUNT", "Returns how many commands there are."),
    ("DOCS [<name> ...]", "Returns what the commands do."),
    ("INFO [<name> ...]", "Returns the number of arguments of the commands and the positions of their keys."),
    ("LIST", "Returns the names of all commands."),
];

fn command(args: Args<'_>, out: &mut ReplyWriter<'_>) {
    if args.len() == 1 {
        return help::infos(args.from(1), out);
    }
    let is = |name: &str| args.get(1).eq_ignore_ascii_case(name.as_bytes());
    // The description of a command is much longer than its name, so repeated names could make the reply huge. Unknown
    // names do not count: their replies are short, and clients may ask for every command of Redis.
    let repeats = || args.from(2).filter_map(find).nth(COMMANDS.len()).is_some();
    if (is("INFO") || is("DOCS")) && repeats() {
        out.error("ERR the request names more commands than there are; name each command once");
    } else if is("INFO") {
        help::infos(args.from(2), out);
    } else if is("DOCS") {
        help::docs(args.from(2).collect::<Vec<_>>().into_iter(), out);
    } else if is("COUNT") && args.len() == 2 {
        out.integer(COMMANDS.len() as i64);
    } else if is("LIST") && args.len() == 2 {
        out.set(COMMANDS.len());
        COMMANDS.iter().for_each(|spec| out.bulk(spec.name.as_bytes()));
    } else {
        subcommand(("COMMAND", &COMMAND_HELP), args, out);
    }
}

const CONFIG_HELP: [(&str, &str); 1] =
    [("GET <pattern> ...", "Returns the settings whose names match one of the patterns.")];

fn config(args: Args<'_>, service: &RespService, out: &mut ReplyWriter<'_>) {
    let is = |name: &str| args.get(1).eq_ignore_ascii_case(name.as_bytes());
    if ["SET", "REWRITE", "RESETSTAT"].into_iter().any(is) {
        out.error("ERR no setting can be changed while the server runs: give it when you start it");
    } else if is("GET") && args.len() > 2 {
        let argument = service.settings().limits.requests.argument.to_string();
        // Every acknowledged write is durable on a majority of the replicas, so there is nothing to save and no other
        // mode.
        let settings = [
            ("save", ""),
            ("appendonly", "yes"),
            ("appendfsync", "always"),
            ("cluster-enabled", "yes"),
            ("databases", "1"),
            ("maxmemory-policy", "noeviction"),
            ("proto-max-bulk-len", &argument),
        ];
        let wanted = |name: &str| args.from(2).any(|pattern| matches(pattern, name.as_bytes()));
        out.map(settings.iter().filter(|(name, _)| wanted(name)).count());
        for (name, value) in settings.iter().filter(|(name, _)| wanted(name)) {
            out.bulk(name.as_bytes());
            out.bulk(value.as_bytes());
        }
    } else {
        subcommand(("CONFIG", &CONFIG_HELP), args, out);
    }
}

/// Returns whether the name of a setting, which is in lowercase letters, matches `pattern` in any case.
fn matches(pattern: &[u8], name: &[u8]) -> bool {
    glob::matches(&pattern.to_ascii_lowercase(), name, &mut { usize::MAX }) == Some(true)
}

/// `WAIT replicas timeout`: an acknowledged write is stored by a majority, including this leader. More replicas may
/// have it, but only this number is guaranteed, and was already reached when the write was acknowledged. So there is
/// nothing to wait for.
fn wait(args: Args<'_>, service: &RespService, out: &mut ReplyWriter<'_>) {
    match (integer::parse(args.get(1)), integer::parse(args.get(2))) {
        (None, _) => out.error(NOT_AN_INTEGER),
        (_, None) => out.error("ERR timeout is not an integer or out of range"),
        (_, Some(..0)) => out.error("ERR timeout is negative"),
        _ if !service.leads() => out.error("ERR WAIT cannot be used with replica instances"),
        _ => out.integer(service.members().len() as i64 / 2),
    }
}

fn seedfast(args: Args<'_>, service: &RespService, out: &mut ReplyWriter<'_>) -> AfterCommand {
    let words = args.from(2).map(<[u8]>::to_vec).collect();
    match service.operate(args.get(1), words) {
        Some(operated) => AfterCommand::Wait(operated),
        None => {
            subcommand(("SEEDFAST", &service.operations()), args, out);
            AfterCommand::Continue
        }
    }
}

/// Replies to `HELP`, or with the error for an unknown subcommand or a wrong number of arguments.
fn subcommand((command, parts): (&str, &[(&str, &str)]), args: Args<'_>, out: &mut ReplyWriter<'_>) {
    let word = args.get(1);
    if word.eq_ignore_ascii_case(b"HELP") && args.len() == 2 {
        out.array(2 * parts.len() + 1);
        out.simple(&format!("{command} <subcommand> [<arg> ...]. Subcommands are:"));
        for (form, sentence) in parts {
            out.simple(form);
            out.simple(&format!("    {sentence}"));
        }
        return;
    }
    let names = parts.iter().filter_map(|(form, _)| form.split(' ').next());
    match names.map(str::to_ascii_lowercase).find(|name| word.eq_ignore_ascii_case(name.as_bytes())) {
        Some(name) => out.error(format_args!(
            "ERR wrong number of arguments for '{}|{name}' command",
            command.to_ascii_lowercase()
        )),
        None => out.error(format_args!(
            "ERR unknown subcommand '{}'. Try {command} HELP.",
            String::from_utf8_lossy(&word[..word.len().min(128)])
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_matched_in_bounded_time() {
        for (pattern, name, expected) in [
            ("save", "save", true),
            ("SAVE", "save", true),
            ("s*", "save", true),
            ("*", "", true),
            ("*a?e", "save", true),
            ("sav", "save", false),
            ("save?", "save", false),
            ("a*", "save", false),
            ("", "save", false),
        ] {
            assert_eq!(matches(pattern.as_bytes(), name.as_bytes()), expected, "{pattern} {name}");
        }
        let (pattern, name) = ("*a".repeat(2000), "a".repeat(1999) + "b");
        assert!(!matches(pattern.as_bytes(), name.as_bytes()));
    }
}
