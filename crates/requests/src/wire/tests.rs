//! Conversations in each protocol, also cut and damaged at every byte.

use super::fuzz::fuzz;
use super::{WireMessage, decode, unreadable};

/// Returns `request => reply` for each exchange, and checks that each message lies within its stream.
fn rows(client: &[u8], server: &[u8], port: u16) -> Vec<String> {
    let text = |message: Option<WireMessage>, stream: &[u8]| {
        let Some(WireMessage { range, text }) = message else { return "-".into() };
        assert!(!stream[range].is_empty(), "{text}");
        text
    };
    let (_, exchanges) = decode(client, server, port).unwrap_or_default();
    exchanges.into_iter().map(|one| text(one.request, client) + " => " + &text(one.reply, server)).collect()
}

#[track_caller]
pub(super) fn assert_decodes(client: &[u8], server: &[u8], expected: &[&str]) {
    assert_eq!(rows(client, server, 0), expected);
    fuzz(client, |client| rows(client, server, 6379).concat());
    fuzz(server, |server| rows(client, server, 6379).concat());
}

const POSTGRES_STARTUP: &[u8] = b"\0\0\0\x10\0\x03\0\0user\0u\0\0";

/// Frames messages of PostgreSQL, which are separated by `|`.
fn postgres_messages(messages: &[u8]) -> Vec<u8> {
    let frame = |one: &[u8]| [&one[..1], &(one.len() as u32 + 3).to_be_bytes(), &one[1..]].concat();
    messages.split(|byte| *byte == b'|').flat_map(frame).collect()
}

/// Frames packets of MySQL, each of which begins with its sequence number.
fn mysql_packets(packets: &[&[u8]]) -> Vec<u8> {
    packets.iter().flat_map(|one| [&[one.len() as u8 - 1, 0, 0], *one].concat()).collect()
}

#[test]
fn http_is_pipelined_and_chunked() {
    assert_decodes(
        b"HEAD /a HTTP/1.1\r\nAuthorization: x\r\n\r\nPUT /b HTTP/1.1\r\nIdempotency-Key: 7\r\nTransfer-Encoding: chunked\r\n\r\n\
          3;x\r\nord\r\n4\r\ner-7\r\n0\r\nSum: 1\r\n\r\nGET /c HTTP/1.1\r\n\r\nGET /d HTTP/1.1\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nHTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n\
          HTTP/1.1 503 Busy\r\ncontent-length: 9\r\n\r\nlat",
        &["HEAD /a => 200", "PUT /b order-7 [Idempotency-Key: 7] [Sum: 1] => 204", "GET /c => 503 lat (incomplete)", "GET /d => -"],
    );
}

#[test]
fn resp_has_transactions_and_subscriptions() {
    let command = |line: &str| {
        let words = Vec::from_iter(line.split(' ').map(|word| format!("${}\r\n{word}\r\n", word.len())));
        format!("*{}\r\n{}", words.len(), words.concat())
    };
    let pushed = ["subscribe a 1", "subscribe b 2", "message a x", "pong"].map(command).concat();
    assert_decodes(
        ["AUTH x", "MULTI", "INCR a", "GET b", "EXEC", "SUBSCRIBE a b", "PING"]
            .map(command)
            .concat()
            .as_bytes(),
        format!("+OK\r\n+OK\r\n+QUEUED\r\n+QUEUED\r\n*2\r\n:1\r\n$-1\r\n{pushed}").as_bytes(),
        &[
            "AUTH => OK",
            "MULTI; INCR a; GET b; EXEC => [1, nil]",
            "SUBSCRIBE a b => [subscribe, a, 1]",
            "PING => [pong]",
            "- => [subscribe, b, 2]",
            "- => [message, a, x]",
        ],
    );
}

