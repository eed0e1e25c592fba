import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { stringify } from "yaml";
import type { Benchmark } from "../model.ts";
import { timeCorium, withCompiledBinary } from "./compiled.ts";

const OBJECTS_PER_FILE = 10;
const ACCEPTED_EXIT_STATUS = 5;

/** Builds a document with this many objects in its manifests. Half are Secrets, which all contain `value`. */
function buildDocument(objectCount: number, value: string): string {
  const buildObject = (at: number): string =>
    stringify({
      apiVersion: "v1",
      metadata: { name: `object-${at}`, namespace: "default" },
      ...(at % 2 === 0
        ? { kind: "Secret", stringData: { password: `${value}-${at}` } }
        : { kind: "ConfigMap", data: { setting: `setting-${at}` } }),
    });
  const files = Array.from({ length: objectCount / OBJECTS_PER_FILE }, (_, file) => ({
    name: `file-${file}.yaml`,
    content: Array.from({ length: OBJECTS_PER_FILE }, (_, at) => buildObject(file * OBJECTS_PER_FILE + at)).join(
      "---\n",
    ),
  }));
  return stringify({ role: "single", manifests: [{ name: "site", files }] });
}

export const documentsBenchmark: Benchmark = {
  name: "manifests",
  title: "corium validate and corium diff of documents with many manifests, in which every Secret changes",
  run: () =>
    withCompiledBinary(async (harness) => {
      const lines: string[] = [];
      for (const count of [100, 1_000]) {
        writeFileSync(join(harness.folder, "old.yaml"), buildDocument(count, "old-s3cret"));
        writeFileSync(join(harness.folder, "new.yaml"), buildDocument(count, "new-s3cret"));
        const validated = await timeCorium(harness, "validate new.yaml");
        const compared = await timeCorium(harness, "diff old.yaml new.yaml -o json", ACCEPTED_EXIT_STATUS);
        const shown = compared.out.match(/s3cret/g)?.length ?? 0;
        lines.push(`${count} objects: validate ${validated.time}, diff ${compared.time}, ${shown} secret values shown`);
      }
      return lines;
    }),
};
