//! The clients that the torture, the benchmarks and the fixtures rely on.

use crate::common::{Cluster, until};
use seedfast_kv::resp::answer::RespValue;
use seedfast_server::launcher::{PATIENCE, RoamingClient, Unanswered};

#[test]
fn a_roaming_client_finds_each_leader_and_reports_a_lost_reply_as_in_doubt() {
    let mut cluster = Cluster::start(3);
    let mut client = RoamingClient::new(cluster.nodes.iter().map(|node| node.clients).collect(), PATIENCE);
    client.at = (cluster.leader() + 1) % 3;
    until("a write", || client.ask(&[b"SET", b"key", b"value"]).ok());
    cluster.kill(client.at);
    assert_eq!(client.ask(&[b"SET", b"other", b"value"]), Err(Unanswered::InDoubt));
    assert_eq!(until("a read", || client.ask(&[b"GET", b"key"]).ok()), RespValue::Bytes(b"value".into()));
    let refusal = until("a reply", || client.ask(&[b"INCR", b"key"]).ok());
    assert!(matches!(&refusal, RespValue::Error(text) if text.starts_with("ERR")), "{refusal:?}");
}

#[test]
fn pipelined_replies_are_returned_one_by_one_as_they_were_encoded() {
    let cluster = Cluster::start(1);
    let mut connection = cluster.connect(cluster.leader()).expect("it runs");
    let exchanges: [(&[&str], &[u8]); 3] = [
        (&["RPUSH", "list", "a\r\n", ""], b":2\r\n"),
        (&["LRANGE", "list", "0", "-1"], b"*2\r\n$3\r\na\r\n\r\n$0\r\n\r\n"),
        (&["GET", "absent"], b"$-1\r\n"),
    ];
    exchanges.iter().for_each(|(words, _)| connection.send(words).expect("it runs"));
    for (_, reply) in exchanges {
        assert_eq!(connection.receive_encoded().expect("it runs"), reply);
    }
}
