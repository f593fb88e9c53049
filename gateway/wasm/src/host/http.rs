//! The host functions for headers, bodies, local responses and calls.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use wasmi::Error;

use super::guest::{Arguments, Guest, Status};
use crate::context::Call;
use crate::message::{Header, Message, decode_headers, encode_headers, header_name};
use crate::{convert, limits};

type HostResult = Result<Status, Error>;

/// The message with the header map of this type. Trailers have odd types, and are not shown.
fn message<'a>(guest: &'a mut Guest<'_>, map: u32) -> Option<&'a mut Message> {
    let stream = guest.stream()?;
    match map {
        0 => stream.messages[0].as_mut(),
        2 => stream.messages[1].as_mut(),
        6 => stream.call_response.as_mut(),
        _ => None,
    }
}

/// A map that is not there reads as empty.
fn read_map(guest: &mut Guest<'_>, map: u32) -> Result<Message, Error> {
    let found = message(guest, map).cloned().unwrap_or_default();
    guest.charge(found.headers.len() as u64)?;
    Ok(found)
}

fn edit_map(guest: &mut Guest<'_>, map: u32, edit: impl FnOnce(&mut Vec<Header>)) -> HostResult {
    let Some(message) = message(guest, map) else { return Ok(Status::BAD_ARGUMENT) };
    edit(Arc::make_mut(&mut message.headers));
    if message.is_too_large() {
        return Err(Error::new("it wrote too many headers"));
    }
    let count = message.headers.len();
    guest.charge(4 * count as u64).map(|()| Status::OK)
}

pub(super) fn get_headers(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let encoded = encode_headers(&read_map(guest, arguments.u32(0))?.headers);
    guest.give(arguments, 1, &encoded)
}

pub(super) fn get_headers_size(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let map = read_map(guest, arguments.u32(0))?;
    let size = 4 + 10 * map.headers.len() + map.header_bytes();
    guest.write(arguments.u32(1), &(size as u32).to_le_bytes())
}

pub(super) fn set_headers(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let Some(new) = decode_headers(&guest.read(arguments, 1)?) else {
        return Ok(Status::BAD_ARGUMENT);
    };
    edit_map(guest, arguments.u32(0), |headers| *headers = new)
}

/// Joins repeated headers with commas, so that a filter checks all that a service may read.
pub(super) fn get_header(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let name = header_name(&guest.read(arguments, 1)?);
    let map = read_map(guest, arguments.u32(0))?;
    let values: Vec<&[u8]> = map.values(&name).map(|it| &it[..]).collect();
    match values[..] {
        [] => Ok(Status::NOT_FOUND),
        [only] => guest.give(arguments, 3, only),
        _ if name == "cookie" => guest.give(arguments, 3, &values.join(&b"; "[..])),
        _ => guest.give(arguments, 3, &values.join(&b',')),
    }
}

pub(super) fn add_header(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let header = (header_name(&guest.read(arguments, 1)?), guest.read(arguments, 3)?);
    edit_map(guest, arguments.u32(0), |headers| headers.push(header))
}

pub(super) fn replace_header(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let (name, value) = (header_name(&guest.read(arguments, 1)?), guest.read(arguments, 3)?);
    edit_map(guest, arguments.u32(0), |headers| {
        headers.retain(|(own, _)| *own != name);
        headers.push((name, value));
    })
}

pub(super) fn remove_header(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let name = header_name(&guest.read(arguments, 1)?);
    edit_map(guest, arguments.u32(0), |headers| headers.retain(|(own, _)| *own != name))
}

/// The body with this buffer type.
fn body<'a>(guest: &'a mut Guest<'_>, buffer: u32) -> Option<&'a mut Bytes> {
    let map = match buffer {
        0 => 0,
        1 => 2,
        4 => 6,
        _ => return None,
    };
    message(guest, map)?.body.as_mut()
}

fn buffer(guest: &mut Guest<'_>, buffer: u32) -> Result<Option<Bytes>, Error> {
    const VM_CONFIGURATION: u32 = 6;
    const PLUGIN_CONFIGURATION: u32 = 7;
    Ok(match buffer {
        VM_CONFIGURATION => Some(Bytes::new()),
        PLUGIN_CONFIGURATION => {
            let text = guest.state().plugin.spec.configuration.clone();
            guest.charge(text.len() as u64)?;
            Some(text.into())
        }
        _ => body(guest, buffer).cloned(),
    })
}

