/** Describes the boot media that cctl makes, and what a proof from them is worth. */

export type MediaOrigin = { readonly kind: "iso" } | { readonly kind: "netboot"; readonly mac: string };

/** Returns one sentence for a plan, which says who else could have given the same proof. */
export function describeMediaTrust(origin: MediaOrigin): string {
  return origin.kind === "iso"
    ? "It proved that it has the key of an ISO that you customized; anyone with a copy of that ISO could do the same."
    : `It proved that it has the key that was served to ${origin.mac}; anyone on that network segment who can use that MAC address or read its HTTP traffic could do the same.`;
}
