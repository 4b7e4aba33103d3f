//! Which files stay on this machine, and the modes and links of what commands write. Each secret begins with `madeup`.

use crate::binary::{ended, seedfast};
use crate::compose::{project, run};
use crate::fakes::{Ran, Scratch, read_text};
use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

const CAMPAIGN: &str = "run c.toml --seeds 0..1 --jobs 1 --no-shrink --out seedfast-failures";
const BUNDLE: &str = "seedfast-failures/c-0.repro";
const TOKEN: &str = "madeup4eC39HqLyjWD";

fn failing(script: &str) -> String {
    format!("faults = []\n[test.t]\nfiles = ['.']\ncommand = '''{script}; false'''\n")
}

/// Runs a command on the machine whose local copies are in `state`.
fn run_on(state: &Scratch, scratch: &Scratch, line: &str) -> Ran {
    let mut command = seedfast(&Vec::from_iter(line.split(' ')));
    ended(command.env("XDG_STATE_HOME", state.path()).current_dir(scratch.path()).output())
}

fn git(scratch: &Scratch, line: &str) {
    let output = Command::new("git").args(line.split(' ')).current_dir(scratch.path()).output().unwrap();
    assert!(output.status.success(), "{output:?}");
}

fn set_mode(path: impl AsRef<Path>, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).unwrap();
}

fn mode_of(path: impl AsRef<Path>) -> u32 {
    path.as_ref().metadata().unwrap().mode() & 0o777
}

