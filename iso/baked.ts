/** Embeds a document in boot media as a cpio archive that is loaded after the initramfs. */
import { buildPrivateDirectoryCpio } from "../lib/archive/cpio.ts";

/** Builds a cpio archive that holds `/corium-baked/config.yaml`. */
export const buildEmbeddedConfigCpio = (document: string): Uint8Array =>
  buildPrivateDirectoryCpio("corium-baked", { "config.yaml": document });
