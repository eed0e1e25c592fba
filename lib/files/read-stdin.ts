import type { CommandIo } from "../core/command.ts";

/** Reads input that may be binary, such as a compressed document. */
export const readBinaryStdin = async (io: CommandIo): Promise<Uint8Array> =>
  (await io.readStdinBytes?.()) ?? new TextEncoder().encode(await io.readStdin());
