//! The work that Python and Java are spared at each start.

use super::*;
use std::path::Path;

const PYTHON: &str = "/usr/bin/python3";
/// Prints the name of each module that the program itself compiles.
const PRELUDE: &str = "import os, sys
sys.addaudithook(lambda event, of: event == 'compile' and of[1].startswith('/srv/') and print('compiles', of[1][5:]))
";

fn is_installed(program: &str) -> bool {
    Path::new(program).exists() || {
        seedfast_testkit::skip::leave_out(&format!("{program} is not installed"));
        false
    }
}

fn python(flags: &str, script: &str) -> Cluster {
    calm().client_executables("a", 1, PYTHON).args([flags, &format!("{PRELUDE}{script}")])
}

#[test]
fn python_compiles_no_installed_module_and_runs_alike_with_a_cold_and_a_warm_cache() {
    if !is_installed(PYTHON) {
        return;
    }
    let library = tempfile::tempdir().unwrap();
    std::fs::write(library.path().join("mounted.py"), "def f(): pass").unwrap();
    let script = "import copied, lib.mounted
print(lib.mounted.f.__code__.co_filename, *sorted(os.listdir()))
print(id(copied), os.urandom(4), __import__('time').time_ns())";
    for (flags, debug) in [("-Bc", "True"), ("-Oc", "False")] {
        let cluster = python(flags, script)
            .file("copied.py", "print(__debug__)")
            .machine_path_at(library.path(), "lib");
        let cold = run(&cluster, 1);
        assert_eq!(cold.printed()[..2], [debug, "/srv/lib/mounted.py copied.py lib"]);
        assert_eq!(run(&cluster, 1).hash, cold.hash);
    }
}

#[test]
fn python_gets_the_bytecode_of_the_present_source() {
    if !is_installed(PYTHON) {
        return;
    }
    let script = "os.mkdir('__pycache__')
cache = f'__pycache__/m.{sys.implementation.cache_tag}.pyc'
open(cache, 'wb').write(bytes(20))
import m
open('m.py', 'w').write('print(2)')
del sys.modules['m']
import m
print(len(open(cache, 'rb').read()))";
    assert_eq!(run(&python("-c", script).file("m.py", "print(1)"), 1).printed(), ["1", "2", "20"]);
}

#[test]
fn python_itself_compiles_modules_with_errors_or_warnings_and_all_on_request() {
    if !is_installed(PYTHON) {
        return;
    }
    let script = "for name in 'wrong', 'doubtful', 'right':
    try: __import__(name)
    except SyntaxError as error: print('line', error.lineno)";
    let cluster = python("-c", script).env("PYTHONWARNINGS", "error");
    let cluster = cluster.file("wrong.py", "\n)").file("doubtful.py", "id is 1").file("right.py", "");
    assert_eq!(run(&cluster, 1).printed(), ["compiles wrong.py", "line 2", "compiles doubtful.py", "line 1"]);
    assert_eq!(run(&cluster.env("SEEDFAST_BYTECODE", "0"), 1).printed()[4..], ["compiles right.py"]);
}

#[test]
fn java_gets_the_quick_compiler_unless_the_user_has_chosen() {
    // `echo` shows the arguments of a program with that name.
    let script = "cp /bin/echo java; ./java -jar Tiered.jar; ./java -XX:+TieredCompilation
        JAVA_TOOL_OPTIONS='-ea -Xint' ./java Main; /bin/echo java";
    let ran = run(&calm().client_executables("a", 1, "sh").args(["-c", script]), 1);
    assert_eq!(
        ran.printed(),
        [
            "-XX:TieredStopAtLevel=1 -XX:ReservedCodeCacheSize=240m -jar Tiered.jar",
            "-XX:+TieredCompilation",
            "Main",
            "java"
        ]
    );
}
