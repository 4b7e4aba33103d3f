//! The `check` command: judges a history that was recorded anywhere.

mod elle;
mod initial_value;
mod memory_limit;

use crate::base::files;
use crate::base::text::{Console, Paint, abbreviated, count, grouped};
use crate::base::user_error::UserError;
use crate::jepsen::HistoryFile;
use clap::ValueEnum;
use elle::{HistoryRequirement, IgnoredElleArgs};
use memory_limit::MemoryLimitedReader;
use seedfast_harness::checkers::{
    Analysis, CheckSettings, ClientHistory, ConsistencyModel, Datum, EntrySource, HistoryKind, check_with,
};
use seedfast_harness::history_value;
use seedfast_sim::{BTreeMap, BTreeSet};
use serde_json::{Value, json};
use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

/// The options of `check`.
#[derive(clap::Args)]
#[command(after_help = format!("Models: {}", model_names()))]
pub(crate) struct CheckArgs {
    /// Histories in Jepsen's JSON or EDN, or logs of Jepsen or Maelstrom; `-` for standard input
    #[arg(required = true)]
    history: Vec<PathBuf>,
    /// What the history must satisfy [default: the usual model for its kind, if that is unambiguous]
    #[arg(long, short)]
    model: Option<ConsistencyModel>,
    /// Isolation levels, separated by commas, after `--model list-append` or `--model rw-register`
    #[arg(long, short, value_name = "MODELS", value_delimiter = ',', value_parser = HistoryRequirement::of_level)]
    consistency_models: Vec<HistoryRequirement>,
    /// Anomalies of transactions to forbid besides those of the level, such as `G1,G-single`
    #[arg(long, short, value_name = "NAMES", value_delimiter = ',', value_parser = HistoryRequirement::of_anomaly)]
    anomalies: Vec<HistoryRequirement>,
    /// Also write the explanations to this directory, in one file for each anomaly
    #[arg(long, short, value_name = "DIR")]
    directory: Option<PathBuf>,
    /// The sum of a bank's balances [default: that of the first read]
    #[arg(long, short = 'o', value_name = "N", allow_negative_numbers = true)]
    total_amount: Option<i64>,
    /// Let a bank's balances be negative
    #[arg(long, short = 'n')]
    allow_negative_balances: bool,
    /// What each register holds before its first write [default: null]
    #[arg(long, value_name = "JSON", allow_negative_numbers = true, value_parser = history_value)]
    initial_value: Option<Datum>,
    /// Accept the warnings of these kinds, separated by commas
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    allow_warning: Vec<HistoryWarning>,
    /// Exit with 2 instead of 1 if there is a warning
    #[arg(long)]
    strict: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
    /// The name that elle-cli has for `--json`
    #[arg(long, short, hide = true)]
    verbose: bool,
    #[command(flatten)]
    _ignored: IgnoredElleArgs,
}

/// A kind of reason to distrust a history that has no anomaly.
#[derive(Clone, Copy, PartialEq, ValueEnum)]
enum HistoryWarning {
    Unchecked,
    IgnoredFlags,
    NoInvocations,
    Unsorted,
}

impl HistoryWarning {
    fn allowing_flag(self) -> String {
        let kind = self.to_possible_value().expect("no variant is skipped");
        format!("--allow-warning {}", kind.get_name())
    }
}

fn model_names() -> String {
    Vec::from_iter(ConsistencyModel::ALL.iter().map(|model| model.name())).join(", ")
}

fn read(path: &Path, model: Option<ConsistencyModel>) -> Result<HistoryFile, String> {
    let source: Box<dyn Read> = if path == "-" {
        Box::new(io::stdin().lock())
    } else if path.is_dir() {
        return Err("it is a directory: name the history in it, such as history.edn".into());
    } else {
        Box::new(File::open(path).map_err(|error| files::plain(&error))?)
    };
    let mut source = BufReader::with_capacity(1 << 16, MemoryLimitedReader::new(source));
    HistoryFile::read_for(&mut source, model).map_err(|error| error.what)
}

