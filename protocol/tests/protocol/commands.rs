//! `local`, `format`, `serve` and `call`, as an operator uses them.

use crate::processes::{Request, Response, Site, wait_for};
use seedfast_node::launcher::signal;
use std::fs;
use std::process::Command;

const CALL: &str = "call --cluster CLUSTER --timeout 60s";

fn process_id(line: &str) -> String {
    line.split_once("process ").unwrap().1.chars().take_while(char::is_ascii_digit).collect()
}

fn has_ended(process: &str) -> bool {
    fs::read_to_string(format!("/proc/{process}/stat")).map_or(true, |state| state.contains(") Z "))
}

#[test]
fn the_help_names_the_program_and_only_what_it_has() {
    let site = Site::new();
    // The manual page has all commands. It escapes their hyphens.
    let help = site.expect("help --man", 0, ".SH COMMANDS").replace("\\-", "-");
    assert!(help.contains("protocol-test-node serve --id 0"), "{help}");
    assert!(!help.contains("cluster.toml") && !help.to_lowercase().contains("cluster file"), "{help}");
    assert!(["a suite", "--pcap", "--files"].iter().all(|word| !help.contains(word)), "{help}");
    assert_eq!(help.contains("protocol-test-node why tally 7"), cfg!(feature = "sim"));
    site.expect("", 2, "Runs the protocol `tally`");
    match cfg!(feature = "sim") {
        true => site.expect("scenarios", 0, "tally"),
        false => site.expect("run", 2, "enable the feature `sim`"),
    };
}

