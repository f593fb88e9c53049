use super::*;

const KIB: usize = 1024;

/// Writes 64 KiB at a time until the stream has to wait. Returns the bytes sent and the loans.
fn send_until_blocked(credit: &mut SendCredit, mut spare: usize) -> (usize, usize) {
    let mut sent = 0;
    let mut loans = 0;
    loop {
        let loan = credit.borrow(64 * KIB, spare);
        spare -= loan;
        loans += usize::from(loan > 0);
        let bytes = credit.available().min(64 * KIB);
        if bytes == 0 {
            return (sent, loans);
        }
        credit.spend(bytes);
        sent += bytes;
    }
}

#[test]
fn a_small_message_neither_borrows_nor_returns() {
    let mut credit = SendCredit::default();
    assert_eq!(credit.borrow(32 * KIB, 8_192 * KIB), 0);
    credit.spend(1_000);
    assert_eq!([credit.release_unused(), credit.release_unused()], [0, 0]);
}

#[test]
fn a_stream_borrows_a_quarter_of_the_spare_credit_in_few_loans() {
    let mut credit = SendCredit::default();
    assert_eq!(send_until_blocked(&mut credit, 8_192 * KIB), ((32 + 2_048) * KIB, 7));
}

#[test]
fn a_blocked_stream_does_not_borrow_again() {
    let mut credit = SendCredit::default();
    send_until_blocked(&mut credit, 512 * KIB);
    for _ in 0..3 {
        assert_eq!(credit.release_unused(), 0);
        assert_eq!(credit.borrow(64 * KIB, 384 * KIB), 0);
    }
}

#[test]
fn an_idle_stream_returns_its_credit_and_may_borrow_again() {
    let mut credit = SendCredit::default();
    send_until_blocked(&mut credit, 512 * KIB);
    credit.handle_grant(1_024 * KIB);
    assert_eq!([credit.release_unused(), credit.release_unused()], [0, 1_008 * KIB]);
    assert_eq!(send_until_blocked(&mut credit, 512 * KIB).0, (16 + 128) * KIB);
}
