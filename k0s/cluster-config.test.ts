/** Tests the k0s defaults that Corium overrides because they work badly on a node. */
import { expect, test } from "bun:test";
import { parse } from "yaml";
import type { Document } from "../config/document.ts";
import { getValueAtPath } from "../config/path.ts";
import { makeDocument } from "../test/support/document-fixture.ts";
import { renderK0sConfig } from "./render.ts";

function render(document: Partial<Document>) {
  const { files, installArgv } = renderK0sConfig({ document: makeDocument(document), addresses: {} });
  const text = files.find(({ path }) => path === "/etc/k0s/k0s.yaml")?.content ?? "";
  return { spec: getValueAtPath(parse(text), ["spec"]), argv: installArgv ?? [] };
}

test("Calico uses the node's Kubernetes address instead of the first interface it finds", () => {
  const network = { ...makeDocument({}).network, cni: "calico" } as const;
  const method = "kubernetes-internal-ip";
  const calico = ["network", "calico"];
  expect(getValueAtPath(render({ role: "controller", network }).spec, calico)).toEqual({
    ipAutodetectionMethod: method,
  });
  const patch = { spec: { network: { dualStack: { enabled: true } } } };
  expect(getValueAtPath(render({ role: "controller", network, k0s: { patch } }).spec, calico)).toEqual({
    ipAutodetectionMethod: method,
    ipV6AutodetectionMethod: method,
  });
});

test("disables telemetry and the k0s update prober", () => {
  for (const role of ["single", "controller", "controller+worker"] as const) {
    const { argv, spec } = render({ role });
    expect(argv.slice(argv.indexOf("--disable-components")).slice(0, 2)).toEqual([
      "--disable-components",
      "update-prober",
    ]);
    expect(getValueAtPath(spec, ["telemetry"])).toEqual({ enabled: false });
  }
  // A worker has no such component.
  expect(render({ role: "worker" }).argv).not.toContain("--disable-components");
});

test("turns off forced upgrades, which fail for an add-on with a volume claim", () => {
  const addon = { name: "db", chart: "oci://registry.example.com/db", version: "1.2.3", namespace: "db" };
  const { spec } = render({ role: "single", addons: [addon] });
  expect(getValueAtPath(spec, ["extensions", "helm", "charts", 0, "forceUpgrade"])).toBe(false);
});
