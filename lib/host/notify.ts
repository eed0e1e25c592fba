import { dlopen, ptr } from "bun:ffi";

const AF_UNIX = 1;
const SOCK_DGRAM_CLOEXEC = 2 | 0o2000000;
const SUN_PATH_BYTES = 108;

/** Sends a state such as `READY=1`, `WATCHDOG=1` or `STATUS=…` to systemd (sd_notify(3)). */
export type SystemdNotify = (state: string) => void;

/**
 * Creates an sd_notify sender that calls libc directly, because node:dgram has no Unix datagram sockets and
 * `systemd-notify` would start a process every few seconds. It does nothing without a socket, that is, outside systemd.
 */
export function createSystemdNotify(socketPath: string | undefined): SystemdNotify {
  if (socketPath === undefined || socketPath === "") return () => {};
  const libc = dlopen("libc.so.6", {
    socket: { args: ["i32", "i32", "i32"], returns: "i32" },
    sendto: { args: ["i32", "ptr", "u64", "i32", "ptr", "u32"], returns: "i64" },
    close: { args: ["i32"], returns: "i32" },
  });
  const path = new TextEncoder().encode(socketPath);
  const address = new Uint8Array(2 + SUN_PATH_BYTES);
  address[0] = AF_UNIX;
  address.set(path.subarray(0, SUN_PATH_BYTES - 1), 2);
  // `@name` is an abstract socket. Its address starts with a zero byte and has no terminator.
  const isAbstract = socketPath.startsWith("@");
  if (isAbstract) address[2] = 0;
  const addressBytes = 2 + path.length + (isAbstract ? 0 : 1);

  return (state) => {
    const message = new TextEncoder().encode(state);
    const socket = libc.symbols.socket(AF_UNIX, SOCK_DGRAM_CLOEXEC, 0);
    if (socket < 0) return;
    libc.symbols.sendto(socket, ptr(message), message.length, 0, ptr(address), addressBytes);
    libc.symbols.close(socket);
  };
}
