/** Finds kernel arguments that YAML has split: in `[isolcpus=2,4-7]`, the comma starts a second entry. */
import { asWarningIf } from "../messages/codes.ts";
import { hostValidationMessages } from "../messages/host.ts";
import { type DocumentFieldPath, formatDocumentPath, getValueAtPath } from "../path.ts";
import type { DecodedYaml, DocumentProblem } from "../yaml/yaml.ts";

/** Checks the kernel arguments and module options of the document at `block`, which is a part of a cluster file or the root. */
export function findSplitKernelArgs(
  { root, places }: DecodedYaml,
  block: DocumentFieldPath = [],
): readonly DocumentProblem[] {
  const listEntryPaths = (path: DocumentFieldPath): readonly DocumentFieldPath[] => {
    const list = getValueAtPath(root, path);
    return Array.isArray(list) ? list.map((_, index) => [...path, index]) : [];
  };
  const lists = [
    [...block, "node", "kernelArgs"],
    ...listEntryPaths([...block, "node", "modules"]).map((module) => [...module, "options"]),
  ];
  return lists.flatMap((list) => {
    const entries = listEntryPaths(list).map((path) => ({ path, ...places.get(formatDocumentPath(path)) }));
    const runs: (typeof entries)[] = [];
    for (const entry of entries) {
      const { value = 0, source = "", isPlain } = runs.at(-1)?.at(-1) ?? {};
      // A space after the comma, or a quote, shows that the author meant two entries.
      const touchesLast = isPlain === true && entry.isPlain === true && entry.value === value + source.length + 1;
      if (touchesLast) runs.at(-1)?.push(entry);
      else runs.push([entry]);
    }
    return runs.flatMap((run) => {
      const start = run.findIndex(({ source = "" }) => source.includes("="));
      const [first, ...rest] = start < 0 ? [] : run.slice(start);
      if (first === undefined || rest.length === 0) return [];
      // `[acpi=off,pci=noacpi]` is probably two arguments.
      const mayBeSeveral = rest.every(({ source = "" }) => /^[a-z][\w.-]*=/i.test(source));
      return { ...asWarningIf(mayBeSeveral, hostValidationMessages.splitKernelArg()), path: first.path };
    });
  });
}
