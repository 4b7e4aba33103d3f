//! Stories of runs that only print and change files. The tests of the command have those with traffic.

use super::FailureStory;
use super::steps::is_scratch_path;
use seedfast_sim::explanation::{ActionKind, ActionVerb, Explanation, ProgramAction};
use seedfast_sim::{FailureClass, FailureRecord, LoggedError, QuotedLine};

fn printing(lines: impl Iterator<Item = String>) -> Explanation {
    let mut explanation = Explanation::default();
    explanation.nodes.push_mut(Default::default()).name = "a-0".into();
    for text in lines {
        let action = explanation.actions.push_mut(ProgramAction::default());
        action.node = Some(0);
        action.text = text;
    }
    explanation
}

fn logged(text: &str) -> FailureRecord {
    FailureRecord { lines: vec![QuotedLine { node: 0, text: text.into() }], ..FailureRecord::default() }
}

/// Returns the story, and checks that it does not depend on the wording of the failure.
fn story(explanation: &Explanation, mut failure: FailureRecord, most: usize) -> String {
    let lines = FailureStory::new(explanation, &failure).lines(most);
    failure.what = "false T2 = 2, and no line of the run matches; its output:\n    | round 7".into();
    assert_eq!(lines, FailureStory::new(explanation, &failure).lines(most));
    assert!(lines.len() <= most, "{lines:#?}");
    lines.join("\n")
}

#[test]
fn the_line_that_lacks_its_counterpart_is_selected() {
    let found = (0..300).filter(|order| *order != 123).map(|order| format!("found order-{order}"));
    let run = printing((0..300).map(|order| format!("confirmed order-{order}")).chain(found));
    assert!(
        story(&run, FailureRecord { class: FailureClass::Condition, ..FailureRecord::default() }, 5)
            .contains("confirmed order-123")
    );
}

#[test]
fn a_long_loop_does_not_displace_the_change_before_a_fault_or_a_quoted_line() {
    let mut run = printing((0..900).map(|round| format!("round {round}")));
    for (index, kind, text) in
        [(400, ActionKind::FileChange, "rename a to b"), (401, ActionKind::Loss, "LOSES POWER")]
    {
        run.actions[index].kind = kind;
        run.actions[index].text = text.into();
    }
    let text = story(&run, logged("round 77"), 8);
    assert!(["round 77", "rename a to b", "LOSES POWER"].iter().all(|part| text.contains(part)), "{text}");
}

#[test]
fn a_traceback_appears_once_as_its_message_and_the_innermost_frame_of_the_user() {
    let printed = [["heading", "  frame", "Empty: 7"]; 3];
    let mut run = printing(printed.into_iter().flatten().chain(["bad"]).map(str::to_owned));
    for line in run.actions.iter_mut().filter(|line| line.text == "heading") {
        LoggedError { lines: 3, text: "Empty: 7".into(), place: Some("a.py:5".into()) }.attach_to(line);
    }
    let text = story(&run, logged("bad"), 40);
    assert!(text.contains("Empty: 7  at a.py:5  (3 times") && text.matches(" a-0 ").count() == 2, "{text}");
}

#[test]
fn files_below_usr_are_followed_and_the_caches_of_a_runtime_are_not() {
    let lines = [
        "write /usr/src/app/log",
        "LOSES POWER",
        "power loss: undid the creation of /srv/__pycache__",
        "bad",
    ];
    let mut run = printing(lines.map(str::to_owned).into_iter());
    run.actions[0].kind = ActionKind::FileChange;
    run.actions[0].object = "/usr/src/app/log".into();
    run.actions[1].kind = ActionKind::Loss;
    run.actions[2].kind = ActionKind::Loss;
    run.actions[2].verb = ActionVerb::LoseName;
    run.actions[2].object = "/srv/__pycache__".into();
    let text = story(&run, logged("bad"), 40);
    assert!(text.contains(lines[0]) && !text.contains("pycache"), "{text}");
}

#[test]
fn rewording_the_actions_changes_no_story() {
    use ActionKind::{FileChange, Lifecycle, Loss};
    let actions = [
        (Lifecycle, ActionVerb::Start, "", "started"),
        (Lifecycle, ActionVerb::Ready, "", "ready"),
        (FileChange, ActionVerb::Write, "/my data/new", "write to /my data/new"),
        (FileChange, ActionVerb::Rename, "/my data/new", "rename /my data/new to /my data/state"),
        (Loss, ActionVerb::LosePower, "", "LOSES POWER"),
        (Loss, ActionVerb::LoseData, "/my data/state", "power loss: /my data/state is empty"),
        (Lifecycle, ActionVerb::Start, "", "started"),
        (Lifecycle, ActionVerb::Exit(3), "", "exited with status 3"),
    ];
    let story_in = |reword: &dyn Fn(&str) -> String| {
        let mut run = printing((0..90).map(|round| format!("round {round}")));
        for (action, (kind, verb, object, text)) in run.actions[40..].iter_mut().zip(actions) {
            action.kind = kind;
            action.verb = verb;
            action.object = object.into();
            action.text = reword(text);
        }
        run.actions[43].details.target = "/my data/state".into();
        story(&run, logged("round 49"), 14)
    };
    let backwards = |text: &str| String::from_iter(text.chars().rev());
    let usual = story_in(&str::to_owned);
    assert!(usual.contains("(no fsync") && usual.contains("LOSES POWER; starts again"), "{usual}");
    let expected = actions.iter().fold(usual, |story, (.., text)| story.replace(text, &backwards(text)));
    assert_eq!(story_in(&backwards), expected);
}

#[test]
fn only_generated_names_in_tmp_are_scratch_files() {
    assert!(["/tmp/tmpab_cdefg", "/tmp/V1StGXR8_Z5jdHi6B-myT/ssr/a"].into_iter().all(is_scratch_path));
    assert!(
        !["/tmp/lock", "/tmp/worker-1/checkpoint.json", "/srv/a81f03bc"].into_iter().any(is_scratch_path)
    );
}
