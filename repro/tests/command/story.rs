//! The story of a failure, from the traffic and the files of executables.

use crate::binary::{ended, seedfast};
use crate::cluster_file::in_directory;
use crate::fakes::{Scratch, read};
use std::process::Command;

/// A server that appends each path to a file, and never replies to `/pay/stuck`. With arguments, it requests those orders.
const SHOP: &str = r#"
#include <arpa/inet.h>
#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/un.h>
#include <unistd.h>
int main(int count, char **words) {
    struct sockaddr_in remote = {AF_INET, htons(80), {inet_addr("10.0.0.1")}};
    struct sockaddr_un local = {AF_UNIX, "/tmp/shop"};
    int is_local = !access("local", F_OK), family = is_local ? AF_UNIX : AF_INET;
    void *address = is_local ? (void *)&local : (void *)&remote;
    char line[99], path[99];
    for (int n = 1; n < count; n++, usleep(50000)) {
        int peer = socket(family, SOCK_STREAM, 0);
        struct timeval patience = {1};
        setsockopt(peer, SOL_SOCKET, SO_RCVTIMEO, &patience, sizeof patience);
        if (connect(peer, address, 16)) continue;
        dprintf(peer, "POST /pay/%s HTTP/1.0\r\n\r\n", words[n]);
        if (recv(peer, line, 99, MSG_WAITALL) > 0) dprintf(1, "paid %s\n", words[n]);
        close(peer);
    }
    if (count > 1) return 0;
    int listener = socket(family, SOCK_STREAM, 0), log = open("log", O_WRONLY | O_APPEND);
    if (bind(listener, address, 16) || listen(listener, 9)) return 1;
    for (;;) {
        FILE *peer = fdopen(accept(listener, 0, 0), "r");
        if (fscanf(peer, "POST %s", path) < 1 || strstr(path, "stuck")) continue;
        while (fgets(line, 99, peer) && line[0] != '\r') {}
        dprintf(log, "%s\n", path);
        dprintf(fileno(peer), "HTTP/1.0 200 OK\r\n\r\ndone");
        fclose(peer);
    }
}"#;

const RUN: &str = "run c.toml --seeds 0..20 --jobs 1 --rerun 0 --no-shrink --json";

/// Returns the report of the first seed that fails, with single spaces.
fn report(scratch: &Scratch, faults: &str, client: &str, rest: &str) -> String {
    let source = scratch.put("shop.c", SHOP);
    assert!(Command::new("cc").args([&source, "-o", &scratch.file("shop")]).status().unwrap().success());
    let text = format!(
        "faults = [{faults}]\nfaults_for = '1s'\nsettle = '9s'\nserver.api.command = './shop'\nserver.api.files.log = ''
        client.c = {{ command = '{client}', files = ['shop'] }}\n{rest}"
    );
    scratch.put("c.toml", text);
    let seed = in_directory(scratch, RUN).exits(1).json()["failed"][0]["seed"].to_string();
    let ran =
        in_directory(scratch, &format!("replay c.toml {} --pcap c.pcap", seed.trim_matches('"'))).exits(1);
    println!("{}", ran.out);
    Vec::from_iter(ran.out.split_whitespace()).join(" ")
}

#[test]
fn both_requests_with_a_small_number_are_found_among_unrelated_lines() {
    let rest = "server.other.command = 'yes pool has 2 connections | head -99; sleep 99'
        after_heal.audit.command = 'seq -f \"charged %g\" 30; echo charged 2'
        judges.once.unique = 'charged '";
    for setup in ["", "touch local; ./shop & sleep 0.1;"] {
        let scratch = Scratch::new("story-twice");
        let text = report(&scratch, "", &format!("{setup} ./shop 1 2 $(seq 2 30)"), rest);
        let labels = Vec::from_iter(text.match_indices(" POST /pay/2 ").map(|(at, _)| &text[at - 3..at]));
        assert!(matches!(labels[..], [first, second] if first != second));
        assert!(text.contains("=> 200 done") && !text.contains("pool has") && !text.contains("/pay/17"));

        let file = read(scratch.file("c.pcap"));
        let mut records = &file[24..];
        let mut requests = 0;
        while let Some(header) = records.split_off(..16) {
            let packet = records.split_off(..usize::from(header[8])).unwrap();
            assert_eq!(usize::from(packet[3]), packet.len());
            requests += usize::from(packet[40..].starts_with(b"POST /pay/"));
        }
        assert_eq!(requests, 31);
    }
}

