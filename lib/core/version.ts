declare const CORIUM_VERSION: string | undefined;

/** The Corium version, which is set when the binary is compiled (iso/compile.ts). */
export const version: string = typeof CORIUM_VERSION === "string" ? CORIUM_VERSION : "0.3.0-dev";

/**
 * The oldest release that cctl talks to, and that can be upgraded to this one. Raise it when a release can no longer read
 * all the state that an older one wrote, or is signed with a key that an older one does not trust.
 */
export const OLDEST_SUPPORTED_VERSION = "0.2.2";
