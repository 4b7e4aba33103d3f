//! The recordings, hellos, bundles and campaigns that each release has written (`dev/fixtures/`). `pins.rs` replays
//! the bundles.

use crate::binary;
use crate::fakes::{Ran, Scratch, read_text, seedfast_over};
use seedfast::bundle::Bundle;
use seedfast_core::recording::{MAGIC, RecordingReader, seal};
use seedfast_core::transport::{HELLO, Hello, Journals};
use seedfast_testkit::fixtures::{Fixture, releases};

const RECORDING: &str = "n2-000001.rec";

fn seedfast(arguments: &[&str]) -> Ran {
    seedfast_over(&seedfast_scenarios::all(), arguments)
}

/// Returns the sets from 0.1.3 on, which also have a hello and a campaign with a rule.
fn recent_releases() -> Vec<Fixture> {
    let recent = Vec::from_iter(releases().into_iter().skip_while(|release| release.name() != "0.1.3"));
    assert!(!recent.is_empty(), "the fixtures of 0.1.3 are missing");
    recent
}

#[test]
fn the_hello_of_a_release_is_accepted_from_0_1_7_on() {
    for release in recent_releases() {
        let bytes = release.read("hello");
        let theirs = Hello::decode(&bytes[..HELLO]).expect("a hello");
        assert_eq!((theirs.from.0, theirs.to.0), (0, 1), "{release:?}");
        assert!(theirs.versions.0 >= 3, "{release:?}: {theirs:?}");
        let ours = Hello::new(theirs.cluster, theirs.to, theirs.from, theirs.frame_limit).with_claims();
        match ours.agree(&theirs) {
            Ok(version) => {
                assert!(*release.name() >= *"0.1.7" && version == theirs.versions.0, "{release:?}")
            }
            Err(why) => {
                assert!(*release.name() < *"0.1.7" && why.to_string().contains("to 0.1.7 first"), "{why}")
            }
        }
        let journals = Journals::decode(&bytes[HELLO..]).expect("the journals");
        assert_eq!((journals.recorded, journals.is_removed), (None, false), "{release:?}");
    }
}

#[test]
fn the_stored_report_of_a_rule_is_merged() {
    for release in recent_releases() {
        let scratch = Scratch::new(&format!("release-rule-{}", release.name()));
        release.part("rule").unpack(&scratch.0);
        let run = |arguments: &[&str]| binary::ended(binary::seedfast(arguments).output());
        // Only `reports.json` has the story and the shrunk bundle.
        run(&["merge", scratch.path()]).exits(1).prints("what the programs did").prints("-shrunk.repro");
    }
}

#[test]
fn a_recording_is_reproduced_or_read_and_its_commit_named() {
    let scratch = Scratch::new("release-recordings");
    for release in releases() {
        let bytes = release.part("recordings").read(RECORDING);
        let mut reading = RecordingReader::open(&bytes[..]).expect("a recording");
        let header = reading.header().clone();
        assert_eq!(
            (&*header.machine, header.node.0, header.config.log_bytes),
            ("kv", 2, 4 << 20),
            "{release:?}"
        );
        let entries = std::iter::from_fn(|| reading.record().ok().flatten()).count();
        assert!(entries > 100, "{release:?}: {entries}");
        let ran = seedfast(&["replay", &scratch.put(RECORDING, &bytes), "--verbose", "--kind", "receive"]);
        ran.prints("receive       from n");
        assert!(!format!("{}{}", ran.out, ran.err).to_lowercase().contains("damaged"), "{}", ran.out);
        if ran.code != 0 {
            let commit = match &*release.name() {
                "0.1.0" => "edcd701",
                "0.1.1" => "29cd609",
                "0.1.2-057c2a2" => "057c2a2",
                "0.1.3" => "26a0dbd",
                // It was recorded before the release, 5f68f71, by the same server.
                "0.1.4" => "7886e2e",
                "0.1.5" => "2a95b12",
                "0.1.6" => "f2496c5",
                "0.1.7" => "bfc6965",
                "0.2.0" => "eefc557",
                _ => "",
            };
            ran.exits(3).prints(", all intact").prints(&format!("with commit {commit}"));
        }
    }
}

#[test]
fn an_intact_recording_of_an_unknown_layout_is_not_called_damaged() {
    let scratch = Scratch::new("release-layout");
    let mut block = [&[0; 24][..], b"another header"].concat();
    seal(&mut block, 0);
    let path = scratch.put(RECORDING, [&MAGIC[..], &block].concat());
    seedfast(&["replay", &path]).exits(2).notes("is intact and has a format that this build does not know");
}

