//! Poisoned pages of a journal on NVM, with `dev/testkit/poison.c` in place of the hardware.
#![cfg(all(target_os = "linux", target_env = "gnu", target_arch = "x86_64"))]

use crate::common::{Cluster, assert_contains, command, program, wait_until};
use seedfast_core::Geometry;
use seedfast_core::journal::{Layout, Metadata, survey};
use seedfast_server::launcher::ChildProcess;
use std::fs;
use std::path::Path;
use std::process::Command;

const PAGE: u64 = 4096;

/// A stopped replica that has stored a key.
struct PoisonedReplica(Cluster);

impl PoisonedReplica {
    fn new(flags: &[&str]) -> Self {
        let mut cluster = Cluster::formatted_with(1, &[&["--nvm"], flags].concat());
        let source = cluster.directory.file("poison.c", include_bytes!("../../../dev/testkit/poison.c"));
        let library = cluster.directory.path("poison.so");
        let compiled = Command::new("cc").args(["-shared", "-fPIC", &source, "-o", &library]).status();
        assert!(compiled.expect("a C compiler").success());
        fs::create_dir(cluster.directory.path("pages")).expect("a directory");
        cluster.serve(0);
        assert_eq!(cluster.anywhere(&["SET", "key", "value"]), "+OK");
        cluster.kill(0);
        PoisonedReplica(cluster)
    }

    fn journal(&self) -> Vec<u8> {
        fs::read(Path::new(&self.0.nodes[0].data).join("journal")).expect("it can be read")
    }

    fn metadata(&self) -> Metadata {
        let bytes = self.journal();
        survey::metadata(&bytes, &[], &Geometry::nvm(bytes.len() as u64)).expect("it is whole")
    }

    fn poison(&self, offsets: &[u64]) {
        for offset in offsets {
            self.0.directory.file(&format!("pages/{}", offset / PAGE * PAGE), b"");
        }
    }

    fn poisoned_pages(&self) -> usize {
        fs::read_dir(self.0.directory.path("pages")).expect("it is there").count()
    }

    fn program(&self) -> Command {
        let mut program = program();
        program.env("LD_PRELOAD", self.0.directory.path("poison.so"));
        program.env("POISON", self.0.directory.path("pages"));
        program
    }

    fn serve(&mut self) {
        let log = self.0.directory.0.join("1.log");
        fs::remove_file(&log).expect("the last start has left it");
        let mut serve = self.0.nodes[0].serve_command(self.program(), &self.0.list);
        self.0.nodes[0].child = Some(ChildProcess::spawn(&mut serve, &log).expect("the program starts"));
    }

    #[track_caller]
    fn assert_clears(&mut self, offsets: &[u64]) {
        self.poison(offsets);
        self.serve();
        assert_eq!(self.0.anywhere(&["GET", "key"]), "value", "{offsets:?}");
        wait_until("no poison", || self.poisoned_pages() == 0);
        self.0.kill(0);
    }

    /// The poison is removed afterwards.
    #[track_caller]
    fn assert_refuses(&mut self, offsets: &[u64], sentence: &str) {
        let before = self.journal();
        self.poison(offsets);
        self.serve();
        assert_eq!(self.0.exit_code(0), Some(2), "{offsets:?}");
        let log = self.0.log(0);
        assert_contains(log.lines().last().unwrap_or_default(), &[sentence, "replace this replica"]);
        assert!(self.journal() == before, "a refusal has changed the journal");
        for offset in offsets {
            fs::remove_file(self.0.directory.path(&format!("pages/{}", offset / PAGE * PAGE)))
                .expect("the page is still poisoned");
        }
    }

    fn take_snapshot(&mut self) {
        self.serve();
        assert_eq!(self.0.anywhere(&["SET", "other", "value"]), "+OK");
        assert_contains(&self.0.anywhere(&["SEEDFAST", "SNAPSHOT"]), &["a snapshot"]);
        self.0.kill(0);
    }
}

/// Returns an offset in each part of a journal that neither a short log nor a small snapshot uses.
fn unused(layout: &Layout) -> [u64; 4] {
    [layout.snapshot(1) - PAGE, layout.log() - 2 * PAGE, layout.log() + layout.segment / 2, layout.end() - 1]
}

#[test]
fn a_start_clears_pages_without_live_data() {
    let mut replica = PoisonedReplica::new(&[]);
    let layout = replica.metadata().layout;
    for offset in [layout.metadata(0), layout.metadata(1), layout.mark(0), layout.snapshot(1)] {
        replica.assert_clears(&[offset]);
    }
    replica.assert_clears(&[&unused(&layout)[..], &[layout.metadata(1), layout.mark(0)]].concat());
    replica.take_snapshot();
    replica.assert_clears(&unused(&layout));
    command("verify {}", &[&replica.0.nodes[0].data]).ended(0);
}

#[test]
fn a_start_refuses_a_page_that_may_have_live_data() {
    let mut replica = PoisonedReplica::new(&[]);
    let layout = replica.metadata().layout;
    replica.assert_refuses(&[layout.metadata(0), layout.metadata(1)], "cannot be read");
    replica.assert_refuses(&[layout.log(), layout.metadata(0)], "poisoned page");
    // The next record may begin at the next segment.
    replica.assert_refuses(&[layout.log() + layout.segment], "poisoned page");
    // The marks share their page with the first snapshot area.
    replica.take_snapshot();
    assert_eq!(replica.metadata().snapshot.map(|snapshot| snapshot.area), Some(0));
    replica.assert_refuses(&[layout.mark(0)], "poisoned page");
    replica.take_snapshot();
    replica.assert_clears(&[layout.mark(0)]);
}

#[test]
fn each_group_clears_its_own_pages() {
    let mut replica = PoisonedReplica::new(&["--groups", "4"]);
    let size = replica.metadata().capacity;
    replica.assert_clears(&[0, size + PAGE, 3 * size + 2 * PAGE, 4 * size - 1]);
}

#[test]
fn a_backup_does_without_poisoned_copies_and_refuses_poisoned_records() {
    let replica = PoisonedReplica::new(&[]);
    let (layout, data) = (replica.metadata().layout, &replica.0.nodes[0].data);
    let [saved, second, restored] =
        ["saved", "second", "restored"].map(|name| replica.0.directory.path(name));
    let run =
        |words: &[&str]| replica.program().args(words).output().expect("the program starts").status.code();
    replica.poison(&[layout.metadata(0), layout.mark(0), layout.end() - 1]);
    assert_eq!(run(&["verify", data]), Some(1));
    assert_eq!(run(&["backup", data, "--to", &saved]), Some(0));
    assert_eq!(replica.poisoned_pages(), 3, "the tools change nothing");
    let words = "restore {} --data {} --id 1 --cluster {} --found again --separate";
    command(words, &[&saved, &restored, &replica.0.list]).ended(0);
    command("verify {}", &[&restored]).ended(0).with("1 key");

    replica.poison(&[layout.log()]);
    assert_eq!(run(&["inspect", data]), Some(1));
    assert_eq!(run(&["backup", data, "--to", &second]), Some(1));
}
