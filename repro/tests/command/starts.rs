//! Python starts from templates, and neither programs nor traces can tell whether the cache had one.

use crate::binary::{ended, seedfast};
use crate::fakes::{Ran, Scratch};
use std::collections::BTreeSet;

fn run(scratch: &Scratch, line: &str) -> Ran {
    let mut command = seedfast(&Vec::from_iter(line.split(' ')));
    ended(command.current_dir(scratch.path()).env("SEEDFAST_LOG_STARTS", "1").output())
}

/// Returns the log of the first seed that draws no cold start.
fn replay(scratch: &Scratch, first: u64) -> Ran {
    let mut runs =
        (first..first + 20).map(|seed| run(scratch, &format!("replay c.toml {seed} --verbose --kind log")));
    runs.find(|ran| !ran.err.contains("drawn by the seed")).expect("most starts are cached").exits(0)
}

/// Returns a project whose test runs a command, with installed libraries and with files of its own.
fn project(name: &str, command: &str, libraries: &[(&str, &str)], own: &[(&str, &str)]) -> Scratch {
    let scratch = Scratch::new(name);
    let python = std::fs::canonicalize("/usr/bin/python3").expect("Python is installed");
    let packages = format!("base/lib/{}/site-packages", python.file_name().expect("it is a file").display());
    std::fs::create_dir_all(scratch.file(&packages)).expect("the directory is writable");
    libraries.iter().for_each(|(name, text)| _ = scratch.put(&format!("{packages}/{name}"), text));
    for (name, text) in own {
        let (directory, _) = name.rsplit_once('/').unwrap_or_default();
        std::fs::create_dir_all(scratch.file(directory)).expect("the directory is writable");
        scratch.put(name, text);
    }
    let files = Vec::from_iter(own.iter().map(|(name, _)| name));
    let text = format!(
        "faults = []
        machine_paths = {{ '/opt/base' = 'base' }}
        test.t.command = ['sh', '-ec', '''{command}''']
        test.t.env = {{ PYTHONUSERBASE = '/opt/base', PATH = '/usr/bin:/bin' }}
        test.t.files = {files:?}"
    );
    scratch.put("c.toml", text);
    scratch
}

#[test]
fn restarts_and_clients_are_built_once_and_share_nothing() {
    let scratch = Scratch::new("starts");
    scratch.put(
        "p.py",
        "import os, random, sys, time
print('values', hash('a'), random.random(), os.urandom(8).hex(), time.time_ns())
assert str(os.getpid()) == os.readlink('/proc/self') and 'PYTHONPATH' not in os.environ
time.sleep(int(sys.argv[1]))",
    );
    scratch.put(
        "c.toml",
        "faults = []
        rules.kill = { fault = 'kill', on = 's', at = '0.1s', lasts = '0.1s' }
        rules.power = { fault = 'power_loss', on = 's', at = '2s', lasts = '0.1s' }
        server.s = { command = '/usr/bin/python3 p.py 999', files = ['p.py'], ready.line = 'values' }
        test.t = { command = '/usr/bin/python3 p.py 9', files = ['p.py'] }",
    );
    // The second run of a seed finds what the first has built, and has to give the same trace.
    let log = run(&scratch, "run c.toml --seeds 0..6 --jobs 1 --rerun 100")
        .exits(0)
        .prints("6 run twice")
        .err
        .clone();
    let count = |node, how| log.matches(&format!("start on {node}-0: {how}")).count();
    assert_eq!((count("s", "built"), count("s", "cached") + count("s", "cold (drawn")), (2, 22), "{log}");
    assert!(count("t", "built") <= 3 && count("t", "cached") > count("t", "cold"), "{log}");

    let [first, second] = [0, 20].map(|seed| replay(&scratch, seed).out);
    let values = |log: &str| {
        let lines = log.lines().filter_map(|line| Some(line.split_once("values ")?.1));
        Vec::from_iter(lines.map(|line| Vec::from_iter(line.split(' ').map(str::to_owned))))
    };
    assert_eq!(BTreeSet::from_iter(values(&first).concat()).len(), 4 * 4, "{first}");
    // Two seeds share only their boot.
    let draws = BTreeSet::from_iter(values(&(first + &second)).into_iter().map(|line| line[1].clone()));
    assert_eq!(draws.len(), 1 + 2 * 3);
}

#[test]
fn a_library_that_keeps_a_varying_value_or_has_an_effect_is_imported_by_the_program() {
    let libraries = [
        ("a.py", "from time import monotonic as m\ndef f(): return m()\nBEGAN = f()"),
        ("b.py", "import datetime\nBEGAN = datetime.datetime.now()"),
        ("c.py", "import os\nID = os.getpid()"),
        ("d.py", "import os\nID = os.urandom(8)"),
        ("e.py", "import random\nID = random.random()"),
        ("f.py", "print('f is imported')"),
        ("g.py", "FILE = open(__file__)"),
        ("h.py", "import colorsys"),
    ];
    let command = "sleep 1; python3 -c 'import a, time; assert time.monotonic() - a.BEGAN < 0.1'
        for name in b c d e f g h; do python3 -c \"import $name\"; done";
    let scratch =
        project("starts-libraries", command, &libraries, &[("colorsys.py", "print('own colours')")]);
    let log = replay(&scratch, 0).prints("f is imported").prints("own colours").err.clone();
    for reason in
        ["`monotonic`", "`now`", "`getpid`", "`urandom`", "`random`", "descriptor open", "`colorsys`"]
    {
        assert!(log.contains(reason), "{reason}: {log}");
    }
}

