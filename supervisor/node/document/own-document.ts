/**
 * Reads the API settings from the node's document: whether the API is enabled, who may call it and whether a claim code
 * is required. A node in service uses its applied document. Before that, it uses the document that bootstrap would find
 * now.
 */
import type { AppError } from "../../../lib/core/app-error.ts";
import type { BootFacts, NodePaths } from "../../../lib/core/paths.ts";
import type { Host } from "../../../lib/core/ports.ts";
import { findDocument } from "../../../config/sources/find-document.ts";
import type { DocumentSearchContext } from "../../../config/sources/source.ts";
import {
  NOW_MS_FOR_APPLIED_DOCUMENT,
  type ParseDocumentOptions,
  type ParsedDocument,
  parseDocument,
} from "../../../config/load.ts";
import { validateNewOperatorCa } from "../../../lib/pki/authority.ts";
import { parseFirstBootDocument } from "../../../provision/first-boot/certificate-dates.ts";
import { resolveOperatorCa } from "../../../provision/first-boot/read-operator-ca.ts";
import type { NodeClaim } from "../../../state/model.ts";
import type { NodeStateStore } from "../../../state/open.ts";
import { parseNodeDocument } from "../../../offline/check-document.ts";

export type NodeDocumentLookupResult =
  | { readonly kind: "none" }
  /** `isRunning` is set if this is the document that the node has applied, and `isAccepted` if it came through the API. */
  | {
      readonly kind: "found";
      readonly text: string;
      readonly origin: string;
      readonly isRunning?: true;
      readonly isAccepted?: true;
    }
  | { readonly kind: "failed"; readonly error: AppError };

export interface NodeDocumentLookupOptions {
  readonly host: Host;
  readonly paths: NodePaths;
  readonly state: NodeStateStore;
  readonly boot?: BootFacts;
  readonly readSeeds?: DocumentSearchContext["readSeeds"];
}

export async function findNodeDocument(input: NodeDocumentLookupOptions): Promise<NodeDocumentLookupResult> {
  const { host, paths, state, boot, readSeeds } = input;
  const baseline = state.baseline.get();
  if (baseline !== undefined) {
    return { kind: "found", text: baseline.document.text, origin: baseline.document.origin, isRunning: true };
  }
  // After a reset, only a document sent with a claim counts. Any other source could claim the node or disable its API.
  const isHeld = state.meta.get("held") !== undefined;
  if (isHeld && state.claim.get() === undefined) return { kind: "none" };
  const cmdline = await host.files.readText("/proc/cmdline", { maxBytes: 65_536 });
  const source = await findDocument(host, {
    paths,
    cmdline: cmdline.ok ? cmdline.value : "",
    // Bootstrap reports shadowed sources. The API skips that work because it must know immediately whether it may open
    // its port.
    areShadowedUnnamed: true,
    ...(boot === undefined ? {} : { boot }),
    ...(readSeeds === undefined ? {} : { readSeeds }),
  });
  switch (source.kind) {
    case "none":
      return { kind: "none" };
    case "failed":
      return { kind: "failed", error: source.error };
    case "found":
      if (isHeld && !source.origin.includes(paths.config)) return { kind: "none" };
      return {
        kind: "found",
        text: source.text,
        origin: source.origin,
        ...(isDocumentFromApi(state, source.sha256) && { isAccepted: true }),
      };
  }
}

export const isDocumentFromApi = ({ documents }: Pick<NodeStateStore, "documents">, sha256: string): boolean =>
  documents.list().some((stored) => stored.sha256 === sha256 && stored.requester.kind !== "document");

/**
 * Parses a document for this node, with the values that its cluster has inherited. A CA that is not valid yet is
 * accepted before first boot, which waits for it.
 */
export const parseOwnDocument = (
  { baseline }: Pick<NodeStateStore, "baseline">,
  text: string,
  options: ParseDocumentOptions,
): ParsedDocument =>
  parseNodeDocument(text, {
    inherited: baseline.inherited(),
    ...options,
    allowsFutureCa: baseline.get() === undefined,
  });

export interface ApiAccessSettings {
  /** If false, the API daemon does not run and opens no port. */
  readonly isEnabled: boolean;
  readonly isInsecure: boolean;
  /** The claim to record if the document names an operator CA. */
  readonly claim?: Omit<NodeClaim, "atMs">;
  readonly problem?: AppError;
}

/** An invalid document leaves the API at its defaults. Bootstrap is what refuses that document and reports why. */
export async function readApiAccessSettings(
  host: Host,
  lookup: NodeDocumentLookupResult,
  { isClaimed, signal }: { readonly isClaimed: boolean; readonly signal?: AbortSignal },
): Promise<ApiAccessSettings> {
  const defaultMode: ApiAccessSettings = { isEnabled: true, isInsecure: false };
  if (lookup.kind !== "found") return lookup.kind === "none" ? defaultMode : { ...defaultMode, problem: lookup.error };
  // Skip time checks for the applied document, so that a disabled API stays disabled even if a certificate in the
  // document has expired.
  const { document } =
    lookup.isRunning === true
      ? parseDocument(lookup.text, { nowMs: NOW_MS_FOR_APPLIED_DOCUMENT })
      : await parseFirstBootDocument(host, lookup);
  const api = document?.api;
  if (document === undefined || api === undefined) return defaultMode;
  if (!api.enabled) return { ...defaultMode, isEnabled: false };
  // Once an operator CA is pinned, the CA in the document is ignored.
  if (isClaimed) return defaultMode;
  const authority = await resolveOperatorCa(host, document, signal);
  if (!authority.ok) return { ...defaultMode, problem: authority.error };
  if (authority.value === undefined) return { ...defaultMode, isInsecure: api.insecure };
  const checked = validateNewOperatorCa(authority.value, host.clock.nowMs());
  if (!checked.ok) return { ...defaultMode, problem: checked.error };
  return {
    ...defaultMode,
    claim: { operatorCA: checked.value.pem, fingerprint: checked.value.fingerprint, by: "document" },
  };
}
