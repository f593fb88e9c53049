//! Runs one component for a test, and reads its log and its admin pages.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, sync_channel};
use std::time::{Duration, Instant};

use serde_json::Value;

use crate::support::program::{PROGRAM, WAIT_TIMEOUT};

/// Long enough to leave the CPU to the process under test.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The number of log records buffered for the test.
const LOG_RECORDS_MAX: usize = 10_000;

/// Killed when dropped.
pub(crate) struct Process {
    child: Child,
    log: Receiver<Value>,
    admin: String,
}

impl Drop for Process {
    fn drop(&mut self) {
        // The process may have exited already; in that case the test has failed.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

impl Process {
    /// Starts a component, and returns the log record with the message `up`, which has its
    /// addresses.
    pub(crate) fn start(part: &str, settings: &Path, up: &str) -> (Self, Value) {
        let mut child = Command::new(PROGRAM)
            .args([part, "--config"])
            .arg(settings)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program starts");
        let stderr = BufReader::new(child.stderr.take().expect("it is piped"));
        let (sender, log) = sync_channel(LOG_RECORDS_MAX);
        std::thread::spawn(move || {
            for line in stderr.lines().map_while(Result::ok) {
                let record = serde_json::from_str(&line).unwrap_or(Value::String(line));
                // A test that does not read the log must not block the process that writes it.
                let _ = sender.try_send(record);
            }
        });
        let mut process = Self { child, log, admin: String::new() };
        let record = process.until_logged(up);
        let admin = record["admin"].as_str().expect("it says where its admin pages are");
        process.admin = admin.to_owned();
        (process, record)
    }

    /// The next record with this message; earlier records are skipped.
    pub(crate) fn until_logged(&self, message: &str) -> Value {
        let mut passed = Vec::new();
        let deadline = Instant::now() + WAIT_TIMEOUT;
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            match self.log.recv_timeout(left) {
                Ok(record) if record["message"] == message => return record,
                Ok(record) => passed.push(record),
                Err(_) => panic!("`{message}` was not logged; passed over: {passed:#?}"),
            }
        }
    }

    /// The body of an admin page, whatever its status.
    pub(crate) fn page(&self, path: &str) -> String {
        let mut stream = TcpStream::connect(&self.admin).expect("the process runs");
        stream.set_read_timeout(Some(WAIT_TIMEOUT)).expect("a time limit");
        let request = format!("GET {path} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(request.as_bytes()).expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("a whole answer");
        answer.split_once("\r\n\r\n").expect("a head").1.to_owned()
    }

    /// The sum of a metric's values over all series that have each of these labels.
    pub(crate) fn counted(&self, metric: &str, labels: &[&str]) -> u64 {
        let page = self.page("/metrics");
        let of_metric = page.lines().filter_map(|line| line.strip_prefix(metric));
        let values = of_metric.filter_map(|rest| {
            let (series, value) = rest.rsplit_once(' ')?;
            let is_same = series.is_empty() || series.starts_with('{');
            let has_labels = labels.iter().all(|label| series.contains(label));
            (is_same && has_labels).then(|| value.parse::<u64>().expect("a count"))
        });
        values.sum()
    }

    /// Waits until the metric reaches this count.
    pub(crate) fn until_counted(&self, metric: &str, labels: &[&str], count: u64) {
        self.until(&format!("{count} of {metric} {labels:?}"), |process| {
            process.counted(metric, labels) >= count
        });
    }

    /// Waits until the process meets the condition.
    pub(crate) fn until(&self, what: &str, holds: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while !holds(self) {
            let page = || self.page("/metrics");
            assert!(Instant::now() < deadline, "waited in vain for {what}: {}", page());
            std::thread::park_timeout(POLL_INTERVAL);
        }
    }
}
