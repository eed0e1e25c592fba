import { describe, expect, test } from "bun:test";
import { findJoinProblem } from "./join-problem.ts";

const JOIN = "Error: failed to join controller: failed to join existing cluster via https://10.99.0.9:9443: ";
const ETCD =
  'Error: failed to start controller node components: failed to sync etcd config: failed to synchronize etcd config with existing cluster via https://10.99.0.1:9443: an error on the server ("etcd member add as learner failed: etcdserver: ';
const END = '") has prevented the request from succeeding';

describe("each k0s join error is mapped to its own cause", () => {
  test.each([
    [`${JOIN}the server has asked for the client to provide credentials`, "join-refused", "expired or was revoked"],
    [
      'bootstrap.go:297] "Failed to connect to apiserver" err="the server has asked for the client to provide credentials"',
      "join-refused",
      "expired or was revoked",
    ],
    ["cannot create certificate signing request: Unauthorized", "join-refused", "expired or was revoked"],
    [
      `${JOIN}Get "https://10.99.0.9:9443/v1beta1/ca": tls: failed to verify certificate: x509: certificate signed by unknown authority (x)`,
      "join-untrusted",
      "a different cluster",
    ],
    [
      "Error: failed to create join client: wrong token type kubelet-bootstrap, expected type: controller-bootstrap",
      "join-role",
      "is for a worker, but this node is a controller",
    ],
    [
      "Error: failed to bootstrap kubelet client configuration: failed to get bootstrap kubeconfig: wrong token type controller-bootstrap, expected type: kubelet-bootstrap",
      "join-role",
      "is for a controller, but this node is a worker",
    ],
    ["Error: failed to decode token: unexpected EOF", "join-damaged", "damaged"],
    ["Error: failed to decode join token: illegal base64 data at input byte 5", "join-damaged", "damaged"],
    ['Error: token file "/etc/k0s/token" is empty: obtain a new token via', "join-damaged", "empty"],
    [`${ETCD}Peer URLs already exists${END}`, "half-member", "an earlier join was interrupted"],
    [`${ETCD}too many learner members in cluster${END}`, "member-joining", "one new controller at a time"],
    [
      'Error: configmaps "worker-config-default-1.37" is forbidden: User "system:node:w1" cannot get resource',
      "join-version",
      "no worker configuration for this node's Kubernetes 1.37",
    ],
    [
      `${JOIN}Get "https://10.99.0.9:9443/v1beta1/ca": context deadline exceeded`,
      "join-silent",
      "https://10.99.0.9:9443 is not responding",
    ],
  ])("%s", (line, code, expectedText) => {
    const problem = findJoinProblem([
      "level=info msg=x",
      line,
      "k0scontroller.service: Failed with result 'exit-code'.",
    ]);
    expect(problem).toMatchObject({ code, message: expect.stringContaining(expectedText) });
  });

  test.each([
    "dial tcp 192.0.2.9:401: connection refused",
    "took 401 ms",
    "403 Forbidden",
    'failed to pull image "r.example.net/x": tls: failed to verify certificate: x509: certificate signed by unknown authority',
  ])("is not a join problem: %s", (line) => {
    expect(findJoinProblem([line])).toBeUndefined();
  });

  test("ignores journal lines left by an earlier token", () => {
    expect(findJoinProblem(["status: 401"], ["status: 401"])).toBeUndefined();
  });
});
