//! Checks a history of client operations against a model. Every checker is a pure function of the history.

mod analysis;
mod datum;
mod history;
mod jepsen;
mod model;

pub use analysis::{Analysis, Anomaly};
pub use datum::Datum;
pub use history::{
    ClientHistory, ClientOperation, CompletionType, EntrySource, EntryStamp, MalformedHistory, OTHER_VALUE,
};
pub use jepsen::{HistoryFile, JepsenEntry, json_lines_to_edn};
pub use model::{ConsistencyModel, HistoryKind};

/// What a history does not state about its workload.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct CheckSettings {
    /// The sum of a bank's balances. By default it is that of the first read.
    pub total_amount: Option<i64>,
    /// Whether a bank's balances may be negative.
    pub allow_negative_balances: bool,
}

/// Checks a history against a model, with the default settings.
///
/// # Errors
/// If an operation does not have the function or the value that the model needs.
pub fn check(history: &ClientHistory, model: ConsistencyModel) -> Result<Analysis, MalformedHistory> {
    check_with(history, model, &CheckSettings::default())
}

/// Checks a history against a model.
///
/// # Errors
/// If an operation does not have the function or the value that the model needs.
pub fn check_with(
    history: &ClientHistory,
    model: ConsistencyModel,
    _settings: &CheckSettings,
) -> Result<Analysis, MalformedHistory> {
    let mut analysis = Analysis::new(model);
    for operation in history.operations() {
        analysis.add(operation.outcome.name(), 1);
    }
    analysis.undecided = Some(format!("there is no checker for {model}"));
    Ok(analysis)
}