fn usual_model(history: &ClientHistory) -> Result<ConsistencyModel, String> {
    // Only in a file do these functions mean a workload of Maelstrom. A cluster's programs may use the names freely.
    let of_maelstrom = history.operations().iter().find_map(|operation| match &*operation.f {
        "broadcast" => Some(ConsistencyModel::Broadcast),
        "echo" => Some(ConsistencyModel::Echo),
        "assign" | "subscribe" => Some(ConsistencyModel::Kafka),
        _ => None,
    });
    of_maelstrom.or_else(|| HistoryKind::of(history).map(HistoryKind::default_model)).ok_or_else(|| {
        format!("its kind is not evident from its operations: add --model with one of {}", model_names())
    })
}

impl CheckArgs {
    /// Returns at least one model, and then the further anomalies.
    fn requirements(&self, history: &ClientHistory) -> Result<Vec<HistoryRequirement>, String> {
        let levels = &self.consistency_models;
        let mut required = match self.model {
            None | Some(ConsistencyModel::ListAppend | ConsistencyModel::RwRegister)
                if !levels.is_empty() =>
            {
                return Ok([&levels[..], &self.anomalies].concat());
            }
            Some(model) => vec![HistoryRequirement::of_model(model)],
            None => vec![HistoryRequirement::of_model(usual_model(history)?)],
        };
        let model = required[0].model;
        let is_level = model.kind() == HistoryKind::Transactions
            && !matches!(model, ConsistencyModel::LongFork | ConsistencyModel::MultiRegister);
        if is_level && !levels.is_empty() {
            return Err("two models are named: list both after --consistency-models".into());
        } else if is_level {
            required.extend_from_slice(&self.anomalies);
        } else if !levels.is_empty() || !self.anomalies.is_empty() {
            required[0].warning =
                Some(format!("--consistency-models and --anomalies do not apply to {model}: leave them out"));
        }
        Ok(required)
    }

    fn report(&self, path: &Path, name: &str) -> Result<CheckReport, String> {
        let file = read(path, self.model)?;
        if file.history.operations().is_empty() {
            return Err("it has no operation of a client, so there is nothing to check".into());
        }
        let requirements = self.requirements(&file.history)?;
        let mut analysis = self.analyse(&file.history, requirements[0].model)?;
        let hint =
            if self.initial_value.is_none() { initial_value::hint(&file.history, &analysis) } else { None };
        for required in &requirements[1..] {
            let mut further = self.analyse(&file.history, required.model)?;
            let is_new = |name| analysis.anomalies.iter().all(|known| known.name != name);
            further.anomalies.retain(|found| required.forbids(found.name) && is_new(found.name));
            analysis
                .counts
                .extend(further.anomalies.iter().map(|found| (found.name, further.count(found.name))));
            analysis.anomalies.append(&mut further.anomalies);
            analysis.undecided = analysis.undecided.or(further.undecided);
            analysis.unchecked = analysis.unchecked.or(further.unchecked);
        }
        for HistoryRequirement { name, model, stronger, .. } in &requirements {
            let Some(stronger) = stronger.filter(|_| analysis.anomalies.is_empty()) else { continue };
            let further = self.analyse(&file.history, stronger)?;
            analysis.undecided = analysis.undecided.or(further.undecided);
            if let Some(anomaly) = further.anomalies.first() {
                analysis.unchecked = Some(format!(
                    "{name} has no checker; the weaker {model} holds, and the stronger {stronger} has {}: choose one of these",
                    anomaly.name
                ));
            }
        }
        let allowed = self.allow_warning.clone();
        Ok(CheckReport {
            name: name.into(),
            file,
            requirements,
            analysis,
            hint,
            allowed,
            is_strict: self.strict,
        })
    }

    fn analyse(&self, history: &ClientHistory, model: ConsistencyModel) -> Result<Analysis, String> {
        if self.initial_value.is_some()
            && !matches!(model.kind(), HistoryKind::Register | HistoryKind::Transactions)
        {
            return Err(format!("the model {model} has no initial value: leave out --initial-value"));
        }
        let mut settings = CheckSettings::default();
        settings.initial_value = self.initial_value.clone().unwrap_or_default();
        settings.total_amount = self.total_amount;
        settings.allow_negative_balances = self.allow_negative_balances;
        check_with(history, model, &settings).map_err(|error| error.what)
    }
}

