//! A slow, lossy link between two network namespaces, in user space so that it needs no netem.

mod conditions;
mod direction;
mod tun;

use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

use rialto_bench_tools::arguments::Arguments;
use rialto_bench_tools::poll::{self, Events, Interest, Poll};
use rialto_bench_tools::random::Random;

use conditions::Conditions;
use direction::Direction;

const USAGE: &str = "\
link-emulator NS_A ADDR_A NS_B ADDR_B DELAY_MS LOSS_PERCENT RATE_MBIT QUEUE_KIB [SEED]

Creates the TUN device wan0 with the address ADDR/30 in each namespace of `ip netns`; needs root.
Delay, loss, rate and the drop-tail queue apply to each direction, per packet of up to 1,500 bytes.
Reads commands from standard input: `loss PERCENT`, `delay MS`, `rate MBIT`, `down`, `up`.
Prints its counters as one line of JSON on SIGTERM or SIGINT.";

const DEFAULT_SEED: u64 = 0x2545_F491_4F6C_DD1D;
const SIGINT: i32 = 2;
const SIGTERM: i32 = 15;

static CONDITIONS: Conditions = Conditions::new();
static STOP: AtomicBool = AtomicBool::new(false);

unsafe extern "C" {
    fn signal(number: i32, handler: extern "C" fn(i32)) -> usize;
}

extern "C" fn stop(_signal: i32) {
    STOP.store(true, Relaxed);
}

fn main() -> std::io::Result<()> {
    let arguments = Arguments::from_env(USAGE);
    CONDITIONS.set_delay_ms(arguments.required(4));
    CONDITIONS.set_loss_percent(arguments.required(5));
    CONDITIONS.set_rate_mbit(arguments.required(6));
    let queue_bytes = (arguments.required::<f64>(7) * 1024.0) as usize;
    let random = Random::new(arguments.optional(8).unwrap_or(DEFAULT_SEED));
    let a = tun::create(arguments.text(0, ""), arguments.required(1))?;
    let b = tun::create(arguments.text(2, ""), arguments.required(3))?;
    for number in [SIGINT, SIGTERM] {
        // SAFETY: the handler only stores to an atomic.
        unsafe { signal(number, stop) };
    }
    poll::minimize_timer_slack();
    std::thread::spawn(|| {
        std::io::stdin().lines().map_while(Result::ok).for_each(|line| CONDITIONS.apply(&line));
    });
    eprintln!("link up");

    let poll = Poll::default();
    poll.add(&a, 0, Interest::Read);
    poll.add(&b, 1, Interest::Read);
    let mut directions = [Direction::new(&a, &b, queue_bytes), Direction::new(&b, &a, queue_bytes)];
    forward_until_stopped(&mut directions, &poll, random);
    let [a_to_b, b_to_a] = directions.map(|direction| direction.counters_json());
    println!(r#"{{"a_to_b":{a_to_b},"b_to_a":{b_to_a}}}"#);
    Ok(())
}

fn forward_until_stopped(directions: &mut [Direction; 2], poll: &Poll, mut random: Random) {
    let mut events = Events::default();
    while !STOP.load(Relaxed) {
        let mut packets = 0;
        for direction in &mut *directions {
            packets += direction.deliver() + direction.accept(&CONDITIONS, &mut random);
        }
        if packets == 0 {
            let now = Instant::now();
            let pauses = directions.iter().filter_map(Direction::next_arrival);
            let pauses = pauses.map(|arrival| arrival.saturating_duration_since(now));
            poll.wait(&mut events, pauses.fold(Duration::from_millis(100), Duration::min));
        }
    }
}
