import type { Host } from "../../lib/core/ports.ts";
import type { FakeHost } from "./fake-host.ts";

/** Wraps the fake host so that the calling process is killed at its nth host call. */
export function hostKilledAtCall(fake: FakeHost, at: number): Host {
  let left = at;
  const withKillSwitch = <T extends object>(port: T): T =>
    new Proxy(port, {
      get(target, name) {
        const member = Reflect.get(target, name) as unknown;
        if (typeof member !== "function") return member;
        return (...args: readonly unknown[]) => {
          if (name !== "nowMs" && name !== "monotonicMs" && (left -= 1) <= 0) throw new Error("killed");
          return (member as (...given: readonly unknown[]) => unknown).apply(target, [...args]);
        };
      },
    });
  return {
    ...fake,
    exec: async (request) => {
      if ((left -= 1) <= 0) throw new Error("killed");
      return fake.exec(request);
    },
    files: withKillSwitch(fake.files),
    systemd: withKillSwitch(fake.systemd),
    clock: fake.clock,
  };
}
