import { describe, expect, test } from "bun:test";
import { parseManifestObjects } from "../objects/batch.ts";
import {
  isTransientRejection,
  parseManifestRejection,
  type ManifestRejection,
  formatManifestRejection,
} from "./refusals.ts";

const entry = (message: string, atMs = 5_000): string =>
  JSON.stringify({ __CURSOR: "x", __REALTIME_TIMESTAMP: String(atMs * 1000), MESSAGE: message });
const parsed = (message: string): ManifestRejection => {
  const refusal = parseManifestRejection(entry(message));
  if (refusal === undefined) throw new Error(`not read: ${message}`);
  return refusal;
};

const ERROR = String.raw`error="cannot create resource c-nons: the server does not allow this method on the requested resource\nmapping error: no matches for kind \"Widget\" in version \"widgets.example.org/v1\""`;
const TRY = `time="2026-12-24 18:00:00" level=warning msg="Failed to apply manifests in attempt #3, retrying after backoff" component=applier-site ${ERROR}`;
const LAST = `time="2026-12-24 18:00:55" level=error msg="Failed to apply manifests" component=applier-site ${ERROR}`;

const wanted = [
  "{apiVersion: v1, kind: ConfigMap, metadata: {name: c-nons}}",
  "{apiVersion: widgets.example.org/v1, kind: Widget, metadata: {name: w, namespace: shop}}",
  "{apiVersion: v1, kind: ConfigMap, metadata: {name: good, namespace: shop}}",
].flatMap(parseManifestObjects);

describe("parsing k0s's errors for a stack that it cannot apply", () => {
  test("gives one reason per object and tells whether k0s has given up", () => {
    expect(parsed(TRY)).toEqual({
      stack: "site",
      atMs: 5_000,
      isLast: false,
      reasons: [
        "cannot create resource c-nons: the server does not allow this method on the requested resource",
        'mapping error: no matches for kind "Widget" in version "widgets.example.org/v1"',
      ],
    });
    expect(parsed(LAST).isLast).toBe(true);
  });

  test("names each refused object", () => {
    const message = formatManifestRejection(parsed(LAST), wanted);
    expect(message).toStartWith(
      "k0s failed to apply objects in manifest stack site: ConfigMap/c-nons (metadata.namespace is missing); ",
    );
    expect(message).toContain("Widget/shop/w (the cluster has no kind Widget in widgets.example.org/v1 yet");
    expect(message).not.toContain("good");
  });

  test("keeps the cluster's multi-line message for an immutable field", () => {
    const logLine = String.raw`msg="Failed to apply manifests" component=applier-site error="can't update resource: failed to patch resource: Deployment.apps \"web\" is invalid: spec.selector: Invalid value: {\n  a: b\n}: field is immutable" stack=x`;
    const refusal = parsed(logLine);
    expect(refusal.reasons).toHaveLength(1);
    expect(formatManifestRejection(refusal, wanted)).toContain('Deployment.apps "web" is invalid');
    expect(isTransientRejection(refusal)).toBe(false);
  });

  test("masks a manifest's secrets in the cluster's message", () => {
    const manifests = [
      "{apiVersion: db/v1, kind: Db, metadata: {name: d, namespace: shop}, spec: {password: tide-42}}",
      "{apiVersion: v1, kind: Secret, metadata: {name: s, namespace: shop}, stringData: {pin: ebb-7}}",
    ];
    const refusal = parsed(
      String.raw`msg="Failed to apply manifests" component=applier-site error="cannot create resource d: Db.db \"d\" is invalid: spec.password: Invalid value: \"tide-42\": too short\ncannot create resource s: Secret \"s\" in v1: ebb-7 is no number"`,
    );
    const message = formatManifestRejection(refusal, manifests.flatMap(parseManifestObjects));
    expect(message).toContain('Db/shop/d (Db.db "d" is invalid: spec.password: Invalid value: "<secret:');
    expect(message).toContain('Secret/shop/s (Secret "s" in v1: <secret:');
    expect(message).not.toMatch(/tide-42|ebb-7/);
  });

  test("treats a missing webhook or namespace as transient", () => {
    const isTransient = (why: string): boolean =>
      isTransientRejection(parsed(`msg="Failed to apply manifests" component=applier-a error="${why}"`));
    expect(
      isTransient("cannot create resource p: Internal error occurred: failed calling webhook x: no endpoints"),
    ).toBe(true);
    expect(isTransient(String.raw`cannot create resource p: namespaces \"shop\" not found`)).toBe(true);
    expect(isTransient("cannot create resource p: is forbidden")).toBe(false);
  });

  test.each([
    "",
    "-- No entries --",
    entry('level=info msg="Applying manifests" component=applier-site'),
    entry('level=error msg="Failed to apply helm stack" component=extensions_controller error="x"'),
    JSON.stringify({ MESSAGE: [1, 2] }),
  ])("is not a rejection: %s", (line) => {
    expect(parseManifestRejection(line)).toBeUndefined();
  });
});
