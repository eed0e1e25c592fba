import { expect, test } from "bun:test";
import { makeDocument } from "../../../test/support/document-fixture.ts";
import { findManagementHost } from "./source.ts";

const node = { labels: {}, taints: [], addresses: ["10.7.0.0/24"] };
const pin = { address: "192.0.2.11:7443" };

test("a kubeconfig names the address that cctl uses if Kubernetes is on another network", () => {
  expect(findManagementHost(makeDocument({ node }), pin)).toBe("192.0.2.11");
  for (const address of ["10.7.0.11:7443", "127.0.0.1:7001"])
    expect(findManagementHost(makeDocument({ node }), { address })).toBeUndefined();
});

test("a kubeconfig keeps its server with an endpoint, with a bound API server, or without node.addresses", () => {
  const cluster = { name: "shop", endpoint: "k8s.example.net", subjectAltNames: [] };
  const k0s = { patch: { spec: { api: { onlyBindToAddress: true } } } };
  for (const fields of [{ node, cluster }, { node, k0s }, {}])
    expect(findManagementHost(makeDocument(fields), pin)).toBeUndefined();
});
