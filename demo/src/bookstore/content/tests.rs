use super::*;

fn whole(size: u64) -> Vec<u8> {
    TestPayload::new(size).flatten().collect()
}

fn sum(pieces: &[&[u8]]) -> u32 {
    let mut checksum = crc32fast::Hasher::new();
    for piece in pieces {
        checksum.update(piece);
    }
    checksum.finalize()
}

#[test]
fn a_body_has_the_requested_size_and_is_a_prefix_of_longer_ones() {
    for size in [0, 1, 7, 8, 9, 65_535, 65_536, 65_537, 200_001] {
        let content = whole(size);
        assert_eq!(content.len() as u64, size);
        assert!(whole(size + 100).starts_with(&content));
        assert_eq!(TestPayload::new(size).checksum(), sum(&[&content]), "{size}");
    }
}

#[test]
fn the_checksum_does_not_depend_on_chunking() {
    let content = whole(1_000);
    let at_once = sum(&[&content]);
    for cut in 0..40 {
        assert_eq!(sum(&[&content[..cut], &content[cut..cut + 3], &content[cut + 3..]]), at_once);
    }
}

#[test]
fn a_changed_missing_or_swapped_byte_is_detected() {
    let content = whole(100);
    let good = sum(&[&content]);
    for at in 0..content.len() {
        let mut changed = content.clone();
        changed[at] ^= 1;
        assert_ne!(sum(&[&changed]), good, "{at}");
    }
    assert_ne!(sum(&[&content[..99]]), good);
    assert_ne!(sum(&[&content[8..16], &content[..8], &content[16..]]), good);
    assert_ne!(sum(&[&[0; 7]]), sum(&[&[0; 8]]));
}
