//! Conversations with MongoDB, also cut and damaged at every byte.

use super::*;
use crate::wire::shape::RequestShape;
use crate::wire::tests::assert_decodes;

fn with_length(parts: &[&[u8]]) -> Vec<u8> {
    let bytes = parts.concat();
    [&(bytes.len() as u32 + 4).to_le_bytes()[..], &bytes].concat()
}

fn document(elements: &[u8]) -> Vec<u8> {
    with_length(&[elements, b"\0"])
}

/// Frames a message with its id, the id to which it responds, its opcode and its flags.
fn message(header: [u64; 4], parts: &[&[u8]]) -> Vec<u8> {
    with_length(&[&header.map(|word| (word as u32).to_le_bytes()).concat(), &parts.concat()])
}

fn plain(id: u64, response_to: u64, elements: &[u8]) -> Vec<u8> {
    message([id, response_to, OP_MSG, 0], &[b"\0", &document(elements)])
}

#[test]
fn commands_show_their_data_but_no_credentials() {
    let hello = document(b"\x08isMaster\0\x01\x02payload\0\x02\0\0\0x\0");
    let rows =
        with_length(&[b"documents\0", &document(b"\x10n\0\xff\xff\xff\xff\x02password\0\x04\0\0\0a\"b\0")]);
    let insert = document(b"\x02insert\0\x02\0\0\0t\0\x08ordered\0\x01");
    let count =
        miniz_oxide::deflate::compress_to_vec_zlib(&plain(0, 0, b"\x02count\0\x02\0\0\0t\0")[16..], 1);
    let client = [
        message([1, 0, OP_QUERY, 0], &[b"admin.$cmd\0", &[0; 8], &hello]),
        message([2, 0, OP_MSG, MORE_TO_COME | CHECKSUM_PRESENT], &[b"\x01", &rows, b"\0", &insert, b"sum!"]),
        message([3, 0, OP_COMPRESSED, OP_MSG], &[b"size\x02", &count]),
        message([4, 0, OP_COMPRESSED, OP_MSG], &[b"size\x03abc"]),
    ];
    let server = [
        message([7, 1, OP_REPLY, 0], &[&[0; 16], &hello]),
        plain(8, 3, b"\x13n\0\xed\x03\0\0\0\0\0\0\0\0\0\0\0\0\x3c\x30\x08ok\0\x01"),
        plain(9, 4, b"\x08ok\0\0\x02errmsg\0\x03\0\0\0no\0"),
    ];
    let expected = [
        "isMaster => ok",
        "insert t {documents: [{n: -1, password: ***}]} => -",
        "count t => {n: 10.05}",
        "(3 bytes of zstd) => error: \"no\"",
    ];
    assert_decodes(&client.concat(), &server.concat(), &expected);
}

#[test]
fn an_increment_adds_up_unless_the_server_recognises_its_retry() {
    for (further, access) in [(&b""[..], DataAccess::Cumulative), (b"\x0atxnNumber\0", DataAccess::Write)] {
        let elements =
            [b"\x02update\0\x04\0\0\0t_7\0\x03u\0", &document(b"\x0a$inc\0")[..], further].concat();
        let (_, exchanges) = crate::wire::decode(&plain(1, 0, &elements), b"", 0).unwrap();
        let shape = RequestShape::of(&exchanges[0].typed);
        assert_eq!((&*shape.name, shape.access), ("MongoDB update t_#", access));
    }
}
