//! Conversations in each protocol, also cut and damaged at every byte.

use super::{WireMessage, decode};

#[track_caller]
fn assert_decodes(client: &[u8], server: &[u8], expected: &[&str]) {
    let (_, exchanges) = decode(client, server, 0).expect("the protocol is recognised");
    let text = |message: Option<WireMessage>| message.map_or("-".into(), |message| message.text);
    assert_eq!(
        Vec::from_iter(exchanges.into_iter().map(|one| text(one.request) + " => " + &text(one.reply))),
        expected
    );
    for (side, stream) in [client, server].into_iter().enumerate() {
        for at in 0..stream.len() {
            let damaged =
                [0, b'9', 0xfe, 0xff].map(|byte| [&stream[..at], &[byte], &stream[at + 1..]].concat());
            for changed in damaged.iter().map(Vec::as_slice).chain([&stream[..at]]) {
                let mut streams = [client, server];
                streams[side] = changed;
                decode(streams[0], streams[1], 6379);
            }
        }
    }
}

#[test]
fn http_is_pipelined_and_chunked() {
    assert_decodes(
        b"HEAD /a HTTP/1.1\r\nAuthorization: x\r\n\r\nPUT /b HTTP/1.1\r\nIdempotency-Key: 7\r\nTransfer-Encoding: chunked\r\n\r\n\
          3;x\r\nord\r\n4\r\ner-7\r\n0\r\nSum: 1\r\n\r\nGET /c HTTP/1.1\r\n\r\nGET /d HTTP/1.1\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nHTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\n\r\n\
          HTTP/1.1 503 Busy\r\ncontent-length: 9\r\n\r\nlat",
        &["HEAD /a => 200", "PUT /b order-7 [Idempotency-Key: 7] => 204", "GET /c => 503 lat (incomplete)", "GET /d => -"],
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
    let framed = |messages: &[u8]| {
        let frame = |one: &[u8]| [&one[..1], &(one.len() as u32 + 3).to_be_bytes(), &one[1..]].concat();
        Vec::from_iter(messages.split(|byte| *byte == b'|').flat_map(frame))
    };
    let execute = |number| {
        framed(
            &[b"B\0s\0\0\x01\0\x01\0\x01\0\0\0\x02\0", &[number][..], b"\0\x01\0\x01|E\0\0\0\0\0"].concat(),
        )
    };
    let client = [
        b"\0\0\0\x09\0\x03\0\0\0".to_vec(),
        framed(b"Ps\0SELECT f('$1',\n  $1)\0\0\0|DSs\0|S"),
        [7, 8, 9].map(execute).concat(),
        framed(b"S|QCOMMIT\0|QBEGIN\0"),
    ];
    let server = framed(
        b"R\0\0\0\0|ZI|1|t\0\x01\0\0\0\x15|T\0\x01f\0\0\0\0\0\0\0\0\0\x06\xa4\0\0\0\0\0\0\0\0|ZT|\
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
    // Each packet begins with its sequence number.
    let framed = |packets: &[&[u8]]| {
        Vec::from_iter(packets.iter().flat_map(|one| [&[one.len() as u8 - 1, 0, 0], *one].concat()))
    };
    let client = framed(&[
        &[&b"\x01\0\x02\0\x01"[..], &[0; 28]].concat(),
        b"\0\x16SELECT /* it's? */ f(?, ?)",
        b"\0\x17\x05\0\0\0\0\x01\0\0\0\0\x01\x02\0\xfe\0\xfe\xff\x01a",
        b"\0\x17\x05\0\0\0\0\x01\0\0\0\x02\0\x03\0",
        b"\0\x19\x05\0\0\0",
        b"\0\x03DELETE FROM t",
    ]);
    let column = b"\x02\x03def\0\0\0\x01f\0\x0c\0\0\0\0\0\0\x01\x20\0\0\0\0";
    let server = framed(&[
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
