//! The former names of renamed items. Each module here is re-exported by the module of the crate that had them.
//!
//! A struct with named fields gets a type alias, for which the compiler warns. Everything else is imported under its
//! former name, because an alias is no constructor and `use Alias::*` finds no variants.

pub(crate) mod client {
    #[doc(hidden)]
    #[deprecated = "renamed to `WorkloadClient`"]
    pub type Client = crate::client::WorkloadClient;
    #[doc(hidden)]
    #[deprecated = "renamed to `ClientRole`"]
    pub use crate::client::ClientRole as Part;
}

pub(crate) mod client_operations {
    #[doc(hidden)]
    #[deprecated = "renamed to `PlannedOperation`"]
    pub type Operation = crate::client::operations::PlannedOperation;
    #[doc(hidden)]
    #[deprecated = "renamed to `ReadMode`"]
    pub use crate::client::operations::ReadMode as Question;
}

pub(crate) mod explore {
    #[doc(hidden)]
    #[deprecated = "renamed to `CrashCase`"]
    pub type Case = crate::explore::CrashCase;
    #[doc(hidden)]
    #[deprecated = "renamed to `ExplorerTally`"]
    pub type Tally = crate::explore::ExplorerTally;
    #[doc(hidden)]
    #[deprecated = "renamed to `CrashViolation`"]
    pub type Violation = crate::explore::CrashViolation;
    #[doc(hidden)]
    #[deprecated = "renamed to `BrokenRule`"]
    pub type Wrong = crate::explore::BrokenRule;
}

pub(crate) mod explore_case {
    #[doc(hidden)]
    #[deprecated = "renamed to `CrashCase`"]
    pub type Case = crate::explore::CrashCase;
}

pub(crate) mod explore_explorer {
    #[doc(hidden)]
    #[deprecated = "renamed to `CrashViolation`"]
    pub type Violation = crate::explore::CrashViolation;
}

pub(crate) mod explore_sequence {
    #[doc(hidden)]
    #[deprecated = "renamed to `AppendKind`"]
    pub use crate::explore::sequence::AppendKind as What;
}

pub(crate) mod explore_tally {
    #[doc(hidden)]
    #[deprecated = "renamed to `ExplorerTally`"]
    pub type Tally = crate::explore::ExplorerTally;
}

pub(crate) mod full_stack_server {
    #[doc(hidden)]
    #[deprecated = "renamed to `TapFactory`"]
    pub type Watch = crate::full_stack::server::TapFactory;
}

pub(crate) mod oracles {
    #[doc(hidden)]
    #[deprecated = "renamed to `ProtocolStep`"]
    pub use crate::oracles::ProtocolStep as Step;
}

pub(crate) mod oracles_durability {
    #[doc(hidden)]
    #[deprecated = "renamed to `DurableState`"]
    pub type Durability = crate::oracles::durability::DurableState;
}

pub(crate) mod oracles_step {
    #[doc(hidden)]
    #[deprecated = "renamed to `ProtocolStep`"]
    pub use crate::oracles::ProtocolStep as Step;
}

pub(crate) mod recorded {
    #[doc(hidden)]
    #[deprecated = "renamed to `Recordings`"]
    pub type Shelf = crate::recorded::Recordings;
}

pub(crate) mod sampler_faults {
    #[doc(hidden)]
    #[deprecated = "renamed to `any_target`"]
    pub use crate::sampler::faults::any_target as anyone;
    #[doc(hidden)]
    #[deprecated = "renamed to `clock_fault`"]
    pub use crate::sampler::faults::clock_fault as odd_clock;
    #[doc(hidden)]
    #[deprecated = "renamed to `delayed_receiver`"]
    pub use crate::sampler::faults::delayed_receiver as late_ears;
    #[doc(hidden)]
    #[deprecated = "renamed to `delayed_sender`"]
    pub use crate::sampler::faults::delayed_sender as late_voice;
    #[doc(hidden)]
    #[deprecated = "renamed to `slow_device`"]
    pub use crate::sampler::faults::slow_device as tired_disk;
    #[doc(hidden)]
    #[deprecated = "renamed to `slow_process`"]
    pub use crate::sampler::faults::slow_process as sluggish;
}

pub(crate) mod story {
    #[doc(hidden)]
    #[deprecated = "renamed to `StoryResponse`"]
    pub type Answer = crate::story::StoryResponse;
    #[doc(hidden)]
    #[deprecated = "renamed to `StoryEvent`"]
    pub type Event = crate::story::StoryEvent;
}

pub(crate) mod story_script {
    #[doc(hidden)]
    #[deprecated = "renamed to `run`"]
    pub use crate::story::script::run as tell;
}

pub(crate) mod toy {
    #[doc(hidden)]
    #[deprecated = "renamed to `SendTiming`"]
    pub use crate::toy::SendTiming as Speak;
}

pub(crate) mod root {
    pub use crate::compat::states;
}

pub(crate) mod full_stack {
    #[doc(hidden)]
    #[deprecated = "use `library::Mix`"]
    pub type Whole = crate::library::Mix;
    #[doc(hidden)]
    #[deprecated = "use `FULL_STACK`"]
    pub const Whole: Whole = crate::full_stack::FULL_STACK;
}

pub(crate) mod paxos_scene {
    use seedfast_core::Duration;
    use seedfast_core::paxos::Config;

    #[doc(hidden)]
    #[deprecated = "use `Deadlines::of`"]
    pub fn bound(config: &Config) -> Duration {
        config.election_max.times(10) + Duration::from_secs(2)
    }
}
