/** What of free data is most likely a secret: chart values and manifests are quoted by Helm and Kubernetes. Pure. */
import { Secret, SECRET_LIKE } from "../lib/core/secret.ts";

/** By its path below `name`. `isSecret`: all of it is one, whatever its keys are called. */
export function secretsIn(name: string, data: unknown, isSecret = false): ReadonlyMap<string, Secret> {
  const secrets = new Map<string, Secret>();
  const walk = (value: unknown, path: string, key: string): void => {
    if (typeof value === "object" && value !== null) {
      for (const [inner, item] of Object.entries(value)) {
        walk(item, `${path}.${inner}`, Array.isArray(value) ? key : inner);
      }
    } else if ((isSecret || SECRET_LIKE.test(key)) && (typeof value === "string" || typeof value === "number")) {
      secrets.set(path, new Secret(path, String(value)));
    }
  };
  walk(data, name, "");
  return secrets;
}