fn files_below(directory: &Path) -> Vec<PathBuf> {
    let paths = directory.read_dir().unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

/// Asserts that no secret is in the output of a command, or in the directory that CI uploads.
#[track_caller]
fn assert_no_secret(scratch: &Scratch, ran: Ran) {
    let files = files_below(&scratch.0.join("seedfast-failures")).into_iter().map(read_text);
    for text in files.chain([ran.out, ran.err]) {
        assert!(!text.contains("madeup"), "{text}");
    }
}

fn digits_of(bundle: &str, path: &str) -> usize {
    bundle.parse::<toml::Table>().unwrap()["inputs"]["sources"][path].as_str().unwrap().len()
}

#[test]
fn a_file_that_others_may_not_read_is_hashed_and_masked() {
    let scratch = project(&[
        ("c.toml", &failing("cat admins plain; cat closed/notes >/dev/null")),
        ("admins", "madeup1First\nmadeup2Second\n"),
        ("closed/notes", "madeup text"),
        ("plain", "ordinary text\n"),
    ]);
    set_mode(scratch.file("admins"), 0o640);
    set_mode(scratch.file("closed"), 0o700);
    set_mode(scratch.path(), 0o700);
    assert_no_secret(&scratch, run(&scratch, CAMPAIGN).exits(1));
    let bundle = read_text(scratch.file(BUNDLE));
    let digits = ["./admins", "./closed/notes", "./plain"].map(|path| digits_of(&bundle, path));
    assert_eq!(digits, [3, 3, 32]);
}

#[test]
fn only_what_a_repository_tracks_and_does_not_ignore_is_stored() {
    let scratch = project(&[
        ("c.toml", &failing("cat *.txt >/dev/null")),
        (".gitignore", "forced.txt"),
        ("forced.txt", "madeup one"),
        ("untracked.txt", "madeup two"),
        ("trackéd.txt", "ordinary text"),
    ]);
    git(&scratch, "init");
    git(&scratch, "add --force c.toml forced.txt trackéd.txt");
    assert_no_secret(&scratch, run(&scratch, CAMPAIGN).exits(1));
    let bundle = read_text(scratch.file(BUNDLE));
    assert!(bundle.contains("ordinary text") && digits_of(&bundle, "./untracked.txt") == 3, "{bundle}");

    let mut without_git = seedfast(&Vec::from_iter(CAMPAIGN.split(' ')));
    ended(without_git.env("PATH", "/nonexistent").current_dir(scratch.path()).output()).exits(1);
    assert!(!read_text(scratch.file(BUNDLE)).contains("ordinary text"));
}

#[test]
fn a_local_copy_replays_a_private_file_after_an_edit() {
    let cluster = "faults = []\ntest.t = { files = ['local.sh'], command = 'sh local.sh' }";
    let scratch = project(&[("c.toml", cluster), ("local.sh", "password=madeupOld7\necho $password\nfalse")]);
    git(&scratch, "init");
    let state = Scratch::new("state");
    run_on(&state, &scratch, CAMPAIGN).exits(1);
    let modes: Vec<_> = files_below(&state.0).iter().map(mode_of).collect();
    assert_eq!((modes, mode_of(state.file("seedfast/private"))), (vec![0o600; 2], 0o700));

    scratch.put("local.sh", "echo repaired");
    let replay = format!("replay {BUNDLE} --verbose");
    let ran = run_on(&state, &scratch, &replay).exits(1);
    ran.prints("recorded the same trace").notes("copy of local.sh");
    assert_no_secret(&scratch, ran);
    // The jobs divide the time for the further seeds that the verdict does not need.
    run_on(&state, &scratch, &format!("fixed {BUNDLE} -j8")).exits(0);

    fs::remove_file(scratch.file("local.sh")).unwrap();
    let shrink = format!("shrink {BUNDLE} -j1 --out seedfast-failures/small.repro");
    assert_no_secret(&scratch, run_on(&state, &scratch, &shrink).exits(0));
    run_on(&Scratch::new("other"), &scratch, &replay).exits(2).notes("local.sh").notes("has only its hash");
}

#[test]
fn a_secret_of_env_is_in_no_output_and_options_stay_readable() {
    let variables = format!(
        "env = {{ API_TOKEN = 'madeupword', HOOK = 'https://h/{TOKEN}', DB = 'redis://:madeup-pw@db', \
         MAX_KEYS = 1000, JAVA_OPTS = '-XX:+UseSerialGC' }}"
    );
    let cluster = failing("echo $API_TOKEN $HOOK $DB $MAX_KEYS $JAVA_OPTS") + &variables;
    let (scratch, state) = (project(&[("c.toml", &cluster)]), Scratch::new("state"));
    let reports = "--junit seedfast-failures/j.xml --html seedfast-failures/r.html";
    for (line, code) in [
        (format!("{CAMPAIGN} {reports} --json"), 1),
        (format!("show {BUNDLE} --out seedfast-failures/s.html"), 0),
        (format!("why {BUNDLE} -j1 --out seedfast-failures/w.html"), 0),
        (format!("keep {BUNDLE}"), 0),
    ] {
        assert_no_secret(&scratch, run_on(&state, &scratch, &line).exits(code));
    }
    assert_eq!(digits_of(&read_text(scratch.file(BUNDLE)), "c.toml"), 3);
    scratch.put("c.toml", failing("true"));
    let ran = run_on(&state, &scratch, &format!("replay {BUNDLE} --verbose")).exits(1);
    ran.prints("log         *** https://h/*** redis://:***@db 1000 -XX:+UseSerialGC");
    assert_no_secret(&scratch, ran);
}

/// Returns the bundle of a test that prints one variable.
fn bundle_with_variable(name: &str, value: &str) -> String {
    let cluster = failing(&format!("echo got ${name}")) + &format!("env.{name} = '{value}'");
    let scratch = project(&[("c.toml", &cluster)]);
    run(&scratch, CAMPAIGN).exits(1);
    read_text(scratch.file(BUNDLE))
}

#[test]
fn a_plain_value_of_env_under_the_name_of_a_secret_is_masked() {
    for (name, value) in [
        ("SIGNING_KEY", "madeupword"),
        ("DB_AUTH", "made_up"),
        ("SMTP_TOKEN", "12345678"),
        ("SALT", "madeupsalt"),
        ("KEY", "madeupkey"),
        ("HOOK", "madeupAbCdEfGhIjKlMnOpQrSt"),
    ] {
        let bundle = bundle_with_variable(name, value);
        assert!(bundle.contains("got ***") && !bundle.contains(value), "{bundle}");
    }
}

#[test]
fn an_ordinary_value_of_env_leaves_the_cluster_file_in_the_bundle() {
    for (name, value) in [
        ("COMMIT", "9f3a1c7e2b"),
        ("REQUEST_ID", "550e8400-e29b-41d4-a716-446655440000"),
        ("ACCESS_TOKEN_EXPIRE_MINUTES", "1440"),
        ("MAX_KEYS", "1000000"),
        ("PASSWORD_MIN", "1000"),
        ("AUTH", "disabled"),
        ("AUTH_ADDR", "login-0:8080"),
        ("TLS_KEY", "/etc/tls/server.key"),
        ("JAVA_OPTS", "-XX:+ExitOnOutOfMemoryError"),
    ] {
        let bundle = bundle_with_variable(name, value);
        assert!(bundle.contains(&format!("got {value}")) && digits_of(&bundle, "c.toml") == 32, "{bundle}");
    }
}

#[test]
fn what_a_program_prints_of_a_closed_file_is_masked_but_for_ordinary_settings() {
    let files = [
        ("admins", "# One for each line.\nmadeup-pw\nalice:madeuppw\nbob madeup2Xy9z\n"),
        ("db_pass", "madeup correct horse\n"),
        ("conf.py", "PASSWORD = \"madeupPy7x\"\npassword = request.form\n"),
        ("peers", "10.0.0.1 localhost\n10.0.0.2\nstore:5432\n/var/lib/store\n"),
    ];
    let scratch = project(&files);
    scratch.put("c.toml", failing("echo $(cat admins db_pass conf.py); echo $(cat peers)"));
    for (name, _) in files {
        set_mode(scratch.file(name), 0o600);
    }
    let ran = run(&scratch, &format!("{CAMPAIGN} --junit seedfast-failures/j.xml")).exits(1);
    ran.prints("*** alice:*** bob *** ***").prints("request.form");
    ran.prints("10.0.0.1 localhost 10.0.0.2 store:5432 /var/lib/store");
    assert_no_secret(&scratch, ran);
}

#[test]
fn the_commands_and_inline_files_of_a_private_cluster_file_are_masked() {
    let cluster = r#"faults = []
        [test.t]
        files = { "app.conf" = "password = madeupInline7\nport = 8080" }
        command = 'true --port 5432 --password madeupCmd7x; cat app.conf; false'"#;
    let scratch = project(&[("c.toml", cluster)]);
    set_mode(scratch.file("c.toml"), 0o600);
    let ran = run(&scratch, &format!("{CAMPAIGN} --junit seedfast-failures/j.xml")).exits(1);
    ran.prints("true --port 5432 --password ***; cat app.conf").prints("port = 8080");
    assert_no_secret(&scratch, ran);
}

#[test]
fn a_replaced_bundle_loses_what_has_become_private_and_still_replays() {
    let scratch = project(&[("c.toml", &failing("cat notes >/dev/null")), ("notes", "madeup text")]);
    let state = Scratch::new("state");
    run_on(&state, &scratch, CAMPAIGN).exits(1);
    assert!(read_text(scratch.file(BUNDLE)).contains("madeup"));
    set_mode(scratch.put("notes", "madeup again"), 0o600);
    set_mode(scratch.file(BUNDLE), 0o640);
    scratch.put("c.toml", failing("cat notes >/dev/null; exit 7"));
    assert_no_secret(&scratch, run_on(&state, &scratch, CAMPAIGN).exits(1));
    let [former] = &files_below(&scratch.0.join("seedfast-failures/replaced"))[..] else {
        panic!("one file")
    };
    assert_eq!(mode_of(former) & !0o640, 0);
    let ran = run_on(&state, &scratch, &format!("replay {}", former.display())).exits(1);
    ran.prints("recorded the same trace");
}

#[test]
fn a_secret_in_the_name_of_a_junit_test_is_in_no_plan() {
    let runner = r#"for name in "logs in with $API_TOKEN" "rejects $API_TOKEN"; do
        [ "${1:-$name}" = "$name" ] || continue
        case $name in logs*) result= ;; *) result='<failure message="no"/>' ;; esac
        echo "<testcase classname='Shop' name='$name'>$result</testcase>"
    done | { echo '<testsuite>'; cat; echo '</testsuite>'; } >r.xml"#;
    for (select, alias) in [("", "rejects *** #1"), ("select = ['{test}']", "logs in with *** #1")] {
        let cluster = format!(
            "faults = []\n[suite.s]\ncommand = 'sh runner'\nfiles = ['runner']\njunit = 'r.xml'\n\
             env.API_TOKEN = '{TOKEN}'\n{select}"
        );
        let scratch = project(&[("c.toml", &cluster), ("runner", runner)]);
        fs::create_dir(scratch.file("seedfast-failures")).unwrap();
        assert_no_secret(&scratch, run(&scratch, &format!("replay c.toml 0 --redact {BUNDLE}")).exits(0));
        let bundle = read_text(scratch.file(BUNDLE));
        assert!(bundle.contains(alias), "{bundle}");
        run(&scratch, &format!("replay {BUNDLE}")).exits(0).prints("1 passed test").prints("the same trace");

        // A campaign names the failing test in its warning, in its state and in its own JUnit report.
        let line = format!("{CAMPAIGN} --junit seedfast-failures/j.xml");
        assert_no_secret(&scratch, run(&scratch, &line).exits(1));
        assert!(read_text(scratch.file("seedfast-failures/j.xml")).contains("rejects ***"));
    }
}

