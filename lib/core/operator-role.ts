/**
 * An operator's access level. `admin` includes `operator`, which includes `readonly`. A client certificate carries it
 * in the subject's O field as `corium:ROLE`.
 */
export type OperatorRole = "readonly" | "operator" | "admin";

export const OPERATOR_ROLES: readonly OperatorRole[] = ["readonly", "operator", "admin"];

export const OPERATOR_ROLE_PREFIX = "corium:";

/** Returns true if the role `held` grants at least the permissions of `required`. */
export const roleSatisfies = (held: OperatorRole, required: OperatorRole): boolean =>
  OPERATOR_ROLES.indexOf(held) >= OPERATOR_ROLES.indexOf(required);
