//! Edits that make a failure disappear and leave its bug, which `fixed` must not confirm.

use crate::cluster_file::in_directory;
use crate::fakes::Scratch;

const RUN: &str = "run c.toml -j1 --seeds 0..1 --rerun 0 --no-shrink --out o";
const FIXED: &str = "fixed o/c-0.repro -j1 --variations 0 --rate 99/99";
const CALM: &str = "faults = []\nfaults_for = '1s'\n";
/// It fails once, because a crash loop would be another failure.
const PROGRAM: &str = "import os, socket, time
def refused():
    try: socket.create_connection(('127.0.0.1', 9))
    except OSError: pass
if not os.path.exists('seen'):
    open('seen', 'w').close()
    time.sleep(0.5)
    STEPS
time.sleep(9)
";

#[test]
fn an_excused_assertion_is_no_fix_unless_it_is_another_one() {
    for (role, invariant) in [("server", "crash"), ("client", "assertion")] {
        let scratch = Scratch::new("fix-excused");
        let cluster = format!("{CALM}{role}.it = {{ command = 'python3 -S it.py', files = 'it.py' }}");
        let edit = |line: &str, steps: &str| {
            scratch.put("c.toml", format!("{line}\n{cluster}"));
            scratch.put("it.py", PROGRAM.replace("STEPS", steps));
        };
        let bug = "assert os.sep == 'a'";
        edit("", bug);
        let ran = in_directory(&scratch, RUN).exits(1);
        let report = &ran.prints(invariant).out;
        let declaration = report.lines().find_map(|line| line.strip_prefix("  if intended")).expect(report);
        let after_call = format!("refused()\n    {bug}");
        for (line, steps) in [(declaration, bug), ("allow_panics = true", bug), ("", after_call.as_str())] {
            edit(line, steps);
            in_directory(&scratch, FIXED).exits(2).prints("now excused");
        }
        edit("", "refused()\n    assert False, 'the store is down'");
        in_directory(&scratch, FIXED).exits(0);
    }
}

#[test]
fn removing_the_judge_or_the_test_is_no_fix() {
    let scratch = Scratch::new("fix-removed");
    let cluster = |output: &str, rest: &str| {
        let server = format!("server.db.command = \"sh -c 'echo {output}; exec sleep 99'\"");
        scratch.put("c.toml", format!("{CALM}{server}\njudges.other.never = 'zzz'\n{rest}"));
    };
    for (failing, passing) in [
        ("judges.one.never = 'lost'", "judges.one.never = 'lost'"),
        ("test.one.command = 'false'", "test.one.command = 'true'"),
    ] {
        cluster("lost", failing);
        in_directory(&scratch, RUN).exits(1).prints("BROKEN");
        cluster("lost", &passing.replace("one", "two").replace("lost", "gone"));
        in_directory(&scratch, FIXED).exits(2).prints("`one` is no longer checked");
        cluster("kept", passing);
        in_directory(&scratch, FIXED).exits(0);
    }
}