#[test]
fn a_local_cluster_restarts_a_killed_node_keeps_its_data_and_leaves_no_orphans() {
    let site = Site::new();
    let line = format!("local --port {} --data kept", site.port);
    let local = site.start(&format!("{line} --size 1MiB --nvm --set factor=10"));
    assert_eq!(local.prints("protocol-test-node call "), format!("--port {} 'REQUEST'", site.port));
    site.expect(&format!("{CALL} Add{{amount:2}}"), 0, "Number(20)");
    site.expect(&format!("local --port {}", site.port), 2, "choose another --port");
    site.expect(&format!("{CALL} --node 3 Add(amount:1)"), 2, "there is no node 3");
    site.expect("serve --data kept", 2, "kept/node-0");
    assert!(
        Command::new("kill").args(["-9", &process_id(&local.prints("node 0: "))]).status().unwrap().success()
    );
    let children = ["node 0 restarted", "node 1: ", "node 2: "].map(|part| process_id(&local.prints(part)));
    site.expect(&format!(r#"{CALL} --json {{"Add":{{"amount":1}}}}"#), 0, r#"{"Number":30}"#);
    drop(local);
    wait_for("the end of all nodes", || children.iter().all(|child| has_ended(child)).then_some(()));

    let local = site.start(&format!("{line} --runtime portable --log info"));
    local.prints("node{id=0}: using the portable runtime");
    local.prints("Ctrl-C");
    site.expect(&format!("{CALL} -v Add(amount:1)"), 0, "node 0 responded\nNumber(31)");
    signal(&local.process, "TERM").unwrap();
    local.ends(0, "keeps its data");
    site.expect(&format!("{line} --size 2MiB"), 2, "already has a device (nvm, 1MiB)");
    fs::remove_dir_all(site.path("kept/node-0")).unwrap();
    site.expect(&line, 2, "kept/node-0 is missing");
}

#[test]
fn format_moves_the_default_cluster_to_other_ports() {
    let site = Site::new();
    site.expect(&format!("format --id 0 --size 1MiB --absent 1,2 --port {}", site.port), 0, "of cluster");
    let _node = site.serve(0, "");
    site.expect(&format!("call --port {} --timeout 60s Add(amount:2)", site.port), 0, "Number(2)");
    site.expect("format --id 1 --port 7000 --cluster CLUSTER", 2, "cannot be used with");
}

#[test]
fn a_missing_local_cluster_and_the_recordings_of_an_earlier_one_are_pointed_out() {
    let site = Site::new();
    site.expect(
        &format!("call --port {} --timeout 100ms Senders", site.port),
        1,
        "check that `local` or `serve` is running",
    );
    site.expect(&format!("call --port {} --timeout 100ms --id 0 Senders", site.port), 1, "leave out --id");
    fs::create_dir(site.path("all")).unwrap();
    fs::write(site.path("all/n0-000001.rec"), "").unwrap();
    site.start(&format!("local --port {} --size 1MiB --data kept --record all", site.port))
        .prints("choose another --record");
}

#[test]
fn wrong_flags_and_foreign_or_damaged_data_are_refused() {
    let site = Site::new();
    let node = site.serve(0, "");
    site.expect("serve --id 0", 3, "in use by another process");
    drop(node);
    for (line, part) in [
        ("serve", "add --id or --data"),
        ("serve --id 1", "tally-data/node-1 does not exist"),
        ("serve --id 1 --data tally-data/node-0", "belongs to node 0"),
        ("serve --id 0 --set fator=1", "its settings are factor"),
        ("serve --id 0 --runtime epoll", "write io_uring or portable"),
        ("format --id 0", "already a data directory"),
        ("format --id 3", "is not among"),
        ("format --id 1 --absent 1", "1 is not among the other founders"),
        ("format --id 1 --absent 0,7", "7 is not among the other founders"),
        ("readmit --data tally-data/node-0", "is not excluded"),
        ("readmit --data missing", "does not exist"),
        ("format --id 1 --size 4KiB", "at least 1MiB"),
        ("format --id 1 --cluster 1=a:1,2=a:2,3=a:3", "from 0 to 2"),
        ("format --id 1 --cluster 0=a:1,1=a:2", "give it 3 nodes"),
        ("serve --id 0 --listen 0.0.0.0:0", "--password-file"),
        ("serve --id 0 --listen-peers 0.0.0.0:0", "--peer-secret-file"),
        ("serve --id 0 --listen-peers 0.0.0.0:0 --plain-text", "--peer-secret-file"),
        ("call --cluster CLUSTER Subtract", "`Senders`"),
        ("call --cluster CLUSTER --id 2 Senders", "serves no clients"),
    ] {
        site.expect(line, 2, part);
    }
    site.spawn(site.command("serve --id 0").env("SEEDFAST_RUNTIME", "epoll")).ends(2, "SEEDFAST_RUNTIME is");
    let other = Site::new();
    site.expect(&format!("serve --id 0 --cluster {}", other.cluster), 2, "belongs to another cluster");
    site.spawn(site.command("serve --data tally-data/node-0").env("PROTOCOL_NAME", "other"))
        .ends(2, "the protocol `tally`");

    fs::write(site.path("tally-data/node-0/journal"), "").unwrap();
    site.expect("serve --id 0", 2, "has 0 bytes");
    let file = site.path("tally-data/node-0/identity");
    let identity = fs::read_to_string(&file).unwrap();
    for (old, new, part) in [
        ("node: 0", "node: 1", "is damaged"),
        ("format: 1", "format: 5", "start a newer program"),
        ("seedfast protocol", "seedfast-kv", "is not an identity file of this program"),
    ] {
        fs::write(&file, identity.replace(old, new)).unwrap();
        site.expect("serve --id 0", 2, part);
    }
}

#[test]
fn peers_refuse_a_node_that_was_formatted_again_or_runs_another_protocol() {
    let site = Site::new();
    let (first, second) = (site.serve(0, ""), site.serve(1, ""));
    wait_for("a message", || {
        (site.client().call(&Request::Senders) == Ok(Response::Senders(vec![1]))).then_some(())
    });
    drop(second);
    fs::remove_dir_all(site.path("tally-data/node-1")).unwrap();
    site.format(1);
    site.expect("serve --id 1", 2, "this node was formatted again");

    let other = |line| site.spawn(site.command(line).env("PROTOCOL_NAME", "other"));
    other("format --id 1 --cluster CLUSTER --size 1MiB").ends(0, "other-data/node-1");
    let _foreign = other("serve --id 1");
    first.prints("it runs another protocol or belongs to another cluster");
    site.expect(&format!("{CALL} --id 1 Senders"), 1, "another protocol than `tally`");
}

#[test]
fn a_node_logs_the_lines_of_its_protocol_and_why_it_ended() {
    let site = Site::new();
    for (flags, request, cause) in
        [("--log debug", "Halt", "halted"), ("", "Panic", "panicked at protocol/tests")]
    {
        let node = site.serve(0, flags);
        site.client().call(&Request::Add { amount: 1 }).unwrap();
        site.expect(&format!("{CALL} --id 0 {request}"), 4, "in doubt");
        let log = node.ends(3, cause);
        assert_eq!(log.matches(": as requested\n").count(), 1, "{log}");
        assert_eq!(log.contains("the sum is"), !flags.is_empty(), "{log}");
    }
}

#[test]
fn peers_need_the_secret_and_clients_the_password() {
    let site = Site::new();
    fs::write(site.path("right"), "a long and right secret\n").unwrap();
    fs::write(site.path("from-windows"), "\u{feff}a long and right secret \r\n").unwrap();
    fs::write(site.path("wrong"), "a long and wrong secret\n").unwrap();
    let first = site.serve(0, "--peer-secret-file right --password-file right");
    let _others = [site.serve(1, "--peer-secret-file wrong"), site.serve(2, "--peer-secret-file right")];
    first.prints("did not prove the secret");
    site.expect(&format!("{CALL} --id 0 Halt"), 1, "it needs a password");
    site.expect(&format!("{CALL} --id 0 Halt --password-file wrong"), 1, "the password was refused");
    let mut client = site.client().with_credentials(None, Some(&site.path("from-windows"))).unwrap();
    wait_for("a message", || {
        (client.call(&Request::Senders).unwrap() == Response::Senders(vec![2])).then_some(())
    });
}

#[test]
fn tls_works_or_names_its_feature() {
    let site = Site::new();
    for name in ["own", "other"] {
        let made = rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap();
        fs::write(site.path(name), made.cert.pem() + &made.signing_key.serialize_pem()).unwrap();
    }
    let flags = "--tls-cert own --tls-key own --peer-ca own --peer-cert own --peer-key own";
    // Another crate of the same build may have enabled TLS, so this crate's feature does not decide.
    let Ok(mut client) = site.client().with_credentials(Some(&site.path("own")), None) else {
        site.format(0);
        site.expect(&format!("serve --id 0 {flags}"), 2, "enable the feature `tls`");
        return;
    };
    let _nodes = [0, 1].map(|node| site.serve(node, flags));
    wait_for("a message", || {
        (client.call(&Request::Senders).unwrap() == Response::Senders(vec![1])).then_some(())
    });
    site.expect(&format!("{CALL} --tls-ca other Halt"), 1, "TLS failed");
}
