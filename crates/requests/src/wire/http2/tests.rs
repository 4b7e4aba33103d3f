//! Conversations in HTTP/2 and gRPC.

use crate::wire::tests::assert_decodes;
use crate::wire::{HTTP2_PREFACE, decode, unreadable};
use compcol::hpack::{HeaderField, HpackEncoder};

struct FrameWriter {
    bytes: Vec<u8>,
    hpack: HpackEncoder,
}

impl FrameWriter {
    /// Returns a client and a server that have sent these bytes, and then their prefaces.
    fn pair(client: &[u8], server: &[u8]) -> [Self; 2] {
        [[client, HTTP2_PREFACE].concat(), server.to_vec()].map(|bytes| {
            let mut writer = FrameWriter { bytes, hpack: HpackEncoder::new() };
            writer.frame(4, 0, 0, b"");
            writer
        })
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u8, payload: &[u8]) -> &mut Self {
        self.bytes.extend([0, 0, payload.len() as u8, kind, flags, 0, 0, 0, stream].iter().chain(payload));
        self
    }

    fn block(&mut self, fields: &str) -> Vec<u8> {
        let pairs = fields.split(' ').map(|field| field.split_once('=').unwrap());
        let field = |(name, value): (&str, &str)| HeaderField {
            name: name.into(),
            value: value.into(),
            sensitive: name == "badge",
        };
        self.hpack.encode(&Vec::from_iter(pairs.map(field)))
    }

    fn headers(&mut self, stream: u8, is_last: bool, fields: &str) -> &mut Self {
        let block = self.block(fields);
        self.frame(1, 4 | u8::from(is_last), stream, &block)
    }

    fn data(&mut self, stream: u8, is_last: bool, bytes: &[u8]) -> &mut Self {
        self.frame(0, is_last.into(), stream, bytes)
    }
}

#[test]
fn streams_interleave_and_share_a_table() {
    let [mut client, mut server] = FrameWriter::pair(b"", b"");
    let first = client.bytes.len();
    let block = client.block(":method=PUT :path=/a x-api-key=abc badge=1234");
    // With padding, a priority and a continuation.
    client.frame(1, 0x28, 1, &[b"\x01\0\0\0\0\0", &block[..4], b"\0"].concat()).frame(9, 4, 1, &block[4..]);
    client.data(1, false, b"ord").headers(3, true, ":method=GET :path=/a").frame(0, 9, 1, b"\x02er\0\0");
    let end = client.bytes.len();
    client.frame(3, 0, 3, b"\0\0\0\x08").headers(5, true, ":method=GET :path=/b");
    let promise = [&b"\0\0\0\x02"[..], &server.block(":path=/pushed sum=1")].concat();
    server.frame(5, 4, 1, &promise).headers(1, false, ":status=100").headers(3, false, ":status=200");
    server
        .headers(1, false, ":status=503")
        .data(3, false, b"12")
        .data(1, false, b"busy")
        .headers(1, true, "sum=1");
    server.frame(3, 0, 1, b"\0\0\0\0").frame(3, 0, 3, b"\0\0\0\x02").frame(7, 0, 0, b"\0\0\0\x03\0\0\0\0bye");
    assert_decodes(
        &client.bytes,
        &server.bytes,
        &[
            "PUT /a order [x-api-key: ***] [badge: ***] => 503 busy [sum: 1]",
            "GET /a => 200 12 (incomplete), then RST_STREAM INTERNAL_ERROR",
            "GET /b => refused by GOAWAY NO_ERROR bye",
            "- => GOAWAY NO_ERROR bye",
        ],
    );
    let (_, exchanges) = decode(&client.bytes, &server.bytes, 0).unwrap();
    assert_eq!(exchanges[0].request.as_ref().unwrap().range, first..end);
    assert_eq!(exchanges[1].traits.cancelled_at, Some(end));
}

#[test]
fn grpc_has_statuses_streams_and_compression() {
    let [mut client, mut server] = FrameWriter::pair(b"", b"");
    let call = ":method=POST :path=/S/M content-type=application/grpc te=trailers grpc-encoding=deflate";
    let response = ":status=200 content-type=application/grpc";
    let packed = miniz_oxide::deflate::compress_to_vec_zlib(b"\x08\x07", 1);
    client.headers(1, false, &format!("{call} id-bin=YWI token-bin=YWJjZGVm"));
    client.data(1, false, &[1, 0, 0, 0, packed.len() as u8]).data(1, true, &packed);
    client.headers(3, false, call).data(3, true, b"\0\0\0\0\0\0\0\0\0\x02\x08\x02");
    client.headers(5, true, call).headers(7, false, call).data(7, false, b"\0\0\0\0\x04\x08\x01");
    server.headers(5, true, &format!("{response} grpc-status=5 grpc-message=no%20caf%C3%A9%"));
    server.headers(1, false, response).data(1, false, b"\0\0\0\0\x03\x0a\x01a").headers(
        1,
        true,
        "grpc-status=0",
    );
    server.headers(3, false, response).data(3, false, b"\0\0\0\0\0\x01\0\0\0\x01a").headers(
        3,
        true,
        "grpc-status=14",
    );
    server.headers(7, false, response);
    assert_decodes(
        &client.bytes,
        &server.bytes,
        &[
            "gRPC /S/M {1: 7} [id-bin: ab] [token-bin: ***] => OK {1: \"a\"}",
            "gRPC /S/M {} (the first of 2 messages) => UNAVAILABLE after 2 messages",
            "gRPC /S/M streams {1: 2} => -",
            "gRPC /S/M => NOT_FOUND: no café%",
            "gRPC /S/M (7 bytes of an incomplete message) => -",
            "- => gRPC /S/M streams {}",
            "- => gRPC /S/M streams (1 byte of compressed data)",
        ],
    );
}

#[test]
fn the_first_stream_answers_an_upgrade() {
    let [mut client, mut server] =
        FrameWriter::pair(b"GET /a HTTP/1.1\r\nUpgrade: h2c\r\n\r\n", b"HTTP/1.1 101 Switching\r\n\r\n");
    client.headers(3, true, ":method=GET :path=/b");
    server.headers(1, false, ":status=200").data(1, true, b"one").headers(3, true, ":status=404");
    assert_decodes(&client.bytes, &server.bytes, &["GET /a => 200 one", "GET /b => 404"]);
}

#[test]
fn a_connection_that_fails_early_is_named() {
    let [mut client, server] = FrameWriter::pair(b"", b"");
    assert_decodes(&client.bytes, b"HTTP/1.1 400 Bad\r\n\r\n", &["start HTTP/2 => HTTP/1.1 400 Bad"]);
    client.frame(1, 4, 1, b"\xfe");
    assert!(decode(&client.bytes, &server.bytes, 0).is_none());
    assert!(unreadable(&client.bytes).unwrap().contains("malformed"));
}

#[test]
fn the_fields_of_a_connection_have_a_limit() {
    let is_decoded = |blocks| {
        let [client, mut server] = FrameWriter::pair(b"", b"");
        let entry = server.block(&format!("a={}", "a".repeat(4000)));
        server.frame(1, 0, 1, b"");
        entry.chunks(200).for_each(|part| _ = server.frame(9, 0, 1, part));
        server.frame(9, 4, 1, b"");
        // Each promise refers to that entry 60 times.
        (0..blocks).for_each(|_| _ = server.frame(5, 4, 1, &[0xbe; 64]));
        decode(&client.bytes, &server.bytes, 0).is_some()
    };
    assert!(is_decoded(270) && !is_decoded(280));
}
