//! Implements `rialto demo link`, the command that shows or changes the simulated links between the
//! demo's sites. It sends each request to the running switch over a Unix socket.

use std::fmt::Write as _;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::str::FromStr;
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use serde::{Deserialize, Serialize};

use super::shape::{Counters, Shape, Udp};
use crate::limits;
use crate::plan::DemoSite;

const NO_LINK: &str =
    "could not reach the link; is `rialto demo` running in namespaces? On loopback there is none";

/// `rialto demo link [SITE SITE [--delay TIME] [--loss PERCENT] [--rate RATE] [--udp WHAT]]`
#[derive(Clone, Debug, clap::Args)]
pub(crate) struct LinkArgs {
    /// The two ends, for example `east west`; omit them to show all links
    #[arg(value_names = ["SITE", "SITE"], num_args = 2)]
    between: Vec<DemoSite>,
    /// The one-way delay, for example `50ms`: half of what `ping` shows
    #[arg(long, requires = "between", value_parser = parse_duration)]
    delay: Option<Duration>,
    /// Packet loss in each direction, for example `0.5%`; `100%` cuts the link
    #[arg(long, requires = "between")]
    loss: Option<LossPpm>,
    /// The bandwidth in each direction, for example `100mbit`, or `none`
    #[arg(long, requires = "between")]
    rate: Option<LinkRate>,
    /// Whether UDP passes: many company networks drop it
    #[arg(long, requires = "between", value_enum)]
    udp: Option<Udp>,
}

impl LinkArgs {
    /// Runs the command and returns the table of links to print.
    pub(crate) fn run(&self, dir: &Path) -> Result<String> {
        let directions = match self.between[..] {
            [one, other] => {
                let loss_ppm = self.loss.map(|loss| loss.0);
                let change =
                    LinkChange { delay: self.delay, loss_ppm, rate: self.rate, udp: self.udp };
                let mut directions = change_link(dir, (one, other), change)?;
                directions.retain(|direction| [one, other].contains(&direction.from));
                directions.retain(|direction| [one, other].contains(&direction.to));
                directions
            }
            _ => send(dir, &LinkRequest::Show)?,
        };
        Ok(table(&directions))
    }
}

/// A change to a link. Unset fields keep their value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LinkChange {
    pub(crate) delay: Option<Duration>,
    pub(crate) loss_ppm: Option<u32>,
    pub(crate) rate: Option<LinkRate>,
    pub(crate) udp: Option<Udp>,
}

