//! The subject under which the evidence about a program is reported.

use super::program::ProgramWatch;
use crate::kernel::ProgramRole;
use seedfast_sim::evidence::SubjectKind;

impl ProgramWatch {
    pub(super) fn subject_kind(&self) -> SubjectKind {
        let is_server = matches!(self.program.role, ProgramRole::Server | ProgramRole::OneShot);
        let is_load = self.is_client() && !self.program.is_suite && !self.program.runs_once;
        if is_server || is_load { SubjectKind::Activity } else { SubjectKind::Property }
    }

    pub(super) fn subject(&self) -> String {
        let role = match self.program.role {
            ProgramRole::Server | ProgramRole::OneShot => "server ",
            _ if !self.is_client() => "",
            _ if self.program.is_suite => "suite ",
            _ if self.program.runs_once => "test ",
            _ if self.program.is_adapter => "workload ",
            _ => "client ",
        };
        [role, self.program.name].concat()
    }
}
