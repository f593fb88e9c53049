use proptest::prelude::*;

use super::*;

const CREDIT: u8 = credit::CreditKind::Grant as u8;

fn sample() -> (Vec<u8>, Vec<ControlFrame>, Vec<u8>) {
    let frames = vec![
        ControlFrame::Ping { number: 7 },
        ControlFrame::Pong { number: u32::MAX },
        ControlFrame::Credit(CreditUpdate {
            kind: credit::CreditKind::Grant,
            stream: 9,
            bytes: 1 << 20,
        }),
        ControlFrame::Credit(CreditUpdate {
            kind: credit::CreditKind::ReturnSpare,
            stream: 0,
            bytes: 1,
        }),
        ControlFrame::ConnectionCredit { bytes: 5 },
        ControlFrame::Reset { stream: 9, code: 1 },
        ControlFrame::Stop { stream: 9, code: 0 },
        ControlFrame::Close { reason: "retired".into() },
    ];
    let payload: Vec<u8> = (0..=255).cycle().take(1_000).collect();
    let mut bytes = Vec::new();
    frames[0].encode(&mut bytes);
    // A frame type that only a newer peer knows.
    put_header(&mut bytes, 200, 3, 5, 1);
    bytes.put_slice(b"later");
    DataHeader { stream: 9, is_first: true, is_last: true }.encode(payload.len(), &mut bytes);
    bytes.put_slice(&payload);
    for frame in &frames[1..] {
        frame.encode(&mut bytes);
    }
    (bytes, frames, payload)
}

proptest! {
    #[test]
    fn frames_round_trip_at_any_split(cuts in proptest::collection::vec(1usize..400, 1..200)) {
        let (bytes, frames, payload) = sample();
        let mut decoder = TlsFrameDecoder::default();
        let mut rest = &bytes[..];
        let mut found = Vec::new();
        let mut data = Vec::new();
        let mut firsts = 0;
        let mut lasts = 0;
        let mut cuts = cuts.into_iter().cycle();
        while !rest.is_empty() {
            let mut piece = take(&mut rest, cuts.next().expect("endless"));
            while let Some(part) = decoder.next(&mut piece).expect("valid") {
                match part {
                    DecodedFrame::Frame(frame) => found.push(frame),
                    DecodedFrame::Data(head, bytes) => {
                        prop_assert!(!head.is_first || data.is_empty());
                        data.extend_from_slice(bytes);
                        prop_assert!(!head.is_last || data.len() == payload.len());
                        firsts += usize::from(head.is_first);
                        lasts += usize::from(head.is_last);
                    }
                }
            }
        }
        prop_assert_eq!((found, data, firsts, lasts), (frames, payload, 1, 1));
    }

    #[test]
    fn arbitrary_bytes_never_panic_the_decoder(bytes in proptest::collection::vec(any::<u8>(), 0..2_000)) {
        let mut decoder = TlsFrameDecoder::default();
        let mut rest = &bytes[..];
        while let Ok(Some(_)) = decoder.next(&mut rest) {}
    }
}

#[test]
fn a_numeric_frame_with_the_wrong_length_is_rejected() {
    let mut bytes = Vec::new();
    put_header(&mut bytes, CREDIT, 0, 5, 1);
    let error =
        TlsFrameDecoder::default().next(&mut &bytes[..]).expect_err("credit has four bytes");
    assert_eq!(error, Error::Length { kind: CREDIT, length: 5 });
}