#[test]
fn postgres_skips_the_rest_of_a_pipeline_after_an_error() {
    let execute = |number| {
        postgres_messages(
            &[b"B\0s\0\0\x01\0\x01\0\x01\0\0\0\x02\0", &[number][..], b"\0\x01\0\x01|E\0\0\0\0\0"].concat(),
        )
    };
    let client = [
        POSTGRES_STARTUP.to_vec(),
        postgres_messages(b"Ps\0SELECT f('$1',\n  $1)\0\0\0|DSs\0|CSs\0|Ps\0SELECT f('$1',\n  $1)\0\0\0|S"),
        [7, 8, 9].map(execute).concat(),
        postgres_messages(b"S|QCOMMIT\0|QBEGIN\0"),
    ];
    let server = postgres_messages(
        b"R\0\0\0\0|ZI|1|t\0\x01\0\0\0\x15|T\0\x01f\0\0\0\0\0\0\0\0\0\x06\xa4\0\0\0\0\0\0\0\0|3|1|ZT|\
          2|D\0\x01\0\0\0\x0c\0\x02\0\0\x40\0\0\x02\0\x0c\x13\x88|CSELECT 1\0|ESERROR\0Mbad\0\0|ZE|CROLLBACK\0|ZI",
    );
    assert_decodes(
        &client.concat(),
        &server,
        &[
            "log in => ok",
            "prepare SELECT f('$1', $1) => ok",
            "SELECT f('$1', 7) => 1 row: -12.50",
            "SELECT f('$1', 8) => ERROR: bad",
            "SELECT f('$1', 9) => skipped after the error",
            "COMMIT => rolled back",
            "BEGIN => -",
        ],
    );
}

#[test]
fn mysql_remembers_the_types_of_a_prepared_statement() {
    let client = mysql_packets(&[
        &[&b"\x01\0\x02\0\x01"[..], &[0; 28]].concat(),
        b"\0\x16SELECT /* it's? */ f(?, ?)",
        b"\0\x17\x05\0\0\0\0\x01\0\0\0\0\x01\x02\0\xfe\0\xfe\xff\x01a",
        b"\0\x17\x05\0\0\0\0\x01\0\0\0\x02\0\x03\0",
        b"\0\x19\x05\0\0\0",
        b"\0\x03DELETE FROM t",
    ]);
    let column = b"\x02\x03def\0\0\0\x01f\0\x0c\0\0\0\0\0\0\x01\x20\0\0\0\0";
    let server = mysql_packets(&[
        &[&b"\0\x0a8.0\0"[..], &[0xff; 31]].concat(),
        b"\x02\0\0\0\x02\0\0\0",
        b"\x01\0\x05\0\0\0\x01\0\x02\0\0\0\0",
        column,
        column,
        column,
        b"\x01\x01",
        column,
        b"\x03\0\0\xc8",
        b"\x04\xfe\0\0\x02\0\0\0",
        b"\x01\xff\xbd\x04#40001Deadlock",
        b"\x01\0\x02\0\x02\0\0\0",
    ]);
    assert_decodes(
        &client,
        &server,
        &[
            "log in => ok",
            "prepare SELECT /* it's? */ f(?, ?) => ok",
            "SELECT /* it's? */ f(-2, 'a') => 1 row: 200",
            "SELECT /* it's? */ f(3, NULL) => ERROR: Deadlock",
            "DELETE FROM t => 2 rows",
        ],
    );
}

#[test]
fn mysql_follows_files_cursors_and_the_mode_of_escapes() {
    let client = mysql_packets(&[
        &[&b"\x01\0\x02\0\x01"[..], &[0; 28]].concat(),
        b"\0\x03LOAD DATA",
        b"\xffa",
        b"\0\x03b",
        b"\x01",
        b"\0\x16SELECT '\\', ?",
        b"\0\x18\x05\0\0\0\0\0old",
        b"\0\x1a\x05\0\0\0",
        b"\0\x17\x05\0\0\0\x01\x01\0\0\0\0\x01\xfe\0\x03new",
        b"\0\xfa\x05\0\0\0\x80\0\x01\0\0\x07\x03",
    ]);
    let column = b"\x02\x03def\0\0\0\x01f\0\x0c\0\0\0\0\0\0\x01\x20\0\0\0\0";
    let server = mysql_packets(&[
        &[&b"\0\x0a8.0\0"[..], &[0xff; 31]].concat(),
        b"\x02\0\0\0\x02\x02\0\0",
        b"\x01\xfbfile",
        b"\x02\0\x02\0\x02\x02\0\0",
        b"\x01\0\x05\0\0\0\0\0\x01\0\0\0\0",
        column,
        b"\x01\0\0\0\x02\x02\0\0",
        b"\x01\x01",
        column,
        b"\x03\xfe\0\0\x42\x02\0\0",
    ]);
    assert_decodes(
        &client,
        &server,
        &[
            "log in => ok",
            "LOAD DATA => 2 rows",
            r"prepare SELECT '\', ? => ok",
            "reset a statement => ok",
            r"SELECT '\', 'new' => a cursor",
            r"SELECT '\', 7; SELECT '\', IGNORE => -",
        ],
    );
}

