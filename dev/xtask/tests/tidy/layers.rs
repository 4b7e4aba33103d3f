//! The layers of a crate use only those below them.

use crate::{lines, none, rust, words};

/// Returns the paths from the root of its crate that a line names, given the path of its file below `src/`.
fn paths_from_root(file: &str, code: &str) -> Vec<String> {
    let mut module: Vec<&str> = file.trim_end_matches(".rs").trim_end_matches("/mod").split('/').collect();
    // An indented import belongs to an inline module.
    if code.starts_with("    use super::") {
        module.push("tests");
    }
    let from_root = |path: &str| {
        if let Some(path) = path.strip_prefix("crate::") {
            return Some(path.to_owned());
        }
        let rest = path.strip_prefix("super::")?.trim_start_matches("super::");
        let parents = &module[..module.len().saturating_sub(path.matches("super::").count())];
        Some([parents, &[rest]].concat().join("::"))
    };
    // A visibility is no use of the module that it names.
    let code = code.replace("pub(in crate::", "pub(in ");
    code.split(|c: char| !c.is_alphanumeric() && c != '_' && c != ':').filter_map(from_root).collect()
}

/// Whether a line of one of the `layers`, which begin with the lowest, names anything but these layers up to its own. That
/// includes a re-export of their parent and a list in braces, which would hide the layer.
fn points_upwards(layers: &str, file: &str, code: &str) -> bool {
    let rank = |path: &str| {
        layers.split(' ').position(|layer| words(path).take(words(layer).count()).eq(words(layer)))
    };
    let Some(own) = rank(file) else { return false };
    paths_from_root(file, code).iter().any(|path| rank(path).is_none_or(|used| used > own))
}

#[test]
fn each_layer_of_linux_uses_only_those_below_it() {
    let crates = [
        ("crates/linux/src/", "platform kernel job"),
        ("crates/requests/src/", "wire faults explain support"),
        (
            "crates/kernel/src/",
            "file_system lifecycle platform kernel/base kernel/file_system kernel/settings kernel/progress",
        ),
    ];
    let found = lines(rust(), |name, code| {
        crates.iter().any(|(folder, layers)| {
            name.strip_prefix(folder).is_some_and(|file| points_upwards(layers, file, code))
        })
    });
    none(found, "write the whole path of a lower layer, or pass this in from above");
}

#[test]
fn each_room_of_campaign_uses_only_those_before_it() {
    let rooms = "base jepsen model otlp run store options explore engine explain shrink show why play investigation report commands testing cli";
    let found = lines(rust(), |name, code| {
        let Some(file) = name.strip_prefix("crates/campaign/src/") else { return false };
        if !rooms.split(' ').any(|room| words(file).next() == Some(room)) {
            return !["lib.rs", "internals.rs"].iter().any(|outside| file.starts_with(outside));
        }
        !file.ends_with("tests.rs") && points_upwards(rooms, file, code)
    });
    none(found, "write `crate::ROOM::..` with an earlier room, or move the code");
}

#[test]
fn the_views_of_a_run_read_only_its_model() {
    // Beside the model, these print, compare or cut the records of a trace as such.
    let readers =
        ["model/", "run/events.rs", "run/triggers.rs", "explain/inputs.rs", "commands/replay/mod.rs"];
    let mut sources = rust();
    for (_, text) in &mut sources {
        text.truncate(text.find("#[cfg(test)]\nmod tests {").unwrap_or(text.len()));
    }
    let found = lines(sources, |name, code| {
        let Some(file) = name.strip_prefix("crates/campaign/src/") else { return false };
        !file.ends_with("tests.rs")
            && !readers.iter().any(|reader| file.starts_with(reader))
            && words(code).any(|word| word == "EventKind" || word == "TurnCause")
    });
    none(found, "match on `model::RunFact`, and add to the model what it lacks");
}

#[test]
fn the_plan_of_a_protocol_uses_only_its_statements() {
    let found = lines(rust(), |name, code| {
        let file = name
            .strip_prefix("crates/protocol-core/src/")
            .filter(|file| file.starts_with("simulation/plan/"));
        file.is_some_and(|file| points_upwards("simulation/statements simulation/plan", file, code))
    });
    none(found, "put what the run needs into the plan, and read it there");
}

#[test]
fn subsystems_of_linux_do_not_reach_the_whole_kernel() {
    let subsystems = ["files", "netlink", "network", "sockets", "unix"];
    let found = lines(rust(), |name, code| {
        subsystems.iter().any(|folder| name.starts_with(&format!("crates/kernel/src/kernel/{folder}/")))
            && !name.ends_with("/call.rs")
            && words(code).any(|word| word == "Kernel")
    });
    none(found, "only `call.rs` may name the kernel; borrow there what the subsystem needs");
}

#[test]
fn the_rule_detects_violations() {
    let is_wrong = |code| points_upwards("low a/middle a/high", "a/middle/file.rs", code);
    assert_eq!(["use crate::low::{A, B};", "super::f(crate::a::middle::A)"].map(is_wrong), [false; 2]);
    let wrong = ["use crate::a::high;", "f(super::super::A)", "use crate::{A, low};", "crate::lower::f()"];
    assert_eq!(wrong.map(is_wrong), [true; 4]);
}
