use std::time::Duration;

use super::*;

#[tokio::test(start_paused = true)]
async fn a_silent_peer_times_out_after_the_idle_timeout() {
    for start_timer in [HeartbeatTimer::client, HeartbeatTimer::server] {
        let (start, mut beat) = (Instant::now(), start_timer());
        assert!(heartbeats_until_timeout(&mut beat).await >= 4);
        assert!(start.elapsed().abs_diff(limits::STREAM_IDLE_TIMEOUT) < Duration::from_millis(2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_process_that_was_paused_reads_its_messages_before_it_times_out() {
    let mut beat = HeartbeatTimer::client();
    // The peer is already one heartbeat late.
    assert_eq!([beat.next().await, beat.next().await], [HeartbeatTick::Send; 2]);
    tokio::time::advance(Duration::from_secs(60)).await;
    assert_eq!([beat.next().await, beat.next().await], [HeartbeatTick::Send; 2]);
    beat.record_activity();
    assert_eq!(heartbeats_until_timeout(&mut beat).await, 3);
}

#[tokio::test(start_paused = true)]
async fn a_server_soon_sends_only_when_its_client_does() {
    let mut server = HeartbeatTimer::server();
    tokio::time::advance(Duration::from_millis(700)).await;
    let (mut client, mut last_seen) = (HeartbeatTimer::client(), Instant::now());
    let mut is_response = Vec::new();
    while is_response.len() < 20 {
        tokio::select! {
            _ = client.next() => {
                last_seen = Instant::now();
                server.record_activity();
            }
            _ = server.next() => {
                is_response.push(last_seen == Instant::now());
                client.record_activity();
            }
        }
    }
    assert_eq!(is_response[10..], [true; 10]);
}

async fn heartbeats_until_timeout(beat: &mut HeartbeatTimer) -> u32 {
    let mut count = 0;
    while beat.next().await == HeartbeatTick::Send {
        count += 1;
    }
    count
}
