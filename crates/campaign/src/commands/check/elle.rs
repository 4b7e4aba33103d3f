//! The options of elle-cli, and Elle's names of levels and anomalies.

use seedfast_harness::checkers::ConsistencyModel as Model;

/// Options of elle-cli that change no verdict here. The format and the groups of keys are evident from a history, the
/// search for cycles is bounded by its steps, and nothing is plotted.
#[derive(clap::Args)]
pub(super) struct IgnoredElleArgs {
    #[arg(long, short, hide = true, value_parser = ["edn", "json"])]
    format: Option<String>,
    #[arg(long, short, hide = true)]
    group_size: Option<u64>,
    #[arg(long, hide = true)]
    max_transfer: Option<u64>,
    #[arg(long, short = 's', hide = true)]
    cycle_search_timeout: Option<u64>,
    #[arg(long, short, hide = true, value_parser = ["png", "svg"])]
    plot_format: Option<String>,
    #[arg(long, short = 't', hide = true)]
    plot_timeout: Option<u64>,
    #[arg(long, short = 'b', hide = true)]
    max_plot_bytes: Option<u64>,
}

/// One thing that a history must satisfy.
#[derive(Clone)]
pub(super) struct HistoryRequirement {
    /// What the verdict calls it.
    pub(super) name: String,
    pub(super) model: Model,
    /// For a level without a checker, a model that implies it. The level in turn implies `model`.
    pub(super) stronger: Option<Model>,
    /// The only anomalies of the model that count, without `-process` and `-realtime`.
    only: Option<String>,
    pub(super) warning: Option<String>,
}

impl HistoryRequirement {
    pub(super) fn of_model(model: Model) -> Self {
        HistoryRequirement { name: model.name().into(), model, stronger: None, only: None, warning: None }
    }

    /// Parses an element of `--consistency-models`.
    pub(super) fn of_level(name: &str) -> Result<Self, String> {
        let name = name.trim().trim_start_matches(':');
        let (weaker, stronger) = match name {
            // Without a level, elle-cli still looks for G0.
            "" => return Ok(Self::of_model(Model::ReadUncommitted)),
            "monotonic-view" | "PL-2L" => (Model::MonotonicAtomicView, Model::ConsistentView),
            "monotonic-snapshot-read" | "PL-MSR" => (Model::ReadCommitted, Model::SnapshotIsolation),
            "causal-cerone" => (Model::ReadAtomic, Model::ConsistentView),
            "prefix" => (Model::ReadAtomic, Model::SnapshotIsolation),
            "forward-consistent-view" | "PL-FCV" => (Model::ConsistentView, Model::SnapshotIsolation),
            "update-serializable" | "PL-3U" => (Model::ConsistentView, Model::Serializable),
            "causal" => {
                return Err("Elle defines no anomaly for this level, so every history would pass: for registers, use --model causal".into());
            }
            "view-serializable"
            | "session-serializable"
            | "1SR"
            | "sequential"
            | "PRAM"
            | "writes-follow-reads"
            | "monotonic-reads"
            | "monotonic-writes"
            | "read-your-writes" => {
                return Err("Elle defines no anomaly for this level, so every history would pass: choose another, such as strong-session-serializable".into());
            }
            _ => return name.parse().map(Self::of_model),
        };
        Ok(HistoryRequirement { name: name.into(), stronger: Some(stronger), ..Self::of_model(weaker) })
    }

    /// Parses an element of `--anomalies`. As in Elle, an anomaly includes its special cases.
    pub(super) fn of_anomaly(name: &str) -> Result<Self, String> {
        let name = Some(name.trim().trim_start_matches(':')).filter(|name| !name.is_empty()).unwrap_or("G0");
        let (base, prefix) = without_order(name);
        let (level, only) = match base {
            "G0" | "duplicate-elements" | "garbage-read" => ("read-uncommitted", base),
            "G1b" | "dirty-update" | "incompatible-order" | "future-read" => ("read-committed", base),
            "G1a" => ("read-committed", "G1a dirty-update incompatible-order"),
            "G1c" => ("read-committed", "G0 G1c future-read"),
            "G1" => ("read-committed", "G0 G1a G1b G1c dirty-update incompatible-order future-read"),
            "fractured-read" => ("read-atomic", "fractured-read cyclic-versions"),
            "internal" | "lost-update" | "cyclic-versions" => ("snapshot-isolation", base),
            "G-single" | "G-single-item" => ("snapshot-isolation", "G-single"),
            "G-nonadjacent" | "G-nonadjacent-item" => ("snapshot-isolation", "G-single G-nonadjacent"),
            "write-skew" => ("serializable", "G2-item lost-update"),
            "G2" | "G2-item" => {
                ("serializable", "G-single G-nonadjacent G2-item lost-update cyclic-versions")
            }
            _ => ("", ""),
        };
        let model = format!("{prefix}{level}").parse().map_err(|_| {
            "this anomaly is not checked: name one such as G0, G1, G1a, G1b, G1c, G-single, G2, internal or lost-update"
        })?;
        Ok(HistoryRequirement {
            name: format!("no {name}"),
            only: Some(only.into()),
            ..Self::of_model(model)
        })
    }

    pub(super) fn forbids(&self, anomaly: &str) -> bool {
        self.only.as_ref().is_none_or(|only| only.split(' ').any(|name| name == without_order(anomaly).0))
    }
}

/// Splits off the order that an anomaly violates, as the prefix of the levels that respect it.
fn without_order(anomaly: &str) -> (&str, &'static str) {
    match anomaly.rsplit_once('-') {
        Some((base, "process")) => (base, "strong-session-"),
        Some((base, "realtime")) => (base, "strong-"),
        _ => (anomaly, ""),
    }
}
