/** Encodes and decodes the Protocol Buffers wire format, as far as the few calls to containerd need it. */

/** A field's number and its value. A number must be a non-negative integer. */
export type ProtobufField = readonly [number: number, value: number | string | Uint8Array];

const WIRE_TYPES = { varint: 0, fixed64: 1, bytes: 2, fixed32: 5 } as const;

const encodeVarint = (value: number): readonly number[] =>
  value < 128 ? [value] : [(value % 128) + 128, ...encodeVarint(Math.floor(value / 128))];

export const encodeMessage = (...fields: readonly ProtobufField[]): Uint8Array =>
  Buffer.concat(
    fields.flatMap(([number, value]) => {
      if (typeof value === "number")
        return [Buffer.from([...encodeVarint(number * 8 + WIRE_TYPES.varint), ...encodeVarint(value)])];
      const bytes = Buffer.from(value);
      return [Buffer.from([...encodeVarint(number * 8 + WIRE_TYPES.bytes), ...encodeVarint(bytes.length)]), bytes];
    }),
  );

/** Reads fields by number. An absent field has its type's zero value, because the format omits zero values. */
export interface ProtobufMessage {
  readonly number: (field: number) => number;
  readonly text: (field: number) => string;
  readonly texts: (field: number) => readonly string[];
  readonly message: (field: number) => ProtobufMessage;
  readonly messages: (field: number) => readonly ProtobufMessage[];
  readonly textMap: (field: number) => ReadonlyMap<string, string>;
}

export function decodeMessage(bytes: Uint8Array): ProtobufMessage {
  const fields = splitFields(bytes);
  const chunks = (field: number): readonly Uint8Array[] =>
    fields.flatMap(([number, value]) => (number === field && value instanceof Uint8Array ? [value] : []));
  const last = (field: number): Uint8Array => chunks(field).at(-1) ?? new Uint8Array();
  const messages = (field: number): readonly ProtobufMessage[] => chunks(field).map(decodeMessage);
  return {
    number: (field) => Number(fields.findLast(([number]) => number === field)?.[1] ?? 0),
    text: (field) => Buffer.from(last(field)).toString(),
    texts: (field) => chunks(field).map((chunk) => Buffer.from(chunk).toString()),
    message: (field) => decodeMessage(last(field)),
    messages,
    textMap: (field) => new Map(messages(field).map((entry) => [entry.text(1), entry.text(2)])),
  };
}

function splitFields(bytes: Uint8Array): readonly ProtobufField[] {
  const fields: ProtobufField[] = [];
  let at = 0;
  const readVarint = (): number => {
    let value = 0;
    for (let scale = 1; at < bytes.length; scale *= 128) {
      const byte = bytes[at++] ?? 0;
      value += (byte % 128) * scale;
      if (byte < 128) break;
    }
    return value;
  };
  while (at < bytes.length) {
    const key = readVarint();
    const [number, type] = [Math.floor(key / 8), key % 8];
    if (type === WIRE_TYPES.varint) fields.push([number, readVarint()]);
    else {
      const length = type === WIRE_TYPES.bytes ? readVarint() : type === WIRE_TYPES.fixed64 ? 8 : 4;
      fields.push([number, bytes.subarray(at, at + length)]);
      at += length;
    }
  }
  return fields;
}