/// Checks the histories and returns the exit code, in which a broken or doubtful history outranks an unchecked one.
pub(crate) fn check(options: &CheckArgs, console: &mut Console<'_>) -> Result<u8, UserError> {
    let mut codes = Vec::new();
    let mut explanations = BTreeMap::<&str, String>::new();
    for path in &options.history {
        let name = if path == "-" { "standard input".into() } else { path.display().to_string() };
        let report = options.report(path, &name).map_err(|why| UserError::new(format!("{name}: {why}")))?;
        if options.json || options.verbose {
            console.print_json(&format!("{:#}\n", report.json()))?;
        } else {
            let gap = if codes.is_empty() { "" } else { "\n" };
            console.print(&format!("{gap}{}", abbreviated(&report.text(console.paint()))))?;
        }
        for anomaly in &report.analysis.anomalies {
            *explanations.entry(anomaly.name).or_default() += &format!("{name}: {}\n\n", anomaly.what);
        }
        codes.push(report.verdict().1);
    }
    if let Some(directory) = &options.directory {
        let write = |(name, text)| std::fs::write(directory.join(format!("{name}.txt")), text);
        std::fs::create_dir_all(directory).and_then(|()| explanations.iter().try_for_each(write)).map_err(
            |error| {
                UserError::new(format!("cannot write to {}: {}", directory.display(), files::plain(&error)))
            },
        )?;
    }
    Ok(codes.into_iter().filter(|code| *code != 0).min().unwrap_or(0))
}

/// Returns whether the times put one operation wholly before another, and the order of the entries wholly after it.
/// Smaller disagreements are normal, because a client reads its clock before it records an entry.
fn contradicts_its_times(history: &ClientHistory) -> bool {
    let mut latest = 0;
    history.entries().any(|(operation, is_completion)| {
        if is_completion {
            latest = operation.invoked.time.max(latest);
        }
        !is_completion && operation.completed.is_some_and(|end| (1..latest).contains(&end.time))
    })
}

struct CheckReport {
    name: String,
    file: HistoryFile,
    requirements: Vec<HistoryRequirement>,
    analysis: Analysis,
    /// The flag that may explain the anomalies, in a sentence.
    hint: Option<String>,
    allowed: Vec<HistoryWarning>,
    is_strict: bool,
}

impl CheckReport {
    /// Returns the verdict, the exit code, and the reason if the history neither held nor broke.
    fn verdict(&self) -> (&'static str, u8, Option<&str>) {
        match (&self.analysis.undecided, &self.analysis.unchecked) {
            _ if !self.analysis.anomalies.is_empty() => ("broken", 1, None),
            (Some(why), _) => ("undecided", 1, Some(why)),
            (None, Some(why)) if !self.only_warns_if_unchecked() => ("unchecked", 2, Some(why)),
            _ if self.warnings().is_empty() => ("held", 0, None),
            _ if self.is_strict => ("unchecked", 2, Some("--strict allows no warning")),
            _ => ("doubtful", 1, Some("no forbidden anomaly, but a warning")),
        }
    }

    /// A counter without reads and a bank without transfers are valid for elle-cli, so a user may accept them.
    fn only_warns_if_unchecked(&self) -> bool {
        match self.analysis.model {
            ConsistencyModel::Counter => self.analysis.count("ok") > 0,
            ConsistencyModel::Bank => self.analysis.count("reads") > 0,
            _ => false,
        }
    }

    fn models(&self) -> String {
        Vec::from_iter(self.requirements.iter().map(|required| &*required.name)).join(", ")
    }

    fn is_forbidden(&self, name: &str) -> bool {
        self.analysis.anomalies.iter().any(|anomaly| anomaly.name == name)
    }

