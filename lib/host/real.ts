import type { Host } from "../core/ports.ts";
import { realClock } from "./clock.ts";
import { realDnsProbe } from "./dns.ts";
import { createRealExec } from "./exec.ts";
import { type RealFilesOptions, createRealFiles } from "./files.ts";
import { realHttp } from "./http.ts";
import { realLargeFiles } from "./large-files.ts";
import { realRandom } from "./random.ts";
import { createRealSystemd } from "./systemd.ts";

/** The overlay directory in which the initramfs places the changes to the image's /etc. */
const ETC_UPPER = "/run/corium/etc/upper";

export interface RealHostOptions extends Pick<RealFilesOptions, "keptEtc"> {
  /** The `PATH` for child processes. */
  readonly path?: string;
}

export function createRealHost(options: RealHostOptions = {}): Host {
  const exec = createRealExec(options.path === undefined ? {} : { path: options.path });
  const files = createRealFiles(options.keptEtc === undefined ? {} : { keptEtc: options.keptEtc, etcUpper: ETC_UPPER });
  return {
    exec,
    files,
    large: realLargeFiles,
    http: realHttp,
    probeDns: realDnsProbe,
    clock: realClock,
    random: realRandom,
    systemd: createRealSystemd(exec, files),
  };
}
