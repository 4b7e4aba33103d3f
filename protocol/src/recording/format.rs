//! Creates a node as the header of its recording describes it.

use super::causes::ReplayedUses;
use crate::definition::{NodeOrigin, ProtocolDefinition, refounding_from, served_config, take_task_panic};
use seedfast_protocol_core::simulation::host::deep::with_nesting;
use seedfast_protocol_core::simulation::host::lines::with_lines;
use seedfast_replay::{RecordingFormat, RecordingOrigin, ReplaySubject};
use seedfast_runtime::recording::ProtocolHeader;
use seedfast_typed::Nesting;
use seedfast_worker::panics::quietly;
use std::rc::Rc;
#[cfg(feature = "serve")]
use {seedfast_replay::CrashInterceptor, seedfast_runtime_real::CrashDelay};

const RELEASE: &str = env!("CARGO_PKG_VERSION");

/// The recordings of one protocol.
pub(super) struct ProtocolRecordings(pub(super) ProtocolDefinition);

impl RecordingFormat for ProtocolRecordings {
    fn subject(&self, header: &[u8]) -> Result<ReplaySubject, String> {
        let definition = &self.0;
        let name = definition.name;
        let Some(header) = ProtocolHeader::decode(header)? else {
            return Err(format!("it is a recording of seedfast-kv, not of `{name}`: use `seedfast replay`"));
        };
        let ProtocolHeader {
            protocol,
            release,
            cluster,
            node,
            incarnation,
            nodes,
            present_members,
            has_lost_data,
            refounding,
            has_deep_values,
            mut settings,
        } = header;
        if protocol != name {
            return Err(format!(
                "it is a recording of the protocol `{protocol}`, not of `{name}`: replay it with that program"
            ));
        }
        let size = nodes.iter().count();
        definition.check_size(size).map_err(|_| {
            format!("its cluster has {size} nodes, and `{name}` now has {}: replay it with the code that recorded it", definition.size())
        })?;
        let mut rows = vec![("recorded by", format!("{name} with seedfast {release}"))];
        let other_build = if !definition.settings.keys().copied().eq(settings.keys()) {
            Some("it had other settings than this one".to_owned())
        } else {
            (release != RELEASE).then(|| format!("it had seedfast {release}, and this one has {RELEASE}"))
        };
        for (name, setting) in &definition.settings {
            let remark =
                if settings.contains_key(*name) { "" } else { " (the default: it was not recorded)" };
            let value = settings.entry((*name).to_owned()).or_insert(setting.default);
            rows.push(("setting", format!("{name}={value}{remark}")));
        }
        let origin = match has_lost_data {
            true => NodeOrigin::LostData,
            false if nodes.contains(node) => NodeOrigin::Founder,
            false => NodeOrigin::Spare,
        };
        let recorded = if release == "0.1.5" { definition.clone() } else { definition.with_inner_kinds() };
        let refounding = refounding.map(|(number, source)| refounding_from(number, source));
        let config = served_config(node, nodes, present_members, origin, refounding, settings);
        let uses = Rc::new(ReplayedUses::default());
        // The statement may have been added or removed since, which must not change the outputs.
        let nesting = Nesting::deep_if(has_deep_values);
        let create = || with_lines(&mut || uses.clone().follow(|| recorded.process(&config)));
        let process = quietly(|| with_nesting(nesting, create))
            .map_err(|why| format!("its node cannot be created: {why}"))?;
        let origin = RecordingOrigin { cluster, node, incarnation, rows, warning: None, other_commit: None };
        let take_fatal_panic = if definition.allows_caught_panics { || None } else { take_task_panic };
        let likely_causes = Box::new(move || uses.likely_causes(other_build.as_deref()));
        Ok(ReplaySubject { process, origin, take_fatal_panic, likely_causes })
    }

    fn is_protocol(&self) -> bool {
        true
    }

    #[cfg(feature = "serve")]
    fn intercept_crashes(&self) -> Option<Box<dyn CrashInterceptor>> {
        Some(Box::new(SignalInterceptor(CrashDelay::begin())))
    }
}

#[cfg(feature = "serve")]
struct SignalInterceptor(CrashDelay);

#[cfg(feature = "serve")]
impl CrashInterceptor for SignalInterceptor {
    fn signal(&self) -> Option<&'static str> {
        self.0.cause()
    }

    fn abandon_thread(&self) {
        self.0.abandon_thread();
    }
}
