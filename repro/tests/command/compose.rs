//! Compose files, and projects without images, with the shell as every program.

use crate::binary::{ended, seedfast};
use crate::fakes::{Ran, Scratch, read_text};
use seedfast_testkit::pins::assert_replay_pinned;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;

const LOGS: &str = "replay c.toml 0 --verbose --kind log";
/// The services `a` and `b` get an almost empty image, in which they see the programs of the machine.
pub(crate) const CLUSTER: &str = r#"compose = "compose.yaml"
faults = []
machine_paths = ["/usr", "/bin", "/lib", "/lib64"]
server.a.image = "image"
server.b.image = "image"
"#;

pub(crate) fn project(files: &[(&str, &str)]) -> Scratch {
    let scratch = Scratch::new("compose");
    for (path, text) in [("c.toml", CLUSTER), ("image/data/old", "")].iter().chain(files) {
        fs::create_dir_all(scratch.0.join(path).parent().unwrap()).unwrap();
        let path = scratch.put(path, text.replace("PROJECT", scratch.path()));
        fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }
    scratch
}

pub(crate) fn run(scratch: &Scratch, line: &str) -> Ran {
    let cache = Scratch::new("compose-cache");
    let mut command = seedfast(&Vec::from_iter(line.split(' ')));
    command
        .env("SEEDFAST_IMAGE_TOOLS", "")
        .env("XDG_CACHE_HOME", cache.path())
        .env("XDG_STATE_HOME", cache.path())
        .env("OF_SHELL", "shell-value-4f9a1c7e");
    ended(command.current_dir(scratch.path()).output())
}

#[test]
fn services_start_in_order_with_their_names_and_mounts() {
    let compose = r#"name: shop
services:
  a:
    image: a
    command: [sh, -c, 'sleep 3; echo "a is $$(uname -n) {host}" /data/*; : >/up; sleep 99']
    hostname: Primary
    volumes: [./absent:/data]
    healthcheck: { test: test -e /up, interval: 2s }
    networks: { default: { aliases: [db.internal] } }
    ports: ["80:80"]
  b:
    build: .
    command: ./b.sh
    working_dir: /app
    environment: { ONE: 1, TWO: 2 }
    volumes: [./src:/app, /data]
    configs: [greeting]
    extra_hosts: [far=192.0.2.1]
    depends_on: { a: { condition: service_healthy } }
    deploy: { replicas: 2 }
configs:
  greeting: { content: hello }
"#;
    let script = "#!/bin/sh\necho $HOSTNAME $ONE $TWO $(cat /greeting /more) /data/* \
        $(for name in a db.internal primary shop-b-2 far; do set -- $(getent hosts $name); echo $1; done)";
    let cluster = format!("{CLUSTER}server.b.env.TWO = 'two'\nserver.b.files.'/more' = '!'");
    let ran = run(&project(&[("compose.yaml", compose), ("src/b.sh", script), ("c.toml", &cluster)]), LOGS)
        .exits(0);
    ran.notes("simulation: ports").notes("shared volumes: src").prints("a is Primary {host} /data/*");
    ran.prints("b-1 1 two hello! /data/old 10.0.0.1 10.0.0.1 10.0.0.1 10.0.0.3 192.0.2.1");
    assert!(ran.out.find("a is") < ran.out.find("hello!"));
}

#[test]
fn what_nodes_cannot_have_is_refused_with_its_line() {
    let compose = |line: &str| {
        format!(
            "volumes: {{ data: }}\nservices:\n  a: &a\n    image: a\n    command: sleep 9\n    {line}\n  b: *a\n"
        )
    };
    for (line, expected) in [
        ("volumes: [./agent.sock:/agent.sock:ro]", "cannot reach"),
        ("privileged: true", "keys = [\"privileged\"]"),
        ("stop_signal: SIGNONE", "needs a signal"),
    ] {
        run(&project(&[("compose.yaml", &compose(line))]), LOGS)
            .exits(2)
            .notes("compose.yaml, line 6: ")
            .notes(expected);
    }
    let cluster = CLUSTER.replace("\"compose.yaml\"", "{ file = 'compose.yaml', ignore = ['privileged'] }")
        + "server.a.mounts.'/data' = 'volume'";
    let both = compose("volumes: [data:/data]\n    privileged: true");
    run(&project(&[("compose.yaml", &both), ("c.toml", &cluster)]), LOGS).exits(0);
}

