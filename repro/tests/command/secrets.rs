//! What bundles and reports keep of a project that has secrets. Each made-up secret begins with `madeup`.

use crate::binary::{ended, seedfast};
use crate::compose::{CLUSTER, project, run};
use crate::fakes::{Scratch, read_text, saved_campaign};
use std::fs;
use std::process::Command;

const CAMPAIGN: &str = "run c.toml --seeds 0..1 --jobs 1 --no-shrink --out seedfast-failures";
const BUNDLE: &str = "seedfast-failures/c-0.repro";

/// Returns a cluster file whose test runs a script on the whole project, and then fails.
fn failing(script: &str) -> String {
    format!("faults = []\n[test.t]\nfiles = ['.']\ncommand = '''{script}; false'''\n")
}

fn bundle_of(scratch: &Scratch) -> String {
    run(scratch, CAMPAIGN).exits(1);
    read_text(scratch.file(BUNDLE))
}

/// Returns a directory that has only the bundle.
fn elsewhere(bundle: &str) -> Scratch {
    let scratch = Scratch::new("elsewhere");
    scratch.put("b.repro", bundle);
    scratch
}

#[test]
fn a_bundle_has_only_the_files_that_were_read_and_replays_without_the_others() {
    let cluster = failing("stat -c '%n %s %a' * sub/*; mv sub/used moved; cat moved >/dev/null");
    let files =
        [("c.toml", &*cluster), ("sub/used", "was read"), ("notes", "madeup"), ("tool", "#!/bin/madeup\r\n")];
    let bundle = bundle_of(&project(&files));
    assert!(bundle.contains("was read") && bundle.contains("format = 10"), "{bundle}");
    assert!(!bundle.contains("madeup") && !bundle.contains("\nhead = "), "{bundle}");
    run(&elsewhere(&bundle), "replay b.repro").exits(1).prints("recorded the same trace");
    let edited = elsewhere(&bundle.replace("cat moved", "cat notes"));
    run(&edited, "replay b.repro").exits(2).notes("reads ./notes, of which the bundle has only the hash");
    edited.put("c.toml", "");
    edited.put("notes", "madeup");
    run(&edited, "replay b.repro").exits(1);
}

#[test]
fn a_stored_bundle_of_format_6_gives_nodes_its_unread_files() {
    let scratch = elsewhere(include_str!("../campaigns/unread.repro"));
    run(&scratch, "replay b.repro").exits(1).prints("notes 7 644 tool 10 755");
}

#[test]
fn a_campaign_with_bundles_has_format_7_and_one_of_format_5_is_merged() {
    let scratch = project(&[("c.toml", &failing("true")), ("notes", "unread")]);
    bundle_of(&scratch);
    assert_eq!(saved_campaign(&scratch.file("seedfast-failures"))["format"], "seedfast campaign, format 10");
    scratch.put("campaign.json", include_str!("../campaigns/unread/campaign.json"));
    run(&scratch, "merge .").exits(1).prints("notes 7 644 tool 10 755");
}

#[test]
fn a_bundle_whose_reads_are_unknown_replays_without_the_unread_files() {
    let cluster = failing("true");
    let scratch = project(&[("c.toml", &cluster), ("notes", "madeup")]);
    run(&scratch, "replay c.toml 0 --redact b.repro").exits(1);
    let bundle = read_text(scratch.file("b.repro"));
    assert!(bundle.contains("format = 10"), "{bundle}");
    drop(scratch);
    let other = elsewhere(&bundle);
    other.put("c.toml", cluster);
    run(&other, "replay b.repro").exits(1).prints("recorded the same trace");
}

