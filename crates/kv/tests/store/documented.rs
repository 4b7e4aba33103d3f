//! `docs/operating/commands.md` lists every command and every limit as the code has them.

use seedfast_core::runtime::clients;
use seedfast_kv::resp::table::{Argument, COMMANDS, Spec};
use seedfast_kv::{Limits, limits, resp, server};

const PAGE: &str = include_str!("../../../../docs/operating/commands.md");

fn argument(argument: &Argument) -> String {
    let join = |between| argument.inner.iter().map(self::argument).collect::<Vec<_>>().join(between);
    let mut text = match (argument.token, argument.kind) {
        (Some(token), "pure-token") => token.to_owned(),
        (Some(token), _) => format!("{token} {}", argument.name),
        (None, "oneof") => join(" \\| "),
        (None, "block") => join(" "),
        (None, _) => argument.name.to_owned(),
    };
    if argument.multiple {
        text = format!("{text} [{text} ...]");
    }
    if argument.optional { format!("[{text}]") } else { text }
}

fn row(spec: &Spec) -> String {
    let words = spec.arguments.iter().map(argument).map(|argument| format!(" {argument}"));
    let usage = spec.name.to_uppercase() + &words.collect::<String>();
    format!("| `{usage}` | {} |", spec.summary)
}

/// Asserts that the page contains a table with this head and these rows in this order.
#[track_caller]
fn is_listed(head: &str, rows: &[String]) {
    let table =
        format!("| {head} |\n|---|---|{}\n", rows.iter().map(|row| format!("\n{row}")).collect::<String>());
    assert!(PAGE.contains(&table), "docs/operating/commands.md must contain this table:\n\n{table}");
}

#[test]
fn every_command_is_listed_by_its_group() {
    let mut groups: Vec<&str> = Vec::new();
    for spec in COMMANDS {
        if !groups.contains(&spec.group) {
            groups.push(spec.group);
        }
    }
    for group in groups {
        let rows: Vec<String> = COMMANDS.iter().filter(|spec| spec.group == group).map(row).collect();
        is_listed(&format!("{group} |"), &rows);
    }
}

/// Formats a number of bytes with its largest exact unit.
fn bytes(bytes: usize) -> String {
    match bytes {
        _ if bytes.is_multiple_of(1 << 30) => format!("{} GiB", bytes >> 30),
        _ if bytes.is_multiple_of(1 << 20) => format!("{} MiB", bytes >> 20),
        _ if bytes.is_multiple_of(1 << 10) => format!("{} KiB", bytes >> 10),
        _ => format!("{bytes} B"),
    }
}

/// The limits are destructured, so that a new field does not compile until it is listed.
#[test]
fn every_limit_is_listed_with_its_default() {
    let line = |what: &str, much: String| format!("| {what} | {much} |");
    let Limits { key, value, list, reply, total } = Limits::DEFAULT;
    is_listed(
        "store |",
        &[
            line("a key", bytes(key)),
            line("a string, or an element of a list", bytes(value)),
            line("a list, with 4 bytes for each element", bytes(list)),
            line(
                "the reply to a command that names many keys or elements, or to a transaction",
                bytes(reply),
            ),
            line("all keys and values, with 17 bytes for each key; less with a small `--size`", bytes(total)),
        ],
    );
    is_listed(
        "listing keys |",
        &[
            line(
                "keys of a group for `KEYS`; keys that a transaction examines",
                limits::KEYS_EXAMINED.to_string(),
            ),
            line("bytes of patterns that a command or a transaction compares", bytes(limits::PATTERN_STEPS)),
            line("`COUNT`; a larger one has the same effect", limits::PAGE_KEYS.to_string()),
            line("the reply to `SCAN`; the page ends at this size", bytes(limits::PAGE_BYTES)),
        ],
    );
    is_listed(
        "work |",
        &[
            line("stored bytes that a transaction or an `MSET` processes", bytes(limits::WORK_BYTES)),
            line("what a flush counts for", bytes(limits::FLUSH_BYTES)),
        ],
    );
    let server::Limits { requests, waiting, output, transaction, read } = server::Limits::DEFAULT;
    let resp::Limits { argument, arguments, line: typed, request } = requests;
    is_listed(
        "connection |",
        &[
            line("an argument", bytes(argument)),
            line("arguments of a request", arguments.to_string()),
            line("an inline command", bytes(typed)),
            line("a request", bytes(request)),
            line("a transaction, with the keys that it watches", bytes(transaction)),
            line("pending replies; reading pauses at this number", waiting.to_string()),
            line("bytes ready to be sent; reading pauses at this size", bytes(output)),
            line("bytes per read", bytes(read)),
        ],
    );
    let clients::Limits { in_flight, requests, responses, producing, total, patience } =
        clients::Limits::SHIPPED;
    is_listed(
        "node |",
        &[
            line("requests in progress on a connection", in_flight.to_string()),
            line(
                "requests on a connection that wait for the replica; reading pauses at this size",
                bytes(requests),
            ),
            line(
                "responses that a client has not received; its further requests wait at this size. A single response may be larger",
                bytes(responses),
            ),
            line(
                "responses being produced for all clients together. A single response may be larger",
                bytes(producing),
            ),
            line(
                "all memory held for clients; once requests and responses take half of it, connections are closed, those first that hold much and have been inactive longest",
                bytes(total),
            ),
            line(
                "time from the first byte of a request to its last; then the connection is closed",
                format!("{} s", patience.as_nanos() / 1_000_000_000),
            ),
        ],
    );
}
