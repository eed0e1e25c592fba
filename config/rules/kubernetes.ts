import { crossFieldValidationMessages } from "../messages/rules.ts";
import {
  API_SERVER_FIELDS,
  findAuditLogWithoutPolicy,
  findDefeatingArgument,
  findOwnApiServerFile,
} from "../kubernetes/patch-arguments.ts";
import type { ValidationRuleContext } from "./rule.ts";

export function checkKubernetesVersion(context: ValidationRuleContext): void {
  const version = context.draft.kubernetes?.version;
  if (version === undefined || context.k0sVersions === undefined || context.k0sVersions.includes(version)) return;
  context.report(["kubernetes", "version"], crossFieldValidationMessages.unlistedVersion(version));
}

export function checkApiServerFields(context: ValidationRuleContext): void {
  const { kubernetes, role, k0s } = context.draft;
  for (const field of API_SERVER_FIELDS) {
    const isOff = field === "podSecurity" ? kubernetes?.podSecurity?.level === "privileged" : !kubernetes?.[field];
    if (kubernetes?.[field] === undefined || isOff) continue;
    const [path, name] = [["kubernetes", field], `kubernetes.${field}`];
    const own = findOwnApiServerFile(k0s?.patch, field);
    const defeating = findDefeatingArgument(k0s?.patch, field);
    if (role === "worker") context.report(path, crossFieldValidationMessages.notOnWorker(name));
    else if (own !== undefined) context.report(path, crossFieldValidationMessages.ownApiServerFile(name, own.name));
    else if (defeating !== undefined)
      context.report(path, crossFieldValidationMessages.defeatedByPatch(name, defeating.name));
  }
  const emptyLog = role === "worker" || kubernetes?.audit === true ? undefined : findAuditLogWithoutPolicy(k0s?.patch);
  if (emptyLog !== undefined) context.report(emptyLog.field, crossFieldValidationMessages.auditLogWithoutPolicy());
}
