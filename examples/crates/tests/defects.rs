//! The defects of `docs/simulating/found.md`. A campaign finds each, and another test shows it on the real kernel with the
//! library alone. They assert the wrong behaviour, so they pass while the defect exists.

use example_crates::stores::{Engine, Fjall, Okaywal, Redb, audit, careful, plain, transaction};
use seedfast_host::prelude::*;
use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The variable by which a test learns that it is the process to be killed, and where to create the store.
const CHILD: &str = "CREATE_IN";
const MAX_HARNESS_WRITES: usize = 8;
const PAGE: usize = 4096;

/// Has strace kill a process at each call that creates a store, and returns the errors of opening what is left.
fn errors_after_kills<E: Engine>() -> String {
    if let Some(directory) = std::env::var_os(CHILD) {
        // strace counts the calls of each thread, so the lowest numbers already kill the harness at its own output.
        for _ in 0..MAX_HARNESS_WRITES {
            fs::write("/dev/null", "-").unwrap();
        }
        std::process::exit(E::open(Path::new(&directory)).is_err().into());
    }
    let mut errors = String::new();
    for call in ["write", "pwrite64", "ftruncate", "fsync", "fdatasync"] {
        for number in 1.. {
            let (directory, mut strace) = (tempfile::tempdir().unwrap(), Command::new("strace"));
            strace.args([
                "-f",
                "-e",
                &format!("trace={call}"),
                "-e",
                &format!("inject={call}:signal=KILL:when={number}"),
            ]);
            strace.arg(std::env::current_exe().unwrap()).args([
                "--exact",
                std::thread::current().name().unwrap(),
                "--test-threads=1",
            ]);
            let output = strace.env(CHILD, directory.path()).output().expect("strace is installed");
            if let Some(code) = output.status.code() {
                assert_eq!(code, 0, "{}", String::from_utf8_lossy(&output.stderr));
                break;
            }
            // The second attempt shows that the first has not repaired it.
            let error = E::open(directory.path()).or_else(|_| E::open(directory.path())).err();
            errors.extend(error.map(|error| format!("{error:?}\n")));
        }
    }
    errors
}

fn files(directory: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.is_file()).map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

/// Takes one page out of the middle of the last commit, as a power loss before its sync may, and returns the error of
/// opening the store.
fn error_after_a_torn_commit<E: Engine>() -> String {
    let (directory, mut last) = (tempfile::tempdir().unwrap(), transaction(2));
    last[1].1 = vec![b'!'; 3 * PAGE];
    let mut store = E::open(directory.path()).unwrap();
    store.commit(&transaction(1)).and_then(|()| store.commit(&last)).unwrap();
    drop(store);
    for (path, mut bytes) in files(directory.path()) {
        if let Some(page) = bytes.chunks_mut(PAGE).find(|page| **page == [b'!'; PAGE]) {
            page.fill(0);
            fs::write(path, bytes).unwrap();
        }
    }
    format!("{:?}", E::open(directory.path()).and_then(|mut store| audit(&mut store)))
}

/// The error of an interrupted creation depends on the moment of the kill. The campaign has to find the first
/// error of a row, and continues after the others. The proof has to show all.
macro_rules! defects {
    ($($name:ident: $scenario:expr, $proof:expr, $error:literal $(| $other:literal)*;)*) => {$(
        mod $name {
            use super::*;

            #[seedfast::test(seeds = 2_000)]
            #[should_panic(expected = "the store opens")]
            fn is_found() -> impl Scenario {
                $scenario.file_system(FileSystem::Ext4).never("the store opens", |line| line.contains($error))
                    $(.known("a kill at another moment", $other))*
            }

            #[test]
            fn without_seedfast() {
                let errors = $proof;
                assert!(errors.contains($error), "{errors}");
                $(assert!(errors.contains($other), "{errors}");)*
            }
        }
    )*};
}

defects! {
    defect_16: plain::<Redb>().faults([FaultFamily::Crashes]), errors_after_kills::<Redb>(), "magic number";
    defect_17: plain::<Fjall>().faults([FaultFamily::Crashes]), errors_after_kills::<Fjall>(), "AlreadyExists" | "InvalidVersion";
    defect_18: careful::<Fjall>().faults([FaultFamily::PowerLosses]), error_after_a_torn_commit::<Fjall>(), "ChecksumMismatch";
    defect_19: plain::<Okaywal>().faults([FaultFamily::Crashes]), errors_after_kills::<Okaywal>(), "magic code" | "UnexpectedEof";
    defect_20: careful::<Okaywal>().faults([FaultFamily::PowerLosses]), error_after_a_torn_commit::<Okaywal>(), "crc";
}

/// One crash is enough, with the default settings and without a judge that knows the defect.
mod explored {
    use super::*;

    #[test]
    #[should_panic(expected = "magic number")]
    fn defect_16() {
        seedfast::check(plain::<Redb>()).explore(1).run();
    }

    #[test]
    #[should_panic(expected = "AlreadyExists")]
    fn defect_17() {
        seedfast::check(plain::<Fjall>()).explore(1).run();
    }
}
