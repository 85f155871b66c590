//! Decodes the encodings of the Encoding Standard to UTF-8.

use encoding_rs::{DecoderResult, Encoding};

use crate::Stream;

/// The output for invalid input, if that is fatal. It is no UTF-8.
const INVALID: u8 = 0xff;

pub struct Decoder {
    decoder: encoding_rs::Decoder,
    is_fatal: bool,
}

impl Decoder {
    pub fn new(label: &[u8], is_fatal: bool) -> Result<Self, String> {
        let encoding = Encoding::for_label(label).ok_or("there is no such encoding")?;
        Ok(Self { decoder: encoding.new_decoder_without_bom_handling(), is_fatal })
    }
}

impl Stream for Decoder {
    fn push(&mut self, input: &[u8], is_last: bool) -> Result<Vec<u8>, String> {
        let room =
            self.decoder.max_utf8_buffer_length(input.len()).ok_or("the text is too long")?;
        let mut text = String::with_capacity(room);
        if self.is_fatal {
            let (result, _) =
                self.decoder.decode_to_string_without_replacement(input, &mut text, is_last);
            if result != DecoderResult::InputEmpty {
                return Ok(vec![INVALID]);
            }
        } else {
            // With this much room, all of the input is read.
            let _ = self.decoder.decode_to_string(input, &mut text, is_last);
        }
        Ok(text.into_bytes())
    }
}
