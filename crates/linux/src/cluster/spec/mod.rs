//! The settings of a cluster and of its programs, with the methods of [`Cluster`](super::Cluster) that set them.

pub(super) mod calendar;
pub(super) mod certificates;
pub(super) mod container;
pub(super) mod disks;
pub(super) mod environments;
pub(super) mod executables;
pub(super) mod host_names;
#[cfg(feature = "cluster-file")]
pub(super) mod images;
pub(super) mod libraries;
pub(super) mod lifecycle;
pub(super) mod limits;
pub(super) mod network;
pub(super) mod operators;
pub(super) mod readiness;
pub(super) mod regions;
pub(super) mod users;
pub(super) mod volumes;
