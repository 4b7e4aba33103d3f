//! Files with passwords, secrets, certificates and keys, as editors and shells save them.

use super::serve;
use crate::common::{Cluster, Temporary, ask, assert_contains, encoded, run, until, wait_until};
use seedfast_core::NodeId;
use seedfast_kv::Command;
use seedfast_server::access::{Access, read_certificates, read_passwords};
use seedfast_server::client::Client;
use std::fs;
use std::path::Path;
use std::time::Duration;

const WORD: &str = "0123456789abcdef0123456789abcdef";

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

/// Starts the only replica, and returns its port for clients once that accepts connections.
fn restart(cluster: &mut Cluster, flags: &[&str]) -> u16 {
    if cluster.nodes[0].child.is_some() {
        cluster.kill(0);
    }
    serve(cluster, 0, flags);
    cluster.wait_for_log(0, "the replica starts");
    cluster.nodes[0].clients
}

#[test]
fn a_replica_accepts_what_the_editor_shows_and_what_was_valid_before_and_never_a_comment() {
    // The file, the valid passwords, some invalid ones, and the warning.
    type Case = (Vec<u8>, &'static [&'static str], &'static [&'static str], &'static str);
    let cases: [Case; 13] = [
        ("a\r\n\r\nb".into(), &["a", "b"], &["a\r", ""], ""),
        (utf16("\u{feff}é\r\n", u16::to_le_bytes), &["é"], &["\u{feff}é"], ""),
        (utf16("\u{feff}é\n", u16::to_be_bytes), &["é"], &[], ""),
        ("\u{feff}a\n".into(), &["a", "\u{feff}a"], &[], "line 1: the line has a byte order mark"),
        ("a\n b\t\n".into(), &["a", "b", " b\t"], &["b\t"], "line 2: the line has"),
        ("a\r".into(), &["a", "a\r"], &[], "line 1: the line has"),
        ("\u{feff}\na\n\u{1a}".into(), &["a"], &["\u{feff}", "\u{1a}", ""], "line 1: a line of invisible"),
        ("\u{feff}# x\na".into(), &["a"], &["# x", "\u{feff}# x"], "line 1: a comment"),
        (
            "a\n  ## x\n#\n; y\n// z".into(),
            &["a"],
            &["## x", "  ## x", "#", "; y", "// z"],
            "line 2: a comment",
        ),
        ("#a\n".into(), &["#a"], &["a"], "line 1: the only line"),
        ("\\#a\n\\# b\n\\c".into(), &["#a", "\\#a", "# b", "\\c"], &["c"], "line 2: the whole line"),
        ("//a\n;b\n".into(), &["//a", ";b"], &[], ""),
        ("a # x\n".into(), &["a # x"], &["a"], "line 1: the whole line"),
    ];
    let mut cluster = Cluster::formatted(1);
    for (bytes, valid, invalid, warning) in cases {
        let file = cluster.directory.file("password", &bytes);
        let port = restart(&mut cluster, &["--password-file", &file]);
        for password in valid.iter().chain(invalid) {
            let reply = until("a reply", || ask(port, &["AUTH", password]).ok());
            assert_eq!(reply == "OK", valid.contains(password), "{password:?} for {bytes:?}: {reply}");
        }
        let log = cluster.log(0);
        assert_eq!(log.contains(&file), !warning.is_empty(), "{log}");
        assert_contains(&log, &[warning]);
    }
}

#[test]
fn a_password_file_that_is_unclear_is_refused_with_its_line() {
    let directory = Temporary::new();
    for (bytes, cause) in [
        (Vec::new(), "contains no password"),
        ("\u{feff} \r\n".into(), "contains no password"),
        ("\n# production\n".into(), "line 2: the file has only comments"),
        ("new\n#old\n".into(), "line 2: this may be a comment or a password"),
        ("# production\n#a\n".into(), "line 2: this may be a comment or a password"),
        ("# production\ra\r".into(), "line 1: a carriage return"),
        (b"a\ncaf\xe9\n".into(), "line 2: this is not UTF-8"),
        (utf16("a\n", u16::to_le_bytes), "line 1: this is not UTF-8"),
        (b"\xff\xfea\0\n".into(), "line 1: this is not UTF-8"),
        (format!("a\n{}", "b".repeat(513)).into(), "line 2: a password has at most 512 bytes"),
    ] {
        let file = directory.file("password", &bytes);
        assert_contains(&read_passwords(Path::new(&file)).unwrap_err(), &[&file, cause]);
    }
    assert_contains(&read_passwords(Path::new("/dev/zero")).unwrap_err(), &["larger than 16 MiB"]);
}

