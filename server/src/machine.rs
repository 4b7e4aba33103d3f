//! The state machine that this program serves: the key-value store, or that of a user.

use crate::exit_error::ExitError;
use crate::format::limits;
use crate::identity::DirectoryIdentity;
use seedfast_core::machine::BoxedMachine;
use seedfast_kv::Store;
use std::path::Path;
use std::sync::Arc;

/// The name of the program that serves the store.
pub(crate) const STORE_PROGRAM: &str = "seedfast-kv";

/// The name of a machine, and how its replicas create it.
#[derive(Clone)]
pub(crate) struct ServedMachine {
    /// `None` for the store, whose data directories and cluster IDs name no machine.
    pub(crate) name: Option<&'static str>,
    initial: Arc<dyn Fn(u64) -> BoxedMachine + Send + Sync>,
    /// See [`DirectoryIdentity::is_restored`].
    pub(crate) is_restored: bool,
}

impl ServedMachine {
    pub(crate) fn store() -> Self {
        ServedMachine {
            name: None,
            initial: Arc::new(|size| BoxedMachine::new(Store::with_limits(limits(size)))),
            is_restored: false,
        }
    }

    pub(crate) fn named(
        name: &'static str,
        initial: impl Fn() -> BoxedMachine + Send + Sync + 'static,
    ) -> Self {
        ServedMachine { name: Some(name), initial: Arc::new(move |_| initial()), is_restored: false }
    }

    /// Returns the machine that applies the log of a data directory or backup: it has the rules of that cluster, and the
    /// limits of its size on a journal of any size.
    pub(crate) fn for_cluster(&self, identity: &DirectoryIdentity) -> Self {
        ServedMachine {
            is_restored: identity.is_restored(),
            ..self.with_rules(identity.legacy, identity.size)
        }
    }

    /// Like [`for_cluster`](Self::for_cluster), for a journal without an identity file.
    pub(crate) fn with_rules(&self, is_legacy: bool, size: u64) -> Self {
        let create = if is_legacy { Store::legacy } else { Store::with_limits };
        let initial = Arc::new(move |_| BoxedMachine::new(create(limits(size))));
        if self.name.is_some() { self.clone() } else { ServedMachine { name: None, initial, ..*self } }
    }

    pub(crate) fn program(&self) -> &'static str {
        self.name.unwrap_or(STORE_PROGRAM)
    }

    /// Creates the machine in its initial state, for a journal of `size` bytes.
    pub(crate) fn initial(&self, size: u64) -> BoxedMachine {
        (self.initial)(size)
    }

    /// Checks that the data directory or backup at `path` is of this machine. Another machine would misread its
    /// commands, and would take its snapshot for a damaged one.
    pub(crate) fn check(&self, identity: &DirectoryIdentity, path: &Path) -> Result<(), ExitError> {
        if identity.machine.as_deref() == self.name {
            return Ok(());
        }
        let (at, owner, own) = (path.display(), identity.program(), self.program());
        Err(ExitError::usage(format!(
            "{at} holds the state of {owner}, and this program is {own}: run {owner}"
        )))
    }

    /// Refuses a flag that was given although only the store supports it.
    pub(crate) fn only_for_store(&self, flag: &str, is_given: bool) -> Result<(), ExitError> {
        match self.name {
            Some(name) if is_given => Err(ExitError::usage(format!(
                "{flag} needs the key-value store, and this is {name}: leave it out"
            ))),
            _ => Ok(()),
        }
    }
}

/// Returns a statistic of the store, which is zero for any other machine.
pub(crate) fn of_store<T: Default>(machine: &BoxedMachine, look: impl FnOnce(&Store) -> T) -> T {
    machine.downcast().map(look).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::identity::decode;

    #[test]
    fn a_program_refuses_the_directory_of_another_machine() {
        let fields =
            "format: 2\ncluster: 1\nnode: 1\nmembers: 1=a:1\nmedia: disk\nsize: 1\nstanding: founding\n";
        let named = |name| ServedMachine::named(name, || BoxedMachine::new(Store::new()));
        let machines = [
            (ServedMachine::store(), ""),
            (named("bank"), "machine: bank\n"),
            (named("shop"), "machine: shop\n"),
        ];
        for (machine, own) in &machines {
            for (_, line) in &machines {
                let identity = decode(&[fields, line].concat()).expect("all fields are there");
                assert_eq!(machine.check(&identity, Path::new("data")).is_ok(), own == line, "{own} {line}");
            }
        }
    }
}
