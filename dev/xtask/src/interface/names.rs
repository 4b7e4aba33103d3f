//! Lists the names that the binaries accept and print, by running them, and compares them with those of each release.

use super::crates::each;
use super::{RELEASES, differences, entries, json, none, scratch, server};
use crate::{TaskResult, failed, shell};
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The places of a cluster file that take one of a set of words, each with a file that has `?` there.
const CHOICES: [(&str, &str); 21] = [
    ("key", "? = 1"),
    ("key server", "server.a.? = 1"),
    ("key server.ready", "server.a = { command = 'true', ready.? = 1 }"),
    ("key client", "client.a.? = 1"),
    ("key after_heal", "after_heal.a.? = 1"),
    ("key judges", "judges.a.? = 1"),
    ("key after_boot", "after_boot.a.? = 1"),
    ("key test", "test.a.? = 1"),
    ("key workload", "workload.a.? = 1"),
    ("key selector", "judges.a.never.? = 1"),
    ("key rules", "rules.a.? = 1"),
    ("key script", "script.? = 1"),
    ("key compose", "compose.? = 1"),
    ("value after", "server.a = { command = 'true', after.a = '?' }"),
    ("value kind", "workload.a = { command = 'true', kind = '?' }"),
    ("value model", "judges.a.model = '?'"),
    ("value per", "judges.a = { unique = 'a', per = '?' }"),
    ("value fault", "rules.a.fault = '?'"),
    ("value faults", "faults = '?'"),
    ("value without", "without = '?'"),
    ("value file_system", "file_system = '?'"),
];

/// A history with an anomaly.
const IMPOSSIBLE_READ: &str = r#"{"process":0,"type":"invoke","f":"read","value":null}
{"process":0,"type":"ok","f":"read","value":1}
"#;

/// Runs the binaries of one build, and collects one line for each name.
pub(super) struct NameCollector<'a> {
    pub(super) binaries: &'a Path,
    pub(super) directory: PathBuf,
    pub(super) names: BTreeSet<String>,
}