impl LinkChange {
    pub(crate) fn applied_to(self, shape: Shape) -> Shape {
        Shape {
            delay: self.delay.unwrap_or(shape.delay),
            loss_ppm: self.loss_ppm.unwrap_or(shape.loss_ppm),
            rate_bits_per_second: self
                .rate
                .map_or(shape.rate_bits_per_second, |rate| rate.bits_per_second),
            udp: self.udp.unwrap_or(shape.udp),
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LinkRate {
    bits_per_second: Option<u64>,
}

impl FromStr for LinkRate {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text == "none" {
            return Ok(Self { bits_per_second: None });
        }
        let units = [("gbit", 1e9), ("mbit", 1e6), ("kbit", 1e3)];
        let bits = parse_quantity(text, &units).filter(|bits| *bits >= 1.0);
        let bits =
            bits.with_context(|| format!("`{text}` is not a rate; write `100mbit` or `none`"))?;
        Ok(Self { bits_per_second: Some(bits as u64) })
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LossPpm(pub(crate) u32);

impl FromStr for LossPpm {
    type Err = anyhow::Error;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        parse_quantity(text, &[("%", 10_000.0)])
            .filter(|ppm| (0.0..=1e6).contains(ppm))
            .map(|ppm| Self(ppm.round() as u32))
            .with_context(|| format!("`{text}` is not a loss rate; write `0.5%`, at most `100%`"))
    }
}

/// `50ms`, `1.5s`, `200us`.
pub(crate) fn parse_duration(text: &str) -> Result<Duration> {
    let units = [("ms", 1e-3), ("us", 1e-6), ("s", 1.0), ("m", 60.0)];
    parse_quantity(text, &units)
        .and_then(|seconds| Duration::try_from_secs_f64(seconds).ok())
        .filter(|duration| *duration <= limits::DURATION_MAX)
        .with_context(|| {
            format!("`{text}` is not a duration of up to an hour; write `50ms` or `2s`")
        })
}

/// Parses a number with one of the `units`, and multiplies it by that unit's factor.
fn parse_quantity(text: &str, units: &[(&str, f64)]) -> Option<f64> {
    units.iter().find_map(|(unit, factor)| {
        Some(text.strip_suffix(unit)?.trim().parse::<f64>().ok()? * factor)
    })
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum LinkRequest {
    Show,
    Change { between: (DemoSite, DemoSite), change: LinkChange },
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) enum LinkReply {
    Links(Vec<LinkDirection>),
    Refused(String),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct LinkDirection {
    pub(crate) from: DemoSite,
    pub(crate) to: DemoSite,
    pub(crate) shape: Shape,
    pub(crate) counters: Counters,
}

pub(crate) fn change_link(
    dir: &Path,
    between: (DemoSite, DemoSite),
    change: LinkChange,
) -> Result<Vec<LinkDirection>> {
    if between.0 == between.1 {
        bail!("a link has two ends; `{}` was given twice", between.0);
    }
    send(dir, &LinkRequest::Change { between, change })
}

pub(crate) fn command_socket(dir: &Path) -> std::path::PathBuf {
    dir.join("link.sock")
}

fn send(dir: &Path, request: &LinkRequest) -> Result<Vec<LinkDirection>> {
    // A demo that is starting refuses a directory that has the reply socket in it.
    ensure!(command_socket(dir).exists(), NO_LINK);
    let reply_path = dir.join(format!("link-{}.sock", std::process::id()));
    let reply = exchange(&reply_path, dir, request);
    let _ = std::fs::remove_file(&reply_path);
    match reply? {
        LinkReply::Links(directions) => Ok(directions),
        LinkReply::Refused(reason) => bail!("the link refused the command: {reason}"),
    }
}

fn exchange(reply_path: &Path, dir: &Path, request: &LinkRequest) -> Result<LinkReply> {
    let socket = UnixDatagram::bind(reply_path)
        .with_context(|| format!("could not bind `{}`", reply_path.display()))?;
    socket.set_read_timeout(Some(limits::LINK_REPLY_TIMEOUT)).context("could not set a timeout")?;
    socket.send_to(&serde_json::to_vec(request)?, command_socket(dir)).context(NO_LINK)?;
    let mut buffer = vec![0; limits::COMMAND_BYTES_MAX];
    let size = socket.recv(&mut buffer).context("the link did not respond")?;
    serde_json::from_slice(&buffer[..size]).context("the link's response could not be read")
}

fn table(directions: &[LinkDirection]) -> String {
    let mut text = format!(
        "{:<20}{:>10}{:>9}{:>12}{:>9}{:>12}{:>9}{:>12}\n",
        "LINK", "ONE WAY", "LOSS", "RATE", "UDP", "PACKETS", "LOST", "OVERFLOWED"
    );
    for LinkDirection { from, to, shape, counters } in directions {
        let rate = match shape.rate_bits_per_second {
            Some(bits) => format!("{}mbit", bits as f64 / 1e6),
            None => "none".to_owned(),
        };
        let _ = writeln!(
            text,
            "{:<20}{:>10}{:>8}%{:>12}{:>9}{:>12}{:>9}{:>12}",
            format!("{from} -> {to}"),
            format!("{:?}", shape.delay),
            f64::from(shape.loss_ppm) / 10_000.0,
            rate,
            crate::value_name(&shape.udp),
            counters.packets,
            counters.lost,
            counters.overflowed,
        );
    }
    text
}

#[cfg(test)]
mod tests;
