//! Runs the workflows and the recipes of the manual, as its pages show them.

use crate::binary::shell;
use crate::cluster_file::{in_directory, one_seed};
use crate::fakes::{Ran, Scratch, read_text};

const SHARDS: [&str; 4] = ["1", "2", "3", "4"];
const TEST: &str = r#"import socket, unittest
class Store(unittest.TestCase):
    def test_read(self):
        connection = socket.create_connection(("store", 7000), timeout=1)
        connection.sendall(b"GET a\n")
        connection.recv(9)
"#;
const WITH_SUITE: &str = r#"server.store = { command = "python3 -S store.py", files = ["store.py"] }
suite.tests = { command = "python3 -m unittest", files = ["."] }
"#;
const WITH_PROPERTY: &str = r#"faults = []
faults_for = "1s"
settle = "1s"
rules.restart = { fault = "kill", at = "100ms" }
server.shop = { command = "sh shop.sh", files = ["."] }
judges."charged once".never = "twice"
"#;
const CORRECT: &str = "echo serving; exec sleep 9";
const BUGGY: &str = "[ -e paid ] && echo twice; : >paid; exec sleep 9";

/// Returns the first fenced block below a heading.
fn block(page: &str, heading: &str) -> String {
    let text = read_text(format!("{}/../docs/simulating/{page}", env!("CARGO_MANIFEST_DIR")));
    let (_, section) = text.split_once(&format!("## {heading}\n")).expect("the page has the heading");
    let fenced = section.split("```").nth(1).expect("the section has a block");
    fenced.split_once('\n').expect("the block has lines").1.to_owned()
}

/// Returns the commands that explore, run fixed seeds, run a nightly shard and merge, with fewer seeds.
fn commands_of(workflow: &str) -> [String; 4] {
    let text = block("ci.md", workflow)
        .replace("0..200", "0..1 --no-shrink --rerun 0")
        .replace("4000", "4 --rerun 0");
    let steps = text.lines().map(|line| line.trim_start_matches([' ', '-']).trim_start_matches("run: "));
    let commands = steps.filter(|step| step.starts_with("seedfast ")).map(str::to_owned);
    Vec::from_iter(commands).try_into().expect("a workflow has four commands")
}

fn checkout(shop: &str) -> Scratch {
    let scratch = Scratch::new("workflow");
    scratch.put("cluster.toml", WITH_SUITE);
    scratch.put("store.py", include_str!("requests/store.py"));
    scratch.put("test_store.py", TEST);
    scratch.put("race.toml", WITH_PROPERTY);
    scratch.put("shop.sh", shop);
    scratch
}

fn step(directory: &Scratch, command: &str, variables: &[(&str, &str)]) -> Ran {
    shell("sh", &["-c", &format!("cd \"$0\" && {command}"), directory.path()], variables)
}

#[test]
fn both_workflows_pass_for_a_correct_service() {
    for (workflow, pipeline_id) in [("GitHub Actions", "GITHUB_RUN_ID"), ("GitLab CI", "CI_PIPELINE_ID")] {
        let [explore, seeds, nightly, merge] = commands_of(workflow);
        let project = checkout(CORRECT);
        step(&project, &format!("{explore} --jobs 1 --rerun 0"), &[]).exits(0).prints("HELD  5 schedules");
        step(&project, &seeds, &[]).exits(0).prints("HELD  1 seed");

        // Each shard has its own checkout, and the last job has only their artefacts.
        let artefacts = Scratch::new("workflow-artefacts");
        for shard in SHARDS {
            let command = nightly.replace("${{ matrix.shard }}", shard) + " && cp -r parts \"$UPLOADS\"";
            let variables = [
                (pipeline_id, "7"),
                ("CI_NODE_INDEX", shard),
                ("CI_NODE_TOTAL", "4"),
                ("UPLOADS", artefacts.path()),
            ];
            step(&checkout(CORRECT), &command, &variables).exits(0);
        }
        step(&artefacts, &merge, &[]).exits(0).prints("HELD  4 seeds");
    }
}

#[test]
fn the_failure_of_a_job_is_replayed_made_known_and_kept() {
    let [_, seeds, ..] = commands_of("GitHub Actions");
    let bundle = "seedfast-failures/race-0.repro";
    let project = checkout(BUGGY);
    step(&project, &seeds, &[]).exits(1).prints(bundle);
    in_directory(&project, &format!("replay {bundle}")).exits(1).prints("recorded the same trace");

    let known = "known.later = 'twice'\nallow_warnings = ['mostly-known']";
    project.put("race.toml", [WITH_PROPERTY, known].concat());
    step(&project, &seeds, &[]).exits(0);

    project.put("race.toml", WITH_PROPERTY);
    in_directory(&project, &format!("keep {bundle}")).exits(0);
    for (shop, code, result) in [(BUGGY, 1, "failed"), (CORRECT, 0, "held")] {
        project.put("shop.sh", shop);
        let summary = step(&project, &format!("{seeds} --json"), &[]).exits(code).json();
        assert_eq!(summary["regressions"][0]["result"], result);
    }
}

/// Runs a test in Bash under the faults of a recipe. Its function `get` sends one request to `db`.
fn follow(recipe: &str, test: &str) -> Ran {
    let scratch = Scratch::new("recipe");
    scratch.put("store.py", include_str!("requests/store.py"));
    scratch.put("app.sh", format!("get() (exec 3<>/dev/tcp/db/7000 && echo GET a >&3 && read -u 3)\n{test}"));
    let programs = "[server.db]\ncommand = 'python3 -S store.py'\nfiles = ['store.py']\n\
                    [test.app]\ncommand = 'bash app.sh'\nfiles = ['app.sh']\n";
    one_seed(&scratch, [recipe, programs].concat()).exits(0)
}

#[test]
fn a_test_triggers_faults_by_its_lines() {
    let test = "get && echo cut the database && ! get && sleep 3 &&
        for n in 1 2 3 4; do sleep 0.1; echo attempt; get && break; done; echo succeeded at $n";
    follow(&block("steering.md", "From a test"), test).prints("succeeded at 3");
}

#[test]
fn a_script_sets_the_latency_of_one_direction() {
    // The handshake and the reply each cross the slow link once.
    let test = "for n in 1 2 3; do
        start=${EPOCHREALTIME/.}; get; tenths+=\" $(((${EPOCHREALTIME/.} - start + 50000) / 100000))\"; sleep 4
        done; echo took$tenths";
    follow(&block("programs.md", "Latency, bandwidth and packet loss"), test).prints("took 0 2 0");
}
