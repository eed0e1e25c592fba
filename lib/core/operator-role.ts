/** What an operator may do; each includes the ones before it. Subject O of a client certificate: `corium:ROLE`. */
export type OperatorRole = "readonly" | "operator" | "admin";

export const OPERATOR_ROLES: readonly OperatorRole[] = ["readonly", "operator", "admin"];

export const OPERATOR_ROLE_PREFIX = "corium:";

/** Returns true if the role `held` grants at least the permissions of `required`. */
export const roleSatisfies = (held: OperatorRole, required: OperatorRole): boolean =>
  OPERATOR_ROLES.indexOf(held) >= OPERATOR_ROLES.indexOf(required);
