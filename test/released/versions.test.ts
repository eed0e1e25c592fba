/** Checks the version in package.json against the released versions (docs/compatibility.md). */
import { describe, expect, test } from "bun:test";
import { findVersionSkewError } from "../../cctl/client/skew.ts";
import { selectUpgradeRelease } from "../../lib/bundle/index-select.ts";
import { checkUpgradeAllowed } from "../../lib/bundle/upgrade-rules.ts";
import packageJson from "../../package.json" with { type: "json" };
import { sampleListedRelease } from "../support/releases.ts";

const releaseOf = (version: string) => sampleListedRelease(version, { minFrom: "0.1.0" });
const current = releaseOf(packageJson.version);

describe.each(["0.2.0", "0.2.1", "0.2.2"])("release %s", (version) => {
  const earlier = releaseOf(version);

  test("may change a node of this version with its cctl, and the other way round", () => {
    expect(findVersionSkewError(version, current.version)).toBeUndefined();
    expect(findVersionSkewError(current.version, version)).toBeUndefined();
  });

  test("selects this version as an automatic upgrade", () => {
    expect(selectUpgradeRelease([earlier, current], { running: earlier, failed: [] })).toEqual({ release: current });
  });

  test("is refused as a downgrade from this version", () => {
    const checked = checkUpgradeAllowed({ running: current, offered: earlier, failed: [], consent: {} });
    expect(checked).toMatchObject({ ok: false, error: { code: "older" } });
  });
});
