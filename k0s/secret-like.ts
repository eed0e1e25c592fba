/**
 * Finds likely secrets in free-form data such as chart values and manifests, which Helm and Kubernetes quote in their
 * errors.
 */
import { Secret, SECRET_KEY_NAME_PATTERN } from "../lib/core/secret.ts";

/**
 * Returns the values under secret-like keys, by their path below `name`. With `isSecret`, every value counts whatever
 * its key.
 */
export function findSecretLikeValues(name: string, data: unknown, isSecret = false): ReadonlyMap<string, Secret> {
  const secrets = new Map<string, Secret>();
  const walk = (value: unknown, path: string, key: string): void => {
    if (typeof value === "object" && value !== null) {
      for (const [inner, item] of Object.entries(value)) {
        walk(item, `${path}.${inner}`, Array.isArray(value) ? key : inner);
      }
    } else if (
      (isSecret || SECRET_KEY_NAME_PATTERN.test(key)) &&
      (typeof value === "string" || typeof value === "number")
    ) {
      secrets.set(path, new Secret(path, String(value)));
    }
  };
  walk(data, name, "");
  return secrets;
}
