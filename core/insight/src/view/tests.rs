mod diagnosis;
mod map;
mod reports;
mod show;

use show::ViewFixture;

#[test]
fn transcripts() {
    rialto_routing::testing::transcript::check("view", || {
        let mut show = ViewFixture::default();
        move |line: &str| show.run(line)
    });
}
