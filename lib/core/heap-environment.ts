/**
 * In the daemon's unit, as the runtime takes it from nowhere else: garbage is collected when the heap has grown by 70 %, also on
 * a machine of 16 GiB and more, where it would treble. With 50 % each collection is a full one, and a request costs half as much again.
 */
export const HEAP_ENVIRONMENT: Readonly<Record<string, string>> = {
  BUN_JSC_smallHeapGrowthFactor: "1.7",
  BUN_JSC_heapGrowthFunctionThresholdInMB: "99999999",
};