/// Splits into what is before, in and after the range of the arguments 1 and 2.
fn split<'a>(bytes: &'a [u8], arguments: &Arguments) -> [&'a [u8]; 3] {
    let (before, rest) = bytes.split_at(bytes.len().min(arguments.u32(1) as usize));
    let (within, after) = rest.split_at(rest.len().min(arguments.u32(2) as usize));
    [before, within, after]
}

pub(super) fn get_buffer(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let Some(bytes) = buffer(guest, arguments.u32(0))? else { return Ok(Status::NOT_FOUND) };
    guest.give(arguments, 3, split(&bytes, arguments)[1])
}

pub(super) fn get_buffer_size(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let Some(bytes) = buffer(guest, arguments.u32(0))? else { return Ok(Status::NOT_FOUND) };
    guest.write(arguments.u32(1), &(bytes.len() as u32).to_le_bytes())?;
    guest.write(arguments.u32(2), &[0; 4])
}

pub(super) fn set_buffer(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let new = guest.read(arguments, 3)?;
    let Some(body) = body(guest, arguments.u32(0)) else { return Ok(Status::NOT_FOUND) };
    let [before, _, after] = split(body, arguments);
    let length = before.len() + new.len() + after.len();
    if length > limits::BODY_BYTES_MAX {
        return Err(Error::new("it wrote a body that is too large"));
    }
    *body = [before, &new, after].concat().into();
    guest.charge(length as u64 / 8).map(|()| Status::OK)
}

pub(super) fn resume(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let Some(stream) = guest.stream() else { return Ok(Status::BAD_ARGUMENT) };
    stream.paused.take_if(|direction| *direction as u32 == arguments.u32(0));
    Ok(Status::OK)
}

pub(super) fn close(guest: &mut Guest<'_>, _: &Arguments) -> HostResult {
    let Some(stream) = guest.stream() else { return Ok(Status::BAD_ARGUMENT) };
    stream.is_closed = true;
    Ok(Status::OK)
}

/// An invalid response traps: a filter that ignored a status would let the request pass.
pub(super) fn respond(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let (body, encoded) = (guest.read(arguments, 3)?, guest.read(arguments, 5)?);
    let fits = body.len() <= limits::BODY_BYTES_MAX && encoded.len() <= limits::HEADER_BYTES_MAX;
    let headers = decode_headers(&encoded).filter(|_| fits);
    let mut headers =
        headers.ok_or_else(|| Error::new("its local response is broken or too large"))?;
    // -1 stands for none.
    if let status @ 1..=16 = arguments.u32(7) {
        headers.retain(|(name, _)| name != "grpc-status");
        headers.push((Bytes::from_static(b"grpc-status"), status.to_string().into()));
    }
    let response = convert::local_response(arguments.u32(0), &headers, &body)
        .map_err(|error| Error::new(format!("its local response is not valid: {error}")))?;
    let Some(stream) = guest.stream() else { return Ok(Status::BAD_ARGUMENT) };
    stream.local_response.get_or_insert(response);
    Ok(Status::OK)
}

pub(super) fn call(guest: &mut Guest<'_>, arguments: &Arguments) -> HostResult {
    let (name, body) = (guest.read(arguments, 0)?, guest.read(arguments, 4)?);
    let headers = decode_headers(&guest.read(arguments, 2)?);
    let head = headers.and_then(|it| convert::call_head(it, body.len()).ok());
    let state = guest.state();
    let upstream = state.plugin.spec.upstreams.iter().position(|it| it.name == name);
    let Some((upstream, head)) = upstream.zip(head) else { return Ok(Status::BAD_ARGUMENT) };
    let held: usize = state.stream.iter().flat_map(|it| &it.calls).map(|it| it.body.len()).sum();
    let has_room = held + body.len() <= limits::CALL_BODIES_BYTES_MAX;
    let stream = state.stream.as_mut();
    let stream = stream.filter(|it| has_room && !it.is_done && it.calls.len() < limits::CALLS_MAX);
    let Some(stream) = stream else { return Ok(Status::INTERNAL_FAILURE) };
    state.last_token = state.last_token.wrapping_add(1).max(1);
    let token = state.last_token;
    let timeout = Some(Duration::from_millis(arguments.u32(8).into())).filter(|it| !it.is_zero());
    stream.calls.push(Call { token, upstream, head, body, timeout, is_open: true });
    guest.write(arguments.u32(9), &token.to_le_bytes())
}
