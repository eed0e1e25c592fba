/** Checks the properties that must hold for any input text. Each check throws an Error that describes the violation. */
import { stringify } from "yaml";
import { diffDocuments } from "../../diff/classify.ts";
import { formatMaskedDiff } from "../../diff/files.ts";
import { writeConfigFile } from "../../apply/config-file.ts";
import type { DeviceRef, Document } from "../../config/document.ts";
import { findDocument } from "../../config/sources/find-document.ts";
import { explainField } from "../../config/explain.ts";
import { parseDocument, type ParsedDocument } from "../../config/load.ts";
import { redactDocument, redactRawDocument } from "../../config/secrets/redact.ts";
import { listSecretFields } from "../../config/secrets/secrets.ts";
import { resolveDiskRef } from "../../disks/select.ts";
import { chooseAddressesToRecord } from "../../k0s/addresses.ts";
import type { DiskInventory } from "../../lib/core/disk.ts";
import { nodePaths } from "../../lib/core/paths.ts";
import { renderNodeConfig } from "../../render/node-config.ts";
import { createInMemoryState } from "../../state/open.ts";
import { checkDocumentOffline } from "../../offline/check-document.ts";
import { documentDiffToJson, formatDocumentDiff } from "../../offline/diff.main.ts";
import { validationResultToJson, formatValidationResult } from "../../offline/offline.main.ts";
import { formatAsJsonOrYaml } from "../../offline/offline-arguments.ts";
import { renderedNodeToJson, formatRenderedNode } from "../../offline/render.main.ts";
import { getRecordedInventory, recordedMachineNames } from "../machines/machines.ts";
import { fakeHost } from "../support/fake-host.ts";
import { findLeakedSecretFragment } from "./secrets.ts";
import type { FuzzDocument } from "./mistakes.ts";

export const FUZZ_NOW_MS = Date.UTC(2027, 0, 1);

const KEY = "fingerprints";
const paths = nodePaths();
const host = fakeHost({ nowMs: FUZZ_NOW_MS });
const state = createInMemoryState();
const inventories: readonly DiskInventory[] = recordedMachineNames.map(getRecordedInventory);

const parse = (text: string): ParsedDocument => parseDocument(text, { file: "n.yaml", nowMs: FUZZ_NOW_MS });

const other = parse("role: single\n").document as Document;

function assertThat(holds: boolean, what: string): asserts holds {
  if (!holds) throw new Error(what);
}

function assertNoLeak(
  what: string,
  output: string,
  secrets: readonly string[],
  isPublic?: (part: string, secret: string) => boolean,
): void {
  const part = findLeakedSecretFragment(output, secrets, isPublic);
  assertThat(part === undefined, `${what} shows ${part} of a secret: ${output.slice(0, 3000)}`);
}

/** A key or token of this length is recognizable by its appearance in any field. */
const KEY_LENGTH = 32;

/**
 * Decides which secret fragments may appear in output. A mistake may have moved a password, or a short piece of a
 * token, entirely into a name field, where it cannot be distinguished from a name. A value that is also still in its
 * secret field must never be shown.
 */
function createPublicFragmentCheck(raw: unknown): (part: string, secret: string) => boolean {
  if (raw === undefined) return () => false;
  const held: unknown[] = [];
  redactRawDocument(raw, { mark: (_, value) => held.push(value) });
  const [seen, kept] = [JSON.stringify(withoutSecrets(raw)), JSON.stringify(held)];
  const isWhole = (secret: string): boolean =>
    Array.from({ length: Math.max(0, secret.length - KEY_LENGTH + 1) }, (_, at) =>
      secret.slice(at, at + KEY_LENGTH),
    ).some((run) => seen.includes(run));
  return (part, secret) =>
    findLeakedSecretFragment(seen, [part]) !== undefined &&
    findLeakedSecretFragment(kept, [part]) === undefined &&
    !isWhole(secret);
}

