//! Exit codes and error messages of commands.

use std::process::ExitCode;

use rialto_rest::client::{ConnectError, Error};
use rialto_types::error::{Chain, Code, Problem};

use crate::codes;

/// Exit codes; scripts rely on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    Done = 0,
    Failed = 1,
    Usage = 2,
    NotFound = 3,
    /// No valid token, or not allowed.
    Refused = 4,
    /// A failed precondition, or an object with another owner.
    Conflict = 5,
    TimedOut = 6,
    /// Partial success: some objects, or some gateways.
    Partial = 7,
    /// Warnings only or a predicted disruption, where the caller asked to fail on them.
    Warned = 8,
    Unreachable = 9,
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}

/// Why a command failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CliError {
    pub exit: Exit,
    /// The message; empty if stdout's reader closed the pipe.
    pub text: String,
    /// `field`, `expected` and the like, in the order of printing.
    pub details: Vec<(&'static str, String)>,
}

impl CliError {
    pub fn new(exit: Exit, text: impl Into<String>) -> Self {
        Self { exit, text: text.into(), details: Vec::new() }
    }

    pub fn failed(text: impl Into<String>) -> Self {
        Self::new(Exit::Failed, text)
    }

    pub fn usage(text: impl Into<String>) -> Self {
        Self::new(Exit::Usage, text)
    }

    /// A failure whose message is an error with its causes.
    pub fn caused_by(error: impl std::error::Error + 'static) -> Self {
        Self::failed(Chain(&error).to_string())
    }

    pub(crate) fn broken_pipe() -> Self {
        Self::new(Exit::Done, "")
    }

    pub fn with_hint(mut self, hint: impl Into<String>) -> Self {
        self.details.push(("hint", hint.into()));
        self
    }

    /// The message, with its details beneath.
    pub fn render(&self) -> String {
        let mut text = self.text.clone();
        for (name, value) in &self.details {
            text.push_str(&format!("\n  {name:<9} {value}"));
        }
        text
    }
}

impl From<Problem> for CliError {
    fn from(problem: Problem) -> Self {
        let code = problem.code;
        let mut failure = Self::new(exit_of(code), format!("{code} {}", problem.detail));
        // Most details name their object already.
        let subject = problem.subject.filter(|subject| !problem.detail.contains(subject));
        // The API's generic hint does not say which command or flag to use.
        let has_cli_hint = [Code::Unauthenticated, Code::ClusterUnknown].contains(&code);
        let hint = problem.hint.filter(|_| !has_cli_hint);
        let details = [
            ("object", subject),
            ("field", problem.field),
            ("expected", problem.expected),
            ("found", problem.found),
            ("hint", Some(hint.unwrap_or_else(|| codes::hint_for(code).into()))),
            ("request", problem.request_id),
        ];
        for (name, value) in details {
            failure.details.extend(value.map(|value| (name, value)));
        }
        failure
    }
}

impl From<Error> for CliError {
    fn from(error: Error) -> Self {
        match error {
            Error::Refused(problem) => Self::from(*problem),
            Error::Unreachable { ref source, .. } if is_usage(source) => {
                Self::usage(Chain(source).to_string())
            }
            Error::Unreachable { ref source, .. } => {
                let mut failure = Self::new(Exit::Unreachable, error.to_string());
                failure.details.push(("cause", Chain(source).to_string()));
                failure
            }
            Error::Timeout { .. } | Error::UnexpectedResponse { .. } => {
                Self::new(Exit::Unreachable, Chain(&error).to_string())
            }
        }
    }
}

impl From<anyhow::Error> for CliError {
    fn from(error: anyhow::Error) -> Self {
        Self::failed(format!("{error:#}"))
    }
}

impl From<ConnectError> for CliError {
    fn from(error: ConnectError) -> Self {
        Self::usage(Chain(&error).to_string())
    }
}

fn is_usage(error: &ConnectError) -> bool {
    match error {
        ConnectError::Address(_) | ConnectError::PlainHttpNotLoopback(_) => true,
        ConnectError::Connect(_)
        | ConnectError::Tls(_)
        | ConnectError::TlsRequired
        | ConnectError::Exchange(_) => false,
    }
}

fn exit_of(code: Code) -> Exit {
    match code.status() {
        _ if code == Code::CommitTimeout => Exit::TimedOut,
        _ if matches!(code, Code::NoLeader | Code::MemberUnreachable) => Exit::Unreachable,
        404 | 410 => Exit::NotFound,
        401 | 403 => Exit::Refused,
        409 | 412 => Exit::Conflict,
        _ => Exit::Failed,
    }
}

#[cfg(test)]
mod tests;
