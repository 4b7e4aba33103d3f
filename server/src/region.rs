//! The memory into which leaders write their accepts (`docs/operating/rdma.md`).
//!
//! Persistent memory holds votes that are in no journal yet, so a replica must never start without it. The data
//! directory records that it has such a device, and a label on the device records whose it is.

use crate::cli;
use crate::exit_error::ExitError;
use crate::identity::DirectoryIdentity;
use crate::security::RdmaUse;
use seedfast_core::runtime::{Device, Runtime};
use seedfast_core::storage::{Durability, Range, Step};
use seedfast_core::{Buffer, Incarnation, OperationId};
use seedfast_node::persistence::DAX_MARKER;
use seedfast_node::read_range;
use seedfast_runtime_real::device::{self, REGION_BYTES, REGION_PREFIX};
use seedfast_runtime_real::{RealDevice, RealRuntime};
use std::future::poll_fn;
use std::path::Path;

/// The place of the label, which is beyond the ring.
const LABEL: Range = Range { at: REGION_BYTES - 128, length: 128 };
const LABEL_PREFIX: &str = "seedfast region of ";

/// Checks that the flags allow one-sided accepts, and ask for them if the directory needs that.
///
/// # Errors
/// The flag that is missing or does not fit.
pub(crate) fn check(options: &cli::Serve, identity: &DirectoryIdentity) -> Result<(), ExitError> {
    if options.data.join(DAX_MARKER).exists() && !matches!(options.one_sided, Some(Some(_))) {
        return Err(ExitError::usage(format!(
            "{} was served with a DAX device, which may hold votes: name it with --one-sided; if it is lost, replace \
             this replica",
            options.data.display()
        )));
    }
    let conflicts = [
        (options.server.rdma == RdmaUse::Never, "needs RDMA: add --rdma prefer or --rdma require"),
        (
            options.server.security.has_peer_tls(),
            "would bypass the TLS between replicas: use --peer-secret-file and --plain-text instead",
        ),
        (options.server.record.is_enabled(), "cannot be recorded: leave out --record"),
        (identity.groups > 1, "supports only one group: leave it out"),
    ];
    match conflicts.iter().find(|(applies, _)| *applies && options.one_sided.is_some()) {
        Some((_, why)) => Err(ExitError::usage(format!("--one-sided {why}"))),
        None => Ok(()),
    }
}

/// Opens the region: the DAX device at `path`, which has passed the checks of `persistence`, or ordinary memory.
///
/// # Errors
/// The device cannot be used, or is not the one of this replica.
pub(crate) async fn open(
    runtime: &RealRuntime,
    path: Option<&Path>,
    data: &Path,
    identity: &DirectoryIdentity,
) -> Result<RealDevice, ExitError> {
    let at = path.unwrap_or(Path::new("")).display();
    let mut region = runtime.device(&format!("{REGION_PREFIX}{at}")).await.map_err(ExitError::of_runtime)?;
    if path.is_none() {
        return Ok(region);
    }
    let mut label =
        format!("{LABEL_PREFIX}replica {} of cluster {:032x}", identity.node.0, identity.cluster.0)
            .into_bytes();
    label.resize(LABEL.length as usize, 0);
    let (found, record) = (read_range(&mut region, LABEL).await.unwrap_or_default(), data.join(DAX_MARKER));
    if found != label {
        if let Some(owner) = found.strip_prefix(LABEL_PREFIX.as_bytes()) {
            let owner = String::from_utf8_lossy(owner);
            let owner = owner.trim_end_matches('\0');
            return Err(ExitError::usage(format!(
                "{at} belongs to {owner}: name another device, or create it anew"
            )));
        }
        if record.exists() {
            return Err(ExitError::usage(format!(
                "{at} is not the device that {} was served with: name that one; if it is lost, replace this replica",
                data.display()
            )));
        }
        // The prefix comes last, so that a loss of power cannot leave the label of another replica.
        let (label, split) = (Buffer::from(label), 8);
        let write = |from, to| Step::Write { at: LABEL.at + from as u64, buffer: label.slice(from, to) };
        let chain = vec![write(split, label.len()), Step::Barrier, write(0, split)];
        region.submit(OperationId { incarnation: Incarnation(0), number: 0 }, chain, Durability::Durable);
        poll_fn(|cx| region.poll_completed(cx, &mut Vec::new(), 1)).await;
    }
    // `run` has synced the directory, so a record that exists is durable.
    if !record.exists() {
        device::create(record, 1).map_err(ExitError::of_runtime)?;
    }
    Ok(region)
}
