use crate::testing::transcript;
use crate::testing::world::World;

#[test]
fn transcripts() {
    transcript::check("explain", || {
        let mut world = World::new();
        move |line| world.run(line)
    });
}
