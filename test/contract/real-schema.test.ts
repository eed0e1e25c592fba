// budget: 600 s
/** Compares Corium's config schema and rendered files with a real k0s, which is not started. */
import { afterAll, expect, setDefaultTimeout } from "bun:test";
import { readFileSync } from "node:fs";
import {
  describeSchemaChanges,
  extractClusterConfigCrd,
  generateClusterConfigSchema,
  listSchemaFields,
} from "../../iso/build/k0s-versions/schema.ts";
import committed from "../../k0s/cluster-config.schema.json" with { type: "json" };
import { buildClusterConfig } from "../../k0s/cluster-config.ts";
import { testNeeding } from "../runner/needs.ts";
import { readExampleDocuments } from "../support/examples.ts";
import { createK0sUnderTest } from "./program.ts";

setDefaultTimeout(600_000);

const k0s = await createK0sUnderTest();
afterAll(() => k0s.dispose());

/** Fills in the placeholders of secrets, as a node does, and validates the result. */
const validate = (config: unknown) =>
  k0s.run(["config", "validate", "-c", "-"], { stdin: JSON.stringify(config).replaceAll(/<secret:[^>]*>/g, "secret") });

const generateOwnSchema = () =>
  generateClusterConfigSchema(extractClusterConfigCrd(readFileSync(process.env["K0S"] ?? "")), "under test");

testNeeding(["a real k0s"], "its CRD has the fields of k0s/cluster-config.schema.json", () => {
  expect(describeSchemaChanges(committed, generateOwnSchema())).toEqual([]);
});

testNeeding(
  ["a real k0s"],
  "rejects an unknown key in the maps where the schema says so, and in no other",
  async () => {
    const wrong: string[] = [];
    for (const [path, field] of listSchemaFields(generateOwnSchema())) {
      const isRejected = field["x-k0s-rejects-unknown"];
      if (isRejected === undefined || path === "") continue;
      const config = path
        .split(".")
        .reduceRight<object>((inner, key) => ({ [key.replace("[]", "")]: key.endsWith("[]") ? [inner] : inner }), {
          misspelt: 1,
        });
      if ((await validate(config)).stderr.includes('unknown field "misspelt"') !== isRejected) wrong.push(path);
    }
    expect(wrong).toEqual([]);
  },
);

testNeeding(["a real k0s"], "accepts the k0s.yaml of every example", async () => {
  const problems: string[] = [];
  for (const { name, parsed } of readExampleDocuments()) {
    if (parsed.document === undefined) throw new Error(`${name} is invalid`);
    if (parsed.document.role === undefined || parsed.document.role === "worker") continue;
    const { exitCode, stderr } = await validate(buildClusterConfig(parsed.document, { unicastSourceIp: "192.0.2.99" }));
    if (exitCode !== 0) problems.push(`${name}: ${stderr}`);
  }
  expect(problems).toEqual([]);
});
