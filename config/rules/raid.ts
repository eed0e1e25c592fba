import { storageValidationMessages } from "../messages/storage.ts";
import { definedEntriesWithIndex, checkUniqueNames, type ValidationRuleContext } from "./rule.ts";

const MIN_DEVICES = { 0: 2, 1: 2, 5: 3, 6: 4, 10: 4 } as const;

/**
 * Matches the names that `install.mirror` uses: its individual arrays, and `system`, which status, the console and
 * `cctl disk replace` use for all of them.
 */
const SYSTEM_ARRAY = /^(?:system|corium-(?:(?:boot|root)-[ab]|state|data))$/;

/**
 * mdadm reads such a name as a kernel device number (create_mddev in mdopen.c) and fails if another array has that
 * number. The first array without a number gets md127.
 */
const DEVICE_NUMBER = /^d?[0-9]+$/;

export function validateRaidConfig(context: ValidationRuleContext): void {
  const { raid, install } = context.draft;
  checkUniqueNames(context, ["raid"], raid, "arrays");
  for (const [index, { name, level, devices, spares }] of definedEntriesWithIndex(raid)) {
    if (name !== undefined && install?.mirror !== undefined && SYSTEM_ARRAY.test(name))
      context.report(["raid", index, "name"], storageValidationMessages.systemArray(name));
    if (name !== undefined && DEVICE_NUMBER.test(name))
      context.report(["raid", index, "name"], storageValidationMessages.arrayNumber(name));
    if (level === undefined) continue;
    if (devices !== undefined && devices.length < MIN_DEVICES[level]) {
      context.report(
        ["raid", index, "devices"],
        storageValidationMessages.fewMembers(level, MIN_DEVICES[level], devices.length),
      );
    }
    if (level === 0 && (spares?.length ?? 0) > 0) {
      context.report(["raid", index, "spares"], storageValidationMessages.sparesOnStripe());
    }
  }
}
