declare const CORIUM_VERSION: string | undefined;

/** The Corium version, which is set when the binary is compiled (iso/compile.ts). */
export const version: string = typeof CORIUM_VERSION === "string" ? CORIUM_VERSION : "0.3.0-dev";
