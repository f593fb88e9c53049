//! Sends a client's first bytes before the destination gateway has accepted its connection.
//!
//! `rialto_transport::early_data` decides which bytes those are. They are only peeked, and stay in
//! the client's socket until the acceptance, so the next attempt finds them there.

use std::cell::Cell;
use std::io;

use bytes::Bytes;
use rialto_gateway_io::socket::peek_until;
use rialto_gateway_tunnel::pool::OpenedStream;
use rialto_routing::failure::refusal::Rejection;
use rialto_routing::failure::retry::AttemptFailure;
use rialto_transport::early_data::EarlyDataPolicy;
use rialto_types::error::Code;
use tokio::io::AsyncReadExt as _;
use tokio::net::TcpStream;

use crate::call::AttemptError;
use crate::call::outbound::PeerAttempt;
use crate::limits;

/// Waits for the acceptance, and returns how many of the client's bytes were sent meanwhile.
pub(super) async fn send_until_accepted(
    attempt: &PeerAttempt<'_>,
    client: &TcpStream,
    OpenedStream { send, recv, connection }: &mut OpenedStream,
    policy: EarlyDataPolicy,
) -> Result<usize, AttemptError> {
    let (sent, may_fail_over) = (Cell::new(0), Cell::new(true));
    let send_first = async {
        let copy = |first: &[u8]| {
            let early = policy.select(first)?;
            Some((Bytes::copy_from_slice(&first[..early.length]), early.may_resend))
        };
        let peeked = peek_until(client, limits::EARLY_DATA_BYTES_MAX, copy).await;
        if let Ok(Some((first, may_resend))) = peeked
            && !first.is_empty()
            && let Ok(written) = send.write_chunks(&mut [first]).await
        {
            sent.set(written.bytes);
            may_fail_over.set(may_resend);
        }
        std::future::pending().await
    };
    let accepted = tokio::select! {
        biased;
        accepted = attempt.wait_accepted(recv, connection, || may_fail_over.get()) => accepted,
        never = send_first => never,
    };
    match accepted {
        Ok(()) => Ok(sent.get()),
        Err(error) if !may_fail_over.get() && error.failure == AttemptFailure::NotAccepted => {
            let text = "a gateway of the service's cluster did not accept the connection, and may \
                 have delivered its first bytes; without `tunnel.earlyData` it would be retried";
            let rejection = Rejection::new(Code::UpstreamFailed, "not_accepted", text);
            Err(AttemptError::with_rejection(AttemptFailure::EarlyDataNotAccepted, rejection))
        }
        Err(error) => Err(error),
    }
}

/// Removes the bytes that were sent early from the client's socket.
pub(super) async fn consume(client: &mut TcpStream, bytes: usize) -> io::Result<()> {
    client.read_exact(&mut vec![0; bytes]).await.map(drop)
}
