//! The judges that check the history of a cluster against a model.

use crate::cluster::Cluster;
use crate::cluster::printed::PrintedHistory;
use seedfast_harness::ModelJudge;
use seedfast_harness::checkers::{CheckSettings, ConsistencyModel, Datum, HistoryKind};

impl Cluster {
    /// Adds a judge that checks the operations which programs print or [record](crate::record) against a model.
    /// Without one, they are checked against the usual model of their kind, which for registers is linearizability.
    pub fn model(mut self, name: &'static str, model: ConsistencyModel) -> Self {
        self.models.push(ModelJudge::new(name, model));
        self.changed()
    }

    /// Like [`model`](Self::model), for the operations of one program. A further call with the same name and model adds
    /// a program to the same history.
    pub fn model_in(mut self, name: &'static str, model: ConsistencyModel, program: &'static str) -> Self {
        let same = self.models.iter().position(|judge| (judge.name, judge.model) == (name, model));
        let mut judge = same.map_or_else(|| ModelJudge::new(name, model), |same| self.models.remove(same));
        judge.programs.push(program);
        self.models.push(judge);
        self.changed()
    }

    /// Sets what the model that was added last needs beside the history, such as the total of a bank.
    ///
    /// # Panics
    /// If no model was added yet.
    #[track_caller]
    pub fn model_settings(mut self, settings: CheckSettings) -> Self {
        self.models.last_mut().expect("add a model before its settings").settings = settings;
        self.changed()
    }

    /// Sets what each register holds before its first write, for the model that was added last.
    ///
    /// # Panics
    /// If that is not a model of registers or of transactions.
    #[track_caller]
    pub fn initial_value(mut self, value: impl Into<Datum>) -> Self {
        let judge = self
            .models
            .last_mut()
            .filter(|judge| matches!(judge.model.kind(), HistoryKind::Register | HistoryKind::Transactions));
        judge.expect("add the model `Linearizable` before its initial value").settings.initial_value =
            value.into();
        self.changed()
    }

    /// Returns the empty history of a run whose nodes have these names.
    pub(crate) fn printed_history(&self, names: &[String]) -> PrintedHistory {
        let nodes = names.iter().cloned().zip(self.nodes().map(|(program, _)| program.name));
        PrintedHistory::new(nodes.collect(), self.models.clone(), self.has_judge_programs())
    }
}