#[test]
fn a_failure_is_replayed_shown_and_shrunk_and_its_campaign_is_read_and_kept() {
    for release in releases() {
        let scratch = Scratch::new(&format!("release-campaign-{}", release.name()));
        release.part("campaign").unpack(&scratch.0);
        let files = std::fs::read_dir(&scratch.0).expect("it was unpacked").flatten();
        let name = files
            .map(|file| file.file_name().to_string_lossy().into_owned())
            .find(|name| name.ends_with(".repro"));
        let bundle = scratch.file(&name.expect("a bundle"));
        let stored = Bundle::read(bundle.as_ref()).expect("a bundle");
        let rate = if stored.rate.is_some() { "former rate  1 of 27 seeds" } else { "former rate  unknown" };
        let verdict = stored.verdict.expect("a verdict");
        seedfast(&["replay", &bundle, "--check"]).exits(1).prints(&verdict.trace_hash);
        seedfast(&["show", &bundle, "--out", &scratch.file("picture.html")]);
        assert!(read_text(scratch.file("picture.html")).contains("toy-double-vote"));
        seedfast(&["fixed", &bundle, "--out", scratch.path()]).exits(1).prints(rate);
        seedfast(&["shrink", &bundle, "--out", &scratch.file("small.repro")]);
        seedfast(&["replay", &scratch.file("small.repro")]).exits(1);

        // The seeds of two builds are not summed, so only the same build continues a campaign.
        let before = read_text(scratch.file("campaign.json"));
        seedfast(&["merge", scratch.path()]).exits(1).prints("toy-double-vote");
        let ran =
            seedfast(&["run", "toy-double-vote", "--seeds", "0..3000", "--out", scratch.path(), "--resume"]);
        if ran.code != 1 {
            // A working tree on top of a release has the same commit.
            assert!(["commit ", "sources "].iter().any(|part| ran.err.contains(part)), "{}", ran.err);
            ran.exits(2);
            assert_eq!(read_text(scratch.file("campaign.json")), before);
        }
    }
}

#[test]
fn explorations_and_campaigns_of_cluster_files_are_merged() {
    let parts = Vec::from_iter(releases().iter().flat_map(|release| release.parts()));
    for (name, invariant) in [("exploration", "T1"), ("cluster-file", "nothing is lost")] {
        let mut merged = 0;
        for part in parts.iter().filter(|part| part.name() == name) {
            let scratch = Scratch::new(&format!("release-{name}"));
            part.unpack(&scratch.0);
            // Only the binary runs cluster files.
            let run = |arguments: &[&str]| binary::ended(binary::seedfast(arguments).output());
            run(&["merge", scratch.path()]).exits(1).prints(invariant);
            merged += 1;
        }
        assert!(merged > 0, "no release has a campaign in {name}/");
    }
}

#[test]
fn a_stored_rate_determines_the_seeds_of_a_fix_and_without_one_it_is_undecided() {
    let scratch = Scratch::new("release-rate");
    let stored = read_text(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns/bundle-format-3.repro"));
    let mended = stored.replace("toy-double-vote", "toy");
    let fixed = |text: &str| seedfast(&["fixed", &scratch.put("a.repro", text), "--confidence", "90"]);
    fixed(&mended).exits(0).prints("FIXED  243 fresh seeds held");
    fixed(&mended.replace("[rate]\nfailed = 1\nseeds = 27\n", "")).exits(2).prints("UNDECIDED  under 0.23 %");
    fixed(&mended.replace("failed = 1", "failed = 0")).exits(2).notes("`failed` of its rate");
}

#[test]
fn bundles_from_format_7_on_keep_the_meaning_of_every_kind_of_fault() {
    use seedfast::bundle::Bundle;

    for format in 7..=9 {
        let path = format!("{}/tests/campaigns/bundle-format-{format}.repro", env!("CARGO_MANIFEST_DIR"));
        let bundle = Bundle::read(path.as_ref()).unwrap();
        // The hash covers every field of every fault.
        let again = Bundle::new(&bundle.scenario, bundle.seed, bundle.plan.clone(), None).unwrap();
        assert_eq!(again.plan_hash, bundle.plan_hash, "format {format}");
        assert_eq!(Bundle::from_text(&again.to_text().unwrap(), "it").unwrap(), again);
    }
}
