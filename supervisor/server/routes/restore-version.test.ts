/** Tests that a restore onto k0s 1.36 keeps to the version rules of an upgrade. */
import { describe, expect, test } from "bun:test";
import { SINGLE, createMachine } from "../../../test/support/restore-machine.ts";
import { createDecryptedBackup, uploadAndRestoreBackup } from "../../../test/support/restoring.ts";

const to = "v1.36.3+k0s.2";

describe.each([
  ["a node in service", SINGLE, {}],
  ["a new machine", undefined, {}],
  ["a rehearsal", undefined, { rehearse: true }],
])("%s", (_name, document, body) => {
  async function prepare(k0sVersion: string) {
    const { api, snapshot } = await createMachine(document);
    const backup = await createDecryptedBackup({ k0sVersion, release: "0.0.9" }, { document: SINGLE });
    const restore = (consent?: string, isDry = false) =>
      uploadAndRestoreBackup(api, backup, { ...body, consent, isDry });
    return { restore, snapshot };
  }

  test("needs consent for the next minor version, and its plan shows the change", async () => {
    const from = "v1.35.8+k0s.0";
    const { restore, snapshot } = await prepare(from);
    const before = snapshot();
    for (const consent of [undefined, "yes"])
      expect((await restore(consent)).json).toMatchObject({
        reason: "k0s-minor",
        error: expect.stringMatching(/release with k0s v1\.35, such as 0\.0\.9.*--kubernetes/),
      });
    expect(snapshot()).toBe(before);
    expect((await restore("next-minor", true)).answer.k0s).toEqual({ from, to });
  });

  test("skips minor versions only with the override, and warns", async () => {
    const { restore } = await prepare("v1.33.1+k0s.0");
    expect((await restore("next-minor")).json).toMatchObject({
      reason: "k0s-leap",
      error: expect.stringMatching(/release with k0s v1\.33.*--allow-version-skew/),
    });
    expect((await restore("any", true)).answer.warnings[0]).toContain("by 3 minor versions at once");
  });

  test("needs no consent for a patch version, and no override allows a newer backup", async () => {
    const from = "v1.36.1+k0s.0";
    expect((await (await prepare(from)).restore(undefined, true)).answer.k0s).toEqual({ from, to });
    expect((await (await prepare("v1.37.0+k0s.0")).restore("any")).json).toMatchObject({ reason: "backup-newer" });
  });
});