#[test]
fn one_message_has_all_problems_and_the_tables_that_remove_them() {
    let compose = r#"
services:
  a:
    image: a
    command: sleep 99
    privileged: true
    env_file: absent.env
    volumes: [./agent.sock:/agent.sock, './b.sock:/é "x"', remote:/r, { type: bind, source: absent, target: /b }]
  b:
    image: b
    command: sleep 99
    volumes_from: ["container:outside"]
    volumes: [{ type: image, source: i, target: /i }]
    secrets: [external, absent]
volumes: { remote: { driver_opts: { type: nfs, device: ":/export" } } }
secrets: { external: { external: true }, absent: { file: absent.txt } }
"#;
    let scratch = project(&[("compose.yaml", compose)]);
    let ran = run(&scratch, LOGS).exits(2);
    ran.notes("has 10 problems").notes("line 6: `a` has a `privileged`");
    let (_, tables) = ran.err.split_once("end of c.toml:").unwrap();
    scratch.put("c.toml", format!("{CLUSTER}{tables}"));
    run(&scratch, LOGS).exits(0);

    scratch.put("c.toml", "compose = 'compose.yaml'");
    scratch
        .put("compose.yaml", "services:\n a:\n  image: one\n  usr: u\n  user: ${U:?}\n b:\n  image: two\n");
    let ran = run(&scratch, LOGS).exits(2);
    ran.notes("has 4 problems").notes("`usr`").notes("U has no value").notes("`one`").notes("`two`");
    assert!(!ran.err.contains("[[omit]]"));
}

#[test]
fn one_message_also_has_what_the_images_lack() {
    let compose = "services:
      a: { image: a, command: sleep 99, user: absent, privileged: true }
      b: { image: b, command: sleep 99, depends_on: [a], healthcheck: { test: [CMD, no-curl] } }";
    let ran = run(&project(&[("compose.yaml", compose)]), LOGS).exits(2);
    ran.notes("has 3 problems").notes("user `absent`").notes("`no-curl`").notes("ready = false");
}

#[test]
fn a_bundle_has_no_secret_and_replays_beside_the_secrets() {
    let compose = "
services:
  a: { image: a, command: sleep 99 }
  b:
    image: b
    command: [sh, -c, 'sleep 11; echo leak $ONE $$TWO $OF_SHELL $$(cat /run/secrets/key)']
    env_file: variables
    secrets: [key]
secrets: { key: { file: key.txt } }
";
    let secrets = [
        (".env", "ONE=dot-value-7c1e9a4f"),
        ("variables", "TWO=file-value-9a4f7c1e"),
        ("key.txt", "key\"-value\n"),
    ];
    let cluster = format!("{CLUSTER}judges.quiet.never = 'leak'\nserver.a.files = ['.env', '*.txt']");
    let first = project(&[&secrets[..], &[("compose.yaml", compose), ("c.toml", &cluster)]].concat());
    run(&first, LOGS).exits(1).prints("log         leak *** *** *** ***");
    run(&first, "run c.toml --seeds 0..1 --jobs 1 --no-shrink --out seedfast-failures").exits(1);
    let bundle = read_text(first.file("seedfast-failures/c-0.repro"));
    assert!(bundle.contains("leak *** *** *** ***"), "{bundle}");
    assert!(!bundle.contains("-value") && !bundle.contains("\nhead = "), "{bundle}");
    assert!(!read_text(first.file("seedfast-failures/campaign.json")).contains("-value"));

    let second = project(&secrets);
    second.put("b.repro", bundle);
    fs::remove_dir_all(second.file("image")).unwrap();
    fs::rename(first.file("image"), second.file("image")).unwrap();
    run(&second, "replay b.repro").exits(1).prints("recorded the same trace");
    fs::remove_file(second.file("key.txt")).unwrap();
    run(&second, "replay b.repro").exits(2).notes("key.txt");
}

#[test]
fn no_report_has_a_secret_or_a_piece_of_one() {
    let cluster = r#"faults = []
        judges.quiet.never = "leak"
        [client.postgres]
        files = [".env"]
        command = """. ./.env; echo $TOKEN >$ANTITHESIS_SDK_LOCAL_OUTPUT; printf 'leak %s %05000d\\n' "${DSN#*word=} $TOKEN" 0""""#;
    let variables =
        format!("PASSWORD=postgres\nDSN='user=a password=<sesame>'\nTOKEN={}", "sesame".repeat(900));
    let scratch = project(&[("c.toml", cluster), (".env", &variables)]);
    let campaign = "run c.toml --seeds 0..1 --jobs 1 --no-shrink --out o --annotate --junit o/j --html o/h";
    for flag in ["--verbose", "--json"] {
        let ran = run(&scratch, &format!("{campaign} {flag}")).exits(1);
        ran.prints("postgres-0 logged").prints("leak *** ***");
        let files = fs::read_dir(scratch.file("o")).unwrap().map(|file| read_text(file.unwrap().path()));
        for text in files.chain([ran.out, ran.err]) {
            assert!(!text.contains("sesame"), "{text}");
        }
    }
}

