//! A seeded xorshift generator, so that every run has the same arrivals and the same losses.

pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Self {
        Self(seed)
    }

    /// 53 random bits.
    pub fn bits(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0 >> 11
    }

    /// Uniform above 0 and up to 1.
    pub fn fraction(&mut self) -> f64 {
        (self.bits() as f64 + 1.0) / ((1u64 << 53) as f64 + 1.0)
    }
}
