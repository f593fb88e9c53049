//! The static and the dynamic table of HPACK (RFC 7541 section 2.3).

use std::collections::VecDeque;

/// The protocol's default size of a dynamic table, which the gateway does not change.
pub(crate) const TABLE_BYTES: usize = 4_096;

/// A decoder's tables. Indices start at 1 with the static table, and continue with the newest entry
/// of the dynamic table.
#[derive(Debug)]
pub(super) struct HeaderTable {
    /// The newest entry is first.
    entries: VecDeque<TableEntry>,
    size: usize,
    capacity: usize,
}

#[derive(Debug)]
struct TableEntry {
    name_and_value: Vec<u8>,
    name_bytes: usize,
}

impl TableEntry {
    fn split(&self) -> (&[u8], &[u8]) {
        self.name_and_value.split_at(self.name_bytes)
    }
}

impl Default for HeaderTable {
    fn default() -> Self {
        Self { entries: VecDeque::new(), size: 0, capacity: TABLE_BYTES }
    }
}

impl HeaderTable {
    pub(super) fn get(&self, index: usize) -> Option<(&[u8], &[u8])> {
        let position = index.checked_sub(1)?;
        match STATIC_TABLE.get(position) {
            Some((name, value)) => Some((name.as_bytes(), value.as_bytes())),
            None => self.entries.get(position - STATIC_TABLE.len()).map(TableEntry::split),
        }
    }

    /// An entry that is larger than the table leaves it empty.
    pub(super) fn insert(&mut self, name: &[u8], value: &[u8]) {
        let entry = TableEntry { name_and_value: [name, value].concat(), name_bytes: name.len() };
        self.entries.push_front(entry);
        self.size += entry_size(name, value);
        self.evict();
    }

    pub(super) fn resize(&mut self, capacity: usize) {
        self.capacity = capacity;
        self.evict();
    }

    fn evict(&mut self) {
        while self.size > self.capacity
            && let Some(oldest) = self.entries.pop_back()
        {
            let (name, value) = oldest.split();
            self.size -= entry_size(name, value);
        }
    }
}

/// What a header counts towards the size of a table or a header list (RFC 7541 section 4.1).
pub(crate) fn entry_size(name: &[u8], value: &[u8]) -> usize {
    name.len() + value.len() + 32
}

/// The static index of the most common pseudo-headers.
pub(super) fn find_header(name: &[u8], value: &[u8]) -> Option<usize> {
    match (name, value) {
        (b":method", b"GET") => Some(2),
        (b":method", b"POST") => Some(3),
        (b":path", b"/") => Some(4),
        (b":scheme", b"http") => Some(6),
        (b":status", b"200") => Some(8),
        _ => None,
    }
}

/// The static index of a name in any case.
pub(super) fn find_name(name: &[u8]) -> Option<usize> {
    /// For each slot, a bit for each position in the table whose name has that slot.
    static CANDIDATES: [u64; 64] = {
        let mut candidates = [0; 64];
        let mut position = 0;
        while position < STATIC_TABLE.len() {
            candidates[slot(STATIC_TABLE[position].0.as_bytes())] |= 1 << position;
            position += 1;
        }
        candidates
    };
    const fn slot(name: &[u8]) -> usize {
        let [.., last] = name else { return 0 };
        (7 * name.len() + last.to_ascii_lowercase() as usize) % 64
    }
    let mut candidates = CANDIDATES[slot(name)];
    while candidates != 0 {
        let position = candidates.trailing_zeros() as usize;
        if name.eq_ignore_ascii_case(STATIC_TABLE[position].0.as_bytes()) {
            return Some(position + 1);
        }
        candidates &= candidates - 1;
    }
    None
}

/// Whether later hops should keep the header with this static index out of their tables.
pub(super) fn is_credential(index: usize) -> bool {
    matches!(STATIC_TABLE[index - 1].0, "authorization" | "proxy-authorization")
}

/// RFC 7541 appendix A.
static STATIC_TABLE: [(&str, &str); 61] = [
    (":authority", ""),
    (":method", "GET"),
    (":method", "POST"),
    (":path", "/"),
    (":path", "/index.html"),
    (":scheme", "http"),
    (":scheme", "https"),
    (":status", "200"),
    (":status", "204"),
    (":status", "206"),
    (":status", "304"),
    (":status", "400"),
    (":status", "404"),
    (":status", "500"),
    ("accept-charset", ""),
    ("accept-encoding", "gzip, deflate"),
    ("accept-language", ""),
    ("accept-ranges", ""),
    ("accept", ""),
    ("access-control-allow-origin", ""),
    ("age", ""),
    ("allow", ""),
    ("authorization", ""),
    ("cache-control", ""),
    ("content-disposition", ""),
    ("content-encoding", ""),
    ("content-language", ""),
    ("content-length", ""),
    ("content-location", ""),
    ("content-range", ""),
    ("content-type", ""),
    ("cookie", ""),
    ("date", ""),
    ("etag", ""),
    ("expect", ""),
    ("expires", ""),
    ("from", ""),
    ("host", ""),
    ("if-match", ""),
    ("if-modified-since", ""),
    ("if-none-match", ""),
    ("if-range", ""),
    ("if-unmodified-since", ""),
    ("last-modified", ""),
    ("link", ""),
    ("location", ""),
    ("max-forwards", ""),
    ("proxy-authenticate", ""),
    ("proxy-authorization", ""),
    ("range", ""),
    ("referer", ""),
    ("refresh", ""),
    ("retry-after", ""),
    ("server", ""),
    ("set-cookie", ""),
    ("strict-transport-security", ""),
    ("transfer-encoding", ""),
    ("user-agent", ""),
    ("vary", ""),
    ("via", ""),
    ("www-authenticate", ""),
];
