//! The text of a scenario file, as editors and web pages leave it.

use ringlane_properties::decode_text;

/// Returns the text in UTF-8, with Unix line ends and plain spaces.
///
/// # Errors
/// A sentence that names the line and the remedy: the file is in a code page, or damaged.
pub(crate) fn decode(bytes: &[u8]) -> Result<String, String> {
    let text = decode_text(bytes).map_err(|error| error.to_string())?;
    Ok(text.replace("\r\n", "\n").replace('\r', "\n").replace(is_other_space, " "))
}

/// Spaces that editors and web pages put in the place of a plain one, and that TOML does not know.
fn is_other_space(c: char) -> bool {
    matches!(c, '\u{a0}' | '\u{2000}'..='\u{200a}' | '\u{202f}' | '\u{3000}')
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Settings;

    const TEXT: &str = "# Größe\nrate = 2000\nrecord-size = \"100B\"\n";

    fn saved(text: &str, mark: &[u8], unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        mark.iter().copied().chain(text.encode_utf16().flat_map(unit)).collect()
    }

    #[test]
    fn a_file_is_the_same_however_it_was_saved() {
        let files = [
            TEXT.as_bytes().to_vec(),
            TEXT.replace('\n', "\r\n").into_bytes(),
            TEXT.replace('\n', "\r").into_bytes(),
            [b"\xef\xbb\xbf", TEXT.as_bytes()].concat(),
            saved(TEXT, &[0xff, 0xfe], u16::to_le_bytes),
            saved(&TEXT.replace('\n', "\r\n"), &[0xfe, 0xff], u16::to_be_bytes),
            TEXT.replace(" = ", "\u{a0}=\u{a0}").into_bytes(),
        ];
        let expected = Settings::read(TEXT);
        assert!(expected.is_ok());
        for file in files {
            let text = decode(&file).expect("readable");
            assert_eq!(Settings::read(&text), expected, "{file:x?}");
        }
    }
}
