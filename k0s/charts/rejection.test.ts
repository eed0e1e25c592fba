import { describe, expect, test } from "bun:test";
import { findChartRejection } from "./rejection.ts";

const STARTED = "Started k0scontroller.service - k0s - Zero Friction Kubernetes.";
const FROM_K0S = String.raw`time="2026-12-24 17:41:22" level=error msg="Failed to apply helm stack" component=extensions_controller error="cannot create resource k0s-addon-chart-good: Chart.helm.k0sproject.io \"k0s-addon-chart-good\" is invalid: spec.version: Invalid value: \"number\": spec.version in body must be of type string: \"number\""`;
const FROM_API_SERVER = String.raw`time="2026-12-24 17:39:22" level=info msg="E1224 17:39:22.378370   19044 fieldmanager.go:155] \"[SHOULD NOT HAPPEN] failed to update managedFields\" err=\"failed to convert new object (kube-system/k0s-addon-chart-good; helm.k0sproject.io/v1beta1, Kind=Chart) to smd typed: .spec.version: expected string, got &value.valueUnstructured{Value:1.1}\" versionKind=\"helm.k0sproject.io/v1beta1, Kind=Chart\" namespace=\"kube-system\" name=\"k0s-addon-chart-good\"" component=kube-apiserver`;
const NOT_RENDERED = `time="2026-12-24 17:39:22" level=error msg="Failed to render Helm chart manifest good" component=extensions_controller error="error converting YAML to JSON: yaml: line 17: did not find expected comment or line break"`;

describe("finds a rejected add-on in the k0s journal", () => {
  test.each([
    [
      "k0s itself",
      FROM_K0S,
      "spec.version: Invalid value: number: spec.version in body must be of type string: number",
    ],
    ["its API server", FROM_API_SERVER, ".spec.version: expected string, got &value.valueUnstructured{Value:1.1}"],
    [
      "its template",
      NOT_RENDERED,
      "error converting YAML to JSON: yaml: line 17: did not find expected comment or line break",
    ],
  ])("when it is rejected by %s", (_, line, reason) => {
    expect(findChartRejection([STARTED, line, "something else"])).toEqual({ name: "good", reason });
  });

  test("and hides a repository password quoted in the reason", () => {
    const line = FROM_API_SERVER.replace(".spec.version", ".spec.repository.password").replace("1.1}", "817263}");
    expect(findChartRejection([line])?.reason).toBe(".spec.repository.password: expected string");
    const alias = NOT_RENDERED.replace(/line 17[^"]*/, "unknown anchor 'hunter2' referenced");
    expect(findChartRejection([alias])?.reason).toBe("error converting YAML to JSON: yaml: unknown anchor");
    const map = NOT_RENDERED.replace(/line 17[^"]*/, "invalid map key: map[interface {}]interface {}{hunter2:nil}");
    expect(findChartRejection([map])?.reason).toBe("error converting YAML to JSON: yaml: invalid map key");
  });

  test("and reports the first of several", () => {
    const line = FROM_K0S.replace(/"$/, String.raw`\ncannot create resource k0s-addon-chart-web: something else"`);
    const { name, reason = "" } = findChartRejection([STARTED, line]) ?? {};
    expect([name, reason.endsWith("must be of type string: number")]).toEqual(["good", true]);
  });

  test("but ignores a rejection from before the last start or a successful reconcile", () => {
    expect(findChartRejection([FROM_K0S, STARTED, "something else"])).toBeUndefined();
    const reconciledLine =
      'time="2026-12-24 17:45:22" level=info msg="Reconciled helm stack" component=extensions_controller';
    expect(findChartRejection([STARTED, FROM_K0S, reconciledLine])).toBeUndefined();
  });

  test("but ignores a stack that is only waiting for the API server", () => {
    const line = `time="…" level=error msg="Failed to apply helm stack" component=extensions_controller error="no matches for kind \\"Chart\\" in version \\"helm.k0sproject.io/v1beta1\\""`;
    expect(findChartRejection([STARTED, line])).toBeUndefined();
  });
});
