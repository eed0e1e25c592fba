/** Describes the boot media that cctl makes, and what a proof from them is worth. */
import type { Document } from "../../config/document.ts";
import type { OperatorCa } from "../../lib/pki/authority.ts";

export type MediaOrigin = { readonly kind: "iso" } | { readonly kind: "netboot"; readonly mac: string };

/** Returns a clause for a plan, which says who else could have given the same proof. */
export function describeMediaTrust(origin: MediaOrigin): string {
  return origin.kind === "iso"
    ? "it proved that it has the key of an ISO that you customized; anyone with a copy of that ISO could do the same"
    : `it proved that it has the key that was served to ${origin.mac}; anyone on that network segment who can use that MAC address or read its HTTP traffic could do the same`;
}

export interface IsoDocument {
  /** The name of the file that the document was read from, for messages. */
  readonly file: string;
  readonly text: string;
  readonly parsed: Document;
  readonly secrets: Readonly<Record<string, string>>;
}

/** What `cctl iso customize` adds to an ISO. */
export interface IsoAdditions {
  readonly authority: OperatorCa | undefined;
  readonly document: IsoDocument | undefined;
  readonly kernelArgs: readonly string[];
  /** The value of `corium.config=` among the kernel arguments. */
  readonly documentSource: string | undefined;
}

export interface CustomizedIso {
  readonly input: string;
  readonly output: string;
  readonly additions: IsoAdditions;
  /** Describes the parts of an earlier customization that the input had. */
  readonly dropped: readonly string[];
  readonly keyFile: string | undefined;
}

/** Any document may contain secrets, and so may its URL. */
export const isIsoPrivate = ({ authority, document, documentSource }: IsoAdditions): boolean =>
  authority !== undefined || document !== undefined || documentSource !== undefined;
