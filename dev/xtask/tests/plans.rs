//! Checks that the engine uses the typed plan. Only `compat` and the codec of the trace see faults or settings as text.

use std::fs;
use std::path::Path;

const ENGINE: [&str; 7] = [
    "sim/src",
    "harness/src",
    "campaign/src",
    "protocol/src",
    "linux/src",
    "linux/kernel/src",
    "linux/requests/src",
];
/// The file that has the names of the settings.
const KEYS: &str = "sim/src/plan/numbers.rs";
const EXEMPT: [&str; 5] = ["compat", "trace/codec", "tests", "tests.rs", KEYS];
/// The files that pass on or print a user's own command, without interpreting it.
const WITH_OWN_COMMANDS: [&str; 3] =
    ["sim/src/world/strike.rs", "sim/src/describe.rs", "explain/faults/sentences.rs"];
/// The released ways to the text of a fault and to the name of a setting.
const UNTYPED: [&str; 11] = [
    "PlannedStrike::of(",
    "Deviation::of(",
    "PlannedStrike::of_command(",
    ".world_faults(",
    ".fault()",
    "\"world: ",
    "plan.workload.",
    "plan.workload[",
    "PlanKey::named(\"",
    "PlanKey::named(&format",
    "PlanKey::Parameter(\"",
];

fn is_untyped(line: &str, settings: &[&str]) -> bool {
    // The key of a draw is no lookup.
    let names_setting = |name: &&str| line.contains(&format!("\"{name}\"")) && !line.contains("draws.of(");
    UNTYPED.iter().any(|call| line.contains(call))
        || (line.contains('"') && settings.iter().any(names_setting))
}

#[test]
fn the_engine_parses_no_fault_and_looks_up_no_setting_by_its_name() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let keys = fs::read_to_string(root.join(KEYS)).unwrap();
    let settings: Vec<&str> =
        keys.lines().filter_map(|line| line.strip_suffix("\",")?.rsplit('"').next()).collect();
    let samples = ["name == \"heal-delay\"", "PlannedStrike::of(fault)", "plan.get(&PlanKey::HealDelay)"];
    assert_eq!(samples.map(|line| is_untyped(line, &settings)), [true, true, false]);

    let mut pending = ENGINE.map(|folder| root.join(folder)).to_vec();
    let mut found = String::new();
    while let Some(path) = pending.pop() {
        if EXEMPT.iter().any(|name| path.ends_with(name)) {
            continue;
        }
        if path.is_dir() {
            pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let has_own_commands = WITH_OWN_COMMANDS.iter().any(|name| path.ends_with(name));
            let text = fs::read_to_string(&path).unwrap();
            let code = text.lines().take_while(|line| *line != "mod tests {").map(str::trim);
            for line in code.filter(|line| !line.starts_with("//")) {
                let fields = line.split_once("Fault::Control {").and_then(|(_, rest)| rest.split('}').next());
                let has_text = fields.is_some_and(|fields| fields.contains("command"));
                if is_untyped(line, &settings) || (has_text && !has_own_commands) {
                    found += &format!("{}: {line}\n", path.strip_prefix(&root).unwrap().display());
                }
            }
        }
    }
    assert!(found.is_empty(), "match on `RunFault`, or use a variant of `PlanKey`:\n{found}");
}
