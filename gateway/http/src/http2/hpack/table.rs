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
    /// Their names and values, oldest first. Those of evicted entries are removed in bulk.
    text: Vec<u8>,
    size: usize,
    capacity: usize,
}

#[derive(Debug)]
struct TableEntry {
    start: usize,
    name_bytes: usize,
    value_bytes: usize,
}

impl TableEntry {
    fn read<'a>(&self, text: &'a [u8]) -> (&'a [u8], &'a [u8]) {
        text[self.start..][..self.name_bytes + self.value_bytes].split_at(self.name_bytes)
    }
}

impl Default for HeaderTable {
    fn default() -> Self {
        Self { entries: VecDeque::new(), text: Vec::new(), size: 0, capacity: TABLE_BYTES }
    }
}

impl HeaderTable {
    pub(super) fn get(&self, index: usize) -> Option<(&[u8], &[u8])> {
        let position = index.checked_sub(1)?;
        match STATIC_TABLE.get(position) {
            Some((name, value)) => Some((name.as_bytes(), value.as_bytes())),
            None => self.entries.get(position - STATIC_TABLE.len()).map(|it| it.read(&self.text)),
        }
    }

    /// An entry that is larger than the table leaves it empty.
    pub(super) fn insert(&mut self, name: &[u8], value: &[u8]) {
        let size = entry_size(name, value);
        self.evict_to(self.capacity.saturating_sub(size));
        if size > self.capacity {
            return;
        }
        if self.text.len() + size > 2 * TABLE_BYTES {
            self.compact();
        }
        let start = self.text.len();
        self.entries.push_front(TableEntry {
            start,
            name_bytes: name.len(),
            value_bytes: value.len(),
        });
        self.text.extend_from_slice(name);
        self.text.extend_from_slice(value);
        self.size += size;
    }

    fn compact(&mut self) {
        let evicted = self.entries.back().map_or(self.text.len(), |oldest| oldest.start);
        self.text.drain(..evicted);
        self.entries.iter_mut().for_each(|entry| entry.start -= evicted);
    }

    pub(super) fn resize(&mut self, capacity: usize) {
        self.capacity = capacity;
        self.evict_to(capacity);
    }

    fn evict_to(&mut self, size: usize) {
        while self.size > size
            && let Some(oldest) = self.entries.pop_back()
        {
            let (name, value) = oldest.read(&self.text);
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
        let known = STATIC_TABLE[position].0.as_bytes();
        // Most names are in lower case already, and comparing those is faster.
        if name == known || name.eq_ignore_ascii_case(known) {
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
