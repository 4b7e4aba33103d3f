//! What a person reads: the summary of a pass, the report of a failure, and the page of a campaign.

use crate::browser::Browser;
use crate::cluster_file::{in_directory, lossy};
use crate::fakes::{Scratch, read_text};

const MARKUP: &str = "</pre></svg><img id=markup>";

/// Returns the report in the output of a campaign, after checking its length and its words.
#[track_caller]
fn report(output: &str) -> &str {
    assert!(output.lines().count() <= 60, "{output}");
    for word in ["burst", " ppm", " ppb", " turn", "observe"] {
        assert!(!output.contains(word), "{word}: {output}");
    }
    &output[output.find("BROKEN").expect(output)..output.find("  replay it").expect(output)]
}

#[test]
fn a_pass_fits_a_screen_however_many_judges_and_warnings_it_has() {
    let scratch = Scratch::new("reports-pass");
    let judges =
        String::from_iter((0..50).map(|number| format!("judges.j{number}.unique = 'id{number} '\n")));
    scratch.put("c.toml", format!("faults = []\nclient.c.command = 'echo id0 1'\n{judges}"));
    let ran = in_directory(&scratch, "run c.toml --seeds 0..1 -j 1").exits(1);
    ran.prints("checked      j0: ").prints("WARNING  j1:").prints("more; --verbose explains all");
    assert!(ran.out.lines().count() <= 25, "{}", ran.out);
    in_directory(&scratch, "run c.toml --seeds 0..1 -j 1 -v").prints("WARNING  j9:").prints("\n  j9 ");
}

#[test]
fn merge_repeats_the_report_without_the_programs() {
    let scratch = lossy("reports-merge");
    let ran = in_directory(&scratch, "run c.toml --seeds 0..50 -j 1 --no-shrink --out part").exits(1);
    ran.prints("store-0 loses power").prints("what the programs did").prints(" why part/c-");
    assert!(!report(&ran.out).contains(" n0"), "{}", ran.out);
    std::fs::remove_file(scratch.file("store.sh")).unwrap();
    assert_eq!(report(&in_directory(&scratch, "merge part").exits(1).out), report(&ran.out));

    let stored = read_text(scratch.file("part/reports.json"));
    scratch.put("part/reports.json", stored.replace("format 1", "format 2"));
    in_directory(&scratch, "merge part").exits(1).notes("reports.json is damaged or of a later build");
    scratch.put("part/reports.json", stored.replace("\"traces\": \"", "\"traces\": \"0"));
    assert!(!in_directory(&scratch, "merge part").exits(1).out.contains("loses power"));
}

#[test]
fn why_and_fixed_state_their_cost_and_answer_when_the_time_is_up() {
    let scratch = lossy("reports-cost");
    let ran = in_directory(&scratch, "run c.toml --seeds 0..50 -j 1 --no-shrink --json").exits(1).json();
    let bundle = ran["failed"][0]["bundle"].as_str().unwrap();
    let why = in_directory(&scratch, &format!("why {bundle} -j 1 --for 1ms")).exits(0);
    why.notes("up to 1,000 runs will take about").notes("(--for) allows about");
    why.prints("of runs fail like this").prints("the time limit was reached");

    scratch.put("store.sh", read_text(scratch.file("store.sh")).replace(">id;", ">id; sync;"));
    let fixed = in_directory(&scratch, &format!("fixed {bundle} -j 1 --for 1ms --rate 1/27")).exits(2);
    fixed.notes("up to 2,673 runs will take about");
    fixed.prints("the bundle   1 run held").prints("of the 2,673 that are needed");
    fixed.prints("a lower --confidence needs fewer runs; so may a `shrink` before the fix");
}

#[test]
fn a_stored_report_is_still_read() {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/campaigns/reports");
    crate::binary::ended(crate::binary::seedfast(&["merge", stored]).output())
        .exits(1)
        .prints("it takes 1 fault");
}

#[test]
fn the_toy_has_the_same_report_from_the_command_and_from_a_test() {
    let scratch = Scratch::new("reports-toy");
    let run = |flags: &str| {
        in_directory(&scratch, &format!("run toy-double-vote --seeds 0..100 -j 1{flags}")).exits(1)
    };
    let ran = run("");
    ran.prints("THE VIOLATION IS FOUND");
    let check = || seedfast::check(seedfast_scenarios::toy::TOY_DOUBLE_VOTE).jobs(1);
    let panic = std::panic::catch_unwind(|| check().shrink_for(std::time::Duration::from_secs(600)).run());
    assert_eq!(report(&panic.unwrap_err().downcast::<String>().unwrap()), report(&ran.out));
    for ran in [ran, run(" --no-shrink")] {
        let mut rest = report(&ran.out);
        assert!(rest.contains("step: decides 1") && !rest.contains("kind"), "{rest}");
        for step in ["n0 loses power", "n0  sends vote for 0", "not yet durable", "n0  sends vote for 1"] {
            rest = rest.split_once(step).expect(&ran.out).1;
        }
    }
    run(" -v").prints("end-of-burst").prints("SHRUNK").prints("toy-votes");
}

#[test]
fn the_page_shows_a_failure_and_keeps_the_text_of_programs_as_text() {
    let scratch = Scratch::new("reports-page");
    let lines = ["a write 1", "a ok", "a write 2", "a fail", "a write 3"]
        .map(|entry| format!("echo \"[history] {entry}\"; sleep 1; "));
    let client = format!("client.c.command = '{}echo \"bad {MARKUP}\"'", lines.concat());
    scratch.put("c.toml", format!("faults = []\n{client}\njudges.'{MARKUP}'.never = 'bad'"));
    let run = "run c.toml --seeds 0..1 -j 1 --no-shrink --out part --html";
    assert_eq!(
        in_directory(&scratch, &format!("{run} absent/a.html")).exits(2).notes("cannot write").out,
        ""
    );
    in_directory(&scratch, &format!("{run} run.html")).exits(1);
    in_directory(&scratch, "merge part --html merged.html").exits(1);
    let failures = |file: &str| {
        let page = read_text(scratch.file(file));
        assert!(!page.contains("<img") && page.contains("<iframe"));
        page.split("<section").find(|section| section.starts_with(" id=\"failures\"")).unwrap().to_owned()
    };
    assert_eq!(failures("run.html"), failures("merged.html"));

    let Some(mut browser) = Browser::start(&scratch) else { return };
    browser.open(&format!("file://{}", scratch.file("merged.html")));
    assert_eq!(browser.evaluate("document.querySelector('#properties td').innerText"), MARKUP);
    let marks =
        browser.evaluate("[...document.querySelectorAll('.mark')].map((mark) => mark.classList[1]).join()");
    assert_eq!(marks, "held,doubtful,broken");
    browser.click("#properties a");
    browser.wait_for("document.querySelector('h3:target')");
    browser.resize(400, 800);
    assert_eq!(browser.evaluate("document.documentElement.scrollWidth <= innerWidth"), true);
}
