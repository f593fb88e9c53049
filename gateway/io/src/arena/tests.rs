use super::*;

#[test]
fn pieces_of_any_size_keep_their_bytes_while_others_come_and_go() {
    let content = |size: usize| vec![size.to_le_bytes()[0]; size];
    let pieces = (0..2 * ARENA_PIECE_BYTES_MAX).map(|size| (size, copy(&content(size))));
    let kept: Vec<_> = pieces.filter(|(size, _)| size % 7 == 0).collect();
    for (size, piece) in kept {
        assert_eq!(piece, content(size));
    }
}

#[test]
fn a_detached_piece_leaves_its_block() {
    let piece = copy(b"hello");
    assert!(!piece.is_unique());
    let detached = detach(piece);
    assert!(detached.is_unique());
    assert_eq!(detached, "hello");
}
