//! The names that nodes have beside `PROGRAM-INSTANCE`.

use crate::cluster::{Cluster, ProgramSpec};
use crate::kernel::settings::HostNames;
use std::net::IpAddr;

/// The length of the longest name that Linux gives a host.
const HOST_NAME_MAX: usize = 64;

impl Cluster {
    /// Lets a further name resolve to the instances of the program that was added last. With `{instance}` in it, which
    /// counts from 0, or `{ordinal}`, which counts from 1, each has its own.
    ///
    /// # Panics
    /// If no program was added yet, as do [`hostname`](Self::hostname) and [`extra_host`](Self::extra_host).
    #[track_caller]
    pub fn alias(mut self, name: impl Into<String>) -> Self {
        self.last().host_names.aliases.push(name.into());
        self.changed()
    }

    /// Adds an [alias](Self::alias) that the program also sees as the name of its host. Reports keep the usual name.
    #[track_caller]
    pub fn hostname(mut self, name: impl Into<String>) -> Self {
        let name: String = name.into();
        self.last().host_names.own = Some(name.clone());
        self.alias(name)
    }

    /// Adds a line to the `/etc/hosts` of the executable that was added last.
    #[track_caller]
    pub fn extra_host(mut self, name: impl Into<String>, address: IpAddr) -> Self {
        self.last().host_names.extra_lines += &format!("{address} {}\n", name.into());
        self.changed()
    }
}

impl ProgramSpec {
    pub(crate) fn host_names_of(&self, instance: u8) -> HostNames {
        let ordinal = u16::from(instance) + 1;
        let expand = |name: &String| {
            name.replace("{instance}", &instance.to_string()).replace("{ordinal}", &ordinal.to_string())
        };
        let HostNames { own, aliases, extra_lines } = &self.host_names;
        HostNames {
            own: own.as_ref().map(expand),
            aliases: aliases.iter().map(expand).collect(),
            extra_lines: extra_lines.clone(),
        }
    }

    pub(crate) fn check_host_name(&self) -> Result<(), String> {
        match self.host_names_of(self.instances).own {
            Some(name) if name.len() > HOST_NAME_MAX || !name.bytes().all(|byte| byte.is_ascii_graphic()) => {
                Err(format!(
                    "`{name}` is not a host name: use up to {HOST_NAME_MAX} letters, digits, dots and hyphens"
                ))
            }
            _ => Ok(()),
        }
    }
}
