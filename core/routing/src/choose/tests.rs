mod accept;
mod affinity;
mod balancing;
mod named;
mod placement;
mod properties;

use crate::testing::transcript;
use crate::testing::world::World;

#[test]
fn transcripts() {
    transcript::check("choose", || {
        let mut world = World::new();
        move |line| world.run(line)
    });
}