#[test]
fn only_the_owner_may_read_an_export() {
    let scratch = project(&[("c.toml", &failing("echo text >written")), ("trace", "former"), ("target", "")]);
    symlink("target", scratch.file("pcap")).unwrap();
    run(&scratch, "replay c.toml 0 --trace trace --pcap pcap --history history --events events --files out")
        .exits(1);
    for name in ["trace", "target", "history", "events", "out/t-0/srv/written"] {
        assert_eq!(mode_of(scratch.file(name)), 0o600, "{name}");
    }
}

#[test]
fn a_report_keeps_links_and_modes() {
    let scratch = Scratch::new("links");
    set_mode(scratch.put("closed", ""), 0o600);
    symlink(scratch.put("target", "former ".repeat(999)), scratch.file("link")).unwrap();
    symlink("absent", scratch.file("dangling")).unwrap();
    fs::hard_link(scratch.put("twin", ""), scratch.file("hard")).unwrap();
    for (named, written) in
        [("closed", "closed"), ("link", "target"), ("dangling", "absent"), ("hard", "twin")]
    {
        run(&scratch, &format!("run toy --seeds 0..200 --junit {named}")).exits(0);
        let report = read_text(scratch.file(written));
        assert!(report.contains("name=\"holds\"") && !report.contains("former"), "{named}: {report}");
    }
    assert_eq!(mode_of(scratch.file("closed")), 0o600);
}

#[test]
fn a_report_follows_what_was_printed_to_a_redirected_stream() {
    let scratch = Scratch::new("stream");
    // It stands in for /dev/stdout, which a fault would replace for the whole machine.
    symlink("/proc/self/fd/1", scratch.file("link")).unwrap();
    let log = File::options().append(true).open(scratch.put("log", "earlier\n")).unwrap();
    let mut command = seedfast(&["run", "toy", "--seeds", "0..200", "--junit", "link"]);
    ended(command.current_dir(scratch.path()).stdout(log).output()).exits(0);
    let log = read_text(scratch.file("log"));
    assert!(log.starts_with("earlier\n") && log.contains("HELD") && log.contains("name=\"holds\""), "{log}");
    assert!(log.matches("<testsuites").count() == 1 && scratch.0.join("link").is_symlink(), "{log}");
}