/** Checks all properties for one document, and returns true if the document is valid. */
export async function checkDocumentProperties({ text, secrets }: FuzzDocument): Promise<boolean> {
  const parsed = checkDocumentOffline(text, { file: "n.yaml", nowMs: FUZZ_NOW_MS });
  const { findings, document } = parsed;
  const isRefused = findings.some(({ severity }) => severity === "error");
  assertThat(isRefused === (document === undefined), "a document without errors is the one that is there");
  assertThat(
    findings.every(({ line = 0, column = 0 }) => line > 0 && column > 0),
    "every finding has its place",
  );
  const shown = { file: "n.yaml", ...parsed };
  const isPublic = createPublicFragmentCheck(parsed.raw);
  assertNoLeak("validate", formatValidationResult(shown), secrets, isPublic);
  assertNoLeak("validate --output json", JSON.stringify(validationResultToJson(shown)), secrets, isPublic);
  const [first] = findings;
  if (first !== undefined && text.length % 16 === 0)
    assertNoLeak("explain", JSON.stringify(explainField(first.path)), secrets);
  if (document === undefined) return false;
  // A mistake may have put part of a secret into a public field.
  const rest = JSON.stringify(withoutSecrets(parsed.raw));
  const own = listSecretFields(document).flatMap(({ inline }) => (inline === undefined ? [] : [inline.reveal()]));
  checkOutputs(
    document,
    parsed.raw,
    own.filter((secret) => secret.length >= 6 && findLeakedSecretFragment(rest, [secret]) === undefined),
  );
  resolveDevices(document);
  // Check only a sample, because this parses the document twice more.
  if (text.length % 4 === 0) await checkRecord(text, document);
  return true;
}

const SECRET_FIELDS = ["token", "authPass", "passphrase", "privateKey", "presharedKey"];

function withoutSecrets(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(withoutSecrets);
  if (typeof value !== "object" || value === null) return value;
  const others = Object.entries(value).filter(([key]) => !SECRET_FIELDS.includes(key));
  return others.map(([key, item]) => [key, withoutSecrets(item)]);
}

function checkOutputs(document: Document, raw: unknown, secrets: readonly string[]): void {
  const addresses = chooseAddressesToRecord(document, "192.0.2.10");
  const rendered = renderNodeConfig({ document, hostname: "", machineId: "0".repeat(32), addresses });
  assertNoLeak("render", formatRenderedNode(rendered), secrets);
  assertNoLeak("render --output json", formatAsJsonOrYaml(renderedNodeToJson(rendered), "json"), secrets);
  assertNoLeak(
    "a plan",
    rendered.files.map(({ path, content }) => formatMaskedDiff(path, undefined, content, KEY)).join(""),
    secrets,
  );
  assertNoLeak("the redacted form", JSON.stringify(redactDocument(document)), secrets);
  const mark = (path: string): string => `<${path}>`;
  assertNoLeak("what readers see", stringify(redactRawDocument(raw, { isForReadonlyRole: true, mark })), secrets);
  const same = diffDocuments(document, document, { fingerprintKey: KEY });
  assertThat(same.result === "unchanged", `it differs from itself: ${formatDocumentDiff(same)}`);
  for (const [a, b] of [
    [other, document],
    [document, other],
  ] as const) {
    const diff = diffDocuments(a, b, { fingerprintKey: KEY });
    assertNoLeak("diff", formatDocumentDiff(diff), secrets);
    assertNoLeak("diff --output json", formatAsJsonOrYaml(documentDiffToJson(diff), "json"), secrets);
  }
}

const DEVICE_FIELDS = ["device", "devices", "spares", "disk", "mirror"];

function resolveDevices(value: unknown, field = ""): void {
  const isDevice = typeof value === "string" || (typeof value === "object" && value !== null && !Array.isArray(value));
  if (isDevice && DEVICE_FIELDS.includes(field)) {
    for (const inventory of inventories) resolveDiskRef(value as DeviceRef, inventory);
  } else if (Array.isArray(value)) for (const item of value) resolveDevices(item, field);
  else if (typeof value === "object" && value !== null) {
    for (const [key, item] of Object.entries(value)) if (key !== "k0s" && key !== "addons") resolveDevices(item, key);
  }
}

/** Checks that a document survives being stored, written to /etc/corium/config.yaml and found again. */
async function checkRecord(text: string, document: Document): Promise<void> {
  const requester = { kind: "local" } as const;
  const { id } = state.documents.add({ text, atMs: FUZZ_NOW_MS, requester, origin: "apply" });
  assertThat(state.documents.get(id)?.text === text, "the record holds another text");
  const written = await writeConfigFile(host, paths.config, text);
  assertThat(written.ok, "source 1 could not be written");
  const found = await findDocument(host, { paths, cmdline: "" });
  assertThat(found.kind === "found", `source 1 is not found: ${JSON.stringify(found).slice(0, 300)}`);
  assertThat(found.text === text, "source 1 holds another text");
  assertThat(
    JSON.stringify(parse(found.text).document) === JSON.stringify(document),
    "source 1 holds another document",
  );
}
