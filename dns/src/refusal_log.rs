//! Logs refused clients. The log is rate-limited, because anybody can send queries.

use std::net::IpAddr;
use std::time::Instant;

use rialto_wire::log_limit::LogLimit;

use crate::limits;

#[derive(Debug, Default)]
pub(crate) struct RefusalLog(LogLimit);

impl RefusalLog {
    pub(crate) fn log(&self, source: IpAddr) {
        if self.0.try_acquire(Instant::now(), limits::REFUSAL_LOG_INTERVAL) {
            tracing::warn!(
                %source,
                "a client was refused; if it is a workload, add its range to `clients` in the \
                 configuration"
            );
        }
    }
}
