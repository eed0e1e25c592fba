/** RFC 5280 allows serial numbers of up to twenty bytes. */
const SERIAL = /^[0-9a-f]{1,42}$/;

/**
 * Normalizes a certificate serial number from any tool's format to lower-case hex in whole bytes, without leading zero
 * bytes. Returns undefined if it is invalid.
 */
export function normalizeCertificateSerial(text: string): string | undefined {
  const hex = text
    .trim()
    .toLowerCase()
    .replace(/^(serial=|0x)/, "")
    .replaceAll(":", "");
  if (!SERIAL.test(hex)) return undefined;
  const digits = hex.replace(/^0+(?=.)/, "");
  return digits.length % 2 === 0 ? digits : `0${digits}`;
}
