/**
 * Matches the document fields that must be identical on all controllers, because k0s applies only the leader's copy.
 */
import { createHmac } from "node:crypto";
import type { FieldChange } from "../api/wire.ts";
import type { Document } from "../config/document.ts";
import type { AppliedConfigBaseline } from "../state/model.ts";
import { canonicalJson } from "./canonical.ts";
import { diffFields, normalizeFieldValue } from "./fields.ts";
import { withSortedStackFiles } from "./input-hash.ts";

const CLUSTER_CONTENT_PATHS = /^(?:addons\[|manifests\[|k0s\.patch$)/;
/** Matches the other document fields that must be identical on all controllers. */
const CLUSTER_WIDE_PATHS = /^(?:cluster|network|storage)\./;

/**
 * Returns true if any change affects add-ons, manifests or k0s.patch. The `handedOver` stack is ignored, because k0s no
 * longer reads it on any controller.
 */
export const changesClusterContent = (fields: readonly FieldChange[], handedOver?: string): boolean =>
  fields.some(({ path }) => CLUSTER_CONTENT_PATHS.test(path) && path !== `manifests[${handedOver}]`);

/** Returns true for a controller that uses etcd, the only storage type that supports a second controller. */
export const canHaveMultipleControllers = ({ role, storage }: Document): boolean =>
  (role === "controller" || role === "controller+worker") && storage.type === "etcd";

/**
 * Computes a hex HMAC-SHA-256 of the document's cluster-wide fields, with defaults filled in, so that controllers can
 * check that they agree. All controllers share `key` but readers of a status do not have it, so they cannot guess
 * passwords in add-on values from the digest. The `handedOver` stack is left out, because k0s no longer reads it and
 * some documents may have dropped it.
 */
export function hashClusterSettings(document: Document, key: string, handedOver?: string): string {
  const isHandedOverPath = (path: string): boolean =>
    handedOver !== undefined && (path === `manifests[${handedOver}]` || path.startsWith("network.handover."));
  const sharedFields = diffFields({}, document).changes.flatMap(({ path, name, new: value }) => {
    if (isHandedOverPath(path) || (!CLUSTER_CONTENT_PATHS.test(path) && !CLUSTER_WIDE_PATHS.test(path))) return [];
    return [[path, name === "manifests" ? withSortedStackFiles(value) : normalizeFieldValue(path, value)]];
  });
  return createHmac("sha256", key).update(canonicalJson(sharedFields)).digest("hex");
}

/** Returns the hostname and etcd peer address by which k0s identifies this node. */
export const hostnameAndEtcdAddressOf = ({
  hostname,
  addresses: { peerAddress },
}: AppliedConfigBaseline): { readonly hostname: string; readonly peerAddress?: string } => ({
  hostname,
  ...(peerAddress === undefined ? {} : { peerAddress }),
});
