/**
 * Keeps the machines that `cctl cluster apply` has claimed until a confirmed plan puts them in a cluster's record. The
 * file that they were claimed for may be wrong, so a claim holds nothing from it.
 */
import * as z from "zod";
import type { AppError } from "../../lib/core/app-error.ts";
import { parseJson } from "../../lib/core/json.ts";
import { type Result, ok } from "../../lib/core/result.ts";
import type { CctlStore } from "./store.ts";

const claimSchema = z.looseObject({
  address: z.string(),
  fingerprint: z.string(),
  /** The fingerprint that is pinned at the address: the machine's own, or that of its predecessor. */
  pinned: z.string(),
  /** The MAC addresses that the machine itself has reported. */
  macs: z.array(z.string()),
  trust: z.union([
    z.object({ kind: z.enum(["console", "iso"]) }),
    z.object({ kind: z.literal("netboot"), mac: z.string() }),
  ]),
});

export type MachineClaim = z.infer<typeof claimSchema>;

/**
 * A claim ends with the pin at its address, so that `cctl forget` and `cctl trust` withdraw it. A damaged file counts as
 * empty, which at worst costs another look at a console.
 */
export async function readClaims(store: CctlStore): Promise<Result<readonly MachineClaim[], AppError>> {
  const [text, pins] = [await store.readText("claims"), await store.nodes()];
  if (!text.ok) return text;
  if (!pins.ok) return pins;
  const { data: claims = [] } = z.array(claimSchema).safeParse(parseJson(text.value ?? "[]"));
  return ok(
    claims.filter(({ address, pinned }) =>
      pins.value.some((pin) => pin.address === address && pin.fingerprint === pinned),
    ),
  );
}

/** Removes the claims that `isObsolete` selects, and adds the given ones. */
export async function replaceClaims(
  store: CctlStore,
  isObsolete: (claim: MachineClaim) => boolean,
  ...added: readonly MachineClaim[]
): Promise<Result<unknown, AppError>> {
  const known = await readClaims(store);
  if (!known.ok || (added.length === 0 && !known.value.some(isObsolete))) return known;
  const claims = [...known.value.filter((claim) => !isObsolete(claim)), ...added];
  return store.write("claims", `${JSON.stringify(claims, undefined, 2)}\n`);
}
