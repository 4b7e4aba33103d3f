//! Certificates and passwords on real processes.

mod deploy;
mod late;
mod passwords;
mod saved_files;

use crate::common::{Cluster, ask, assert_contains, encoded, get, program, run, signal, until, wait_until};
use seedfast_core::transport::Hello;
use seedfast_core::{ClusterId, NodeId};
use seedfast_kv::Command;
use seedfast_server::access::Access;
use seedfast_server::client::{Client, Failed};
use seedfast_testkit::alerts::missing_metrics;
use std::fs;
use std::io::Read;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Writes a certificate for loopback that is its own authority, and returns its path and that of its key.
fn certificate(cluster: &Cluster, name: &str) -> [String; 2] {
    let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
    [("pem", made.cert.pem()), ("key", made.signing_key.serialize_pem())]
        .map(|(ending, text)| cluster.directory.file(&format!("{name}.{ending}"), text.as_bytes()))
}

/// Returns three replicas of which a majority can start alone.
fn formed_and_stopped() -> Cluster {
    let mut cluster = Cluster::start(3);
    cluster.wait_until_ready();
    (0..3).for_each(|index| cluster.kill(index));
    cluster
}

fn serve(cluster: &mut Cluster, index: usize, flags: &[&str]) {
    cluster.more = flags.iter().map(|flag| (*flag).to_owned()).collect();
    cluster.serve(index);
}

/// Starts a replica that must exit with code 2, and returns its log.
#[track_caller]
fn refused(cluster: &mut Cluster, index: usize, flags: &[&str]) -> String {
    serve(cluster, index, flags);
    assert_eq!(cluster.exit_code(index), Some(2));
    cluster.log(index)
}

fn access(authority: &str, passwords: Option<&str>) -> Access {
    Access::from_files(Some(Path::new(authority)), passwords.map(Path::new)).unwrap()
}

/// Returns everything that a replica sends in reply to `bytes` until it closes the connection.
fn exchange(access: &Access, address: &str, bytes: &[u8]) -> String {
    let mut reply = Vec::new();
    let _ = access
        .connect(address, TIMEOUT)
        .and_then(|mut stream| stream.send(bytes).and(stream.read_to_end(&mut reply)));
    String::from_utf8_lossy(&reply).into()
}

#[track_caller]
fn wait_for_route(cluster: &Cluster, index: usize, route: &str, part: &str) {
    wait_until(part, || get(cluster.nodes[index].metrics, route).is_ok_and(|(_, body)| body.contains(part)));
}

fn status(cluster: &Cluster, index: usize) -> String {
    ask(cluster.nodes[index].clients, &["SEEDFAST", "STATUS"]).unwrap_or_default()
}

#[test]
fn a_peer_needs_a_certificate_of_the_authority_and_can_get_one_without_a_restart() {
    let mut cluster = formed_and_stopped();
    let (good, bad) = (certificate(&cluster, "good"), certificate(&cluster, "bad"));
    refused(&mut cluster, 2, &["--peer-ca", &good[0], "--peer-cert", &bad[0], "--peer-key", &bad[1]]);
    let both = cluster.directory.path("both.pem");
    fs::write(&both, [&good[0], &bad[0]].map(|path| fs::read(path).unwrap()).concat()).unwrap();
    for (index, [own, key]) in [&good, &good, &bad].into_iter().enumerate() {
        let authority = if index == 2 { &both } else { &good[0] };
        serve(&mut cluster, index, &["--peer-ca", authority, "--peer-cert", own, "--peer-key", key]);
    }
    let value = "x".repeat(200_000);
    assert_eq!(cluster.ask(&["SET", "large", &value]), "OK");
    cluster.wait_for_log(0, "invalid peer certificate");
    wait_for_route(&cluster, 0, "/metrics", "seedfast_peer_unreachable{cause=\"tls\",peer=\"3\"} 1");
    let (_, metrics) = get(cluster.nodes[0].metrics, "/metrics").unwrap();
    for group in ["seedfast-nodes", "seedfast-kv"] {
        assert_eq!(missing_metrics(group, &metrics), [""; 0]);
    }
    wait_until("one peer", || cluster.info(0).contains("peers_connected:1"));
    // Without authentication, a replica replies to any hello with its own.
    let (mut hello, peers) = (Vec::new(), cluster.list[2..].split('/').next().unwrap());
    Hello { versions: (1, 1), ..Hello::new(ClusterId(0), NodeId(3), NodeId(1), 99) }.encode(&mut hello);
    for stranger in [Access::default(), access(&good[0], None)] {
        assert!(!exchange(&stranger, peers, &hello).contains("SEEDFAST"));
    }
    fs::copy(&good[0], &bad[0]).unwrap();
    cluster.wait_for_log(2, "stay in use");
    wait_for_route(&cluster, 2, "/metrics", "seedfast_certificate_expiry_timestamp_seconds{port=\"peers\"} ");
    wait_until("the warning", || status(&cluster, 2).contains("warning: a restart would fail"));
    fs::copy(&good[1], &bad[1]).unwrap();
    cluster.succeed(&["leader", "move", "--to", "3"]);
    assert!(cluster.ask(&["GET", "large"]) == value);
}

