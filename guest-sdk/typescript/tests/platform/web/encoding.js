import { attempt, bytes, collect, encoded, seeded, streamOf } from "./helpers.js";

export const textIsEncoded = () => [undefined, "", "aé€😀", "\ud800x\udc00", 12].map(encoded);

export const encodeIntoWritesWholeCharacters = () =>
  Array.from({ length: 14 }, (_, room) => {
    const into = new Uint8Array(room);
    return [{ ...new TextEncoder().encodeInto("aé😀€\ud800", into) }, into];
  });

export const labelsNameEncodings = () =>
  [undefined, "UTF8", " utf-8\n", "latin1", "ascii", "utf-16", "ucs-2", "unicodefffe", "sjis", "gbk", "gb18030", "big5", "euc-kr", "koi8-r", "l2", "cp1251", "x", "", "replacement", "hz-gb-2312", null].map(
    (label) => attempt(() => new TextDecoder(label).encoding),
  );

export const legacyEncodingsAreDecoded = () =>
  Object.entries({
    shift_jis: bytes(0x93, 0xfa, 0x96, 0x7b),
    "euc-jp": bytes(0xc6, 0xfc, 0xcb, 0xdc),
    "iso-2022-jp": bytes(0x1b, 0x24, 0x42, 0x46, 0x7c, 0x1b, 0x28, 0x42, 0x41),
    gb18030: bytes(0xd6, 0xd0, 0x94, 0x39, 0xfc, 0x36),
    big5: bytes(0xa4, 0xa4),
    "euc-kr": bytes(0xc7, 0xd1),
    "windows-1251": bytes(0xcf, 0xf0),
    "iso-8859-15": bytes(0xa4),
    latin1: bytes(0xe4, 0x41),
  }).map(([label, all]) => {
    const decoder = new TextDecoder(label);
    return [decoder.decode(all), Array.from(all, (byte) => decoder.decode(bytes(byte), { stream: true })).join("") + decoder.decode()];
  });

export const fatalDecodersRefuseDamage = () =>
  [["utf-8", bytes(0xc0, 0x80)], ["utf-8", bytes(0xe2, 0x82)], ["utf-16le", bytes(0, 0xd8)], ["utf-16be", bytes(0)], ["shift_jis", bytes(0x93)]].map(([label, all]) => {
    const decoder = new TextDecoder(label, { fatal: true });
    return [attempt(() => decoder.decode(all)), decoder.decode(bytes(0x41, 0x41)), new TextDecoder(label).decode(all)];
  });

export const onlyTheFirstByteOrderMarkIsDropped = () =>
  [false, true].flatMap((ignoreBOM) =>
    [["utf-8", bytes(0xef, 0xbb, 0xbf, 0x41, 0xef, 0xbb, 0xbf)], ["utf-16le", bytes(0xff, 0xfe, 0x41, 0)]].map(([label, all]) => {
      const decoder = new TextDecoder(label, { ignoreBOM });
      return [Array.from(all, (byte) => decoder.decode(bytes(byte), { stream: true })).join("") + decoder.decode(), decoder.decode(all)];
    }),
  );

export function damagedUtf8IsReplacedWhereverItIsCut() {
  const next = seeded(2);
  const pool = [0x41, 0x80, 0x8f, 0x90, 0x9f, 0xa0, 0xbf, 0xc1, 0xc2, 0xe0, 0xe2, 0xed, 0xf0, 0xf4, 0xf5];
  return Array.from({ length: 500 }, () => {
    const all = Uint8Array.from({ length: next(9) }, () => pool[next(pool.length)]);
    const [decoder, cut] = [new TextDecoder(), next(all.length + 1)];
    return [decoder.decode(all), decoder.decode(all.subarray(0, cut), { stream: true }), decoder.decode(all.subarray(cut))];
  });
}

export function everyKindOfBufferIsDecoded() {
  const { buffer } = encoded("abcdef");
  return [buffer, new DataView(buffer, 1, 2), new Uint16Array(buffer, 2, 1), undefined, "text", [65]].map((input) => attempt(() => new TextDecoder().decode(input)));
}

export const textStreamsJoinCutCharacters = async () => [
  await collect(streamOf("a\ud83d", "\ude00", "", "\ud83d").pipeThrough(new TextEncoderStream())),
  await collect(streamOf(bytes(0x41, 0xe2), bytes(0x82), bytes(0xac, 0xe2)).pipeThrough(new TextDecoderStream())),
  await attempt(() => collect(streamOf(bytes(0xe2)).pipeThrough(new TextDecoderStream("utf-8", { fatal: true })))),
];

export const base64IsForgiving = () => [
  ["", "YQ==", "YQ", " Y Q\n= =", "YQ=", "Y", "a-_b", "YR==", "/+8=", null, "=", "YQ==YQ=="].map((text) => attempt(() => atob(text))),
  ["", "a", "\xff\0", "€", null, 12].map((text) => attempt(() => btoa(text))),
];