#[test]
fn clients_try_both_spellings_and_renewal_follows_the_same_rules() {
    let mut cluster = Cluster::formatted(1);
    let theirs = cluster.directory.file("theirs", b"# production\nsecret \n");
    let own = cluster.directory.file("own", b"secret\n");
    let port = restart(&mut cluster, &["--password-file", &own]);
    let access = Access::from_files(None, Some(Path::new(&theirs))).unwrap();
    assert_eq!(access.password(), Some("secret "), "the verbatim spelling comes first, for release 29cd609");
    let native = vec![(NodeId(1), format!("127.0.0.1:{}", cluster.nodes[0].native))];
    let append = encoded(&Command::Append { key: b"k", suffix: b"v" });
    Client::new(native).with_access(access).command(&append, Duration::from_secs(60)).unwrap();
    wait_until("the status", || {
        run(&["status", "--server", &format!("127.0.0.1:{port}"), "--password-file", &theirs]).code == 0
    });

    fs::write(&own, "newer\n#secret\n").unwrap();
    cluster.wait_for_log(0, "line 2: this may be a comment");
    assert_eq!(ask(port, &["AUTH", "secret"]).unwrap(), "OK");
    fs::write(&own, "\u{feff}newer\r\n# secret\r\n").unwrap();
    cluster.wait_for_log(0, "were reloaded");
    assert_contains(&cluster.log(0), &["line 2: a comment is not a password"]);
    wait_until("the new password", || ask(port, &["AUTH", "newer"]).unwrap() == "OK");
}

#[test]
fn peers_whose_editors_saved_the_secret_differently_connect() {
    let mut cluster = Cluster::formatted(3);
    for (text, cause) in [
        (format!("# the secret of production\n{WORD}\n"), "line 1: a comment precedes the first secret"),
        (format!("{WORD}\nshort\n"), "line 2: a secret has less than 16 bytes"),
    ] {
        let file = cluster.directory.file("secret", text.as_bytes());
        serve(&mut cluster, 0, &["--peer-secret-file", &file]);
        assert_eq!(cluster.exit_code(0), Some(2));
        assert_contains(&cluster.log(0), &[cause]);
    }
    let texts = [format!("{WORD}\n# production\n"), format!("\u{feff}{WORD}\r\n"), format!("{WORD} ")];
    for (index, text) in texts.iter().enumerate() {
        let file = cluster.directory.file(&format!("secret-{index}"), text.as_bytes());
        serve(&mut cluster, index, &["--peer-secret-file", &file]);
    }
    cluster.wait_for_peers();
}

#[test]
fn pem_files_are_read_however_they_were_saved() {
    let made = [(); 2].map(|()| rcgen::generate_simple_self_signed(["127.0.0.1".to_owned()]).unwrap());
    let [first, second] = made.each_ref().map(|made| made.cert.pem());
    let (both, directory) = (format!("{first}{second}"), Temporary::new());
    let read = |bytes: &[u8]| read_certificates(Path::new(&directory.file("pem", bytes)));
    for bytes in [
        format!("\u{feff}{first}\u{feff}{second}").into(),
        both.replace('\n', "\r\n").into(),
        both.replace('\n', "\r").into(),
        both.replace('\n', " \t\n    ").into(),
        [first.trim_end(), second.trim_end()].concat().into(),
        [first.trim_end(), "\u{feff}", &second].concat().into(),
        [
            b"# caf\xe9\n",
            first.as_bytes(),
            b"# ",
            second.replace('\n', "\n# ").as_bytes(),
            b"\n",
            second.as_bytes(),
        ]
        .concat(),
        utf16(&format!("\u{feff}{both}"), u16::to_le_bytes),
    ] {
        let expected = made.iter().map(|made| made.cert.der().clone()).collect();
        assert_eq!(read(&bytes), Ok(expected), "{}", String::from_utf8_lossy(&bytes));
    }
    let at_second = format!("line {}: the section", first.lines().count() + 1);
    for (bytes, cause) in [
        (Vec::new(), &["contains no certificate"][..]),
        (made[0].cert.der().to_vec(), &["openssl x509 -inform der"]),
        (utf16(&both, u16::to_le_bytes), &["save it as UTF-8"]),
        (both[..both.len() - 40].into(), &[&at_second, "no matching END"]),
        (both.replacen('\n', "\n# production\n", 1).into(), &["line 1", "not Base64"]),
    ] {
        assert_contains(&read(&bytes).unwrap_err(), cause);
    }

    let mut cluster = Cluster::formatted(1);
    let saved = |text: &str| format!("\u{feff}{}", text.replace('\n', " \r\n")).into_bytes();
    let (own, plain) = (directory.file("own", &saved(&first)), made[0].signing_key.serialize_pem());
    let key = directory.file("key", plain.replace("PRIVATE", "ENCRYPTED PRIVATE").as_bytes());
    serve(&mut cluster, 0, &["--tls-cert", &own, "--tls-key", &key]);
    assert_eq!(cluster.exit_code(0), Some(2));
    assert_contains(&cluster.log(0), &["decrypt that of line 1"]);
    fs::write(&key, saved(&plain)).unwrap();
    let port = restart(&mut cluster, &["--tls-cert", &own, "--tls-key", &key]);
    wait_until("the status", || {
        run(&["status", "--server", &format!("127.0.0.1:{port}"), "--tls-ca", &own]).code == 0
    });
}