    /// Returns the warnings that are not accepted, each with its sentence.
    fn warnings(&self) -> Vec<(HistoryWarning, &str)> {
        let unchecked = self.analysis.unchecked.as_deref().filter(|_| self.only_warns_if_unchecked());
        let mut warnings = Vec::from_iter(unchecked.map(|why| (HistoryWarning::Unchecked, why)));
        let ignored = self.requirements.iter().filter_map(|required| required.warning.as_deref());
        warnings.extend(ignored.map(|why| (HistoryWarning::IgnoredFlags, why)));
        let needs_time = self.requirements.iter().any(|required| required.model.needs_real_time());
        if needs_time && self.file.lacks_invocations {
            let why = "the history has no invocations, so real time was not checked: record them";
            warnings.push((HistoryWarning::NoInvocations, why));
        }
        if needs_time && contradicts_its_times(&self.file.history) {
            let why =
                "the order of the entries counts as real time, but their `time` contradicts it: sort them";
            warnings.push((HistoryWarning::Unsorted, why));
        }
        warnings.retain(|(kind, _)| !self.allowed.contains(kind));
        warnings
    }

    fn text(&self, paint: Paint) -> String {
        let mut text = String::new();
        let mut explained = BTreeSet::new();
        for anomaly in self.analysis.anomalies.iter().filter(|anomaly| explained.insert(anomaly.name)) {
            text += &format!("  {}  {}\n\n", paint.bold(anomaly.name), anomaly.what);
        }
        let list = |wanted: &dyn Fn(&str) -> bool| {
            let counts = self.analysis.counts.iter().filter(|(name, _)| wanted(name));
            Vec::from_iter(counts.map(|(name, number)| format!("{} {name}", grouped(*number)))).join(", ")
        };
        let is_outcome = |name: &str| matches!(name, "ok" | "fail" | "info");
        let left_out =
            [(self.file.nemesis_entries, "nemesis event"), (self.file.other_lines, "other log line")];
        let left_out =
            left_out.iter().filter(|(number, _)| *number > 0).map(|(number, noun)| count(*number, noun));
        let mut rows = vec![
            ("operations", list(&is_outcome)),
            ("counted", list(&|name| !is_outcome(name) && !self.is_forbidden(name))),
            ("left out", Vec::from_iter(left_out).join(", ")),
            ("hint", self.hint.clone().unwrap_or_default()),
        ];
        for (kind, why) in self.warnings() {
            rows.push(("warning", why.to_owned()));
            rows.extend(self.analysis.anomalies.is_empty().then(|| ("if intended", kind.allowing_flag())));
        }
        for (label, row) in rows.iter().filter(|(_, row)| !row.is_empty()) {
            text += &format!("  {label:<12} {row}\n");
        }
        let (verdict, code, reason) = self.verdict();
        let verdict = verdict.to_uppercase();
        let verdict = if code == 0 { paint.good(&verdict) } else { paint.bad(&verdict) };
        let summary = match reason {
            Some(reason) => reason.into(),
            None if code != 0 => list(&|name| self.is_forbidden(name)),
            None => "no forbidden anomaly".into(),
        };
        format!("{text}\n{verdict}  {}, {}: {summary}\n", self.name, self.models())
    }

    fn json(&self) -> Value {
        let operations = self.file.history.operations();
        let line = |number: &u32| match operations[*number as usize].invoked.source {
            EntrySource::Line(line) => Some(line),
            _ => None,
        };
        let anomalies = self.analysis.anomalies.iter().map(|anomaly| {
            let lines: Vec<u32> = anomaly.operations.iter().filter_map(line).collect();
            json!({ "name": anomaly.name, "what": anomaly.what, "lines": lines })
        });
        let (verdict, code, reason) = self.verdict();
        let (flags, warnings): (Vec<_>, Vec<_>) =
            self.warnings().into_iter().map(|(kind, why)| (kind.allowing_flag(), why)).unzip();
        json!({
            "history": self.name,
            "model": self.models(),
            "verdict": verdict,
            "exit_code": code,
            "reason": reason,
            "operations": operations.len(),
            "counts": self.analysis.counts,
            "anomalies": Vec::from_iter(anomalies),
            "hint": self.hint,
            "warnings": warnings,
            "allow_flags": flags,
        })
    }
}