#[test]
fn a_peer_needs_the_secret_and_can_get_it_without_a_restart() {
    let mut cluster = formed_and_stopped();
    let [right, wrong] = ["right", "wrong"].map(|name| cluster.directory.path(name));
    fs::write(&right, "a secret of enough bytes").and(fs::write(&wrong, "short")).unwrap();
    refused(&mut cluster, 2, &["--peer-secret-file", &wrong]);
    fs::write(&wrong, "another secret of enough bytes").unwrap();
    for (index, file) in [&right, &right, &wrong].into_iter().enumerate() {
        serve(&mut cluster, index, &["--peer-secret-file", file]);
    }
    assert_eq!(cluster.ask(&["SET", "key", "value"]), "OK");
    cluster.wait_for_log(0, "did not prove the secret");
    wait_until("the cause", || status(&cluster, 0).contains("does not accept the secret"));
    wait_until("one peer", || cluster.info(0).contains("peers_connected:1"));
    let (mut hello, peers) = (Vec::new(), cluster.list[2..].split('/').next().unwrap());
    Hello { versions: (1, 1), ..Hello::new(ClusterId(0), NodeId(3), NodeId(1), 99) }.encode(&mut hello);
    let reply = exchange(&Access::default(), peers, &hello.repeat(2));
    assert!(reply.starts_with("SFSECRET") && !reply.contains("SEEDFAST"));
    fs::copy(&right, &wrong).unwrap();
    cluster.succeed(&["leader", "move", "--to", "3"]);
    assert_eq!(cluster.ask(&["GET", "key"]), "value");
    fs::remove_file(&wrong).unwrap();
    wait_for_route(&cluster, 2, "/stoppable", "a restart would fail");
}

#[test]
fn one_sided_accepts_are_refused_where_they_cannot_work() {
    let mut cluster = Cluster::formatted(1);
    let [own, key] = certificate(&cluster, "peer");
    let mut refuses = |flags: &[&str], why: &str| assert_contains(&refused(&mut cluster, 0, flags), &[why]);
    refuses(&["--one-sided"], "needs RDMA");
    refuses(&["--rdma", "prefer", "--one-sided", "/dev/null"], "is not a DAX device");
    let tls = ["--peer-ca", &own, "--peer-cert", &own, "--peer-key", &key];
    refuses(&[&["--rdma", "prefer", "--one-sided"], &tls[..]].concat(), "bypass the TLS");
}

#[test]
fn without_an_rdma_device_one_sided_accepts_fall_back_to_messages() {
    let mut cluster = Cluster::formatted(3);
    (0..3).for_each(|index| serve(&mut cluster, index, &["--rdma", "prefer", "--one-sided"]));
    for count in 1..=20 {
        assert_eq!(cluster.ask(&["INCR", "key"]), count.to_string());
    }
}