impl NameCollector<'_> {
    /// Creates the command of a line whose first word is a binary.
    pub(super) fn command(&self, line: &str) -> Command {
        let mut words = line.split(' ');
        let mut command = shell::command(self.binaries.join(words.next().unwrap_or_default()));
        command.args(words).current_dir(&self.directory);
        command
    }

    /// Runs a line, and returns its standard output whatever its exit code.
    fn output(&self, line: &str) -> TaskResult<String> {
        Ok(String::from_utf8_lossy(&shell::output(&mut self.command(line))?.stdout).into_owned())
    }

    /// Collects the subcommands, flags and values of flags in the help of `command`, and in that of its subcommands.
    fn help(&mut self, command: &str) -> TaskResult {
        self.names.insert(format!("command {command}"));
        // The released flags of `explore` belong to this subject, which has a help of its own.
        let subjects: &[&str] = if command == "seedfast explore" { &["journal -h", "-h"] } else { &["-h"] };
        let pages = subjects.iter().map(|subject| self.output(&format!("{command} {subject}")));
        let (help, mut section, mut flag) = (pages.collect::<TaskResult<String>>()?, "", "ARGUMENT");
        for line in help.lines() {
            let words: Vec<&str> = line.split_whitespace().collect();
            let indentation = line.len() - line.trim_start().len();
            match words.first() {
                Some(_) if indentation == 0 => section = line,
                Some(&name) if section == "Commands:" && indentation == 2 && name != "help" => {
                    self.help(&format!("{command} {name}"))?;
                }
                Some(word) if word.starts_with('-') && indentation <= 6 => {
                    let count = words.iter().take_while(|word| word.starts_with('-')).count();
                    let value = if words.get(count).is_some_and(|word| word.starts_with('<')) {
                        " VALUE"
                    } else {
                        ""
                    };
                    for word in &words[..count] {
                        flag = word.trim_end_matches(',');
                        self.names.insert(format!("flag {command} {flag}{value}"));
                    }
                }
                _ => {}
            }
            if line.starts_with("Usage: seedfast explore journal") {
                self.names.insert(format!("value {command} ARGUMENT journal"));
            }
            if let Some((_, values)) = line.split_once("[possible values: ") {
                let values = values.trim_end_matches(']').split(", ");
                self.names.extend(values.map(|value| format!("value {command} {flag} {value}")));
            }
        }
        Ok(())
    }

    /// Collects the fields in the JSON that a line prints, under the name of its subcommand.
    pub(super) fn json_of(&mut self, line: &str) -> TaskResult<Value> {
        let document = json(&self.output(line)?, &format!("the output of `{line}`"))?;
        self.fields(line.split(' ').nth(1).unwrap_or_default(), &document);
        Ok(document)
    }

    /// Collects the path of each field of `value`, alone and with the type of its value.
    pub(super) fn fields(&mut self, path: &str, value: &Value) {
        let kind = match value {
            Value::Null => "",
            Value::Bool(_) => ": boolean",
            Value::Number(_) => ": number",
            Value::String(_) => ": string",
            Value::Array(elements) => {
                elements.iter().for_each(|element| self.fields(&format!("{path}[]"), element));
                ": array"
            }
            Value::Object(fields) => {
                // Which probes a campaign reaches depends on its seeds; they are collected with the unreached ones.
                for (name, field) in fields.iter().filter(|_| !path.ends_with(".probes")) {
                    self.fields(&format!("{path}.{name}"), field);
                }
                ": object"
            }
        };
        self.names.extend([format!("json {path}"), format!("json {path}{kind}")]);
    }

    /// Collects the names of the simulator. The toy protocol stands for all scenarios wherever the names depend on
    /// what a seed does, because its runs never change.
    fn simulator(&mut self) -> TaskResult {
        self.json_of("seedfast run toy-double-vote --seeds 0..100 --jobs 1 --out campaign --json")?;
        self.json_of("seedfast merge campaign --json")?;
        let campaign = json(
            &self.output("seedfast run toy-double-vote --seeds 0..100 --no-shrink --json")?,
            "a campaign",
        )?;
        let seed = &campaign["failed"][0]["seed"];
        self.json_of(&format!("seedfast shrink toy-double-vote {seed} --jobs 1 --json"))?;
        self.json_of(&format!("seedfast why toy-double-vote {seed} --runs 100 --jobs 1 --json"))?;
        self.json_of(&format!("seedfast fixed campaign/toy-double-vote-{seed}.repro --jobs 1 --json"))?;
        let explored = self.output("seedfast explore toy --deviations power --jobs 1 --json")?;
        self.fields("explore-schedules", &json(&explored, "an exploration")?);
        self.json_of("seedfast explore journal --media disk --seeds 0..1 --depth 1 --json")?;
        shell::write(&self.directory.join("history"), IMPOSSIBLE_READ)?;
        self.json_of("seedfast check history --model linearizable --json")?;
        let scenarios = self.json_of("seedfast scenarios --json")?;
        let scenarios = each(&scenarios["scenarios"]).filter_map(|scenario| scenario["name"].as_str());
        self.names.extend(scenarios.map(|name| format!("scenario {name}")));

        let campaign = json(&self.output("seedfast run steady --seeds 0..1 --json")?, "a campaign")?;
        let reached =
            campaign["probes"].as_object().into_iter().flat_map(|probes| probes.keys().map(String::as_str));
        let unreached = each(&campaign["probes_not_reached"]).filter_map(Value::as_str);
        self.names.extend(reached.chain(unreached).map(|name| format!("probe {name}")));

        shell::text(&mut self.command("seedfast replay steady 1 --events events"))?;
        for line in shell::read(&self.directory.join("events"))?.lines() {
            let event = json(line, "an event")?;
            self.fields(&format!("events.{}", event["e"].as_str().unwrap_or_default()), &event);
        }
        Ok(())
    }

    /// Collects the keys and values of cluster files, which the error for a word that resembles none of them lists.
    fn cluster_files(&mut self) -> TaskResult {
        for (place, text) in CHOICES {
            shell::write(&self.directory.join("choice.toml"), text.replace('?', "0000000000"))?;
            let error = shell::output(&mut self.command("seedfast run choice.toml"))?.stderr;
            let error = String::from_utf8_lossy(&error);
            let Some((_, words)) = error.split_once("write one of ") else {
                return failed(format!(
                    "the error for `{text}` should list the valid words, but is: {error}"
                ));
            };
            self.names.extend(words.trim().split(", ").map(|word| format!("cluster-file {place} {word}")));
        }
        Ok(())
    }

    /// Whether a flag that the help does not show is accepted all the same.
    fn accepts(&self, flag: &str) -> bool {
        shell::output(&mut self.command(&format!("{flag} --help")))
            .is_ok_and(|output| output.status.success())
    }
}

fn collect(binaries: &Path) -> TaskResult<NameCollector<'_>> {
    let mut collector = NameCollector { binaries, directory: scratch("names")?, names: BTreeSet::new() };
    collector.help("seedfast")?;
    collector.help("seedfast-kv")?;
    collector.simulator()?;
    collector.cluster_files()?;
    server::collect(&mut collector)?;
    Ok(collector)
}

/// Returns the listing of the binaries in a directory.
pub(super) fn record(binaries: &Path) -> TaskResult<String> {
    let names = collect(binaries)?.names;
    let has_type = |name: &&String| {
        names.range(format!("{name}: ")..).next().is_some_and(|next| next.starts_with(&format!("{name}: ")))
    };
    Ok(names.iter().filter(|name| !has_type(name)).map(|name| format!("{name}\n")).collect())
}

/// Fails if the binaries lack a name that a release had.
pub(super) fn check(binaries: &Path) -> TaskResult {
    let (today, mut problems) = (collect(binaries)?, Vec::new());
    for release in &RELEASES {
        let listing = differences::read(release.version, "names")?;
        println!("{}: {} names", release.version, entries(&listing).count());
        let is_kept = |name: &&str| {
            today.names.contains(*name) || name.strip_prefix("flag ").is_some_and(|flag| today.accepts(flag))
        };
        problems.extend(
            entries(&listing).filter(|name| !is_kept(name)).map(|name| format!("{} {name}", release.version)),
        );
    }
    none(&problems, "scripts of these releases use names that are gone; keep each beside its successor")
}
