//! The start of a node, up to its guard. It acquires all that another process may hold, or that may be late at boot.

use super::{NodeHost, NodeLayout, OpenTransport, ServerProgram, StoredNode};
use crate::assembly::{ProcessOwner, ServerAssembly};
use crate::exit_error::ExitError;
use crate::file_writer::FileWriter;
use crate::security::{SecureListener, SecureRuntime};
use crate::{directory, history, persistence};
use seedfast_runtime::runtime::Runtime;
use seedfast_runtime::runtime::drive::Stop;
use seedfast_runtime::transport::Mesh;
use seedfast_runtime_real::{RealDevice, RealRuntime};
use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// The ports and the devices of a node, which nothing serves yet.
pub(super) struct OpenPorts<Peers> {
    pub(super) assembly: ServerAssembly,
    /// One for each of [`NodeLayout::client_ports`], and then the one for administrators if it is open.
    pub(super) listeners: Vec<SecureListener>,
    pub(super) endpoint: Mesh<SecureRuntime>,
    pub(super) devices: Vec<RealDevice>,
    pub(super) peers: Peers,
}

pub(super) async fn open<P: ServerProgram>(
    runtime: RealRuntime,
    layout: &NodeLayout,
    owner: ProcessOwner,
    program: &P,
) -> Result<(Rc<NodeHost>, OpenPorts<P::Peers>), ExitError> {
    let NodeLayout { flags, data, me, .. } = layout;
    let files = FileWriter::start();
    let synced = data.clone();
    files.run(move || directory::sync(&synced)).await?;
    // The lock precedes every long wait, so that the directory remains the one whose identity was checked.
    let mut devices = vec![directory::open_journal(&runtime, layout.media, data).await?];
    let mut assembly = ServerAssembly::new(runtime.clone(), &files, flags.clone(), owner).await?;
    assembly.secure.observations = layout.process.observations.clone();
    check_persistence(layout, &files).await?;
    let StoredNode { journal, transport_id, founders, mut record, file } =
        program.load(&runtime, &files, &mut devices).await?;
    flags.absent.add_to(&mut record, founders, me.node)?;

    let mut listeners = Vec::new();
    for port in &layout.client_ports {
        listeners.push(assembly.listen(port.whom, &port.address).await?);
    }
    let store =
        history::begin_start(&files, file, &mut record, &mut devices[0], layout.journals.clone()).await?;
    // A history skips 2^32 numbers where it accepts a loss, so the lower half counts the starts.
    let starts = record.history.mark(0).map_or(0, |mark| mark.start as u32);
    let identification = directory::identification(data, journal)?;
    let mut endpoint = assembly.open_ports(transport_id, me, &layout.nodes, identification).await?;

    let secure = assembly.secure.clone();
    let transport =
        OpenTransport { runtime: &secure, mesh: &mut endpoint, files: &files, journal, record, store };
    let (guard, peers) = program.attach(transport);
    if let Some(address) = &layout.admin_port {
        listeners.extend(assembly.listen_if_possible(address).await);
    }
    let diagnostics = assembly.diagnostics(me, &endpoint, guard.clone(), data);
    let host = NodeHost {
        node: me.node,
        data: data.clone(),
        secure,
        files,
        stop: Stop::default(),
        mesh: endpoint.watch(),
        guard,
        diagnostics,
        means: devices[0].means(),
        figures: RefCell::default(),
        incarnation: Cell::new(if layout.process.numbers_incarnations { 0 } else { starts }),
        started: runtime.now().monotonic,
    };
    Ok((Rc::new(host), OpenPorts { assembly, listeners, endpoint, devices, peers }))
}

async fn check_persistence(layout: &NodeLayout, files: &FileWriter) -> Result<(), ExitError> {
    let risks = layout.flags.persistence;
    let data = layout.data.clone();
    let media = layout.media;
    let dax = layout.dax.clone();
    files.run(move || risks.check(persistence::SYSFS.as_ref(), &data, media, dax.as_deref())).await
}
