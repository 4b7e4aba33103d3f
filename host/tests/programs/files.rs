//! Files and directories, and what crashes leave of them.

use super::*;
use seedfast_sim::Loss;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{FileExt, PermissionsExt};

#[test]
fn the_calls_of_the_standard_library_work() {
    fn main() -> io::Result<()> {
        fs::create_dir_all("a/b")?;
        fs::copy("/etc/shop.toml", "a/b/../copy")?;
        fs::rename("a/copy", "a/b/moved")?;
        let mut file = File::options().read(true).write(true).open("a/b/moved")?;
        file.set_permissions(fs::Permissions::from_mode(0o600))?;
        assert_eq!(
            (file.metadata()?.permissions().mode(), std::env::current_exe()?),
            (0o100600, "/srv/a".into())
        );
        file.write_all_at(b"far", 10_000)?;
        file.set_len(5)?;
        file.set_len(7)?;
        file.seek(SeekFrom::End(-4))?;
        println!("{:?} {:?}", io::read_to_string(&file)?, fs::canonicalize("a/./b/moved")?);
        println!("{:?}", fs::read_dir("a")?.map(|entry| entry.unwrap().path()).collect::<Vec<_>>());
        let errors =
            [fs::remove_dir("a"), fs::create_dir("a"), fs::remove_file("b"), fs::rename("a", "a/b/c")];
        println!("{:?}", errors.map(|result| result.unwrap_err().kind()));
        fs::remove_dir_all("a")?;
        File::open("/dev/urandom")?.read_exact(&mut [0; 9])?;
        println!("{} {}", fs::exists("a")?, fs::exists("/bin/sh")?);
        Ok(())
    }
    let ran = run(&calm().clients("a", 1, main).file("/etc/shop.toml", "port = 1"), 1);
    let errors = "[DirectoryNotEmpty, AlreadyExists, NotFound, InvalidInput]";
    assert_eq!(ran.printed(), [r#""t \0\0" "/srv/a/b/moved""#, r#"["a/b"]"#, errors, "false false"]);
}

/// Writes a file of four sectors in the first incarnation, and describes it in the second.
fn write_and_inspect() -> io::Result<()> {
    if fs::exists("/data/started")? {
        let sectors =
            |bytes: Vec<u8>| bytes.chunks(512).map(|sector| (b'0' + sector[0]) as char).collect::<String>();
        println!("{}", fs::read("file").map_or("gone".into(), sectors));
        return Ok(());
    }
    File::create("/data/started").and_then(|_| File::open("/data")?.sync_all())?;
    let (syncs, mut file) = (std::env::var("SYNCS").unwrap(), File::create("file")?);
    file.write_all(&[1; 2048])?;
    if syncs.contains("file") {
        file.sync_all()?;
    }
    if syncs.contains("directory") {
        File::open(".")?.sync_all()?;
    }
    if syncs.contains("overwrite") {
        file.write_all_at(&[2; 2048], 0)?;
    }
    Ok(())
}

/// Returns all that a crash leaves of the file in 150 seeds.
fn outcomes(cluster: Cluster, syncs: &str, loss: Loss) -> BTreeSet<String> {
    let cluster = cluster.programs("a", 1, write_and_inspect).env("SYNCS", syncs);
    (0..150).map(|seed| run_with(&cluster, seed, &[(100, crash(loss, Some(0)))]).printed().concat()).collect()
}

fn only(outcome: &str) -> BTreeSet<String> {
    BTreeSet::from([outcome.to_owned()])
}

#[test]
fn a_process_crash_loses_nothing_and_a_power_loss_nothing_that_was_synced() {
    assert_eq!(outcomes(calm(), "overwrite", Loss::Process), only("2222"));
    assert_eq!(outcomes(calm(), "file directory", Loss::Power), only("1111"));
    assert_eq!(outcomes(calm().sync_names_with_files(), "file", Loss::Power), only("1111"));
}

#[test]
fn a_power_loss_takes_names_lengths_and_sectors_that_were_not_synced() {
    assert_eq!(outcomes(calm(), "file", Loss::Power), &only("1111") | &only("gone"));
    let unsynced = outcomes(calm(), "directory", Loss::Power);
    assert!(
        ["", "0000", "1111"].iter().all(|left| unsynced.contains(*left)) && !unsynced.contains("gone"),
        "{unsynced:?}"
    );
    let torn = outcomes(calm(), "file directory overwrite", Loss::Power);
    assert!(torn.len() > 6 && torn.iter().all(|left| left.len() == 4 && !left.contains('0')), "{torn:?}");
}

#[test]
fn errors_of_the_disk_reach_the_program() {
    fn main() {
        let mut file = File::create("file").unwrap();
        sleep(500);
        let results = [file.write_all(b"x"), file.sync_all(), file.sync_all()];
        println!("{:?}", results.map(|result| result.err().and_then(|error| error.raw_os_error())));
    }
    let (cluster, (target, device)) = (calm().programs("a", 1, main), (NODE_0, 0));
    let full = Fault::DiskFull { target, device, lasts: 1_000 * MILLI };
    assert_eq!(run_with(&cluster, 1, &[(100, full)]).printed(), ["[Some(28), None, None]"]);
    // As on Linux, the second sync succeeds although the data may be lost.
    assert_eq!(
        run_with(&cluster, 1, &[(100, Fault::FailSync { target, device })]).printed(),
        ["[None, Some(5), None]"]
    );
}

#[test]
fn a_write_that_outlasts_its_process_is_not_taken_for_one_of_the_next() {
    fn main() -> io::Result<()> {
        (0..20).try_for_each(|number| File::create(number.to_string())?.sync_all())
    }
    let disk = seedfast_sim::Disk { write_max: 3_000 * MILLI, ..seedfast_sim::Disk::slow() };
    let slow = Fault::DiskDegrade { target: NODE_0, disk, lasts: 9_000 * MILLI };
    let cluster = calm().programs("a", 1, main);
    for seed in 0..50 {
        let ran = run_with(&cluster, seed, &[(0, slow.clone()), (500, crash(Loss::Process, Some(0)))]);
        assert!(ran.printed().is_empty() && ran.lines.last().unwrap().ends_with("status 0"));
    }
}

#[test]
fn a_kill_falls_between_the_truncation_and_the_write() {
    fn main() {
        println!("{:?}", fs::read_to_string("file").unwrap());
        sleep(500);
        fs::write("file", "new").unwrap();
    }
    let kill = crash_in_write(Loss::Process, 1, false);
    let cluster = calm().programs("a", 1, main).file("file", "old");
    assert_eq!(run_with(&cluster, 1, &[(100, kill)]).printed(), [r#""old""#, r#""""#]);
}

#[test]
fn damage_shows_once_the_page_cache_is_gone() {
    fn main() -> io::Result<()> {
        fs::read("file").map(|bytes| println!("{}", bytes == [1; 4096]))
    }
    let place = seedfast_sim::Place::Range { at: 0, length: 16 << 10 };
    let cluster = calm().programs("a", 1, main).file("file", [1; 4096]);
    for (loss, expected) in [(Loss::Process, "true"), (Loss::Power, "false")] {
        let mut plan = cluster.plan(1);
        plan.schedule.disk.atlas = seedfast_sim::Atlas::Off;
        let faults = [Fault::Rot { target: NODE_0, device: 0, place, bits: 1 }, crash(loss, Some(0))];
        plan.schedule.faults.splice(0..0, faults.map(|fault| Timed { at: 500 * MILLI, fault }));
        assert_eq!(execute(&cluster, 1, &plan).printed(), ["true", expected]);
    }
}

#[test]
fn functions_take_turns_at_a_lock_on_a_shared_volume() {
    fn main() -> io::Result<()> {
        let mut file = File::options().create(true).append(true).open("/v/count")?;
        file.lock()?;
        let before = file.metadata()?.len();
        sleep(10);
        file.write_all(b"x")?;
        println!("{before}");
        Ok(())
    }
    let cluster = calm().programs("a", 3, main).shared_volume("counts", "/v");
    assert_eq!(run_with(&cluster, 1, &[]).printed(), ["0", "1", "2"]);
}
