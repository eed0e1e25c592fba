/**
 * Garbage collector settings for the daemon's systemd unit, because Bun reads them only from the environment. They
 * trigger a collection when the heap has grown by 70%, even on machines with 16 GiB or more, where it would otherwise
 * triple. At 50%, every collection would be a full one and requests would cost 50% more.
 */
export const DAEMON_GC_ENVIRONMENT: Readonly<Record<string, string>> = {
  BUN_JSC_smallHeapGrowthFactor: "1.7",
  BUN_JSC_heapGrowthFunctionThresholdInMB: "99999999",
};
