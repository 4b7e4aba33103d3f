//! Programs from container images. No test reaches a real container engine: `PATH` has only the test's own directory.

use crate::binary::{ended, seedfast};
use crate::fakes::{Ran, Scratch, read_text};
use crate::image_writer::{TarWriter, TestImage, filtered, zstd};
use serde_json::json;
use std::fs;
use std::process::{Command, Stdio};
use std::sync::LazyLock;

static SHELL: LazyLock<TarWriter> = LazyLock::new(|| tar().programs("sh"));
const REPLAY: &str = "replay c.toml 0 --verbose --kind log";

fn tar() -> TarWriter {
    TarWriter::default()
}

fn command(scratch: &Scratch, line: &str) -> Command {
    let mut command = seedfast(&Vec::from_iter(line.split(' ')));
    command.current_dir(scratch.path()).env("PATH", scratch.path()).env_remove("SEEDFAST_IMAGE_TOOLS");
    command.env("XDG_CACHE_HOME", scratch.file("cache")).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn run(scratch: &Scratch, line: &str) -> Ran {
    ended(command(scratch, line).output())
}

fn one_seed(scratch: &Scratch, text: &str) -> Ran {
    scratch.put("c.toml", format!("faults = []\n{text}"));
    run(scratch, REPLAY)
}

fn of_image(scratch: &Scratch, image: &str) -> Ran {
    one_seed(scratch, &format!("[test.t]\nimage = '{image}'"))
}

fn shell(scratch: &Scratch, line: &str) {
    ended(Command::new("sh").args(["-ec", line]).current_dir(scratch.path()).output()).exits(0);
}

fn running(script: &str) -> TestImage {
    TestImage::new(
        json!({"Cmd": ["sh", "main"], "Entrypoint": null}),
        &[SHELL.clone(), tar().file("main", script)],
    )
}

#[test]
fn a_container_keeps_its_process_id_and_only_its_shell_is_signalled() {
    let scratch = Scratch::new("image-shell");
    let script = "echo runs as $$; sleep 99; true";
    let layers = [tar().programs("sh sleep"), tar().file("main", script)];
    scratch.put(
        "i.tar",
        TestImage::new(json!({"Cmd": ["sh", "main"], "Entrypoint": null}), &layers).saved("i:1"),
    );
    let text = one_seed(
        &scratch,
        "server.s.image = 'i.tar'\nrules.r = { fault = 'terminate', on = 's', at = '0.5s' }",
    )
    .out;
    crate::lifecycle::assert_in_order(&text, &["runs as 1\n", "only the shell receives", "runs as 1\n"]);
}

#[test]
fn every_format_is_read() {
    let scratch = Scratch::new("image-formats");
    scratch.put("saved.tar", running("echo is 1").saved("docker.io/library/a:latest"));
    scratch.put("saved.tar.zst", zstd(&running("echo is 2").saved("localhost/b:2")));
    scratch.put("gzip.tar", running("echo is 3").oci("host:5000/c", |layer| filtered("gzip", layer)));
    scratch.put("zstd.tar", running("echo is 4").oci("v4", zstd));
    scratch.put("root.tar", SHELL.clone().data(&[0; 1_024]).0);
    shell(
        &scratch,
        "mkdir a layout tree; tar xf zstd.tar -C layout; tar xf root.tar -C tree; echo echo is 5 >tree/main",
    );
    let names = ["a", "b:2", "host:5000/c:latest", "layout:v4", "gzip.tar", "tree"];
    let tests =
        String::from_iter(names.iter().zip(0..).map(|(name, n)| format!("[test.t{n}]\nimage = '{name}'\n")));
    let text = format!("images = ['saved.tar', 'saved.tar.zst', 'gzip.tar']\n{tests}command = 'sh main'");
    let ran = one_seed(&scratch, &text).exits(0);
    (1..=5).for_each(|number| _ = ran.prints(&format!("is {number}\n")));
    assert_eq!(ran.err.matches("layer 1 of 2").count(), 1, "images share their layers");
    scratch.put("tree/main", "echo is 6");
    let ran = run(&scratch, REPLAY).exits(0);
    assert_eq!(
        ran.prints("is 6\n").notes("tree").err.lines().count(),
        1,
        "only what has changed is read again"
    );
}

#[test]
fn layers_and_mounts_form_one_writable_root() {
    let scratch = Scratch::new("image-layers");
    let secret = scratch.put("secret", "");
    let lower = ["d/gone", "d/kept", "o/old", "e/hidden", "t/hidden", "app/hidden", "app/modules/m"];
    let lower = lower.into_iter().fold(tar().programs("sh stat rm mv"), |tar, name| tar.file(name, "old\n"));
    let lower = lower
        .symlink("to-d", "/d")
        .symlink("was-link", "d")
        .hard_link("twin", "d/kept")
        .symlink("out", scratch.path());
    let upper =
        tar().file("o/new", "").file("o/.wh..wh..opq", "").file("d/.wh.gone", "").file("to-d/through", "");
    let upper = upper
        .header(b'5', "was-link/", "", [0o2750, 7, 8, 0])
        .file("was-link/.wh..wh..opq", "")
        .file("out/escaped", "");
    scratch.put("i.tar", TestImage::new(json!(null), &[lower, upper]).saved("i"));
    shell(&scratch, "mkdir src; echo mine >src/own");
    let text = format!(
        r#"[test.t]
        image = "i.tar"
        mounts = {{ "/app/modules" = "volume", "/app" = {{ from = "src" }}, "/t" = "tmpfs" }}
        files = {{ "/to-d/put" = "" }}
        command = '''set -e
        echo d/* o/* t/* app/* app/modules/* out/*; stat -c '%a %u:%g %Y' was-link; stat -c '%h names' twin
        test ! -e {secret}; test ! -e /usr/bin/env; test -s /etc/hosts
        echo new >>twin; rm twin; {{ read a; read b; }} <d/kept; echo $a $b; test ! -e twin
        rm -d e || mv e f; echo e/* f/* >/proc/1/fd/1
        echo changed >app/own'''"#
    );
    let ran = one_seed(&scratch, &text).exits(0);
    ran.prints("d/kept d/put d/through o/new t/* app/modules app/own app/modules/m out/escaped\n");
    ran.prints("2750 7:8 1234").prints("2 names").prints("old new").prints("e/* f/hidden");
    assert_eq!(read_text(scratch.file("src/own")), "mine\n");
    assert!(!scratch.0.join("escaped").exists());
}

#[test]
fn the_configuration_applies_unless_the_program_has_its_own() {
    let scratch = Scratch::new("image-config");
    let files = tar()
        .programs("sh id")
        .file("etc/passwd", "db:x:7:8::/db:/bin/sh\n")
        .file("etc/group", "more:x:9:web,db\n");
    let files = files.file("opt/enter", "#!/bin/sh\necho $HOSTNAME $(id -u) $(id -G) $HOME $PWD $A [$*]");
    let config = json!({
        "User": "db", "Env": ["PATH=/opt:/bin", "A=b=c"], "WorkingDir": "/new", "Entrypoint": ["enter", "first"], "Cmd": ["{host}"],
    });
    scratch.put("i.tar", TestImage::new(config, &[files]).saved("i"));
    let text = "[test]
        a = { image = 'i.tar' }
        b = { image = 'i.tar', command = '--dir=/{host}', user = 'db:more', env = { A = 1 }, working_directory = '/opt' }
        c = { image = 'i.tar', entrypoint = 'enter', user = 55 }
        d = { image = 'i.tar', entrypoint = [], command = './enter x', working_directory = '/opt', setup = 'enter setup' }";
    let ran = one_seed(&scratch, text).exits(0);
    ran.prints("a-0 7 8 9 /db /new b=c [first {host}]").prints("b-0 7 9 /db /opt 1 [first --dir=/b-0]");
    ran.prints("c-0 55 0 / /new b=c []").prints("[setup]").prints("[x]");
    one_seed(&scratch, &text.replace("55", "'web'"))
        .exits(2)
        .notes("line 5")
        .notes("`web` is not in its /etc/passwd");
    one_seed(&scratch, &text.replace("'enter'", "'ls'")).exits(2).notes("is not in the image");
}

#[test]
fn a_server_is_checked_and_stopped_as_its_image_says_and_keeps_its_installation() {
    let scratch = Scratch::new("image-server");
    let script = "trap 'echo stopped; exit' USR1; [ -e /t/x ] && echo installed x; : >/t/x
        [ -s /conf ] || { sleep 1; echo 1 >/conf; echo installed x; }; sleep 99 & wait";
    let check = json!({"Test": ["CMD-SHELL", "test -s /conf"], "Interval": 400_000_000});
    let config = json!({"Cmd": ["sh", "-c", script], "StopSignal": "SIGUSR1", "Healthcheck": check});
    scratch.put("i.tar", TestImage::new(config, &[tar().programs("sh sleep")]).saved("i"));
    let text = "faults = []\nfaults_for = '9s'\nserver.s = { image = 'i.tar', mounts = { '/t' = 'tmpfs' } }
        judges = { once = { unique = 'installed ' } }
        rules = { a = { fault = 'power_loss', at = '1ms', lasts = '1s' }, b = { fault = 'terminate', at = '5s' } }";
    scratch.put("c.toml", text);
    run(&scratch, REPLAY).exits(0).prints("[seedfast] ready").prints("stopped\n");
    run(&scratch, "run c.toml --seeds 0..6 --jobs 1 --no-shrink").exits(0);
    one_seed(&scratch, "server.s = { image = 'i.tar', ready = { retries = 1 } }\nserver.t = { image = 'i.tar', after = 's' }")
        .exits(2)
        .notes("do not start");
}

#[test]
fn a_bad_image_gets_one_sentence() {
    let scratch = Scratch::new("image-bad");
    let of = |layer: TarWriter| TestImage::new(json!({"Cmd": ["marker"]}), &[layer]);
    let altered =
        |bytes: Vec<u8>, word| String::from_utf8(bytes).unwrap().replace(word, "tamper").into_bytes();
    let plain = of(tar().file("a", "intact"));
    let mut foreign = of(tar());
    foreign.config["architecture"] = json!("arm64");
    for (bytes, expected) in [
        (altered(plain.saved("i"), "intact"), "layer.tar has the digest"),
        (altered(plain.saved("i"), "marker"), ".json has the digest"),
        (altered(plain.oci("i", <[u8]>::to_vec), "intact"), "has the digest"),
        (plain.saved("i")[..1_100].to_vec(), "no complete tar archive"),
        (tar().file("bin/sh", "").0, "docker export"),
        (foreign.saved("i"), "linux/arm64; get it with `docker pull --platform linux/amd64`"),
        (of(tar().file("a/../../b", "")).saved("i"), "leads outside the image"),
        (of(tar().hard_link("a", "/etc/passwd")).saved("i"), "no file of the image"),
        (of(tar().symlink("a", "a").file("a/b", "")).saved("i"), "is no directory"),
        (of(tar().header(b'0', "a", "", [0, 0, 0, 33 << 30])).saved("i"), "limit of 32 GiB"),
        (
            of(tar().header(b'L', "a", "", [0, 0, 0, 1 << 20]).data(&[b'a'; 1 << 20])).saved("i"),
            "1 MiB of headers",
        ),
    ] {
        scratch.put("i.tar", bytes);
        let ran = of_image(&scratch, "i.tar").exits(2);
        assert!(
            ran.notes(expected).err.lines().last().unwrap().starts_with("error: c.toml, line 3: "),
            "{ran:?}"
        );
    }
    of_image(&scratch, "i.tar:other").exits(2).notes("i.tar has i;");
    of_image(&scratch, "absent.tar").exits(2).notes("docker save");
    of_image(&scratch, "absent:1").exits(2).notes("`docker pull absent:1`");
    of_image(&scratch, "--help").exits(2).notes("nor a name");
}

#[test]
fn a_name_is_asked_of_each_tool_and_saved_once() {
    let scratch = Scratch::new("image-tools");
    let tool = |name: &str, cases: &str| {
        let script =
            format!("#!/bin/sh\nPATH=/bin\ncase \"$*\" in\n{cases}\n*) echo no such image >&2; exit 1; esac");
        // A file that this process writes may still be open in the child of another test, and could not be executed.
        scratch.put("script", script);
        shell(&scratch, &format!("install script {name}"));
    };
    for name in ["docker", "podman"] {
        scratch.put(&format!("{name}.tar"), running(&format!("echo by {name}")).saved(&format!("of-{name}")));
        tool(
            name,
            &format!("'image inspect '*of-{name}) cksum {name}.tar;; 'save of-{name}') cat {name}.tar;;"),
        );
        of_image(&scratch, &format!("of-{name}")).exits(0).prints(&format!("by {name}")).notes("getting");
    }
    assert_eq!(run(&scratch, REPLAY).exits(0).err, "");
    scratch.put("podman.tar", running("echo rebuilt").saved("of-podman"));
    run(&scratch, REPLAY).exits(0).prints("rebuilt");
    tool(
        "skopeo",
        "inspect*//far:1) echo {};; 'copy docker://far:1 '*) mkdir ${3#dir:}; tar xf docker.tar -C ${3#dir:};;",
    );
    of_image(&scratch, "far:1").exits(0).notes("from skopeo");
    ended(command(&scratch, REPLAY).env("SEEDFAST_IMAGE_TOOLS", "docker").output())
        .exits(2)
        .notes("(docker: no such image)");
    one_seed(&scratch, "test.t.image.built = 'far:1'").exits(2).notes("docker compose build");
}

#[test]
fn a_bundle_pins_its_image_and_needs_nothing_of_the_machine() {
    let scratch = Scratch::new("image-bundle");
    let failing = running("exit 3").saved("i");
    scratch.put("i.tar", &failing);
    scratch.put("c.toml", "faults = []\ntest.t.image = 'i.tar'");
    run(&scratch, "run c.toml --seeds 0..1 --jobs 1 --no-shrink").exits(1);
    let bundle = read_text(scratch.file("seedfast-failures/c-0.repro"));
    assert!(
        bundle.contains("sha256:") && !bundle.contains("libc.so") && !bundle.contains("/layers/"),
        "{bundle}"
    );
    let mended = running("exit 0").saved("i");
    scratch.put("i.tar", &mended);
    run(&scratch, "replay seedfast-failures/c-0.repro").exits(1).prints("recorded the same trace");
    run(&scratch, "replay c.toml seedfast-failures/c-0.repro").exits(0).notes("the image i.tar");

    let elsewhere = Scratch::new("image-elsewhere");
    elsewhere.put("b.repro", bundle.replace(scratch.path(), "/absent"));
    run(&elsewhere, "replay b.repro").exits(2).notes("`i.tar` (sha256:");
    elsewhere.put("i.tar", mended);
    run(&elsewhere, "replay b.repro").notes("the image i.tar");
    elsewhere.put("i.tar", failing);
    run(&elsewhere, "replay b.repro").exits(1).prints("recorded the same trace");
}

#[test]
fn processes_share_the_cache_and_a_command_cleans_it() {
    let scratch = Scratch::new("image-cache");
    scratch.put("i.tar", running("true").saved("i"));
    scratch.put("c.toml", "faults = []\ntest.t.image = 'i.tar'");
    let children = [(); 3].map(|()| command(&scratch, REPLAY).spawn().unwrap());
    let notes = children.map(|child| ended(child.wait_with_output()).exits(0).err).concat();
    assert_eq!(notes.matches("layer 1 of 2").count(), 1, "{notes}");
    shell(&scratch, "rm $(grep -lIx true cache/seedfast/images/v1/layers/*/0)");
    run(&scratch, REPLAY).exits(2).notes("seedfast images --clean");
    run(&scratch, "images").exits(0).prints("i.tar\n1 image, ");
    let lock = fs::File::open(scratch.file("cache/seedfast/images/lock")).unwrap();
    lock.lock_shared().unwrap();
    run(&scratch, "images --clean").exits(2).notes("another process");
    lock.unlock().unwrap();
    run(&scratch, "images --clean").exits(0).prints("removed 1 image");
    run(&scratch, REPLAY).exits(0).notes("unpacking");
}

#[test]
fn users_and_capabilities_are_as_on_linux() {
    let scratch = Scratch::new("image-users");
    scratch.put("calls.c", include_str!("credentials.c"));
    shell(&scratch, "cc calls.c -o calls");
    let native = ended(Command::new(scratch.file("calls")).arg("100").current_dir(scratch.path()).output());
    if native.code == 77 {
        return seedfast_testkit::skip::leave_out("only root can change its user");
    }
    assert_eq!(native.out.lines().count(), 2_500);
    scratch.put("native", native.out);
    scratch.put("c.toml", "faults = []\ntest.t = { command = './calls 100 | diff native -', user = 'root', files = ['calls', 'native'] }");
    run(&scratch, "run c.toml --seeds 0..1 --jobs 1 --rerun 0 --no-shrink").exits(0);
}

#[test]
fn a_moved_library_and_an_own_program_are_found_beside_a_wider_machine_path() {
    let scratch = Scratch::new("image-paths");
    shell(&scratch, "echo 'int own() { return 0; }' | cc -shared -xc -o libown.so -");
    shell(&scratch, "echo 'int own(); int main() { return own(); }' | cc -xc -o needy - -L. -lown");
    one_seed(
        &scratch,
        "machine_paths = { '/' = '/', '/usr/lib/libown.so' = 'libown.so' }\ntest.t.command = './needy'",
    )
    .exits(0);
}

#[test]
fn an_archive_is_decompressed_once_for_all_names_and_has_the_builds_of_podman() {
    let scratch = Scratch::new("image-once");
    let small = TestImage::new(json!({}), &[tar().file("a", "")]);
    scratch.put("first.tar.gz", filtered("gzip", &small.saved("other")));
    scratch.put("i.tar", running("echo built").saved("localhost/my-shop_web-api:latest"));
    scratch.put(
        "compose.yaml",
        "name: my-shop\nservices: { web-api: { build: . }, b: { image: my-shop_web-api } }",
    );
    let ran = one_seed(&scratch, "compose = 'compose.yaml'\nimages = ['first.tar.gz', 'i.tar']").exits(0);
    assert_eq!(ran.prints("built\n").err.matches("decompressing").count(), 1, "{ran:?}");
    scratch.put("compose.yaml", "name: my-shop\nservices: { web-api: { build: ., image: my-shop-web-api } }");
    run(&scratch, REPLAY).exits(2).notes("was not found");
}

#[test]
fn an_interrupted_unpacking_is_removed_and_a_running_one_is_not() {
    let scratch = Scratch::new("image-interrupted");
    // The tool saves for as long as the test keeps the FIFO open.
    scratch.put("script", "#!/bin/sh\necho part; [ $1 = image ] || read line <fifo");
    shell(&scratch, "install script docker; mkfifo fifo");
    scratch.put("c.toml", "test.t.image = 'slow'");
    let incomplete = scratch.0.join("cache/seedfast/images/v1/scratch");
    let left = || incomplete.read_dir().unwrap().count();
    run(&scratch, "images").exits(0);
    let of_other_campaign = fs::File::open(scratch.file("cache/seedfast/images/lock")).unwrap();
    of_other_campaign.lock_shared().unwrap();
    for signal in ["INT", "TERM", "KILL"] {
        let mut child = command(&scratch, "run c.toml").spawn().unwrap();
        let _fifo = fs::File::create(scratch.file("fifo")).unwrap();
        shell(&scratch, "rm fifo; mkfifo fifo");
        run(&scratch, "images").exits(0);
        assert_eq!(left(), 1);
        shell(&scratch, &format!("kill -{signal} {}", child.id()));
        child.wait().unwrap();
        assert_eq!(left(), usize::from(signal == "KILL"));
    }
    // Release 0.1.3 takes no lock.
    fs::create_dir(incomplete.join("7-ThreadId(1)-0")).unwrap();
    run(&scratch, "images").exits(0);
    assert!(left() == 1 && incomplete.join("7-ThreadId(1)-0").exists());
    of_other_campaign.unlock().unwrap();
    fs::create_dir(incomplete.join("of-the-user")).unwrap();
    run(&scratch, "images").exits(0);
    assert!(left() == 1 && incomplete.join("of-the-user").exists());
}

#[test]
fn the_health_check_of_a_service_keeps_the_times_of_its_image() {
    let scratch = Scratch::new("image-check");
    let check = json!({"Test": ["CMD", "absent"], "Retries": 5});
    let config = json!({"Cmd": ["sleep", "999"], "Healthcheck": check});
    scratch.put("i.tar", TestImage::new(config, &[tar().programs("sh sleep")]).saved("i"));
    let services = "services:
      a: { image: i, healthcheck: { test: exit 1 } }
      b: { image: i, healthcheck: { disable: true }, depends_on: { a: { condition: service_healthy } } }";
    scratch.put("compose.yaml", services);
    one_seed(&scratch, "compose = 'compose.yaml'\nimages = 'i.tar'").exits(2).notes("attempt 5 of");
    one_seed(&scratch, "server.s.image = 'i.tar'").exits(2).notes("`absent`").notes("`ready = false`");
}