#[test]
fn postgres_follows_copies_binary_cursors_and_refused_statements() {
    let client = postgres_messages(
        b"Ps\0COPY t FROM STDIN\0\0\0|S|Ps\0other\0\0\0|S|B\0s\0\0\0\0\0\0\0|E\0\0\0\0\0|S|d1\tord|der\n|c|S|\
          QFETCH c\0|QCOPY (SELECT '\\'--') TO STDOUT\0",
    );
    let server = postgres_messages(
        b"Sstandard_conforming_strings\0off\0|ZI|1|ZI|ESERROR\0C42P05\0Mexists\0\0|ZI|2|G\0\0\0|CCOPY 1\0|ZI|\
          T\0\x01f\0\0\0\0\0\0\0\0\0\0\x15\0\0\0\0\0\0\0\x01|D\0\x01\0\0\0\x0212|CFETCH 1\0|ZI|H|dname\n|da\n|c|CCOPY 1\0|ZI",
    );
    assert_decodes(
        &[POSTGRES_STARTUP, &client].concat(),
        &server,
        &[
            "log in => ok",
            "prepare COPY t FROM STDIN => ok",
            "prepare other => ERROR: exists",
            r"COPY t FROM STDIN 1\torder\n => 1 row",
            "FETCH c => 1 row: 12594",
            r"COPY (SELECT '\'--') TO STDOUT => 1 row: name\na\n",
        ],
    );
}

#[test]
fn resp_gives_no_command_the_reply_of_another() {
    let confirmations = ["a", "b", "c"].map(|name| format!(">2\r\n+subscribe\r\n+{name}\r\n")).concat();
    assert_decodes(
        b"*1\r\n$4\r\nINFO\r\nCLIENT REPLY SKIP\r\nINCR a\r\n*2\r\n$4\r\nEVAL\r\n$16\r\nf( 'a  b')--[[]]\r\nSUBSCRIBE a b\r\nSUBSCRIBE c\r\n",
        format!("=6\r\ntxt:1\n\r\n$3\r\nnil\r\n{confirmations}").as_bytes(),
        &[r"INFO => 1\n", "CLIENT REPLY SKIP => -", "INCR a => -", "EVAL 'f( 'a  b')' => 'nil'", "SUBSCRIBE a b => [subscribe, a]", "SUBSCRIBE c => [subscribe, c]", "- => [subscribe, b]"],
    );
}

#[test]
fn http_decodes_bodies_and_masks_secrets() {
    let head = b"HTTP/1.1 407 No\r\nContent-Encoding: br\r\nContent-Length: 2\r\n\r\nnoHTTP/1.0 200 OK\r\nContent-Encoding: deflate\r\n\r\n";
    assert_decodes(
        b"CONNECT a:1 HTTP/1.1\r\nX-Access-Token: abcd\r\n ef:gh\r\n\r\n\
          PUT / HTTP/1.1\r\nContent-Type: application/x-protobuf\r\nContent-Length: 2\r\n\r\n\x08\x0a",
        &[&head[..], &miniz_oxide::deflate::compress_to_vec_zlib(b"charged\ttwice\n", 1)].concat(),
        &["CONNECT a:1 [X-Access-Token: ***] => 407 (2 bytes of br)", r"PUT / {1: 10} => 200 charged\ttwice"],
    );
}

#[test]
fn tls_is_recognised_after_the_upgrade_of_a_database() {
    let request = mysql_packets(&[&[&b"\x01\0\x0a"[..], &[0; 30]].concat()]);
    let greeting = mysql_packets(&[&[&b"\0\x0a8.0\0"[..], &[0xff; 31]].concat()]);
    for (request, response) in
        [(&b""[..], &b""[..]), (b"\0\0\0\x08\x04\xd2\x16\x2f", b"S"), (&request, &greeting)]
    {
        let client = [request, b"\x16\x03\x01\x02\0\x01\0\x01\xfc"].concat();
        assert!(decode(&client, response, 0).is_none() && unreadable(request).is_none());
        assert!(unreadable(&client).unwrap().starts_with("TLS"));
    }
}
