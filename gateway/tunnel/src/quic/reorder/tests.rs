use proptest::prelude::*;

use super::*;

proptest! {
    #[test]
    fn chunks_are_delivered_in_order_regardless_of_arrival_order(
        lengths in prop::collection::vec(1_usize..50, 1..40),
        keys in prop::collection::vec(any::<u32>(), 40),
    ) {
        let whole: Vec<u8> = (0..=u8::MAX).cycle().take(lengths.iter().sum()).collect();
        let mut rest = Bytes::from(whole.clone());
        let cut = lengths.iter().map(|length| rest.split_to(*length));
        let mut offset = 0;
        let mut pieces: Vec<(u64, Bytes)> = Vec::new();
        for piece in cut {
            pieces.push((offset, piece.clone()));
            offset += piece.len() as u64;
        }
        let mut order: Vec<usize> = (0..pieces.len()).collect();
        order.sort_by_key(|index| keys[*index]);

        let mut reorder = ReorderBuffer::default();
        let mut read = Vec::new();
        for index in order {
            let (offset, piece) = pieces[index].clone();
            reorder.put(offset, piece);
            let mut room = [Bytes::new(), Bytes::new()];
            loop {
                let taken = reorder.take(&mut room);
                room[..taken].iter().for_each(|piece| read.extend_from_slice(piece));
                if taken < room.len() {
                    break;
                }
            }
        }
        prop_assert_eq!(read, whole);
        prop_assert_eq!(reorder.bytes(), 0);
    }
}
