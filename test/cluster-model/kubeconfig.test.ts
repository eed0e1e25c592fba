import { expect, setDefaultTimeout, test } from "bun:test";
import type { ChooseFault } from "./process.ts";
import { createRunningCluster } from "./running-cluster.ts";

setDefaultTimeout(120_000);

const failListOnM2: ChooseFault = ({ route, machine }) =>
  route === "GET /v1/kubeconfigs" && machine.name === "m2" ? "error" : undefined;

test("falls back to the emergency key, and says so, only if every controller runs an older release", async () => {
  const { apply, machine } = await createRunningCluster({ controllers: 2 });
  async function applyTo(file: string, chooseFault?: ChooseFault): Promise<object> {
    const { status, output, requests } = await apply(`--kubeconfig /${file}`, chooseFault);
    const isFetched = requests.some(({ route }) => route === "GET /v1/kubeconfig");
    return { status, isFetched, hasWarning: /older release.*emergency key/.test(output) };
  }
  machine("m1").hasOnlyEmergencyKey = true;
  expect(await applyTo("a")).toEqual({ status: 0, isFetched: false, hasWarning: false });
  expect(await applyTo("b", failListOnM2)).toEqual({ status: 1, isFetched: false, hasWarning: false });
  machine("m2").hasOnlyEmergencyKey = true;
  expect(await applyTo("c")).toEqual({ status: 0, isFetched: true, hasWarning: true });
});
