//! Memory that peers write into by RDMA: ordinary memory, or persistent memory behind a DAX device.
//!
//! Files on persistent memory do not qualify, because the kernel does not let a card pin their pages.
//!
//! Writes to a DAX device are reported as durable. The caller therefore has to check first that its memory is persistent
//! and has no known poison, as `seedfast_node::persistence` does.

use super::{explain, open_alone, sysfs_entry};
use crate::machine::Machine;
use crate::rdma::{GrantConnection, OneSidedInputs, OpenGrant, QueuedWrite, RegionWriter};
use crate::sys_nvm::Mapping;
use seedfast_boundary::nvm::{self, DirtyLines};
use seedfast_boundary::storage::{Chain, Completion, Durability, Geometry, Media, Range};
use seedfast_boundary::{Buffer, Input, NodeId, OperationId, Output};
use seedfast_runtime::runtime::Error;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};
use std::rc::Rc;

/// The beginning of the name of a region. The path of a DAX device follows, or nothing for ordinary memory.
pub const REGION_PREFIX: &str = "region:";
/// The size of a region in bytes. DAX devices are mapped in multiples of 2 MiB.
pub const REGION_BYTES: u64 = 6 << 20;

pub(super) struct RegionDevice {
    machine: Rc<Machine>,
    pub(super) memory: Rc<RefCell<Mapping>>,
    /// The DAX device, which is locked while it is open.
    file: Option<File>,
    pub(super) inputs: Rc<OneSidedInputs>,
    /// The connection to the latest region of each peer.
    writers: BTreeMap<NodeId, RegionWriter>,
    /// The regions that this device has granted.
    granted: Vec<u32>,
}

/// Returns the directory of a DAX device within the tree at `sysfs`. It does not follow that the memory is persistent.
///
/// # Errors
/// The path is missing, or is no DAX device.
pub fn dax_entry(sysfs: &Path, path: &Path) -> Result<PathBuf, Error> {
    let name = path.to_string_lossy();
    let found = fs::metadata(path).map_err(|why| explain(&name, &why))?;
    let entry = sysfs.join(sysfs_entry(&found));
    let is_dax = fs::read_link(entry.join("subsystem")).is_ok_and(|subsystem| subsystem.ends_with("dax"));
    if !(found.file_type().is_char_device() && is_dax) {
        let remedy = "create one with `ndctl create-namespace --mode devdax`";
        return Err(Error::Invalid(format!("{name} is not a DAX device such as /dev/dax0.0: {remedy}")));
    }
    Ok(entry)
}

/// Creates the error for a DAX device with poison at the byte `at`. Such a device has no `write` that could clear the page.
pub fn poisoned_dax(path: &str, at: u64) -> Error {
    Error::Invalid(format!(
        "{path} has a poisoned page at byte {at}: name another device, and if this replica has served with this one, \
         replace the replica, because the page may have held votes"
    ))
}

/// Opens a DAX device, and maps its beginning.
fn open_dax(path: &str) -> Result<(File, Mapping), Error> {
    let entry = dax_entry("/sys".as_ref(), path.as_ref())?;
    // Bytes beyond its end could be mapped, and the first access would end the process.
    let size = fs::read_to_string(entry.join("size")).ok().and_then(|size| size.trim().parse().ok());
    if size < Some(REGION_BYTES) {
        return Err(Error::Invalid(format!(
            "{path} has less than {REGION_BYTES} bytes: create a larger one"
        )));
    }
    let (file, ..) = open_alone(path, false).map_err(|why| match why {
        Error::Denied(_) => Error::Invalid(format!(
            "{path} may not be opened by this user: give it the device with the udev rule of the manual, and under \
             systemd add `DeviceAllow={path}`"
        )),
        why => why,
    })?;
    let mapping = Mapping::new(&file, REGION_BYTES, path)?;
    // Poison that Linux has not listed yet has to show before the replica takes part. If that ends the process, Linux
    // lists the page for the next start.
    if let Some(at) = mapping.first_poisoned_page().map_err(|why| explain(path, &why))? {
        return Err(poisoned_dax(path, at));
    }
    Ok((file, mapping))
}

impl RegionDevice {
    pub(super) fn open(machine: &Rc<Machine>, path: &str) -> Result<Self, Error> {
        let (file, mapping) = match path {
            "" => (None, Mapping::anonymous(REGION_BYTES).map_err(|why| explain("memory for RDMA", &why))?),
            path => open_dax(path).map(|(file, mapping)| (Some(file), mapping))?,
        };
        let (machine, memory) = (machine.clone(), Rc::new(RefCell::new(mapping)));
        Ok(RegionDevice {
            machine,
            memory,
            file,
            inputs: Rc::default(),
            writers: BTreeMap::new(),
            granted: Vec::new(),
        })
    }

    pub(super) fn geometry(&self) -> Geometry {
        let media = if self.file.is_some() { Media::Nvm } else { Media::Memory };
        Geometry { media, ..Geometry::nvm(REGION_BYTES) }
    }

    pub(super) fn submit(&mut self, op: OperationId, chain: &Chain, durability: Durability) {
        nvm::run(chain, durability, &mut DirtyLines::default(), &mut *self.memory.borrow_mut());
        self.inputs.push(Input::Completed { op, result: Completion::Done });
    }

    pub(super) fn read(&mut self, op: OperationId, range: Range) {
        let result = Completion::Data(Buffer::from(self.memory.borrow().copy(range)));
        self.inputs.push(Input::Completed { op, result });
    }

    /// Carries out a grant, a revocation or a write. `address_of` returns the address of a peer.
    pub(super) fn one_sided(&mut self, output: &Output, address_of: &dyn Fn(NodeId) -> Option<String>) {
        let (machine, inputs) = (&self.machine, self.inputs.clone());
        match *output {
            Output::Grant { op, to, region, range, .. } => {
                super::check(&self.geometry(), range.at, range.length);
                let (memory, is_persistent) = (self.memory.clone(), self.file.is_some());
                let grant = OpenGrant {
                    to,
                    memory,
                    range,
                    is_persistent,
                    inputs,
                    connection: GrantConnection::Awaited,
                };
                let earlier = machine.grants.borrow_mut().insert(region, grant);
                assert!(earlier.is_none(), "region {region} was granted twice");
                self.granted.push(region);
                self.inputs.push(Input::Completed { op, result: Completion::Done });
            }
            Output::Revoke { op, region } => {
                machine.grants.borrow_mut().remove(&region);
                self.granted.retain(|granted| *granted != region);
                inputs.push(Input::Completed { op, result: Completion::Done });
            }
            Output::RemoteWrite { op, to, region, at, ref buffer, durability } => {
                if self.writers.get(&to).is_none_or(|writer| writer.region != region) {
                    let address = address_of(to).unwrap_or_default();
                    self.writers.insert(to, RegionWriter::open(machine, inputs, address, region));
                }
                self.writers[&to].write(QueuedWrite { op, at, buffer: buffer.clone(), durability });
            }
            _ => {}
        }
    }
}

impl Drop for RegionDevice {
    fn drop(&mut self) {
        self.machine.grants.borrow_mut().retain(|region, _| !self.granted.contains(region));
    }
}
