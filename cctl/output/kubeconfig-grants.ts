/** Formats revocable kubeconfigs, and the notices that several commands print about them. */
import type { KubeconfigGrant } from "../../api/kubeconfigs.ts";
import { escapeControlChars, formatAlignedTable } from "./printable.ts";

export const EMERGENCY_KEY = "the cluster's emergency key, which has full control and cannot be revoked";

export const REVOCATION_LIMIT_NOTE =
  "cctl: note: revoking does not undo what an admin created or copied meanwhile, such as role bindings, tokens, privileged pods or the emergency key\n";

export const describeGrant = ({ id, user, role, expiresAt }: KubeconfigGrant): string =>
  escapeControlChars(`kubeconfig ${id} gives ${user} the ${role} role until ${expiresAt}`);

export const formatGrantTable = (grants: readonly KubeconfigGrant[]): string =>
  formatAlignedTable(
    ["ID", "USER", "ROLE", "ISSUED BY", "EXPIRES", "STATE"],
    grants
      .toSorted((a, b) => a.user.localeCompare(b.user))
      .map(({ id, user, role, issuedBy, expiresAt = "?", state }) => [id, user, role, issuedBy, expiresAt, state]),
  );