#[test]
fn a_hang_shows_the_request_without_a_reply() {
    let text = report(&Scratch::new("story-hang"), "", "./shop 1 2 $(yes stuck | head -99)", "");
    let (story, unanswered) = text.split_once("never got a reply").unwrap();
    assert!(story.contains("POST /pay/stuck c-0 gives up after 1.000 s"));
    assert!(unanswered.contains("POST /pay/stuck the first of") && !unanswered.contains("/pay/1"));
}

#[test]
fn a_lost_value_is_followed_into_its_file() {
    let rest =
        "server.api.audit = 'sed s,/pay/,kept:, log'\njudges.kept = { every = 'paid ', has = 'kept:' }";
    let text = report(&Scratch::new("story-loss"), "'power_losses'", "./shop $(seq 20)", rest);
    let order = text.split_once("\"paid ").unwrap().1.split('"').next().unwrap();
    let (_, after) = text.split_once(&format!("\"/pay/{order}\\n\" (no fsync")).unwrap();
    assert!(after.contains("LOSES POWER") && after.contains("power loss: /srv/log"));
}

#[test]
fn a_line_that_looks_like_a_cycle_of_transactions_has_the_story_of_any_other() {
    let client = "./shop order-1 order-2; echo double charge order-1 T2 = 2";
    let text = report(&Scratch::new("story-label"), "", client, "judges.once.never = 'double charge'");
    assert!(text.contains("POST /pay/order-1"), "{text}");
}

#[test]
fn a_variable_of_the_shell_that_changes_the_run_does_not_change_its_story() {
    let scratch = Scratch::new("story-variable");
    scratch.put("t.sh", "sleep 1$RUST_BACKTRACE; echo level-0$RUST_BACKTRACE; sleep 1; echo bad");
    scratch.put(
        "c.toml",
        "faults = []\nclient.c = { command = 'sh t.sh', files = ['t.sh'] }\njudges.good.never = 'bad'",
    );
    let replay = |flags: &[&str]| {
        let mut command = seedfast(&["replay", "c.toml", "0"]);
        ended(command.args(flags).env("RUST_BACKTRACE", "1").current_dir(scratch.path()).output())
            .exits(1)
            .out
    };
    let text = replay(&[]);
    assert!(
        text.contains("CHANGED THE RUN") && text.contains("level-0") && !text.contains("level-01"),
        "{text}"
    );
    assert!(replay(&["--verbose"]).contains("level-01"));
}

#[test]
fn tls_is_one_row_and_a_stream_of_http2_can_be_cancelled() {
    let scratch = Scratch::new("story-binary");
    let script = r"exec 3<>/dev/tcp/api/80 4<>/dev/tcp/api/80
        for record in '\x16\3\1\0\2\1\0' '\x17\3\3\0\1a' '\x17\3\3\0\1b'; do printf $record >&3; sleep 0.01; done
        printf 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\x0c\1\5\0\0\0\1\x83\4\x09/order-77' >&4; sleep 0.2
        printf '\0\0\4\3\0\0\0\0\1\0\0\0\x08' >&4; echo order-77 is unpaid; exit 1";
    let text = report(&scratch, "", "true", &format!("test.t.command = ['bash', '-c', {script:?}]"));
    assert!(text.contains("POST /order-77 t-0 cancels it after 0.2"), "{text}");
    assert_eq!(text.matches("TLS").count(), 1, "{text}");
}

#[test]
fn replies_of_http2_that_overtake_each_other_stay_with_their_requests() {
    // After the 70 bytes of both requests, stream 3 gets the status 404, and then stream 1 gets 200.
    let server = r"import socket, time
peer, _ = socket.create_server(('', 80)).accept()
peer.recv(70, socket.MSG_WAITALL)
print('checking order-77')
for frame in b'\0\0\1\1\5\0\0\0\3\x8d', b'\0\0\1\1\5\0\0\0\1\x88':
    time.sleep(0.01)
    peer.send(frame)
time.sleep(99)";
    let client = r"sleep 0.5; exec 3<>/dev/tcp/two/80
        printf 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\x0e\1\5\0\0\0\1\x83\4\x0b/a/order-77' >&3; sleep 0.01
        printf '\0\0\x0e\1\5\0\0\0\3\x83\4\x0b/b/order-77' >&3
        head -c 20 <&3 >/dev/null; echo order-77 is unpaid; exit 1";
    let rest = format!(
        "server.two.command = ['/usr/bin/python3', '-c', {server:?}]\ntest.t.command = ['bash', '-c', {client:?}]"
    );
    let text = report(&Scratch::new("story-interleaved"), "", "true", &rest);
    for row in ["POST /a/order-77 => 200", "POST /b/order-77 => 404", "checking order-77"] {
        assert!(text.contains(row), "{text}");
    }
}
