//! Conversations with RabbitMQ, also cut and damaged at every byte.

use super::PROTOCOL_HEADERS;
use crate::wire::shape::RequestShape;
use crate::wire::tests::assert_decodes;

fn frame(kind: u8, channel: u8, payload: &[u8]) -> Vec<u8> {
    [&[kind, 0, channel, 0, 0, 0, payload.len() as u8], payload, b"\xce"].concat()
}

fn method(channel: u8, class: u8, number: u8, arguments: &[u8]) -> Vec<u8> {
    frame(1, channel, &[&[0, class, 0, number], arguments].concat())
}

#[test]
fn replies_and_confirmations_are_matched_within_their_channel() {
    let publish = |body| [method(1, 60, 40, b"\0\0\0\x04jobs\0"), frame(3, 1, body)].concat();
    let client = [
        PROTOCOL_HEADERS[0].to_vec(),
        method(0, 10, 11, b"\0guest\0secret"),
        method(2, 50, 10, b"\0\0\x01q\x01"),
        method(1, 85, 10, b"\x01"),
        publish(b"a"),
        frame(8, 0, b""),
        publish(b"b"),
        publish(b"c"),
    ];
    let server = [
        method(0, 10, 10, b""),
        method(0, 10, 30, b""),
        method(1, 60, 120, b"\0\0\0\0\0\0\0\x02\0"),
        method(3, 60, 60, b"\0\0\0\0\0\0\0\0\x09\x01\0\x04jobs"),
        method(1, 60, 80, b"\0\0\0\0\0\0\0\x03\x01"),
        frame(3, 3, b"a"),
        method(2, 20, 40, b"\x01\x94\x09NOT_FOUND"),
    ];
    let expected = [
        "AMQP 0-9-1 => connection.start",
        "connection.start-ok => connection.tune",
        "queue.declare q, passive => channel.close 404, NOT_FOUND",
        "confirm.select no-wait => -",
        "basic.publish jobs: a => basic.ack tag 3, multiple",
        "basic.publish jobs: b => basic.nack tag 2",
        "basic.publish jobs: c => basic.ack tag 3, multiple",
        "- => basic.deliver tag 9, jobs, redelivered: a",
    ];
    assert_decodes(&client.concat(), &server.concat(), &expected);
    let (_, exchanges) = crate::wire::decode(&client.concat(), b"", 0).unwrap();
    assert_eq!(RequestShape::of(&exchanges[4].typed).name, "AMQP basic.publish jobs");
}
