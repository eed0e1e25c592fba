import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { pathWithKubernetesTools, testNeeding } from "../../test/runner/needs.ts";
import { withSiteNames } from "./render.ts";

const fromK0s = (site: string): string => `apiVersion: v1
kind: Config
clusters: [{ name: local, cluster: { server: "https://${site}.invalid", certificate-authority-data: ${btoa(site)} } }]
contexts: [{ name: Default, context: { cluster: local, user: user } }]
current-context: Default
users: [{ name: user, user: { token: key-${site} } }]
`;

test("leaves a kubeconfig as it is if it already has its names or is malformed", () => {
  const withoutCa = fromK0s("a").replace("authority-data", "authority");
  for (const text of [
    withoutCa,
    withSiteNames(fromK0s("a"), "shop"),
    "",
    "a: [",
    "clusters: [1]\ncontexts: [1]\nusers: [1]",
  ])
    expect(withSiteNames(text, "other")).toBe(text);
});

testNeeding(["kubectl"], "kubectl merges two clusters of one name, and still knows the context Default", () => {
  const cwd = mkdtempSync(`${tmpdir()}/corium-kubeconfigs-`);
  const config = (KUBECONFIG: string, ...argv: string[]): string =>
    Bun.spawnSync(["kubectl", "config", ...argv], { cwd, env: { KUBECONFIG, PATH: pathWithKubernetesTools } })
      .stdout.toString()
      .trim();
  const loginOf = (files: string, context: string): string =>
    config(files, "view", "--minify", "--raw", "--context", context, "-o", "jsonpath={..server} {..token}");
  try {
    for (const site of ["a", "b"]) writeFileSync(`${cwd}/${site}`, withSiteNames(fromK0s(site), "shop"));
    for (const site of ["a", "b"]) {
      expect(loginOf("a:b", config(site, "current-context"))).toBe(`https://${site}.invalid key-${site}`);
      expect(loginOf(site, "Default")).toBe(`https://${site}.invalid key-${site}`);
    }
  } finally {
    rmSync(cwd, { recursive: true });
  }
});
