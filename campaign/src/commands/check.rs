//! The `check` command: judges a history that was recorded anywhere.

use crate::base::files;
use crate::base::text::{Console, Paint, abbreviated, count, grouped};
use crate::base::user_error::UserError;
use seedfast_harness::checkers::{
    Analysis, CheckSettings, ClientHistory, ConsistencyModel, Datum, EntrySource, HistoryFile, HistoryKind,
    check_with,
};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader};
use std::path::PathBuf;

/// The options of `check`.
#[derive(clap::Args)]
#[command(after_help = format!("Models: {}", model_names()))]
pub(crate) struct CheckArgs {
    /// A history in Jepsen's JSON or EDN, or Jepsen's log; `-` for standard input
    history: PathBuf,
    /// What the history must satisfy [default: the usual model for its kind, if that is unambiguous]
    #[arg(long, short)]
    model: Option<ConsistencyModel>,
    /// The isolation level, after `--model list-append` or `--model rw-register`, as elle-cli takes it
    #[arg(long, value_name = "MODEL")]
    consistency_models: Option<ConsistencyModel>,
    /// The sum of a bank's balances [default: that of the first read]
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    total_amount: Option<i64>,
    /// Let a bank's balances be negative
    #[arg(long)]
    allow_negative_balances: bool,
    /// What each register holds before its first write [default: null]
    #[arg(long, value_name = "JSON", allow_negative_numbers = true, value_parser = str::parse::<Datum>)]
    initial_value: Option<Datum>,
    /// Exit with 2 if there is a warning
    #[arg(long)]
    strict: bool,
    /// Print one JSON object
    #[arg(long)]
    json: bool,
}

fn model_names() -> String {
    Vec::from_iter(ConsistencyModel::ALL.iter().map(|model| model.name())).join(", ")
}

impl CheckArgs {
    fn is_standard_input(&self) -> bool {
        self.history.as_os_str() == "-"
    }

    fn read(&self) -> Result<HistoryFile, String> {
        if self.is_standard_input() {
            return HistoryFile::read(&mut io::stdin().lock()).map_err(|error| error.what);
        }
        if self.history.is_dir() {
            return Err("it is a directory: name the history in it, such as history.edn".into());
        }
        let file = File::open(&self.history).map_err(|error| files::plain(&error))?;
        HistoryFile::read(&mut BufReader::with_capacity(1 << 16, file)).map_err(|error| error.what)
    }

    fn analyse(&self, history: &ClientHistory) -> Result<Analysis, String> {
        if history.operations().is_empty() {
            return Err("it has no operation of a client, so there is nothing to check".into());
        }
        let model = match (self.model, self.consistency_models) {
            (None | Some(ConsistencyModel::ListAppend | ConsistencyModel::RwRegister), Some(model))
            | (Some(model), None) => model,
            (Some(_), Some(_)) => return Err("two models are named: leave out --consistency-models".into()),
            (None, None) => HistoryKind::of(history).map(HistoryKind::default_model).ok_or_else(|| {
                format!(
                    "its kind is not evident from its operations: add --model with one of {}",
                    model_names()
                )
            })?,
        };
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

/// Checks the history and returns the exit code.
pub(crate) fn check(options: &CheckArgs, console: &mut Console<'_>) -> Result<u8, UserError> {
    let name = if options.is_standard_input() {
        "standard input".into()
    } else {
        options.history.display().to_string()
    };
    let refuse = |why| UserError::new(format!("{name}: {why}"));
    let file = options.read().map_err(refuse)?;
    let analysis = options.analyse(&file.history).map_err(refuse)?;
    let report = CheckReport { name, file, analysis, is_strict: options.strict };
    if options.json {
        console.print_json(&format!("{:#}\n", report.json()))?;
    } else {
        console.print(&abbreviated(&report.text(console.paint())))?;
    }
    Ok(report.verdict().1)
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
    analysis: Analysis,
    is_strict: bool,
}

impl CheckReport {
    /// Returns the verdict, the exit code, and the reason if the history neither held nor broke.
    fn verdict(&self) -> (&'static str, u8, Option<&str>) {
        match (&self.analysis.undecided, &self.analysis.unchecked) {
            _ if !self.analysis.anomalies.is_empty() => ("broken", 1, None),
            (Some(why), _) => ("undecided", 1, Some(why)),
            (None, Some(why)) if !self.only_warns_if_unchecked() => ("unchecked", 2, Some(why)),
            _ if self.is_strict && !self.warnings().is_empty() => {
                ("unchecked", 2, Some("--strict allows no warning"))
            }
            _ => ("held", 0, None),
        }
    }

    /// A counter without reads and a bank without transfers are valid for elle-cli, whose verdicts this command shares.
    fn only_warns_if_unchecked(&self) -> bool {
        match self.analysis.model {
            ConsistencyModel::Counter => self.analysis.count("ok") > 0,
            ConsistencyModel::Bank => self.analysis.count("reads") > 0,
            _ => false,
        }
    }

    fn is_forbidden(&self, name: &str) -> bool {
        self.analysis.anomalies.iter().any(|anomaly| anomaly.name == name)
    }

    fn warnings(&self) -> Vec<&str> {
        let mut warnings =
            Vec::from_iter(self.analysis.unchecked.as_deref().filter(|_| self.only_warns_if_unchecked()));
        if self.file.lacks_invocations {
            warnings.push("the history has no invocations, so real time was not checked: record them");
        }
        if contradicts_its_times(&self.file.history) {
            warnings.push(
                "the order of the entries counts as real time, but their `time` contradicts it: sort them",
            );
        }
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
        ];
        let warnings = self.warnings();
        rows.extend(warnings.iter().map(|warning| ("warning", warning.to_string())));
        for (label, row) in rows.iter().filter(|(_, row)| !row.is_empty()) {
            text += &format!("  {label:<12} {row}\n");
        }
        let (verdict, code, reason) = self.verdict();
        let verdict = verdict.to_uppercase();
        let verdict = if code == 0 { paint.good(&verdict) } else { paint.bad(&verdict) };
        let summary = match reason {
            Some(reason) => reason.into(),
            None if code != 0 => list(&|name| self.is_forbidden(name)),
            None if warnings.is_empty() => "no forbidden anomaly".into(),
            None => format!("no forbidden anomaly, {}", count(warnings.len() as u64, "warning")),
        };
        format!("{text}\n{verdict}  {}, {}: {summary}\n", self.name, self.analysis.model)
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
        json!({
            "history": self.name,
            "model": self.analysis.model.name(),
            "verdict": verdict,
            "exit_code": code,
            "reason": reason,
            "operations": operations.len(),
            "counts": self.analysis.counts,
            "anomalies": Vec::from_iter(anomalies),
            "warnings": self.warnings(),
        })
    }
}
