//! The tables `[workload.NAME]`: a client that is an adapter, and the settings of its workload.

use super::keys::keys_of;
use super::programs;
use super::values::{ParseResult, TomlEntry};
use crate::Cluster;
use crate::cluster::file::source::ScenarioSource;
use crate::kernel::ProgramRole;
use seedfast_harness::checkers::ConsistencyModel;
use seedfast_harness::workloads::{ReadyWorkload, WorkloadKind};

const EXAMPLE: &str = "[workload.NAME]";
/// The default of `instances`. That of other programs, 1, would leave no operations concurrent.
const INSTANCES: u8 = 5;

pub(super) fn add_all(
    mut cluster: Cluster,
    table: TomlEntry<'_>,
    source: &mut ScenarioSource,
) -> ParseResult<Cluster> {
    for program in table.entries(EXAMPLE)? {
        if !program.value.is_table() {
            return Err(table.needs(&format!("a name in its header: {EXAMPLE}")));
        }
        let fields = program.fields(EXAMPLE, &keys_of("workload"))?;
        let kind = program.get("kind").ok_or_else(|| {
            let names = Vec::from_iter(WorkloadKind::NAMED.iter().map(|(name, _)| *name));
            program.needs(&format!("a `kind`, one of {}", names.join(", ")))
        })?;
        let workload =
            fields.into_iter().try_fold(ReadyWorkload::new(kind.choice(WorkloadKind::NAMED)?), set)?;
        cluster = programs::add(cluster, program, ProgramRole::Client, source)?;
        if program.get("instances").is_none() {
            cluster.last().instances = INSTANCES;
        }
        cluster = cluster.workload(workload);
        cluster.check_names().map_err(|why| program.mistake(why))?;
    }
    Ok(cluster)
}

fn set(workload: ReadyWorkload, entry: TomlEntry<'_>) -> ParseResult<ReadyWorkload> {
    let workload = match entry.key {
        "model" => {
            let models = Vec::from_iter(ConsistencyModel::ALL.iter().map(|model| (model.name(), *model)));
            workload.model(entry.choice(&models)?)
        }
        "operations" => workload.operations(entry.number(1..=ReadyWorkload::MOST_OPERATIONS)?),
        "max_transaction_length" => {
            workload.max_transaction_length(entry.number(1..=ReadyWorkload::LONGEST_TRANSACTION)?)
        }
        "timeout" => workload.timeout(entry.duration()?),
        "final_read_after" => workload.final_read_after(entry.duration()?),
        "cas_from_null" => workload.cas_from_null(entry.is_on()?),
        _ => workload,
    };
    workload.check().map_err(|why| entry.mistake(why))?;
    Ok(workload)
}
