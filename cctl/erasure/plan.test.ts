import { expect, test } from "bun:test";
import type { RemoveAddonAnswer } from "../../api/cluster.ts";
import type { ResetAnswer } from "../../api/wire.ts";
import type { NodeClient } from "../client/client.ts";
import { listVolumesErasedByReset, listVolumesErasedWithAddon, planErasure } from "./plan.ts";

const DB = { name: "shop/db", path: "/var/lib/volumes/pvc-1_shop_db" };

test("finds the erased volumes in the plans of 0.2.2, and refuses because that release makes no safety copies", () => {
  const erased = ["events", `the data of volume claim ${DB.name}, in ${DB.path}`];
  expect(listVolumesErasedByReset({ erased } as unknown as ResetAnswer)).toEqual([DB]);
  const volumes = [
    "volume claim shop/db is deleted, and its data is then PERMANENTLY LOST",
    "volume claim shop/log and its data are kept",
  ];
  expect(listVolumesErasedWithAddon({ volumes } as unknown as RemoveAddonAnswer)).toMatchObject([{ name: DB.name }]);
  const holder = { label: "w1", client: {} as NodeClient, backup: { schedule: "daily", volumes: [DB] } };
  expect(planErasure([{ ...DB, holder }], false)).toMatchObject({
    uncopied: [{ reason: expect.stringContaining("cctl upgrade") }],
    error: { code: "no-backup" },
  });
});

test("refuses a volume whose machine does not respond, except with --no-backup", () => {
  expect(planErasure([DB], false).error?.message).toBe("refusing to erase shop/db without a copy");
  expect(planErasure([DB], true)).toMatchObject({ copies: [], uncopied: [{ name: DB.name }], error: undefined });
});
