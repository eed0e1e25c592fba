import { createHash } from "node:crypto";

/** Returns the SHA-256 of the content in lower-case hexadecimal. */
export const sha256Of = (content: string | Uint8Array): string => createHash("sha256").update(content).digest("hex");
