//! The former names of renamed items. Each module here is re-exported by the module of the crate that had them.
//!
//! A struct with named fields gets a type alias, for which the compiler warns. Everything else is imported under its
//! former name, because an alias is no constructor and `use Alias::*` finds no variants.

pub(crate) mod rules;

pub(crate) mod history {
    #[doc(hidden)]
    #[deprecated = "renamed to `OperationEnd`"]
    pub use crate::history::OperationEnd as End;
    #[doc(hidden)]
    #[deprecated = "renamed to `HistoryEntry`"]
    pub type Entry = crate::history::HistoryEntry;
    #[doc(hidden)]
    #[deprecated = "renamed to `ReadValue`"]
    pub use crate::history::ReadValue as Value;
}

pub(crate) mod linearizable_appends {
    #[doc(hidden)]
    #[deprecated = "renamed to `NotLinearizable`"]
    pub type Refused = crate::linearizable::appends::NotLinearizable;
}

pub(crate) mod linearizable_general {
    #[doc(hidden)]
    #[deprecated = "renamed to `SequentialModel`"]
    pub use crate::linearizable::general::SequentialModel as Model;
    #[doc(hidden)]
    #[deprecated = "renamed to `TimedCall`"]
    pub type Timed<C> = crate::linearizable::general::TimedCall<C>;
}

pub(crate) mod linearizable_models {
    #[doc(hidden)]
    #[deprecated = "renamed to `ListModel`"]
    pub type List = crate::linearizable::models::ListModel;
    #[doc(hidden)]
    #[deprecated = "renamed to `RegisterModel`"]
    pub use crate::linearizable::models::RegisterModel as Register;
}

#[allow(deprecated)]
pub(crate) mod workloads {
    use crate::__private::{EndingProgress, WorkloadSource};
    use crate::checkers::{CompletionType, Datum};
    use crate::sampler::Draws;
    use crate::workloads::{NextOperation, ReadyWorkload, WorkloadKind, WorkloadRequest};
    use seedfast_sim::Nanos;
    use std::ops::Range;

    /// The operations of a run that ends with the final read of one client, and has no final writes.
    #[deprecated = "add the workload to a cluster with `Cluster::workload`"]
    pub struct OperationSource {
        source: WorkloadSource,
        kind: WorkloadKind,
        final_read: Option<WorkloadRequest>,
        is_nearly_drained: bool,
    }

    impl OperationSource {
        /// Draws a workload over the time `window`, and keeps the operations whose numbers are in `kept`.
        pub fn new(
            workload: ReadyWorkload,
            draws: &Draws,
            clients: usize,
            window: Nanos,
            kept: Range<usize>,
        ) -> Self {
            let source = WorkloadSource::new(workload, draws, clients, window, kept);
            let final_read = match workload.kind {
                WorkloadKind::UniqueIds => Some(WorkloadRequest::new("generate", Datum::Null)),
                WorkloadKind::FencedLock => Some(WorkloadRequest::new("acquire", Datum::Null)),
                _ => source.ending.next_read(source.ending.drainer),
            };
            OperationSource { source, kind: workload.kind, final_read, is_nearly_drained: false }
        }

        /// Returns the operation that prepares the database.
        pub fn setup(&self) -> WorkloadRequest {
            self.source.setup()
        }

        /// Gives the next operation to an idle client, if it is due.
        pub fn next_for(&mut self, client: usize, now: Nanos) -> NextOperation {
            self.source.next_for(client, now)
        }

        /// Takes the result of an operation that has succeeded.
        pub fn succeeded(&mut self, client: usize, now: Nanos, request: &WorkloadRequest, result: &Datum) {
            self.source.succeeded(client, now, request, result);
        }

        /// Notes that an operation is in doubt.
        pub fn doubted(&mut self) {
            let (reader, read) = (self.final_reader(), WorkloadRequest::new("read", Datum::Null));
            self.source.failed(reader, &read, CompletionType::Info);
            self.source.ending.failed(reader, &read, CompletionType::Info);
            self.is_nearly_drained = false;
        }

        /// Notes that a client has lost its state, and with it any lock.
        pub fn restarted(&mut self, client: usize) {
            self.source.restarted(client);
        }

        /// Discards the operations that no client has invoked yet, and returns their number.
        pub fn discard_rest(&mut self) -> u64 {
            self.source.discard_rest()
        }

        /// Returns the client that makes the final read.
        pub fn final_reader(&self) -> usize {
            self.source.ending.drainer
        }

        /// Returns the next operation of the final read.
        pub fn final_read(&self) -> Option<&WorkloadRequest> {
            self.final_read.as_ref()
        }

        /// Takes the result of that operation. At the end of a queue or a stream, it returns a `drain` and its result.
        pub fn final_read_succeeded(&mut self, result: &Datum) -> Option<(WorkloadRequest, Datum)> {
            let reader = self.final_reader();
            let progress = self.source.ending.read_succeeded(reader, result);
            // No other client reads a bank, so there is nothing to agree with.
            self.final_read =
                self.source.ending.next_read(reader).filter(|_| self.kind != WorkloadKind::Bank);
            self.is_nearly_drained = progress == EndingProgress::NearlyDrained;
            match progress {
                EndingProgress::Drained(drain, rest) => Some((drain, rest)),
                _ => None,
            }
        }

        /// Whether another empty result would end the final read.
        pub fn is_nearly_drained(&self) -> bool {
            self.is_nearly_drained
        }

        /// Describes the acknowledged writes that the final read lacks.
        pub fn lost_writes(&self) -> Option<String> {
            self.source.ending.lost_writes(self.final_reader())
        }
    }

    #[test]
    fn the_final_read_of_one_client_ends() {
        for (kind, result, reads) in [
            (WorkloadKind::Queue, "null", 3),
            (WorkloadKind::Bank, "[500]", 1),
            (WorkloadKind::UniqueIds, "1", 1),
        ] {
            let mut source =
                OperationSource::new(ReadyWorkload::new(kind), &Draws::new("", 0), 3, 1_000_000, 0..1);
            for _ in 0..reads {
                assert!(source.final_read().is_some());
                source.final_read_succeeded(&result.parse().unwrap());
            }
            assert_eq!(source.final_read(), None);
        }
    }
}
