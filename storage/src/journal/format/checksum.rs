//! Joins checksums. The CRC-32C of two byte strings in a row follows from that of each, so bytes
//! with a known checksum need not be read again.

/// The polynomial of CRC-32C, its highest power in the lowest bit.
const POLYNOMIAL: u32 = 0x82F6_3B78;
/// The polynomials `1` and `x` in that notation.
const ONE: u32 = 1 << 31;
const X: u32 = 1 << 30;
/// No length in bits has more binary digits: a group is smaller than 4 GiB.
const DIGITS: usize = 35;

/// `x` to the power of 1, 2, 4, 8 and so on.
const POWERS: [u32; DIGITS] = powers();

const fn powers() -> [u32; DIGITS] {
    let mut powers = [X; DIGITS];
    let mut n = 1;
    while n < DIGITS {
        powers[n] = multiply(powers[n - 1], powers[n - 1]);
        n += 1;
    }
    powers
}

/// Returns the product of two polynomials, modulo that of CRC-32C.
const fn multiply(a: u32, b: u32) -> u32 {
    let (mut rest, mut multiple, mut product) = (a, b, 0);
    while rest != 0 {
        // Masks instead of branches, which no processor can predict here.
        product ^= multiple & (rest / ONE).wrapping_neg();
        rest <<= 1;
        multiple = (multiple >> 1) ^ (POLYNOMIAL & (multiple & 1).wrapping_neg());
    }
    product
}

/// Returns the CRC-32C of two byte strings in a row. `second` is that of the latter, which has
/// `second_bytes` bytes.
pub(super) fn join(first: u32, second: u32, second_bytes: usize) -> u32 {
    let (mut shifted, mut digit, mut rest) = (first, 3, second_bytes);
    while rest != 0 {
        if rest & 1 != 0 {
            shifted = multiply(shifted, POWERS[digit]);
        }
        (digit, rest) = (digit + 1, rest >> 1);
    }
    shifted ^ second
}

#[cfg(test)]
mod tests {
    use super::join;

    #[test]
    fn a_joined_checksum_is_that_of_all_bytes() {
        let bytes: Vec<u8> = (0..70_000_u32).map(|n| (n.wrapping_mul(n) >> 7) as u8).collect();
        for (first, second) in [(0, 0), (0, 9), (7, 0), (72, 1), (93, 16_384), (4_464, 65_536)] {
            let (first, second) = bytes[..first + second].split_at(first);
            let joined = join(crc32c::crc32c(first), crc32c::crc32c(second), second.len());
            assert_eq!(joined, crc32c::crc32c(&bytes[..first.len() + second.len()]));
        }
    }
}
