use crate::testing::show::ViewFixture;

#[test]
fn transcripts() {
    crate::testing::transcript::check("view", || {
        let mut show = ViewFixture::default();
        move |line: &str| show.run(line)
    });
}
