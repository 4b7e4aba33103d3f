//! `deploy/systemd/restart-replica`, with stand-ins for the probes and for `systemctl`.

use crate::common::{Temporary, assert_contains};
use seedfast_testkit::skip;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::fs::symlink;
use std::process::Command;
use std::{env, thread};

/// Serves these statuses at `/stoppable` and at `/readyz`, and returns the URL.
fn probes((stoppable, ready): (u16, u16)) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    thread::spawn(move || {
        for mut stream in listener.incoming().map(Result::unwrap) {
            let lines = BufReader::new(&stream).lines().map(Result::unwrap);
            let request: String = lines.take_while(|line| !line.is_empty()).collect();
            let (status, text) = match request.split(' ').nth(1) {
                Some("/stoppable") => (stoppable, "stoppable"),
                Some("/readyz") => (ready, "ready"),
                _ => (404, ""),
            };
            let body = if status == 200 { text } else { "the reason" };
            stream.write_all(format!("HTTP/1.0 {status} X\r\n\r\n{body}\n").as_bytes()).unwrap();
        }
    });
    url
}

#[test]
fn readiness_alone_permits_no_restart() {
    if Command::new("curl").arg("--version").output().is_err() {
        return skip::leave_out("no curl");
    }
    let directory = Temporary::new();
    symlink("/bin/echo", directory.path("systemctl")).unwrap();
    for (second, refusal) in
        [((200, 200), None), ((404, 200), Some("the reason")), ((503, 200), Some("the reason"))]
    {
        let urls = [(200, 200), second].map(probes);
        let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy/systemd/restart-replica"))
            .args(&urls)
            .env("PATH", format!("{}:{}", directory.path(""), env::var("PATH").unwrap()))
            .envs([("ATTEMPTS", "1"), ("no_proxy", "127.0.0.1")])
            .output()
            .unwrap();
        assert_eq!(output.status.success(), refusal.is_none(), "{output:?}");
        assert_eq!(output.stdout == b"restart seedfast-kv\n", refusal.is_none(), "{output:?}");
        if let Some(reason) = refusal {
            assert_contains(&String::from_utf8_lossy(&output.stderr), &[&urls[1], reason]);
        }
    }
}
