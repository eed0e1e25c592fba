/**
 * A module of the runtime, loaded when it is first used. These take milliseconds each, as they bring the streams along, and most
 * documents are checked without them.
 */
export const nodeCrypto = () => process.getBuiltinModule("node:crypto");
export const nodeNet = () => process.getBuiltinModule("node:net");
export const nodeZlib = () => process.getBuiltinModule("node:zlib");
