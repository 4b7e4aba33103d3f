//! `replay --files`, which also shows what a power loss leaves of asynchronous writes.

use crate::compose::{project, run};
use crate::fakes::{Ran, read, read_text};
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

const WRITER: &str = r#"faults = []
[server.db]
files = ["given", ".env"]
command = """cd /data; mkdir empty; echo one >log; ln log twin; chmod 4755 log; truncate -s 1G sparse; mkfifo fifo
ln -s /data/log absolute; ln -s ../../../../.. up; ln -s PROJECT outside; sleep 2; echo two >>log; sleep 999"""
"#;

#[test]
fn files_are_copied_as_they_are_at_a_time_and_stay_within_the_destination() {
    let scratch = project(&[("c.toml", WRITER), ("given", "text"), (".env", "TOKEN=4f9a1c7e55")]);
    let trace =
        |ran: Ran| ran.exits(0).out.lines().find(|line| line.starts_with("  trace")).unwrap().to_owned();
    assert_eq!(trace(run(&scratch, "replay c.toml 0 --files end")), trace(run(&scratch, "replay c.toml 0")));
    let top = scratch.0.join("end/db-0").canonicalize().unwrap();
    let data = top.join("data");
    assert_eq!(top.read_dir().unwrap().count(), 1, "it has written only to /data");
    assert_eq!(read_text(data.join("absolute")), "one\ntwo\n");
    assert_eq!(data.join("up").canonicalize().unwrap(), top);
    assert!(data.join("empty").is_dir() && !data.join("outside").exists() && !data.join("fifo").exists());
    let [log, sparse] = ["log", "sparse"].map(|name| data.join(name).metadata().unwrap());
    assert_eq!((log.nlink(), log.mode() & 0o7700, sparse.len(), sparse.blocks()), (2, 0o700, 1 << 30, 0));
    assert_eq!(top.metadata().unwrap().mode() & 0o777, 0o700);

    let ran =
        run(&scratch, "replay c.toml 0 --at 1s --files early --files-of db-0:/data/up/data/twin,db-0:/srv");
    ran.exits(0).prints("early/db-0: 2 files, 8 bytes, as at 1.000000s").prints("this machine: /srv/.env\n");
    assert_eq!(read_text(scratch.file("early/db-0/data/twin")), "one\n");
    assert_eq!(read_text(scratch.file("early/db-0/srv/given")), "text");

    for (flags, expected) in [
        ("end", "new or empty directory"),
        ("given", "new or empty directory"),
        ("new --files-of db", "one of db-0"),
        ("new --files-of db-0:data", "absolute path"),
        ("new --files-of db-0:/absent", "db-0 has no /absent"),
        ("new --files-of db-0:/proc", "stores nothing in /proc"),
    ] {
        run(&scratch, &format!("replay c.toml 0 --files {flags}")).exits(2).notes(expected);
    }
    run(&scratch, "replay toy-double-vote 0 --files new").exits(2).notes("has no files");
}

#[test]
fn a_path_includes_the_files_of_the_image_and_of_a_node_that_is_down() {
    let compose = "services:
      a: { image: a, tmpfs: /t, volumes: ['v:/v'], command: [sh, -c, 'echo both >/v/f; : >/data/new; : >/t/lost; sleep 99'] }
      b: { image: b, volumes: ['v:/w'], command: sleep 99 }\nvolumes: { v: {} }";
    let rule = "rules.r = { fault = 'power_loss', on = 'a', at = '1s', lasts = '3s' }";
    let cluster = format!("{}{rule}", crate::compose::CLUSTER);
    let scratch = project(&[("compose.yaml", compose), ("c.toml", &cluster), ("image/data/old", "old")]);
    let has = |path: &str| scratch.0.join(path).exists();
    run(&scratch, "replay c.toml 0 --until 5s --files up").exits(0);
    assert!(has("up/a-0/data/new") && has("up/a-0/t/lost") && !has("up/a-0/data/old"));
    assert_eq!(read_text(scratch.file("up/b-0/w/f")), "both\n");
    run(&scratch, "replay c.toml 0 --until 12s --files down --files-of a-0,a-0:/data").exits(0);
    assert!(has("down/a-0/data/new") && !has("down/a-0/t/lost") && !has("down/b-0"));
    assert_eq!(read_text(scratch.file("down/a-0/data/old")), "old");
}

/// Overwrites each file through `io_submit`, with the flags of `open`, those of the write, and batches of opcodes.
const AIO_WRITER: &str = r#"use Fcntl;
my ($context, $events, $direct) = (pack('Q', 0), ' ' x 64, 0x4000);
syscall(206, 8, $context) == 0 or die;
my $page = syscall(9, 0, 4096, 3, 0x22, -1, 0);
for (['o_dsync', $direct | 0x1000, 0, [1]], ['rwf_dsync', $direct, 2, [1]], ['rwf_sync', 0, 4, [1]],
     ['awaited', $direct, 0, [1], [3]], ['buffered', 0, 0, [1, 2]], ['raced', $direct, 0, [1, 3]],
     ['direct', $direct, 0, [1]]) {
    my ($name, $mode, $flags, @batches) = @$_;
    sysopen(my $file, $name, O_RDWR | $mode) or die;
    for my $batch (@batches) {
        my @blocks = map { pack 'x12 L S x2 L Q Q x24', $_ == 1 ? ($flags, 1, fileno $file, $page, 4096) : (0, $_, fileno $file, 0, 0) } @$batch;
        my ($count, $array) = (0 + @blocks, pack('P' x @blocks, @blocks));
        syscall(209, unpack('Q', $context), $count, $array) == $count or die;
        syscall(208, unpack('Q', $context), $count, $count, $events, 0) == $count or die;
    }
}
sleep 99;
"#;

#[test]
fn an_asynchronous_write_is_durable_only_with_a_flag_or_a_later_sync() {
    let names = ["o_dsync", "rwf_dsync", "rwf_sync", "awaited", "buffered", "raced", "direct"];
    let files = names.map(|name| format!("{name} = 'old'")).join(", ");
    let cluster = format!(
        "faults = []\ndurable_boot = false\nrules.r = {{ fault = 'blackout', at = '1s', lasts = '3s' }}
        server.s = {{ instances = 12, command = 'perl w.pl', files = ['w.pl', {{ {files} }}] }}"
    );
    let scratch = project(&[("c.toml", &cluster), ("w.pl", AIO_WRITER)]);
    run(&scratch, "replay c.toml 0 --until 3s --files out --verbose --kind fdatasync")
        .exits(0)
        .prints("fdatasync /srv/raced");
    let mut lost = BTreeSet::new();
    for node in Path::new(&scratch.file("out")).read_dir().unwrap().flatten() {
        lost.extend(
            names.iter().filter(|name| read(node.path().join("srv").join(name)) != [0; 4_096]).copied(),
        );
    }
    assert_eq!(lost, ["direct", "raced"].into());
}