#[test]
fn what_is_read_only_cannot_be_changed() {
    let compose = "
services:
  a: &a
    image: a
    command: sh /src/try
    volumes: [./src:/src:ro, /src/own]
    secrets: [key]
  b: { <<: *a, read_only: true, tmpfs: /t, networks: [apart] }
secrets: { key: { file: key } }
networks: { apart: }
";
    let script = "echo $HOSTNAME may $(for try in 'tee /src/try' 'rm /src/try' 'chmod 0 /src' 'mkdir /src/d/e' 'test -w /src' \
        'mv /src /s' 'ln /src/try /l' 'tee /run/secrets/key' 'tee /data/old' 'tee /src/own/f /dev/shm/f' 'tee /t/f'
        do $try </dev/null && echo $try; done).";
    let scratch = project(&[("compose.yaml", compose), ("src/try", script), ("src/d/f", ""), ("key", "")]);
    let ran = run(&scratch, LOGS).exits(0);
    ran.prints("a-0 may tee /data/old tee /src/own/f /dev/shm/f.").prints("Read-only file system");
    ran.prints("b-0 may tee /src/own/f /dev/shm/f tee /t/f.").notes("all services reach each other");
}

#[test]
fn a_stored_bundle_has_the_project_s_name_its_mounts_and_its_patterns() {
    let scratch = project(&[("absent/later", ""), ("later.txt", "")]);
    scratch.put("b.repro", include_str!("../campaigns/compose.repro"));
    let replay = run(&scratch, "replay b.repro").exits(1);
    replay.prints("found shop /data/* first.txt\"");
    assert_replay_pinned("campaigns/compose.repro", &replay.out);
}

#[test]
fn a_project_brings_its_files_and_environments() {
    let scratch = project(&[
        ("app/.venv/pyvenv.cfg", ""),
        ("app/.venv/bin/python", "#!/bin/sh\nexec cat PROJECT/editable/module"),
        ("app/.venv/bin/tool", "#!PROJECT/app/.venv/bin/python\n"),
        ("app/.venv/lib/python3/site-packages/own.pth", "PROJECT/editable\n"),
        ("editable/module", "imported\n"),
        ("conda/conda-meta/history", "of conda\n"),
        ("conda/bin/tool", "#!/bin/sh\ncat PROJECT/conda/conda-meta/history"),
        ("app/node_modules/.bin/lint", "#!/bin/sh\necho linted"),
        ("app/.git/HEAD", ""),
        ("app/a.js", ""),
        ("app/src/deep/b.js", ""),
        ("app/src/c.txt", ""),
    ]);
    for (keys, expected) in [
        ("client.c.command = '.venv/bin/tool'", "imported"),
        ("client.c.command = '../conda/bin/tool'", "of conda"),
        ("machine_paths = ['../conda']\nclient.c.command = 'tool'", "of conda"),
        ("client.c = { command = 'tool', env.PATH = '.venv/bin:$PATH' }", "imported"),
        (
            "client.c = { command = 'echo $(lint) *.* src/* src/*/*', files = '**/*.js' }",
            "linted a.js src/deep src/deep/b.js",
        ),
        ("client.c = { command = 'echo $(tool) .[a-z]* s*', files = ['.'] }", "imported .venv src"),
    ] {
        scratch.put("app/c.toml", format!("faults = []\njudges.seen.never = '{expected}'\n{keys}"));
        run(&scratch, "run app/c.toml --seeds 0..1 --jobs 1 --no-shrink --out app/saved")
            .exits(1)
            .prints(expected);
    }
    scratch.put("app/later", "");
    fs::remove_dir_all(scratch.file("app/src")).unwrap();
    run(&scratch, "replay app/saved/c-0.repro").exits(1).prints("recorded the same trace");
    scratch.put("c.toml", "client.c = { command = 'true', files = ['*.py'] }");
    run(&scratch, LOGS).exits(2).notes("matches *.py");
}