#[test]
fn imports_see_what_the_program_and_the_node_have_changed() {
    let libraries = [("mode.py", "import os\nMODE = os.getenv('MODE'), os.path.exists('marker')")];
    let own = [("p.py", "import first, mode\nprint('mode', *mode.MODE)"), ("first.py", "import os\n")];
    let command = "python3 p.py; touch marker; python3 p.py; rm marker; SEEDFAST_COLD_START=1 python3 p.py
        echo 'os.environ[\"MODE\"] = \"set\"' >>first.py; python3 p.py";
    let ran = replay(&project("starts-changes", command, &libraries, &own), 0);
    crate::lifecycle::assert_in_order(&ran.out, &["None False", "None True", "None False", "set False"]);
    crate::lifecycle::assert_in_order(
        &ran.err,
        &["built (all", "cold (marker has changed)", "cold (SEEDFAST_COLD", "built (all"],
    );
}

#[test]
fn no_inode_of_a_template_can_be_mistaken_for_one_of_the_node() {
    let libraries = [("early.py", "import os\nROOT = os.stat('/').st_ino")];
    let command = "PYTHONFAULTHANDLER=1 python3 -c 'import early, os; assert early.ROOT > os.stat(early.__file__).st_ino'";
    let log = replay(&project("starts-inodes", command, &libraries, &[]), 0).err;
    assert!(log.contains("built (all"), "{log}");
}

#[test]
fn a_further_variable_does_not_change_the_hash_seed() {
    let hash_with = |variable| {
        let command = format!("{variable} python3 -c 'import os; print(\"hash:\", hash(os.sep))'");
        let log = replay(&project("starts-variables", &command, &[], &[]), 0).out;
        log.lines().find_map(|line| line.split_once("hash: ")).expect("it is printed").1.to_owned()
    };
    assert_eq!(hash_with("A=1"), hash_with("B=1"));
}

#[test]
fn a_library_that_looks_for_the_program_finds_it() {
    let libraries = [
        ("a.py", "import importlib.metadata as m\nFOUND = m.entry_points(group='shop')"),
        ("b.py", "import pkgutil\nFOUND = any(one.name == 'p' for one in pkgutil.iter_modules())"),
        ("c.py", "import importlib.util as u\nFOUND = u.find_spec('plugins')"),
        ("d.py", "import sys\nFOUND = getattr(sys.modules['__main__'], '__file__', None)"),
        ("e.py", "from sys import path\nFOUND = path[0] == '/srv'"),
        ("f.py", "import sys\nFOUND = sys.argv[0].endswith('p.py')"),
    ];
    let own = [
        ("plugins/tax.py", ""),
        ("shop.egg-info/PKG-INFO", "Name: shop\n"),
        ("shop.egg-info/entry_points.txt", "[shop]\ntax = plugins.tax\n"),
    ];
    let command =
        "for name in a b c d e f; do echo \"import $name; assert $name.FOUND\" >p.py; python3 p.py; done
        python3 -m p";
    let log = replay(&project("starts-program", command, &libraries, &own), 0).err;
    let reasons = [
        "metadata",
        "pkgutil.py reads",
        "`plugins`",
        "`__main__.__file__`",
        "e.py reads",
        "(all",
        "`sys.argv`",
    ];
    crate::lifecycle::assert_in_order(&log, &reasons);
}

#[test]
fn a_cached_library_notices_only_the_forks_of_the_program() {
    let library = "import importlib.metadata, os
importlib.metadata.entry_points(group='shop')
SEEN = []
os.register_at_fork(before=lambda: SEEN.append(1), after_in_child=lambda: SEEN.append(2))";
    let program = "import forks, os, sys
assert not forks.SEEN and type(sys.modules['__main__']) is type(sys) and 'path' in vars(sys)
if os.fork() == 0:
    print('child', forks.SEEN)
else:
    os.wait()";
    let scratch = project("starts-forks", "python3 p.py", &[("forks.py", library)], &[("p.py", program)]);
    let log = replay(&scratch, 0).prints("child [1, 2]").err.clone();
    assert!(log.contains("built (all"), "{log}");
}

#[test]
fn a_failure_is_reported_only_if_a_cold_start_can_have_it() {
    // No guard sees that this library depends on the order of imports.
    let libraries = [("order.py", "import sys\nIS_LATE = 'first' in sys.modules")];
    let with = |assertions: &str| {
        let program = format!("import first, order, os\n{assertions}");
        project("starts-controls", "python3 p.py", &libraries, &[("first.py", ""), ("p.py", &program)])
    };
    let campaign = |scratch: Scratch| run(&scratch, "run c.toml --seeds 0..8 --jobs 1 --strict --no-shrink");
    campaign(with("assert order.IS_LATE or os.urandom(1)[0] < 64")).exits(0).prints("cold repetitions");
    campaign(with("assert os.urandom(1)[0] < 99, 'unlucky'")).exits(1).prints("unlucky");
    let both = campaign(with("assert order.IS_LATE\nassert False, 'a real bug'")).exits(1);
    both.prints("a real bug");
    assert!(!both.out.contains("IS_LATE"), "{}", both.out);
}
