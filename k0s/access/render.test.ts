import { expect, test } from "bun:test";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { parse, stringify } from "yaml";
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

test("Default has k0s's cluster and user, and the current context has copies of them", () => {
  const [original, named] = [parse(fromK0s("a")), parse(withSiteNames(fromK0s("a"), "shop"))];
  const site = named["current-context"];
  expect(site).toMatch(/^shop-[\da-f]{8}$/);
  expect(named).toMatchObject({
    clusters: [{ ...original.clusters[0], name: site }, ...original.clusters],
    contexts: [...original.contexts, { name: site, context: { cluster: site, user: `user@${site}` } }],
    users: [{ ...original.users[0], name: `user@${site}` }, ...original.users],
  });
});

test("cctl writes out the aliases in the response of a 0.2.2 node", () => {
  const named = withSiteNames(fromK0s("a"), "shop");
  const config = parse(named);
  config.clusters[1].cluster = config.clusters[0].cluster;
  expect(stringify(config)).toContain("*");
  expect(withSiteNames(stringify(config), "shop")).toBe(named);
});

testNeeding(["kubectl"], "kubectl merges two clusters of one name, and still knows Default, local and user", () => {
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
    config("b", "set-cluster", "local", "--server=https://other.invalid");
    config("b", "set-credentials", "user", "--token=other");
    expect(loginOf("b", "Default")).toBe("https://other.invalid other");
    expect(loginOf("b", config("b", "current-context"))).toBe("https://b.invalid key-b");
  } finally {
    rmSync(cwd, { recursive: true });
  }
});
