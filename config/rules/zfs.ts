import { crossFieldValidationMessages } from "../messages/rules.ts";
import { storageValidationMessages } from "../messages/storage.ts";
import { valueTypeNames } from "../messages/kinds.ts";
import { yamlErrorMessages } from "../messages/decode.ts";
import { invalidValueMessages } from "../messages/values.ts";
import type { DocumentFieldPath } from "../path.ts";
import { definedEntriesWithIndex, checkUniqueNames, type ValidationRuleContext } from "./rule.ts";

const MIN_DEVICES = { stripe: 1, mirror: 2, raidz: 2, raidz2: 3, raidz3: 4 } as const;

export function validateZfsConfig(context: ValidationRuleContext): void {
  const { zfs } = context.draft;
  checkUniqueNames(context, ["zfs"], zfs, "pools");
  for (const [index, { vdevs, datasets }] of definedEntriesWithIndex(zfs)) {
    const path: DocumentFieldPath = ["zfs", index, "vdevs"];
    if (vdevs?.length === 0) context.report(path, storageValidationMessages.noVdevs());
    for (const [at, { type = "stripe", devices }] of definedEntriesWithIndex(vdevs)) {
      if (devices === undefined || !context.isValidAt([...path, at, "type"])) continue;
      if (devices.length >= MIN_DEVICES[type]) continue;
      context.report(
        [...path, at, "devices"],
        storageValidationMessages.fewInVdev(type, MIN_DEVICES[type], devices.length),
      );
    }
    checkDatasets(context, ["zfs", index, "datasets"], datasets);
  }
}

/**
 * Checks a dataset name according to zfs(8). `@` would start a snapshot name, `#` a bookmark, and a leading slash is
 * invalid.
 */
const isDatasetName = (name: string): boolean =>
  name.length <= 200 && name.split("/").every((part) => /^[A-Za-z0-9][A-Za-z0-9_.:-]*$/.test(part));

function checkDatasets(
  context: ValidationRuleContext,
  path: DocumentFieldPath,
  datasets: readonly unknown[] | undefined,
): void {
  const seen = new Set<string>();
  for (const [index, dataset] of definedEntriesWithIndex(datasets)) {
    const at = [...path, index, "name"];
    const name = (dataset as Readonly<Record<string, unknown>>)["name"];
    if (name === undefined || name === null) context.report(at, yamlErrorMessages.missing("name"));
    else if (typeof name !== "string") {
      context.report(at, yamlErrorMessages.wrongType(valueTypeNames.text, valueTypeNames.some(typeof name)));
    } else if (!isDatasetName(name)) context.report(at, invalidValueMessages.datasetName(name));
    else if (seen.has(name)) context.report(at, crossFieldValidationMessages.duplicateName("datasets", name));
    else seen.add(name);
  }
}
