import { expect, test } from "bun:test";
import { requireChoices } from "./messages/restore-conflict.ts";
import { resolveConflict, selectMachinePreferences } from "./restore-conflict.ts";

const conflict = {
  subject: "/srv/a b",
  sides: [
    { id: "disk", description: "older" },
    { id: "backup", description: "newer" },
    { id: "file", description: "none", instead: "edit the file" },
  ],
};

test.each([
  [{}, undefined],
  [{ "*": "backup" }, "backup"],
  [{ "*": "backup", "/srv/a b": "disk" }, "disk"],
  [{ "*": "backup", "/srv/a b": "5c1f09ab" }, undefined],
  [{ "shop/db": "disk" }, undefined],
  [{ "*": "file" }, undefined],
])("%j chooses %s", (preferences, chosen) => {
  expect(resolveConflict(conflict, preferences).chosen).toBe(chosen);
});

test("a choice for one machine overrides the general one, and does not apply to others", () => {
  const preferences = { "C1:datastore": "disk", datastore: "backup", "c2:/srv/a": "disk", "/srv/x:y": "file" };
  expect(selectMachinePreferences("c1", preferences)).toEqual({ datastore: "disk", "/srv/x:y": "file" });
});

test("the refusal shows every side with the way to choose it", () => {
  expect(requireChoices([{ ...conflict, chosen: "disk" }]).ok).toBe(true);
  expect(requireChoices([conflict])).toMatchObject({
    error: {
      code: "restore-conflict",
      details: [
        "/srv/a b:",
        "  disk: older; to choose it, add --prefer '/srv/a b=disk'",
        "  backup: newer; to choose it, add --prefer '/srv/a b=backup'",
        "  file: none; edit the file",
      ],
    },
  });
});
