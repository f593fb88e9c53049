//! Counts of calls by the status that their callers got.

use serde::{Deserialize, Serialize};

use crate::limits;

/// How a call ended, unless it was a plain success. A field that does not apply is 0.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(from = "[u16; 3]", into = "[u16; 3]")]
pub struct CallStatus {
    pub http: u16,
    pub grpc: u16,
    /// The number of the error code, if a gateway ended the call. It may be of a later release.
    pub code: u16,
}

impl From<[u16; 3]> for CallStatus {
    fn from([http, grpc, code]: [u16; 3]) -> Self {
        Self { http, grpc, code }
    }
}

impl From<CallStatus> for [u16; 3] {
    fn from(status: CallStatus) -> Self {
        [status.http, status.grpc, status.code]
    }
}

/// Calls by status, in the order of the statuses. Statuses beyond the limit are not counted.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "Vec<(CallStatus, u64)>")]
pub struct StatusCounts(Vec<(CallStatus, u64)>);

impl StatusCounts {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn add(&mut self, status: CallStatus, count: u64) {
        match self.0.binary_search_by_key(&status, |(known, _)| *known) {
            Ok(at) => self.0[at].1 = self.0[at].1.saturating_add(count),
            Err(at) if self.0.len() < limits::TRAFFIC_STATUSES_MAX => {
                self.0.insert(at, (status, count));
            }
            Err(_) => {}
        }
    }

    pub fn iter(&self) -> impl Iterator<Item = (CallStatus, u64)> {
        self.0.iter().copied()
    }
}

impl From<Vec<(CallStatus, u64)>> for StatusCounts {
    fn from(all: Vec<(CallStatus, u64)>) -> Self {
        let mut counts = Self::default();
        all.into_iter().for_each(|(status, count)| counts.add(status, count));
        counts
    }
}
