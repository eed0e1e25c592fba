/** Decides whether a kubeconfig can log in to a cluster. A user's own file may list many clusters and users. */
import { parseDocument } from "yaml";
import { parsePemCertificates } from "../../config/certificate.ts";
import { getValueAtPath } from "../../config/path.ts";

export type CredentialStatus = "usable" | "expired" | "missing";

/** Returns the status of the best credentials in `kubeconfig` for the cluster that has this base64-encoded CA. */
export function checkKubeconfigCredentials(kubeconfig: string, authority: string, nowMs: number): CredentialStatus {
  const root = parseOrIgnore(kubeconfig);
  const listEntries = (key: string): readonly unknown[] => [getValueAtPath(root, [key]) ?? []].flat();
  const findNamed = (kind: "cluster" | "user", context: unknown): unknown => {
    const name = getValueAtPath(context, ["context", kind]);
    const entry = listEntries(`${kind}s`).find((each) => getValueAtPath(each, ["name"]) === name);
    return getValueAtPath(entry, [kind]);
  };
  const statuses = listEntries("contexts")
    .filter((context) => getValueAtPath(findNamed("cluster", context), ["certificate-authority-data"]) === authority)
    .map((context) => checkUser(findNamed("user", context), nowMs));
  return (["usable", "expired"] as const).find((status) => statuses.includes(status)) ?? "missing";
}

/** A token, a login program or a certificate in another file cannot be checked here, and counts as usable. */
function checkUser(user: unknown, nowMs: number): CredentialStatus {
  if (Object.keys(user ?? {}).length === 0) return "missing";
  const data = getValueAtPath(user, ["client-certificate-data"]);
  if (typeof data !== "string") return "usable";
  const [certificate] = parsePemCertificates(Buffer.from(data, "base64").toString());
  if (certificate === undefined) return "missing";
  return certificate.validToMs < nowMs ? "expired" : "usable";
}

function parseOrIgnore(text: string): unknown {
  const document = parseDocument(text, { logLevel: "silent" });
  try {
    return document.errors.length === 0 ? document.toJS() : undefined;
  } catch {
    // The library throws for an alias that has no anchor.
    return undefined;
  }
}
