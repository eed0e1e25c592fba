/** The kubeconfigs and join tokens that the fake k0s prints. */
import { gzipSync } from "node:zlib";

export const TOKEN_SECRET = "abcdefghijklmnop";

export const fakeKubeconfig = (server: string, user = "admin"): string => `apiVersion: v1
kind: Config
clusters: [{name: k0s, cluster: {server: ${server}, certificate-authority-data: eA==}}]
contexts: [{name: k0s, context: {cluster: k0s, user: ${user}}}]
current-context: k0s
users: [{name: ${user}, user: {token: ab12cd.${TOKEN_SECRET}}}]
`;

export function fakeJoinToken(role: string): string {
  const user = role === "worker" ? "kubelet-bootstrap" : "controller-bootstrap";
  return gzipSync(fakeKubeconfig("https://api.example.com:6443", user)).toString("base64");
}