#[test]
fn clients_of_both_protocols_and_the_tools_need_tls_and_a_password() {
    let mut cluster = Cluster::formatted(1);
    let ([own, key], [right, wrong]) =
        (certificate(&cluster, "server"), ["right", "wrong"].map(|name| cluster.directory.path(name)));
    fs::write(&right, "secret\nolder\n").and(fs::write(&wrong, "secre")).unwrap();
    serve(&mut cluster, 0, &["--tls-cert", &own, "--tls-key", &key, "--password-file", &right]);
    let [resp, native] =
        [cluster.nodes[0].clients, cluster.nodes[0].native].map(|port| format!("127.0.0.1:{port}"));
    let append = |passwords: Option<&str>, within| {
        let mut client = Client::new(vec![(NodeId(1), native.clone())]).with_access(access(&own, passwords));
        client.command(&encoded(&Command::Append { key: b"k", suffix: b"v" }), within)
    };
    assert!(append(Some(&right), TIMEOUT).is_ok());
    for passwords in [None, Some(&*wrong)] {
        assert!(matches!(append(passwords, Duration::from_millis(300)), Err(Failed::Refused(_))));
    }

    let talk = |commands: &str| {
        let replies =
            exchange(&access(&own, None), &resp, format!("{commands};QUIT;").replace(';', "\r\n").as_bytes());
        replies.lines().filter_map(|line| line.split(' ').next()).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(
        talk("SET k x;MULTI;SEEDFAST DRAIN;HELLO 3;AUTH secre;AUTH other secret;INFO"),
        "-NOAUTH -NOAUTH -NOAUTH -NOAUTH -WRONGPASS -WRONGPASS -NOAUTH +OK"
    );
    assert_eq!(talk("AUTH older;GET k;RESET;GET k"), "+OK $1 v +RESET -NOAUTH +OK");
    assert!(talk("HELLO 3 AUTH default secret;GET k").ends_with("$1 v +OK"));
    assert_eq!(talk(&format!("*2;$4;AUTH;$100000;{}", "x".repeat(100_000))), "");
    assert!(!exchange(&Access::default(), &resp, b"AUTH secret\r\nQUIT\r\n").contains("OK"));
    let status = |passwords: &str| {
        run(&["status", "--server", &resp, "--tls-ca", &own, "--password-file", passwords]).code
    };
    assert_eq!([status(&right), status(&wrong)], [0, 2]);

    certificate(&cluster, "server");
    fs::write(&right, "newer\n").unwrap();
    wait_until("the reload", || talk("AUTH secret;AUTH newer") == "-WRONGPASS +OK +OK");
}

#[test]
fn without_authentication_a_replica_listens_beyond_loopback_only_on_request() {
    let mut cluster = Cluster::formatted(1);
    for (flag, advice) in [("--listen", "--password-file"), ("--listen-peers", "--peer-ca")] {
        assert_contains(&refused(&mut cluster, 0, &[flag, "0.0.0.0:0"]), &[advice]);
    }
    serve(&mut cluster, 0, &["--listen-peers", "0.0.0.0:0", "--insecure"]);
    until("the warning", || {
        ask(cluster.nodes[0].clients, &["PING"]).ok().filter(|_| cluster.log(0).contains("INSECURE"))
    });
}

#[test]
fn without_tls_a_replica_listens_beyond_loopback_only_on_request() {
    let mut cluster = Cluster::formatted(1);
    let secret = cluster.directory.file("secret", b"a secret of enough bytes");
    for (port, file, tls) in
        [("--listen", "--password-file", "--tls-cert"), ("--listen-peers", "--peer-secret-file", "--peer-ca")]
    {
        assert_contains(
            &refused(&mut cluster, 0, &[port, "0.0.0.0:0", file, &secret]),
            &[tls, "--plain-text"],
        );
        let log = refused(&mut cluster, 0, &[port, "0.0.0.0:0", "--plain-text"]);
        assert_contains(log.lines().last().unwrap(), &["not authenticated", file]);
        for consent in ["--plain-text", "--insecure"] {
            serve(&mut cluster, 0, &[port, "0.0.0.0:0", file, &secret, consent]);
            wait_for_route(&cluster, 0, "/metrics", "seedfast_");
            cluster.kill(0);
        }
    }
}

/// Stopping and continuing a process interrupts its read of a socket that has a timeout.
#[test]
fn a_tool_that_is_interrupted_while_it_waits_gets_its_reply() {
    let mut cluster = Cluster::formatted(1);
    let [own, key] = certificate(&cluster, "server");
    let server = format!("127.0.0.1:{}", cluster.nodes[0].clients);
    for (of_replica, of_tool) in
        [(&[][..], &[][..]), (&["--tls-cert", &own, "--tls-key", &key], &["--tls-ca", &own])]
    {
        serve(&mut cluster, 0, of_replica);
        let status = [&["status", "--server", &server], of_tool].concat();
        wait_until("the replica", || run(&status).code == 0);
        let replica = cluster.nodes[0].child.as_ref().unwrap();
        let wait_for = |id: u32, states: &[&str]| {
            let stat = || fs::read_to_string(format!("/proc/{id}/stat")).unwrap();
            wait_until("a state of the process", || states.iter().any(|state| stat().contains(state)));
        };
        signal(replica, "STOP");
        wait_for(replica.id(), &[") T "]);
        let tool = program().args(status).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        for (state, name) in [(") S ", "STOP"), (") T ", "CONT")].repeat(2) {
            wait_for(tool.id(), &[state, ") Z "]);
            signal(&tool, name);
        }
        signal(replica, "CONT");
        let output = tool.wait_with_output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        cluster.kill(0);
    }
}
