import { expect, test } from "bun:test";
import { chartPresenceOf, hashChartValues, hashValuesData, parseChartStates } from "./parse.ts";

test("does not mistake invalid output for an empty chart list", () => {
  expect(parseChartStates("")).toBeUndefined();
  expect(parseChartStates("{}")).toBeUndefined();
  expect(parseChartStates('{"items": []}')?.size).toBe(0);
});

test("a chart that was never installed has no release, and a deleted one has its deletion time", () => {
  const spec = { releaseName: "a", namespace: "apps", version: "1.0.0", timeout: "10m0s", values: "\nx: 1\n" };
  const status = { releaseName: "a", namespace: "apps", version: "0.9.0", revision: 2, updated: "t", error: "" };
  const object = (name: string, more: object, chartStatus: object): object => ({
    metadata: { name, ...more },
    spec,
    status: chartStatus,
  });
  const charts = parseChartStates(
    JSON.stringify({
      items: [
        object("k0s-addon-chart-a", {}, status),
        object("k0s-addon-chart-b", { deletionTimestamp: "2026-12-24T19:35:30Z" }, { error: "no such chart" }),
      ],
    }),
  );
  const wanted = { name: "a", namespace: "apps", version: "1.0.0" };
  const known = { wanted, values: hashChartValues("x: 1"), timeout: "10m0s" };
  const released = { name: "a", namespace: "apps", version: "0.9.0" };
  expect(charts?.get("a")).toEqual({ revision: 2, updated: "t", error: "", released, ...known });
  expect(charts?.get("b")).toEqual({
    revision: 0,
    updated: "",
    error: "no such chart",
    valuesData: hashValuesData({ x: 1 }),
    leavingSinceMs: Date.UTC(2026, 11, 24, 19, 35, 30),
    ...known,
  });
});

test("masks an add-on's password in Helm's error message", () => {
  const values = "db:\n  password: hunter22\n  host: db1\n";
  const error = 'Secret "db" is invalid: data[pw]: Invalid value: "hunter22" (host db1)';
  const item = { metadata: { name: "k0s-addon-chart-a" }, spec: { values }, status: { error } };
  const message = parseChartStates(JSON.stringify({ items: [item] }))?.get("a")?.error;
  expect(message).toBe('Secret "db" is invalid: data[pw]: Invalid value: "<secret:values.db.password>" (host db1)');
});

test("a deleted chart is not gone until its object is", () => {
  const presenceOf = (metadata: object) => chartPresenceOf({ is: "there", object: { metadata } });
  expect(presenceOf({}).is).toBe("there");
  expect(presenceOf({ deletionTimestamp: "2026-12-24T19:35:30Z" }).is).toBe("leaving");
  expect(chartPresenceOf({ is: "absent" }).is).toBe("gone");
});
