/** RFC 5280 allows twenty bytes. */
const SERIAL = /^[0-9a-f]{1,42}$/;

/** Lower-case hex in whole bytes without leading zeros, however a tool has printed it; undefined: it is no serial number. */
export function spellSerial(text: string): string | undefined {
  const hex = text
    .trim()
    .toLowerCase()
    .replace(/^(serial=|0x)/, "")
    .replaceAll(":", "");
  if (!SERIAL.test(hex)) return undefined;
  const digits = hex.replace(/^0+(?=.)/, "");
  return digits.length % 2 === 0 ? digits : `0${digits}`;
}
