use super::*;

#[test]
fn the_configured_share_of_requests_is_mirrored() {
    let mirror = |numerator| MirrorEntry {
        service: "books/v2".parse().expect("a service"),
        port: None,
        numerator,
        denominator: 1_000,
    };
    let mirrors = [mirror(0), mirror(250), mirror(1_000)];
    let mut counts = [0; 3];
    for draw in 0..10_000 {
        for drawn in sampled(&mirrors, draw) {
            let at = mirrors.iter().position(|it| it.numerator == drawn.numerator);
            counts[at.expect("one of them")] += 1;
        }
    }
    assert_eq!((counts[0], counts[2]), (0, 10_000));
    assert!((2_300..2_700).contains(&counts[1]), "{counts:?}");
}
