//! The host functions for logs, time, properties, shared data and metrics.

use std::sync::atomic::Ordering;
use std::time::{Duration, Instant, SystemTime};

use bytes::Bytes;
use wasmi::Error;

use super::guest::{Arguments, Guest, Status};
use crate::context::{ROOT_CONTEXT, VmState};
use crate::limits;
use crate::plugin::{MetricKind, WriteRefusal};

type HostResult = Result<Status, Error>;

pub(super) fn log(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let line = guest.read(arguments, 1)?;
    if !guest.state().is_replay() {
        guest.state().plugin.log(arguments.u32(0), &line);
    }
    Ok(Status::OK)
}

pub(super) fn log_level(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let level: u32 = if tracing::enabled!(tracing::Level::DEBUG) { 1 } else { 2 };
    guest.write(arguments.u32(0), &level.to_le_bytes())
}

pub(super) fn now() -> [u8; 8] {
    (SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_nanos() as u64).to_le_bytes()
}

pub(super) fn time(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let time = guest.state().recorded(|it| &mut it.times, Bytes::new(), (now(), 0));
    guest.write(arguments.u32(0), &time)
}

pub(super) fn set_tick_period(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let period = Duration::from_millis(arguments.u32(0).into());
    guest.state().ticks = (!period.is_zero()).then(|| (period, Instant::now()));
    Ok(Status::OK)
}

pub(super) fn set_context(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let id = arguments.u32(0);
    let is_known = id == ROOT_CONTEXT || guest.stream().is_some_and(|it| it.id == id);
    Ok(if is_known { Status::OK } else { Status::BAD_ARGUMENT })
}

/// A property's path has NUL between its segments, and in some SDKs after the last.
fn property_path(guest: &mut Guest<'_>, arguments: &Arguments) -> Result<Bytes, Error> {
    let path = guest.read(arguments, 0)?;
    Ok(path.slice(..path.strip_suffix(b"\0").unwrap_or(&path).len()))
}

/// Those of Envoy's attributes that have a meaning here. A filter's own cannot hide them.
fn property(state: &VmState, path: &[u8]) -> Option<Bytes> {
    let stream = state.stream.as_deref();
    let header =
        |direction: usize, name: &[u8]| stream?.messages[direction].as_ref()?.value(name).cloned();
    match path {
        b"plugin_name" => Some(state.plugin.spec.name.to_string().into()),
        b"plugin_root_id" => Some(state.plugin.spec.root_id.clone().into()),
        b"plugin_vm_id" => Some(Bytes::new()),
        b"request\0path" => header(0, b":path"),
        b"request\0url_path" => header(0, b":path")
            .map(|it| it.slice(..it.iter().position(|byte| *byte == b'?').unwrap_or(it.len()))),
        b"request\0host" => header(0, b":authority"),
        b"request\0method" => header(0, b":method"),
        b"request\0scheme" => header(0, b":scheme"),
        b"request\0id" => header(0, b"x-request-id"),
        b"response\0code" => {
            let status: i64 = str::from_utf8(&header(1, b":status")?).ok()?.parse().ok()?;
            Some(status.to_le_bytes().to_vec().into())
        }
        b"source\0address" => {
            Some(std::net::SocketAddr::new(stream?.caller.address?, 0).to_string().into())
        }
        b"connection\0uri_san_peer_certificate" => {
            Some(stream?.caller.identity.as_ref()?.to_string().into())
        }
        _ => stream?.properties.iter().find(|(own, _)| own == path).map(|(_, it)| it.clone()),
    }
}

pub(super) fn get_property(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let path = property_path(guest, arguments)?;
    let Some(value) = property(guest.state(), &path) else { return Ok(Status::NOT_FOUND) };
    guest.give(arguments, 2, &value)
}

pub(super) fn set_property(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let (path, value) = (property_path(guest, arguments)?, guest.read(arguments, 2)?);
    let Some(stream) = guest.stream() else { return Ok(Status::NOT_FOUND) };
    stream.properties.retain(|(own, _)| *own != path);
    stream.properties.push((path, value));
    let sizes = stream.properties.iter().map(|(path, value)| path.len() + value.len());
    let bytes: usize = sizes.map(|size| size + limits::ENTRY_OVERHEAD_BYTES).sum();
    if bytes > limits::PROPERTY_BYTES_MAX {
        return Err(Error::new("it set too many properties"));
    }
    Ok(Status::OK)
}

pub(super) fn get_shared(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let key = guest.read(arguments, 0)?;
    let found = guest.state().plugin.shared_value(&key);
    let size = found.as_ref().map_or(0, |(value, _)| value.len());
    let found = guest.state().recorded(|it| &mut it.shared_values, key, (found, size));
    let Some((value, version)) = found else { return Ok(Status::NOT_FOUND) };
    guest.write(arguments.u32(4), &version.to_le_bytes())?;
    guest.give(arguments, 2, &value)
}

pub(super) fn set_shared(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let (key, value) = (guest.read(arguments, 0)?, guest.read(arguments, 2)?);
    let state = guest.state();
    let write = || state.plugin.share(key.clone(), value, arguments.u32(4));
    let status = match (!state.is_replay()).then(write) {
        None | Some(Ok(())) => Status::OK,
        Some(Err(WriteRefusal::Changed)) => Status::CAS_MISMATCH,
        Some(Err(WriteRefusal::Full)) => Status::INTERNAL_FAILURE,
    };
    Ok(Status(state.recorded(|it| &mut it.write_statuses, key, (status.0, 0))))
}

pub(super) fn define_metric(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let kinds = [MetricKind::Counter, MetricKind::Gauge, MetricKind::Histogram];
    let Some(kind) = kinds.get(arguments.u32(0) as usize) else { return Ok(Status::BAD_ARGUMENT) };
    let name = guest.read(arguments, 1)?;
    // A metric beyond the limit records nothing, which is no reason to fail requests.
    let id = guest.state().plugin.define_metric(*kind, &name).unwrap_or(0);
    guest.write(arguments.u32(3), &id.to_le_bytes())
}

pub(super) fn get_metric(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let plugin = &guest.state().plugin;
    let value = plugin.with_metric(arguments.u32(0), |it| it.value.load(Ordering::Relaxed));
    guest.write(arguments.u32(1), &value.unwrap_or(0).to_le_bytes())
}

pub(super) fn increment_metric(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    Ok(update_metric(guest.state(), arguments, false))
}

pub(super) fn record_metric(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    Ok(update_metric(guest.state(), arguments, true))
}

fn update_metric(state: &VmState, arguments: &Arguments, is_sample: bool) -> Status {
    let value = arguments.i64(1);
    let updated = state.plugin.with_metric(arguments.u32(0), |metric| {
        match metric.kind {
            MetricKind::Counter | MetricKind::Histogram if value < 0 => {
                return Status::BAD_ARGUMENT;
            }
            _ if state.is_replay() => {}
            MetricKind::Gauge if is_sample => metric.value.store(value, Ordering::Relaxed),
            MetricKind::Counter | MetricKind::Gauge | MetricKind::Histogram => {
                metric.value.fetch_add(value, Ordering::Relaxed);
                metric.samples.fetch_add(1, Ordering::Relaxed);
            }
        }
        Status::OK
    });
    updated.unwrap_or(Status::OK)
}