#[test]
fn a_mounted_private_file_has_three_digits_and_no_length() {
    let cluster = "faults = []\n[test.t]\nmounts.'/m'.from = 'm'\ncommand = 'cat /m/* >/dev/null; false'";
    let files =
        [("m/db.env", "A=madeup"), ("m/local", "madeup"), ("m/plain", "text"), (".gitignore", "local")];
    let scratch = project(&[&files[..], &[("c.toml", cluster)]].concat());
    let bundle = bundle_of(&scratch);
    let machine = &bundle.parse::<toml::Table>().unwrap()["inputs"]["machine"];
    for (path, digits, entry) in [
        ("t:/m/db.env", 3, "a private file"),
        ("t:/m/local", 3, "a private file"),
        ("t:/m/plain", 12, "4 bytes"),
    ] {
        assert_eq!(machine["contents"][path].as_str().unwrap().len(), digits, "{path}");
        assert!(machine["entries"][path].as_str().unwrap().starts_with(entry), "{path}");
    }
    let replay = format!("replay {BUNDLE}");
    let ran = run(&scratch, &replay).exits(1);
    assert!(!ran.err.contains("/m/"), "{}", ran.err);
    scratch.put("m/local", "changed");
    run(&scratch, &replay).notes("/m/local");
}

#[test]
fn a_file_is_stored_unless_it_has_a_secret() {
    let joined = format!("k = ('-----BEGIN PRIVATE KEY-----'\n  'madeup{}')", "A1".repeat(29));
    let private = [
        (".env", "PASSWORD=changeme\nTLS_KEY=certs/server.key\nAUTH_HEADER=\"Bearer letmein\""),
        (".env-prod", "A=madeup\nA_KEY='$uperman'\nB_KEY=user#W0rd"),
        ("dollar.sh", "login '$uperman' # madeup"),
        (".env_local", "B=madeup"),
        (".envrc.local", "export C=madeup"),
        ("option.sh", "mysql -pchangeme # madeup"),
        ("joined.sh", "login adminchangeme # madeup"),
        ("token.sh", "send letmein # madeup"),
        ("local.conf", "password=madeupLocal9\nold_password=${FORMER}"),
        ("repeats.sh", "login madeupLocal9"),
        ("key.py", &joined),
        ("web", r#"{"kty": "oct", "k": "madeupWebKey"}"#),
        ("en/auth.json", r#"{"password": "Password"}"#),
        ("secrets.yaml", "key: password\nother:\n  key: username\n  token: secret"),
    ];
    let stored = [
        (".env-example", "sample of variables"),
        ("form.py", "ask for Password, password, username or secret"),
        ("tls.sh", "serve certs/server.key ${FORMER}"),
        ("pem.py", "starts(`-----BEGIN PRIVATE KEY-----`) and ends(`-----END PRIVATE KEY-----`)"),
        ("jwk.py", r#"if key["kty"]: use(key["d"])"#),
    ];
    let cluster = failing("cat .env* en/* *.* web >/dev/null");
    let bundle = bundle_of(&project(
        &[&private[..], &stored, &[("c.toml", &cluster), (".gitignore", "*.conf")]].concat(),
    ));
    assert!(!bundle.contains("madeup"), "{bundle}");
    for (name, text) in stored {
        assert!(bundle.contains(text), "{name} is missing from {bundle}");
    }
}

#[test]
fn a_line_of_a_log_is_masked_exactly() {
    let variables = "PASSWORD=changeme\nPASSWORD_DB=plainword\nSECRET_USER=otherword\nSECRET_NAME=madeupName9\n\
        AUTH_HEADER=\"Bearer madeupBearer9\"\nTOKEN_TTL=3600s\nJAVA_HOME=/usr/lib/jvm/java-17-openjdk-amd64\n\
        DATA_ROOT=/var/lib/postgres16\nTLS_KEY=certs/server.key\nAWS_KEY=/madeup/K7MDENG9bPx\n";
    // What is in angle brackets is masked.
    let lines = [
        "<plainword> <otherword> <madeupName9> <madeupBearer9> </madeup/K7MDENG9bPx> 3600s",
        r"mysql -p<changeme> p\x00\x0b<changeme>\x00 a%3A<changeme> unchangemeant",
        "/usr/lib/jvm/java-17-openjdk-amd64/bin/java /var/lib/postgres16/base certs/server.key",
        "authorization: <Bearer abc123>",
        "{ 'x-api-key': '<abc123>', authorization: '<Bearer abc123>', host: 'authorization:8080' }",
        "{'Authorization': '<Bearer abc123>', b'cookie': b'<a=b>'}",
        "curl -H 'X-Api-Key: <123456789>' http://api/x || exit 1",
        "curl -H 'X-Api-Key: $KEY' -H 'Authorization: Bearer ${TOKEN}' http://api/x?token=$TOKEN || exit 1",
        "redis://:$PASSWORD@db redis://:<$ecretWord9>@db 'Authorization: ' + token",
    ];
    let cluster =
        "faults = []\njudges.quiet.never = 'leak'\nclient.c = { files = ['.'], command = 'cat line' }";
    for line in lines {
        let printed = format!("leak {}\n", line.replace(['<', '>'], ""));
        let scratch = project(&[("c.toml", cluster), (".env", variables), ("line", &printed)]);
        let shown = line.split(['<', '>']).step_by(2).collect::<Vec<_>>().join("***");
        run(&scratch, CAMPAIGN).exits(1).prints(&format!("c-0 logged {:?}", format!("leak {shown}")));
    }
}

#[test]
fn the_remedy_for_a_refused_mount_can_be_pasted() {
    let compose = "
services:
  netbox: &a { image: a, volumes: ['/var/run/docker.sock:/opt/netbox/media'] }
  worker: *a
";
    let variables = "DB_USER=netbox\nDB_PASSWORD=netbox\nMEDIA_ROOT=/opt/netbox/media\nSECRET_KEY=media\n";
    let scratch =
        project(&[("c.toml", "compose = 'compose.yaml'"), ("compose.yaml", compose), (".env", variables)]);
    let ran = run(&scratch, CAMPAIGN).exits(2);
    ran.notes("[[omit]]").notes("service = 'netbox'").notes("\"/opt/netbox/media\"");
    assert!(!ran.err.contains("***"), "{}", ran.err);
}

#[test]
fn ignored_files_are_only_hashed_with_and_without_git() {
    let cluster = failing("cat *.conf sub/* >/dev/null");
    let scratch = project(&[
        ("c.toml", &cluster),
        (".gitignore", "\u{feff}*.conf\r\n!public.conf\r\n"),
        ("local.conf", "madeup one"),
        ("public.conf", "negated text"),
        ("sub/.gitignore", "/[a-c]ump"),
        ("sub/bump", "madeup two"),
        ("sub/code", "ordinary text"),
    ]);
    std::os::unix::fs::symlink("../local.conf", scratch.file("sub/link")).unwrap();
    let bundle = bundle_of(&scratch);
    assert!(!bundle.contains("madeup") && bundle.contains("negated text"), "{bundle}");

    let mut without_git = seedfast(&Vec::from_iter(CAMPAIGN.split(' ')));
    ended(without_git.env("PATH", "/nonexistent").current_dir(scratch.path()).output()).exits(1);
    let bundle = read_text(scratch.file(BUNDLE));
    assert!(!bundle.contains("madeup") && bundle.contains("ordinary text"), "{bundle}");
    assert!(bundle.contains("negated text"), "{bundle}");

    assert!(Command::new("git").args(["init", "-q", scratch.path()]).status().unwrap().success());
    assert!(Command::new("git").args(["-C", scratch.path(), "add", "."]).status().unwrap().success());
    fs::create_dir_all(scratch.file(".git/info")).unwrap();
    scratch.put(".git/info/exclude", "code\n");
    let bundle = bundle_of(&scratch);
    assert!(!bundle.contains("madeup") && !bundle.contains("ordinary text"), "{bundle}");
    drop(scratch);
    run(&elsewhere(&bundle), "replay b.repro").exits(2).notes("local.conf").notes("has only its hash");
}

#[test]
fn a_worktree_shares_what_it_tracks_and_does_not_ignore() {
    let cluster = failing("cat *.txt */*.txt >/dev/null");
    let scratch = project(&[("main/unused", "")]);
    let git = |line: &[&str]| {
        let mut git = Command::new("git");
        git.current_dir(scratch.file("main")).args(["-c", "user.name=a", "-c", "user.email=a@example.com"]);
        assert!(git.args(line).output().unwrap().status.success(), "{line:?}");
    };
    git(&["init"]);
    git(&["commit", "--allow-empty", "--no-gpg-sign", "-m", "a"]);
    git(&["worktree", "add", "../linked"]);
    for (name, text) in [
        ("linked/c.toml", &*cluster),
        ("linked/.gitignore", "{{name}}/\nclosed/\n!closed/a.txt\n*.{txt,md}\n"),
        ("linked/{{name}}/a.txt", "madeup four"),
        ("linked/closed/a.txt", "madeup five"),
        ("linked/plain.txt", "ordinary text"),
    ] {
        fs::create_dir_all(scratch.0.join(name).parent().unwrap()).unwrap();
        scratch.put(name, text);
    }
    git(&["-C", "../linked", "add", "--force", "."]);
    scratch.put("linked/untracked.txt", "madeup six");
    run(&scratch, &CAMPAIGN.replace("c.toml", "linked/c.toml")).exits(1);
    let bundle = read_text(scratch.file(BUNDLE));
    assert!(!bundle.contains("madeup") && bundle.contains("ordinary text"), "{bundle}");
}

#[test]
fn keys_and_credentials_are_hashed_and_masked_although_the_run_prints_them() {
    let cluster = failing("echo leak $(cat keys/* .npmrc .netrc)") + "[judges]\nquiet.never = 'leak'\n";
    let armoured =
        |kind: &str| format!("-----BEGIN {kind}-----\nmadeup{}Key\n-----END {kind}-----\n", kind.len());
    let account = format!("{{\"id\": {:?}}}", armoured("PRIVATE KEY"));
    let scratch = project(&[
        ("c.toml", &cluster),
        ("keys/a", &armoured("OPENSSH PRIVATE KEY")),
        ("keys/b", &armoured("PGP PRIVATE KEY BLOCK")),
        ("keys/c", &account),
        ("keys/d", "PuTTY-User-Key-File-3: ssh-ed25519\nPrivate-Lines: 1\nmadeupPutty\n"),
        (".npmrc", "//registry.example/:_authToken=madeupNpm\n"),
        (".netrc", "machine db login app password madeupNetrc\n"),
    ]);
    let ran = run(&scratch, &format!("{CAMPAIGN} --junit seedfast-failures/j.xml")).exits(1);
    let files =
        fs::read_dir(scratch.file("seedfast-failures")).unwrap().map(|file| read_text(file.unwrap().path()));
    for text in files.chain([ran.out, ran.err]) {
        assert!(!text.contains("madeup"), "{text}");
    }
}

#[test]
fn secrets_that_no_active_service_uses_are_only_hashed() {
    let compose = "
include: [more/compose.yaml]
services:
  a: &a { image: a, command: sleep 99 }
  b: *a
  admin: { <<: *a, profiles: [admin], env_file: admin.conf, secrets: [root] }
secrets: { root: { file: root.txt } }
";
    let cluster = format!(
        "{CLUSTER}[test.t]\nfiles = ['admin.conf', 'root.txt', 'link']\ncommand = 'cat link root.txt; false'"
    );
    let scratch = project(&[
        ("c.toml", &cluster),
        ("compose.yaml", compose),
        ("admin.conf", "GREETING=madeup\n"),
        ("more/compose.yaml", "secrets: { unused: { file: value } }"),
        ("root.txt", "madeupRoot\n"),
        ("more/value", "madeupValue\n"),
    ]);
    std::os::unix::fs::symlink("more/value", scratch.file("link")).unwrap();
    let bundle = bundle_of(&scratch);
    assert!(!bundle.contains("madeup") && bundle.contains("profiles: [admin]"), "{bundle}");
}

#[test]
fn masking_spares_names_and_ordinary_values() {
    let variables = "DB=orders\nVERSION=13-alpine\nPASSWORD=postgres\n";
    let compose = "services: { postgres: { image: 'postgres:${VERSION}' } }";
    let scratch =
        project(&[("c.toml", "compose = 'compose.yaml'"), ("compose.yaml", compose), (".env", variables)]);
    let ran = run(&scratch, CAMPAIGN).exits(2);
    assert!(ran.err.contains("postgres:13-alpine") && !ran.err.contains("***"), "{}", ran.err);

    let cluster = "faults = []\njudges.quiet.never = 'leak'\n[client.postgres]\nfiles = ['.env']\n\
        command = '. ./.env; echo leak $DB $PASSWORD \"http://app:${DB}x@api/a?page=2&access_token=${DB}y\"'";
    let ran = run(&project(&[("c.toml", cluster), (".env", variables)]), CAMPAIGN).exits(1);
    ran.prints("postgres-0 logged \"leak orders *** http://app:***@api/a?page=2&access_token=***\"");
}

#[test]
fn a_story_masks_tokens_in_headers_and_queries() {
    let server = "import socket\nlistener = socket.create_server(('', 80))\nwhile True:\n    \
        peer = listener.accept()[0]\n    peer.recv(999)\n    peer.sendall(b'HTTP/1.1 500 No\\r\\n\\r\\n')\n    peer.close()\n";
    let test = "import socket\npeer = socket.create_connection(('s-0', 80))\n\
        peer.sendall(b'GET /?key=a&api_key=madeupQuery HTTP/1.1\\r\\nX-Access-Token: madeupHeader\\r\\n\
        X-Fencing-Token: 33\\r\\nX-Auth-Code: 7\\r\\nX-Api-Key: 123456789\\r\\nAuthentication-Info: a\\r\\n\\r\\n')\npeer.recv(99)\nraise SystemExit(1)\n";
    let cluster = "faults = []\nserver.s = { command = 'python3 -S s.py', files = ['.'], ready.port = 80 }\n\
        test.t = { command = 'python3 -S t.py', files = ['.'] }";
    let ran = run(&project(&[("c.toml", cluster), ("s.py", server), ("t.py", test)]), CAMPAIGN).exits(1);
    ran.prints("GET /?key=a&api_key=*** [X-Access-Token: ***] [X-Fencing-Token: 33]");
    ran.prints("[X-Auth-Code: ***] [X-Api-Key: ***] [Authentication-Info: ***]");
}

/// Asserts how a report shows each line, given the contents of `.env`.
fn assert_masks(variables: &[u8], lines: &[(&str, &str)]) {
    let cluster =
        "faults = []\njudges.quiet.never = 'leak'\nclient.c = { files = ['.'], command = 'cat line' }";
    for (printed, shown) in lines {
        let scratch = project(&[("c.toml", cluster), ("line", &format!("leak {printed}\n"))]);
        scratch.put(".env", variables);
        run(&scratch, CAMPAIGN).exits(1).prints(&format!("c-0 logged \"leak {shown}\""));
    }
}

#[test]
fn a_value_is_masked_as_any_dialect_of_dotenv_reads_it() {
    let variables = b"# caf\xe9\nN=42\nA_KEY=k9$tail\nB_KEY=\"b!${N}$rest\" # why\nC_KEY=cut!#more\nD_KEY=old!\nD_KEY=new!\n\
        E_KEY=`tick!`\ndeclare -x F_KEY='it'\\''s!'\nG_KEY=a\\&b$$c\nH_KEY=x${!y\nI_KEY='open!\nJ_KEY=gr\xfcn!\n\
        URL=redis://:u$rl!@db";
    assert_masks(
        variables,
        &[
            ("k9$tail b!${N}$rest b!42$rest b!42 why", "*** *** *** *** why"),
            ("cut! cut!#more old! new! tick! it's!", "*** *** *** *** *** ***"),
            (r"a\&b$$c a&b$c x${!y open! grün! u$rl!", "*** *** *** *** *** ***"),
        ],
    );
}

#[test]
fn an_escaped_or_encoded_password_is_masked() {
    assert_masks(
        b"A_KEY=Admin\nB_KEY=test_password",
        &[(
            "a%253AAdmin -PAdmin test_password_reset TestAdmin",
            "a%253A*** -P*** test_password_reset TestAdmin",
        )],
    );
    assert_masks(
        "PASSWORD='p&ss/wö rd'\nURL=redis://:at%40sign@db".as_bytes(),
        &[
            (
                r"p%26ss%2fw%C3%B6+rd p%26ss/w%C3%B6%20rd p\u0026ss\/w\u00f6 rd p&amp;ss/w&#246; rd",
                "*** *** *** ***",
            ),
            ("at@sign 6174407369676e YXRAc2lnbg== dTphdEBzaWdu", "*** *** ***g== dTp***"),
        ],
    );
}

#[test]
fn a_secret_parameter_is_in_no_output_and_is_passed_again() {
    let cluster = "faults = []\nparameters = { api_token = '', db = '', auth = '' }\njudges.quiet.never = 'leak'\n\
        client.c.command = 'echo leak api_token={api_token} {db} {auth}'";
    let scratch = project(&[("c.toml", cluster)]);
    let secrets = "--set api_token=madeupTok3n --set=db=redis://:madeup,/2@db";
    for flag in ["--verbose", "--json"] {
        let reports = "--annotate --junit seedfast-failures/j --html seedfast-failures/h";
        let ran = run(&scratch, &format!("{CAMPAIGN} {secrets} --set auth=trust {reports} {flag}")).exits(1);
        ran.prints("${API_TOKEN:?}").prints("--set auth=trust");
        let files = fs::read_dir(scratch.file("seedfast-failures"))
            .unwrap()
            .map(|file| read_text(file.unwrap().path()));
        for text in files.chain([ran.out, ran.err]) {
            assert!(!text.contains("madeup") && !text.contains("=VALUE"), "{text}");
        }
    }
    run(&scratch, &format!("replay {BUNDLE}")).exits(2).notes("add --set api_token=VALUE --set db=VALUE");
    run(&scratch, &format!("merge seedfast-failures {secrets}"))
        .exits(1)
        .prints("c-0.repro --set api_token=");
    let replay = format!("replay {BUNDLE} {secrets}");
    let ran = run(&scratch, &replay).exits(1);
    assert!(
        ran.out.contains("recorded the same trace") && !ran.err.contains("warning"),
        "{}{}",
        ran.out,
        ran.err
    );
    run(&scratch, &replay.replace("Tok3n", "Other")).notes("--set api_token");
}

#[test]
fn a_plain_password_damages_no_name_and_no_known_line() {
    let cluster =
        failing("echo 'AssertionError: test_pay in pay.test.js' >&2").replace("test.t", "test.test");
    let scratch = project(&[("c.toml", &cluster), (".env", "DB_PASSWORD=test")]);
    let ran = run(&scratch, CAMPAIGN).exits(1);
    let line = ran.out.lines().find_map(|line| line.strip_prefix("  if known")).unwrap();
    assert!(line.contains("test_pay in pay.test.js") && !ran.out.contains("***"), "{}", ran.out);
    scratch.put(
        "named.repro",
        read_text(scratch.file(BUNDLE)).replace("[plan.settings]", "[plan.settings]\n'test:a:b' = 1"),
    );
    run(&scratch, "keep named.repro").exits(0);
    fs::remove_dir_all(scratch.file("seedfast-regressions")).unwrap();
    scratch.put("c.toml", format!("allow_warnings = 'mostly-known'\n{cluster}[known]\n{line}"));
    run(&scratch, CAMPAIGN).exits(0);
}

#[test]
fn caches_and_reports_reach_no_node() {
    for files in ["src", ".", "src/**"] {
        let cluster = format!("faults = []\ntest.t = {{ files = ['{files}'], command = 'ls -aR src' }}");
        let scratch = project(&[("c.toml", &cluster), ("src/a.py", "")]);
        let line = "run c.toml --seeds 0..1 -j1 --json --out src/out --junit src/j.xml --html src/r.html";
        let hash = || run(&scratch, line).exits(0).json()["trace_hash_sum"].as_str().unwrap().to_owned();
        let clean = hash();
        for name in ["src/__pycache__/a.pyc", "src/.pytest_cache/CACHEDIR.TAG", "src/.a.py.swp"] {
            fs::create_dir_all(scratch.file(name.rsplit_once('/').unwrap().0)).unwrap();
            scratch.put(name, "left behind");
        }
        assert_eq!(hash(), clean, "{files}");
        scratch.put("src/b.xml", "");
        assert_ne!(hash(), clean, "{files}");
    }
}

#[test]
fn a_named_directory_and_a_pattern_for_backups_include_them() {
    for (files, code) in [("data", 0), ("data/*~", 0), (".", 1)] {
        let cluster = format!("faults = []\ntest.t = {{ files = ['{files}'], command = 'cat data/a~' }}");
        let scratch = project(&[("c.toml", &cluster), ("data/a~", "")]);
        run(&scratch, "run c.toml --seeds 0..1 -j1 --no-shrink").exits(code);
    }
}
