/** Reads the VRRP password that the node already uses. */
import { getValueAtPath } from "../config/path.ts";
import { type AppError, fail } from "../lib/core/app-error.ts";
import type { Host } from "../lib/core/ports.ts";
import { ok, type Result } from "../lib/core/result.ts";
import { Secret } from "../lib/core/secret.ts";
import { parse } from "yaml";
import { K0S_CONFIG_PATH } from "../k0s/paths.ts";

/**
 * Adds the VRRP password from the node's k0s.yaml to the secrets if they lack one, because the password's original
 * source may no longer exist.
 */
export async function withStoredVrrpPassword(
  host: Host,
  secrets: ReadonlyMap<string, Secret>,
): Promise<Result<ReadonlyMap<string, Secret>, AppError>> {
  if (secrets.has("ha.authPass") || secrets.has("ha.authPassFrom")) return ok(secrets);
  const text = await host.files.readText(K0S_CONFIG_PATH);
  if (!text.ok) return text.error.code === "ENOENT" ? ok(secrets) : text;
  let config: unknown;
  try {
    config = parse(text.value, { uniqueKeys: false });
  } catch {
    return fail("k0s-config", `${K0S_CONFIG_PATH} on this node is not valid YAML`, {
      hint: "the file was edited by hand; restore its previous content",
    });
  }
  const instances = getValueAtPath(config, [
    "spec",
    "network",
    "controlPlaneLoadBalancing",
    "keepalived",
    "vrrpInstances",
  ]);
  const pass = Array.isArray(instances) ? getValueAtPath(instances[0], ["authPass"]) : undefined;
  if (typeof pass !== "string") return ok(secrets);
  const field = "ha.authPassFrom";
  return ok(new Map([...secrets, [field, new Secret(field, pass)]]));
}
